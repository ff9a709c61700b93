/* fs/writebehind/streams.h: the data of writes that have returned before a majority has them.
 *
 * A stream is a descriptor whose small writes are collected in buffers: that of a core dump, or one
 * that the mount option `buffered` covers (docs/internals/buffered-writes.md). Each buffer becomes
 * one FS_WRITE, and is freed when that has ended. If it is refused, the stream keeps the error.
 *
 * The table also keeps the errors of late changes (docs/internals/early-changes.md), each in an
 * entry that stands for all descriptors of its file.
 *
 * The memory is part of the takeover state, so the daemon can be killed between any two stores.
 * Only node/writebehind changes buffers, under its own lock. Other functions are thread-safe. */
#ifndef FS_WRITEBEHIND_STREAMS_H
#define FS_WRITEBEHIND_STREAMS_H

#include <stdatomic.h>

#include "fs/request.h"

enum {
    STREAM_ENTRIES_MAX = 128, /* including those that only keep an error */
    STREAM_BUFFERS_MAX = 32,
    STREAM_BUFFER_SIZE = WRITE_SIZE_MAX,
};

/* What has become of the writers of a file's refused changes. Each value implies less danger than
 * the previous one. */
enum stream_writer {
    STREAM_WRITER_UNAWARE, /* only the error tells it of the refusal */
    STREAM_WRITER_FENCED,
    STREAM_WRITER_GONE, /* its fence or its mount has ended */
};

struct stream {
    _Atomic uint64_t handle; /* 0: the entry is free */
    uint64_t ino;
    uint64_t last; /* the number of its latest buffer */
    /* The latest write, which the kernel may resend, and the end of the data before it. FUSE
     * numbers requests evenly; `call` is odd while the data is being added. */
    union {
        _Atomic uint64_t call;
        uint64_t service; /* in the entry of a late change: the fenced writer, or SERVICE_ANY */
    };
    union {
        uint64_t previous_end;
        uint64_t last_handle; /* in the entry of a late change: the descriptors up to it fail */
    };
    _Atomic int error; /* an errno, once a buffer was refused */
    uint64_t refused_slot;
    bool is_core, is_closed;
    bool is_acknowledged; /* the error applies only to this descriptor, and no longer to its file */
    bool lacks_write;     /* in the entry of a late change: not only attributes were refused */
    uint8_t writer;       /* in the entry of a late change: an enum stream_writer */
};

struct stream_buffer {
    _Atomic uint64_t number; /* increases in the order of creation; 0: the buffer is free */
    uint64_t call;           /* identifies its command to the next daemon; no FUSE request has it */
    uint64_t offset;
    _Atomic uint32_t size;
    uint32_t stream; /* an index */
    uint32_t uid, gid, flags;
    uint16_t service;
};

/* All zeros is the initial state. A change must also change TAKEOVER_LAYOUT. */
struct streams_memory {
    _Atomic uint64_t last; /* the number of the latest buffer */
    struct stream streams[STREAM_ENTRIES_MAX];
    struct stream_buffer buffers[STREAM_BUFFERS_MAX];
    uint8_t data[STREAM_BUFFERS_MAX][STREAM_BUFFER_SIZE];
};

struct streams;

/* @shared: from the previous daemon; NULL: no daemon follows. Returns NULL without memory. */
struct streams *streams_new(struct streams_memory *shared);
void streams_free(struct streams *s);

/* ---- buffers ---- */

/* Creates an empty buffer for @write, the command of @r. Returns NULL if none is free, or if there
 * is no room for another stream. */
struct stream_buffer *streams_open(struct streams *s, const struct request *r,
                                   const struct fs_command *write);
/* Returns the bytes that @write would add to @b, or UINT64_MAX if it does not continue @b. */
uint64_t streams_growth(const struct stream_buffer *b, const struct request *r,
                        const struct fs_command *write);
void streams_append(struct streams *s, struct stream_buffer *b, uint64_t call,
                    const struct fs_command *write);
/* The FS_WRITE of @b. It points to the buffer's data. */
struct fs_command streams_command(const struct streams *s, const struct stream_buffer *b);
const struct stream *streams_owner(const struct streams *s, const struct stream_buffer *b);
/* Frees @b, whose command has ended in @slot with the errno @error or 0. */
void streams_end(struct streams *s, struct stream_buffer *b, int error, uint64_t slot);
/* Returns the oldest buffer whose number exceeds @number, or NULL. */
struct stream_buffer *streams_next(struct streams *s, uint64_t number);

/* ---- queries ---- */

/* @handle is that of a core dump. The next four functions ignore core dumps. */
bool streams_is_core(struct streams *s, uint64_t handle);
/* All buffers with a lower number have ended. Never 0. */
uint64_t streams_first(const struct streams *s);
uint64_t streams_last(const struct streams *s);
bool streams_are_empty(const struct streams *s);
/* Whether @ino may have, or have had, a buffer with the number @first or above. */
bool streams_have(struct streams *s, uint64_t ino, uint64_t first);
/* The previous daemon has buffered the write @call. */
bool streams_have_call(struct streams *s, uint64_t handle, uint64_t call);

/* ---- refused data; each error is an errno or 0 ---- */

bool streams_have_errors(const struct streams *s);
int streams_handle_error(struct streams *s, uint64_t handle);
/* The same, but also for a late change of @ino. @ino is 0 unless @handle is open for writing. */
int streams_descriptor_error(struct streams *s, uint64_t ino, uint64_t handle);
int streams_file_error(struct streams *s, uint64_t ino);
/* The same for an fsync through @handle. Once the writer of a late change is gone, the descriptors
 * that were opened after the refusal succeed, so that a database can recover as after a crash. */
int streams_fsync_error(struct streams *s, uint64_t ino, uint64_t handle);

struct stream_descriptors {
    uint64_t last_handle; /* the number of the newest one that a file can have */
    bool has_writable;
};

struct stream_late_refusal {
    uint64_t ino, slot;
    int error;
    bool is_write;
    enum stream_writer writer;
    uint16_t service;
    struct stream_descriptors open; /* they fail from now on */
    uint64_t open_slot;             /* the refusals up to this slot belong to earlier outages */
};
/* Records the refusal of a late change. A full table forgets the oldest refusal of an earlier
 * outage whose writer is gone. Returns false if there is none. */
bool streams_refuse_late(struct streams *s, const struct stream_late_refusal *refusal);
/* The writer of @ino is not fenced in @slot. After a crash, that slot can precede the refusal. */
void streams_on_unfenced(struct streams *s, uint64_t ino, uint64_t slot);
/* All descriptors are closed, and all writers are gone. */
void streams_on_mount_ended(struct streams *s);
/* Returns the error of @ino if a late write was refused, and otherwise 0. */
int streams_late_write_error(struct streams *s, uint64_t ino);
/* No descriptor of @ino is open for writing any more. */
void streams_on_file_closed(struct streams *s, uint64_t ino);
void streams_on_release(struct streams *s, uint64_t handle);
/* Ends the errors of the file @ino, or of all files if it is 0, that precede @slot. Returns their
 * number. Their open descriptors continue to fail. */
uint32_t streams_acknowledge(struct streams *s, uint64_t ino, uint64_t slot);

struct stream_refusal {
    uint64_t ino;
    int error;
    bool is_late;   /* a late change was refused, and not a buffer */
    bool is_fenced; /* its writer, `service`, was fenced when that was last checked */
    uint16_t service;
};
/* Lists the files with an error, and returns their number. */
uint32_t streams_list_refusals(struct streams *s, struct stream_refusal list[STREAM_ENTRIES_MAX]);

#endif
