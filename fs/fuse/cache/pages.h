/* fs/fuse/cache/pages.h: decides when the kernel's cached pages of a regular file must be dropped.
 *
 * The kernel applies new attributes in two steps: it sets the size, and then drops the pages. A
 * concurrent read returns old data, or zeros where the file grew. The kernel also discards a reply
 * if another reply or a notification arrived after its request, and the read continues with the old
 * size. Mappings and sendfile request no attributes at all.
 *
 * Rule: a file's pages are dropped, and the kernel's size is raised, before a newer size or mtime
 * is reported; and they are dropped when another host's write is applied.
 *
 * These notifications make the kernel discard the reply that follows them. They cannot convey a
 * smaller size or new permissions, so such a reply is sent without them, and a truncated file gets
 * no notification until that reply, unless it may be mapped for writing. New permissions yield to
 * the rule while another thread is reading the file.
 *
 * A drop writes the modified pages of a mapping one by one, and so does the kernel when it accepts
 * a new mtime. A mapped file whose pages lack no change therefore keeps them: the notification
 * names only its attributes, so that the kernel discards the reply and keeps its old mtime.
 *
 * Some calls use the kernel's size whatever the descriptor, and rely on a preceding fstat. The size
 * of any open file is therefore raised before a GETATTR reply, even without a drop. This voids the
 * reply only if the kernel's size was smaller, so it also suits a file that may have shrunk.
 *
 * After a takeover or an installation, any file may have shrunk, so its first reply is also sent
 * without them. But both events begin a sweep, which notifies the kernel of every inode and so
 * voids the replies to all waiting requests. Until the sweep has settled, reads follow the rule.
 *
 * This module keeps a struct old_pages and a struct kernel_size for each file, and orders replies
 * and drops; fs/fuse/frontend_pages.h sends the notifications. All functions are thread-safe, but
 * only one thread at a time may drop the pages of a given file. */
#ifndef FS_FUSE_CACHE_PAGES_H
#define FS_FUSE_CACHE_PAGES_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/limits.h"
#include "fs/attr.h"

#define PAGES_READING_NS (20 * NS_PER_MS) /* a thread counts as reading for this long */
/* A drop that could void such a reply first leaves this long for it to be sent. */
#define PAGES_DELAY_NS (6 * NS_PER_MS)
/* After such a reply, the drop waits this long. It is needed if the kernel discards the reply. */
#define PAGES_LATE_NS (100 * NS_PER_MS)
/* The time that a thread may take to apply a stale reply. */
#define PAGES_APPLY_NS (500 * NS_PER_MS)

/* A file counts as mapped once O_RDWR descriptors have filled this much of the page cache. */
#define PAGES_MAPPED_MIN (256 * UINT64_C(1024))

struct fs_change;
struct inode_refs;
struct page_table;

/* The truncations that no reply has conveyed yet, for the next daemon. They are indexed by inode
 * number, and a collision replaces the older one. */
enum { PAGES_TRUNCATIONS = 4096 };
struct pages_truncations {
    struct pages_truncation {
        _Atomic uint64_t ino; /* 0: unused */
        uint64_t old_size;
    } at[PAGES_TRUNCATIONS];
};

/* @is_takeover: any file may be open and cached, until pages_on_swept(). NULL: no memory. */
struct page_table *pages_new(bool is_takeover);
void pages_free(struct page_table *t);
/* Reads @shared in a takeover, and keeps it up to date. Call it directly after pages_new(). */
void pages_share_truncations(struct page_table *t, struct pages_truncations *shared);
/* From now on, only the inodes that are supposed in @refs may be open or cached from before. */
void pages_on_swept(struct page_table *t, struct inode_refs *refs);

/* A descriptor is opened with @flags; @is_cached: its reads use the page cache. Returns whether the
 * kernel may keep the pages that it has. */
