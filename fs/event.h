/* fs/event.h: change events, the records behind `paxfs watch`. Pure; any thread.
 *
 * Applying a command produces its events (fs/apply/apply_event.c). They depend only on the log, so
 * every host produces the same events at the same positions. An event contains only the names that
 * its command has. Readers resolve the other names and the paths (node/watch/watch_reader.h). */
#ifndef FS_EVENT_H
#define FS_EVENT_H

#include <stdint.h>

#include "base/cursor.h"
#include "base/limits.h"

/* The events of a slot are numbered from 1. Index 0 is the position before the slot's first event,
 * which is also the end of the previous slot. */
struct fs_position {
    uint64_t slot;
    uint32_t index;
};

static inline bool fs_position_is_before(struct fs_position a, struct fs_position b)
{
    return a.slot < b.slot || (a.slot == b.slot && a.index < b.index);
}

static inline struct fs_position fs_position_after_slot(uint64_t slot)
{
    return (struct fs_position){slot + 1, 0};
}

/* The numbers are stored on disk. */
enum fs_event_kind {
    FS_EVENT_CREATE = 1, /* `name` refers to the new inode `ino` */
    FS_EVENT_LINK = 2,   /* `name` refers to the existing inode `ino`, which may be an O_TMPFILE */
    FS_EVENT_DELETE = 3, /* `name` of `ino` was removed */
    FS_EVENT_RENAME = 4, /* `ino` moved from `name` to `new_name`, and replaced `other_ino` */
    FS_EVENT_EXCHANGE = 5, /* as a rename, but `other_ino` moved to `name` */
    FS_EVENT_MODIFY = 6,   /* the data or size of `ino` changed */
    FS_EVENT_ATTRIB = 7,   /* the mode, owner, times, ACL or an extended attribute changed */
    FS_EVENT_CLOSE = 8,    /* `author` has closed `ino`, which it had written */
};

/* A directory entry. */
struct fs_event_name {
    uint64_t parent;  /* 0: the event has no such name */
    const char *text; /* not NUL-terminated */
    uint32_t size;
};

struct fs_event {
    struct fs_position position;
    enum fs_event_kind kind;
    uint64_t time_ns;
    uint64_t author; /* node ID */
    uint64_t ino;
    uint32_t type; /* the S_IFMT bits of `ino` */
    struct fs_event_name name, new_name;
    uint64_t other_ino; /* the inode that `new_name` referred to before; 0: none */
    uint32_t other_type;
};

enum { FS_EVENT_SIZE_MAX = 65 + 2 * FILE_NAME_MAX };

/* Returns true if the event adds or removes a directory entry. */
static inline bool fs_event_changes_names(const struct fs_event *e)
{
    return e->kind <= FS_EVENT_EXCHANGE;
}

static inline bool fs_event_has_new_name(const struct fs_event *e)
{
    return e->kind == FS_EVENT_RENAME || e->kind == FS_EVENT_EXCHANGE;
}

/* Writes at most FS_EVENT_SIZE_MAX bytes. */
void fs_event_encode(const struct fs_event *e, struct writer *w);
/* Takes the next event from @c. Its names point into the bytes of @c. 0 or -EBADMSG. */
int fs_event_decode(struct cursor *c, struct fs_event *e);

/* Receives the events of a store while commands are applied, before their batch is committed. The
 * slots of an aborted batch are reported again. */
struct fs_event_sink {
    void *context;
    void (*on_event)(void *context, const struct fs_event *e);
    void (*on_slot_end)(void *context, uint64_t slot); /* also for a slot without events */
    uint32_t count;                                    /* of events in the current slot */
};

#endif
