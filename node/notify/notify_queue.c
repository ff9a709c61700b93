#include "node/notify/notify_queue.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <uthash.h>

#include "base/assert.h"
#include "base/tally.h"
#include "node/watch/watch_reader.h"

enum { BATCH_MAX = 256 };

/* A write also changes the mtime. Some programs, such as systemd for PathChanged=, ignore
 * IN_MODIFY and wait for IN_CLOSE_WRITE or IN_ATTRIB. */
#define WRITTEN (REPLAY_MODIFY | REPLAY_ATTRIB)

struct notify_entry {
    UT_hash_handle hh;
    struct replay_item item; /* the key is `ino`, `parent` and `name` */
};

static void add(struct notify_queue *q, uint64_t ino, uint32_t type, struct fs_event_name name,
                uint32_t actions)
{
    struct replay_item item = {.type = type, .ino = ino};
    if (replay_may_be_watched(q->replay, name.parent)) {
        item.parent = name.parent;
        memcpy(item.name, name.text, name.size);
    } else {
        actions &= ~(uint32_t)REPLAY_CREATE;
        if (actions == 0 || !replay_may_be_watched(q->replay, ino))
            return;
    }
    size_t key_size = sizeof item.ino + sizeof item.parent + strlen(item.name);
    const char *key = (const char *)&item + offsetof(struct replay_item, ino);
    struct notify_entry *entry;
    HASH_FIND(hh, q->entries, key, key_size, entry);
    if (!entry) {
        entry = tally_calloc(TALLY_WATCHERS, 1, sizeof *entry);
        ASSERT(entry);
        entry->item = item;
        key = (const char *)&entry->item + offsetof(struct replay_item, ino);
        HASH_ADD_KEYPTR(hh, q->entries, key, key_size, entry);
    }
    entry->item.actions |= actions;
}

static void add_unnamed(struct notify_queue *q, uint64_t ino, uint32_t type, uint32_t actions)
{
    add(q, ino, type, (struct fs_event_name){0}, actions);
}

/* An existing inode has received the name @name. */
static void add_arrival(struct notify_queue *q, uint64_t ino, uint32_t type,
                        struct fs_event_name name)
{
    if (replay_may_be_watched(q->replay, name.parent))
        add(q, ino, type, name, REPLAY_CREATE | (S_ISREG(type) ? WRITTEN : 0));
}

/* The kernel raises IN_DELETE_SELF when it releases a dentry of an inode without links. */
static void add_deletion(struct notify_queue *q, uint64_t ino, uint32_t type)
{
    if (!S_ISDIR(type))
        add_unnamed(q, ino, type, REPLAY_REFRESH);
}

static void add_change(struct notify_queue *q, const struct fs_event *e,
                       const struct watch_name *names, uint32_t actions)
{
    if (!names)
        add_unnamed(q, e->ino, e->type, actions);
    for (; names; names = names->next)
        add(q, e->ino, e->type, names->name, actions);
}

void notify_queue_add(struct notify_queue *q, const struct fs_event *e,
                      const struct watch_reader *reader)
{
    switch (e->kind) {
    case FS_EVENT_CREATE:
        add(q, e->ino, e->type, e->name, REPLAY_CREATE);
        return;
    case FS_EVENT_LINK:
        add_arrival(q, e->ino, e->type, e->name);
        return;
    case FS_EVENT_DELETE:
        add_deletion(q, e->ino, e->type);
        add_unnamed(q, e->name.parent, S_IFDIR, REPLAY_ATTRIB);
        return;
    case FS_EVENT_RENAME:
        add_deletion(q, e->other_ino, e->other_type);
        add_arrival(q, e->ino, e->type, e->new_name);
        add_unnamed(q, e->name.parent, S_IFDIR, REPLAY_ATTRIB);
        return;
    case FS_EVENT_EXCHANGE:
        add_arrival(q, e->ino, e->type, e->new_name);
        add_arrival(q, e->other_ino, e->other_type, e->name);
        return;
    case FS_EVENT_MODIFY:
        add_change(q, e, watch_reader_names(reader, e->ino), WRITTEN);
        return;
    case FS_EVENT_ATTRIB:
        add_change(q, e, watch_reader_names(reader, e->ino), REPLAY_ATTRIB);
        return;
    }
}

void notify_queue_reset(struct notify_queue *q)
{
    free(q->rescan);
    if (replay_list_watchable(q->replay, &q->rescan, &q->rescan_count) < 0) {
        q->rescan = NULL;
        q->rescan_count = 0;
    }
    add_unnamed(q, FS_ROOT_INO, S_IFDIR, REPLAY_ATTRIB);
}

size_t notify_queue_count(const struct notify_queue *q)
{
    return HASH_COUNT(q->entries) + q->rescan_count;
}

bool notify_queue_raise(struct notify_queue *q)
{
    while (q->rescan_count > 0 && HASH_COUNT(q->entries) < BATCH_MAX)
        add_unnamed(q, q->rescan[--q->rescan_count], 0, REPLAY_ATTRIB);
    uint64_t before = q->raised;
    struct notify_entry *entry = q->entries;
    for (int i = 0; entry && i < BATCH_MAX && replay_start(q->replay) > 0; i++) {
        struct notify_entry *next = entry->hh.next;
        if (replay_raise(q->replay, &entry->item)) {
            HASH_DEL(q->entries, entry);
            tally_free(TALLY_WATCHERS, entry);
            q->raised++;
        }
        entry = next;
    }
    return q->raised > before;
}

void notify_queue_deinit(struct notify_queue *q)
{
    struct notify_entry *entry = q->entries;
    HASH_CLEAR(hh, q->entries);
    for (struct notify_entry *next; entry; entry = next) {
        next = entry->hh.next;
        tally_free(TALLY_WATCHERS, entry);
    }
    free(q->rescan);
}