bool pages_on_open(struct page_table *t, const struct fs_attr *attr, int flags, bool is_cached);
void pages_on_release(struct page_table *t, uint64_t ino, int flags);
void pages_on_forget(struct page_table *t, uint64_t ino);
/* The kernel fills pages. Call this before the data is read from the store. */
void pages_on_fill(struct page_table *t, uint64_t ino, pid_t thread, uint64_t now_ns);
/* After pages_on_fill(): the data comes from a READ, not from a write. */
void pages_on_read_request(struct page_table *t, uint64_t ino);
/* After pages_on_fill(): @size bytes are filled through an O_RDWR descriptor, as by a mapping. */
void pages_on_fault(struct page_table *t, uint64_t ino, uint64_t size);
/* A drop could write many modified pages, and the file has no read-only descriptor. */
bool pages_are_only_mapped(struct page_table *t, uint64_t ino);
/* The kernel may have missed a change of the permissions before @ino was opened. */
void pages_on_new_permissions(struct page_table *t, uint64_t ino);
/* The file has pages, or an open descriptor of it has used the page cache. */
bool pages_are_used(struct page_table *t, uint64_t ino);
/* The kernel may have pages of the file. */
bool pages_exist(struct page_table *t, uint64_t ino);
/* A mapping may hold modified pages that the store lacks. */
bool pages_may_be_dirty(struct page_table *t, uint64_t ino);
/* After pages_on_open() with O_RDWR: the descriptor belongs to @service. */
void pages_on_mapper(struct page_table *t, const struct fs_attr *attr, uint16_t service);
/* The service of all O_RDWR descriptors of @ino; 0 (SERVICE_ANY) if they may have several. */
uint16_t pages_mapper(struct page_table *t, uint64_t ino);

/* Each truncation begins a new epoch. Get the @epoch of attributes before they are read or changed.
 * Their size is then not raised after a reply has reported a truncation that they may precede. */
uint64_t pages_epoch(const struct page_table *t);

enum pages_request {
    PAGES_FOR_READ,    /* a GETATTR before a read, which needs no permissions */
    PAGES_FOR_SETATTR, /* the kernel never discards this reply */
    PAGES_FOR_OTHER,
};
enum pages_verdict {
    PAGES_REPLY,
    PAGES_REPLY_UNCACHED, /* with a timeout of 0, because the pages are still outdated */
    PAGES_DROP_FIRST,
    PAGES_KEEP, /* make the kernel discard the reply; raise its size if necessary */
};
/* A reply to @thread is about to report @attr. */
enum pages_verdict pages_on_reply(struct page_table *t, const struct fs_attr *attr, uint64_t epoch,
                                  enum pages_request request, pid_t thread, uint64_t now_ns);
/* A reply reports @attr although the other requests wait for a quorum. */
void pages_on_stale_reply(struct page_table *t, const struct fs_attr *attr, uint64_t now_ns);
/* Such a reply may have voided that to a request from @arrived_ns. The kernel may have *@size. */
bool pages_is_overtaken(struct page_table *t, uint64_t ino, uint64_t arrived_ns, uint64_t *size);
/* The granted attributes of @ino have been invalidated. */
void pages_on_invalidation(struct page_table *t, uint64_t ino, uint64_t now_ns);
/* That may have voided the reply to a request from @arrived_ns. */
bool pages_is_invalidated(struct page_table *t, uint64_t ino, uint64_t arrived_ns);
/* Reporting @attr would need a drop. */
bool pages_are_outdated(struct page_table *t, const struct fs_attr *attr);
/* A read would be wrong, or depend on a short READ, if the kernel discarded a reply with @attr. */
bool pages_depend_on_reply(struct page_table *t, const struct fs_attr *attr);
/* Reporting @attr would need a drop or another notification. */
bool pages_need_notification(struct page_table *t, const struct fs_attr *attr);
/* The kernel probably needs a reply with @attr to lower its size, and a drop would void it. */
bool pages_are_truncated(struct page_table *t, const struct fs_attr *attr);

/* The kernel's size of an open file may be below @attr's, and must be raised before the reply.
 * False if the kernel needs the reply to drop old pages or for new permissions, unless it
 * @is_discarded anyway. Call this before pages_on_reply(). */
bool pages_must_raise(struct page_table *t, const struct fs_attr *attr, uint64_t epoch,
                      bool is_discarded);
/* These two enclose the decision to raise the kernel's size, and its notification. */
void pages_begin_raise(struct page_table *t, uint64_t ino);
void pages_end_raise(struct page_table *t, uint64_t ino);
/* After pages_on_truncate(): a notification with the earlier size could follow the reply. */
bool pages_is_raising(struct page_table *t, uint64_t ino);
/* A lower bound of the kernel's size. */
uint64_t pages_least_size(struct page_table *t, uint64_t ino);
/* A notification has made the kernel's size at least @attr's. */
void pages_on_raised(struct page_table *t, const struct fs_attr *attr, uint64_t epoch);
/* A write has resulted in @attr. The kernel raises its size to @end, where it believes that the
 * write has ended. Call this before pages_on_own_change(). */
void pages_on_written(struct page_table *t, const struct fs_attr *attr, uint64_t epoch,
                      uint64_t end);
