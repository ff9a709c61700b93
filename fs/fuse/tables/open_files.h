/* fs/fuse/tables/open_files.h: the open files of a mount, for close events
 * (fs/fuse/inotify/README.md) and access times.
 *
 * A file counts as open from its OPEN request until its RELEASE, which the kernel sends after the
 * last descriptor and the last mapping have gone. The table follows the messages of the device,
 * because only there does a reply have the ID by which a resent request is recognized. Any thread.
 */
#ifndef FS_FUSE_TABLES_OPEN_FILES_H
#define FS_FUSE_TABLES_OPEN_FILES_H

#include <fcntl.h>
#include <stdatomic.h>
#include <stdint.h>
#include <sys/uio.h>

#define OPEN_TO_EXECUTE 040 /* FMODE_EXEC, in the flags of an OPEN for execve() */

enum { OPEN_FILES_SAVED_MAX = 1 << 20 };

enum open_use { USE_READ, USE_WRITE, USE_EXECUTE, USE_COUNT };

/* A descriptor with these flags is a *reader*. So is every one that a previous daemon has opened.
 */
static inline bool open_flags_advance_atime(int flags)
{
    return (flags & O_ACCMODE) != O_WRONLY && !(flags & O_NOATIME);
}

/* The part of the takeover state. Only the pages below `end` use memory. */
struct open_files_memory {
    _Atomic uint32_t end;
    atomic_bool has_overflowed;
    struct saved_open {
        _Atomic uint64_t ino; /* 0: the entry is free */
        uint64_t handle, request;
        uint32_t use, next_free;
    } entries[OPEN_FILES_SAVED_MAX];
};

struct fuse_in_header;
struct open_files;

/* @memory may be NULL. @resumes: it describes this mount. Returns NULL without memory. */
struct open_files *open_files_new(struct open_files_memory *memory, bool resumes);
void open_files_free(struct open_files *t);

/* Call it for each request, as it was read. @applied: the store's slot. */
void open_files_on_request(struct open_files *t, const struct fuse_in_header *in, uint64_t applied);
/* Call it before each reply is written. */
void open_files_on_reply(struct open_files *t, const struct iovec *reply, int count);

/* The CREATE with the ID @request will open @ino, which counts as open from now on. */
void open_files_on_created(struct open_files *t, uint64_t request, uint64_t ino);

bool open_files_is_open(struct open_files *t, uint64_t ino);
/* Lists the open inodes and returns their number. If that exceeds @room, it lists none. */
size_t open_files_list(struct open_files *t, uint64_t *inos, size_t room);
bool open_files_have(struct open_files *t, uint64_t ino, enum open_use use);
bool open_files_is_reader(struct open_files *t, uint64_t ino, uint64_t handle);
bool open_files_have_reader(struct open_files *t, uint64_t ino);
/* Returns the *@count inodes that have a reader, or none without memory. The caller frees them. */
uint64_t *open_files_list_read(struct open_files *t, size_t *count);
/* @ino may have an O_RDWR descriptor, which a writable shared mapping needs. */
bool open_files_may_map(struct open_files *t, uint64_t ino);
/* The previous daemon could not save all open files. */
bool open_files_are_incomplete(const struct open_files *t);
/* The store can have a new file before the reply to its CREATE tells this table the inode. Returns
 * a slot that precedes all such files, or UINT64_MAX. */
uint64_t open_files_known_slot(struct open_files *t);
/* Grows whenever a writer leaves, or a CREATE ends. */
uint64_t open_files_version(const struct open_files *t);

#endif
