/* fs/fuse/sqlite/frames_internal.h: frames_collect.c fills the buffers, and frames.c sends them. */
#ifndef FS_FUSE_SQLITE_FRAMES_INTERNAL_H
#define FS_FUSE_SQLITE_FRAMES_INTERNAL_H

#include "fs/fuse/sqlite/format.h"
#include "fs/fuse/sqlite/frames.h"
#include "fs/fuse/sqlite/instance.h"
#include "fs/fuse/tables/sqlite_memory.h"

struct transaction {
    struct sqlite_buffer *buffer;
    uint8_t *data;
    struct sqlite_writer writer;
    /* The buffer's write in progress, or the read that precedes it (see prepare_read_locked()). It
     * has no FUSE request. NULL: there is none. */
    struct call *send;
    struct call *waiters; /* for the end of `send`, linked by `later` */
    struct sqlite_refusal refusal;
    bool holds_unlocks;  /* until the buffer is empty, and a refusal is checked */
    bool has_left_lock;  /* since the last check of a refusal, the write lock was given up */
    bool checks_refusal; /* `refusal` is in use */
    bool is_lost;        /* see sqlite_frames_discard() */
};

struct sqlite_frames {
    pthread_mutex_t lock;
    _Atomic uint32_t count; /* of used entries; while it is 0, no request takes the lock */
    bool is_stopped;        /* the buffers may belong to the next mount */
    struct sqlite_memory *own_memory;
    void (*on_unlocked)(struct frontend *f);
    struct transaction all[SQLITE_BUFFERS_MAX];
};

/* With @wal 0, this finds a free entry. */
struct transaction *frames_find_locked(struct sqlite_frames *s, uint64_t wal);
/* Sends the buffer of @wal, and then continues @c. */
void frames_send_before(struct call *c, uint64_t wal);
/* Replies to the write @c, which a buffer has taken. */
void frames_answer_collected(struct call *c);

#endif