/* A drop can void a reply that was sent without raising the size. Returns the size to raise before
 * the drop, or 0. */
uint64_t pages_take_reported_size(struct page_table *t, uint64_t ino);

/* A lock of @ino is granted, and the kernel may lack another host's change. */
bool pages_need_refresh(struct page_table *t, uint64_t ino);
/* The store is about to get another host's change of @ino, or a transferred state. A grant can
 * precede its announcement, so the affected files need a refresh until pages_on_announced(). */
void pages_before_change(struct page_table *t, uint64_t ino);
void pages_before_install(struct page_table *t);
/* Between these calls, read the attributes, and then drop the pages and raise the size as for a
 * reply. @change is the result of the first call. */
uint64_t pages_begin_refresh(struct page_table *t, uint64_t ino);
void pages_end_refresh(struct page_table *t, uint64_t ino, uint64_t change);
/* Before the drop of a refresh. True: void the replies in flight, which could lower the size. */
bool pages_doubt_size(struct page_table *t, uint64_t ino);

/* A change of this host has resulted in @attr. @is_seen: the cached pages have its data, or
 * pages_on_write() was called. Changes of other hosts up to @slot may not have been announced yet.
 */
void pages_on_own_change(struct page_table *t, const struct fs_attr *attr, bool is_seen,
                         uint64_t slot);
/* pages_on_change() has been called for all changes up to @slot. */
void pages_on_announced(struct page_table *t, uint64_t slot);
/* This host has written at *@from, bypassing the page cache. True: drop the pages from *@from to
 * the end of the write before the reply. *@from is lowered to the kernel's size if that is smaller.
 */
bool pages_on_write(struct page_table *t, uint64_t ino, uint64_t *from);
/* After pages_on_write() has returned true: the range was dropped, or will not be. */
void pages_end_write(struct page_table *t, uint64_t ino, bool is_dropped);
/* A write through the page cache was applied. True: a READ may have replaced its pages with the old
 * data. Drop them before the reply, or else call pages_refresh_at_lock(). */
bool pages_on_cached_write(struct page_table *t, uint64_t ino);
void pages_refresh_at_lock(struct page_table *t, uint64_t ino);
/* This host has truncated the file. The kernel drops the pages and sets the size itself.
 * @slot: that of the truncation or a later one; 0: unknown. */
void pages_on_truncate(struct page_table *t, const struct fs_attr *attr, uint64_t slot);

/* The data has changed without the kernel's knowledge. An open file is queued for a drop; a
 * directory always is. True: call pages_poll() for this file until it returns false. */
bool pages_on_change(struct page_table *t, const struct fs_change *change, uint64_t now_ns);
/* Another host's write is decided, but not applied. True: it will queue a drop. The pages of a
 * closed file are not kept at its next open. */
bool pages_on_decided_write(struct page_table *t, uint64_t ino);
/* Any file may have changed. */
void pages_on_installed(struct page_table *t);
enum pages_sweep {
    PAGES_PROBE, /* after a takeover: invalidates the attributes, and finds out if @ino is held */
    PAGES_DROP,  /* after an installation */
};
/* A sweep has reached @ino. False: omit the notification. A reply or a drop has done its work, and
 * it could void the reply or the short READ that lowers the kernel's size. */
bool pages_on_sweep(struct page_table *t, uint64_t ino, enum pages_sweep sweep);
/* This many sweeps have ended, and all attribute requests from before their end have a reply. */
void pages_on_settled(struct page_table *t, uint32_t sweeps);
/* Whether @ino is still queued, and the earliest time for its drop. */
bool pages_poll(struct page_table *t, uint64_t ino, uint64_t *due_ns);
/* The polling of some file has not ended. */
bool pages_are_queued(struct page_table *t);

/* Begins to drop all pages of a file, for a reply with @attr or, with NULL, for a change. False:
 * there is nothing to drop. In either case call pages_end_drop() afterwards. */
bool pages_begin_drop(struct page_table *t, uint64_t ino, const struct fs_attr *attr);
/* True: raise the kernel's size to @attr's, and then call pages_end_drop(). */
bool pages_must_extend(struct page_table *t, const struct fs_attr *attr, uint64_t epoch);
void pages_end_drop(struct page_table *t, uint64_t ino, const struct fs_attr *attr, uint64_t epoch);
/* The kernel's size was raised to @size after a write of this host. */
void pages_on_extended(struct page_table *t, uint64_t ino, uint64_t size);

#endif
