/* fs/fuse/cache/pages.h: which regular files are open, and may have pages in the kernel's cache.
 *
 * The daemon sees each READ that fills a page, but neither evictions nor mappings, so the table
 * errs towards having pages. Whether they are current is the subject of doubts.h. All functions are
 * thread-safe. */
#ifndef FS_FUSE_CACHE_PAGES_H
#define FS_FUSE_CACHE_PAGES_H

#include <stdint.h>

#include "fs/attr.h"

/* A file counts as mapped once O_RDWR descriptors have filled this much of the page cache. */
constexpr uint64_t PAGES_MAPPED_MIN = 256 * UINT64_C(1024);

struct page_table;

/* @is_inherited: the kernel may have opened and cached @ino under a previous daemon. Returns
 * nullptr without memory. */
struct page_table *pages_new(bool (*is_inherited)(void *context, uint64_t ino), void *context);
void pages_free(struct page_table *t);

/* ---- descriptors ---- */

/* A descriptor is opened with @flags; @is_cached: its reads use the page cache. */
void pages_on_open(struct page_table *t, const struct fs_attr *attr, int flags, bool is_cached);
/* After pages_on_open() with O_RDWR: the descriptor belongs to @service. */
void pages_on_mapper(struct page_table *t, const struct fs_attr *attr, uint16_t service);
/* The service of all O_RDWR descriptors of @ino; 0 (SERVICE_ANY) if they may have several. */
uint16_t pages_mapper(struct page_table *t, uint64_t ino);
void pages_on_release(struct page_table *t, uint64_t ino, int flags);
void pages_on_forget(struct page_table *t, uint64_t ino);

/* ---- pages ---- */

enum pages_source {
    PAGES_FROM_WRITE,
    PAGES_FROM_READ,
    PAGES_FROM_FAULT, /* a READ through an O_RDWR descriptor, as by a mapping */
};
/* The kernel fills @size bytes of pages. Call this before the data is read from the store. */
void pages_on_fill(struct page_table *t, uint64_t ino, enum pages_source source, uint64_t size);
/* Returns false if there is nothing to drop. Otherwise drop, and then call pages_end_drop(). */
[[nodiscard]] bool pages_begin_drop(struct page_table *t, uint64_t ino, bool drops_all);
void pages_end_drop(struct page_table *t, uint64_t ino);
/* A write through the page cache was applied. Returns true if a READ may have replaced its pages
 * with the old data. */
[[nodiscard]] bool pages_on_cached_write(struct page_table *t, uint64_t ino);

/* The kernel may have pages of the file. */
bool pages_exist(struct page_table *t, uint64_t ino);
/* Not all of them are being dropped already. */
bool pages_are_droppable(struct page_table *t, uint64_t ino);
/* A program can read them without opening the file again. */
bool pages_are_readable(struct page_table *t, uint64_t ino);
/* The file has pages, or an open descriptor of it has used the page cache. */
bool pages_are_used(struct page_table *t, uint64_t ino);
/* A mapping may hold modified pages that the store lacks. */
bool pages_may_be_dirty(struct page_table *t, uint64_t ino);
/* A drop could write many modified pages, and the file has no read-only descriptor. */
bool pages_are_only_mapped(struct page_table *t, uint64_t ino);

/* ---- the attributes in the kernel ---- */

/* Accepting @attr would only make the kernel drop the pages of a mapped file for its new mtime, and
 * write the modified ones one by one. */
bool pages_are_worth_keeping(struct page_table *t, const struct fs_attr *attr);
/* The kernel gets @attr in a reply that it may accept. */
void pages_on_attributes(struct page_table *t, const struct fs_attr *attr);
/* A write has resulted in @attr. Returns true, once, if the kernel may still have a setuid or
 * setgid bit that @attr lacks. */
[[nodiscard]] bool pages_lose_set_id(struct page_table *t, const struct fs_attr *attr);

/* ---- writebacks, which fsync waits for on behalf of the mapping ---- */

void pages_on_written_back(struct page_table *t, uint64_t ino);
/* Returns the number of the file's last writeback, or 0 if it has been synced. */
uint64_t pages_unsynced(struct page_table *t, uint64_t ino);
void pages_on_synced(struct page_table *t, uint64_t ino, uint64_t number);

#endif
