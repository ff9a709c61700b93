#include "node/inotify/notify_events.h"

#include <sys/stat.h>

#include "node/watch/watch_reader.h"

/* A write also changes the mtime. Some programs, such as systemd for PathChanged=, ignore
 * IN_MODIFY and wait for IN_CLOSE_WRITE or IN_ATTRIB. */
#define WRITTEN (REPLAY_MODIFY | REPLAY_ATTRIB)

/* An existing inode has received the name @name. Even a rename raises IN_CREATE: existing
 * scripts wait for it, and Python's watchdog adds no watch after an IN_MOVED_TO without a
 * matching cookie. Such scripts also wait for IN_MODIFY, after which a file looks finished only
 * with IN_CLOSE_WRITE. */
static void add_arrival(struct notify_queue *q, uint64_t ino, uint32_t type,
                        struct fs_event_name name, uint32_t action)
{
    notify_queue_add(q, ino, type, name, REPLAY_CREATE | action);
    if (S_ISREG(type) && replay_may_be_watched(q->replay, name.parent))
        notify_queue_add(q, ino, type, name, WRITTEN | REPLAY_CLOSE);
}

/* The kernel raises IN_DELETE_SELF when it releases a dentry of an inode without links. */
static void add_deletion(struct notify_queue *q, uint64_t ino, uint32_t type)
{
    if (!S_ISDIR(type))
        notify_queue_add(q, ino, type, NOTIFY_NO_NAME, REPLAY_REFRESH);
}

static void add_change(struct notify_queue *q, const struct fs_event *e,
                       const struct watch_reader *reader, uint32_t actions)
{
    const struct watch_name *names = reader ? watch_reader_names(reader, e->ino) : NULL;
    if (!names)
        notify_queue_add(q, e->ino, e->type, e->name, actions);
    for (; names; names = names->next)
        notify_queue_add(q, e->ino, e->type, names->name, actions);
}

void notify_events_add(struct notify_queue *q, const struct fs_event *e,
                       const struct watch_reader *reader)
{
    q->position = (struct fs_position){e->position.slot, e->position.index - 1};
    switch (e->kind) {
    case FS_EVENT_CREATE:
        notify_queue_add(q, e->ino, e->type, e->name, REPLAY_CREATE);
        return;
    case FS_EVENT_LINK:
        add_arrival(q, e->ino, e->type, e->name, REPLAY_CREATE);
        return;
    case FS_EVENT_DELETE:
        add_deletion(q, e->ino, e->type);
        notify_queue_add_removal(q, e->ino, e->type, e->name, 0);
        notify_queue_add(q, e->name.parent, S_IFDIR, NOTIFY_NO_NAME, REPLAY_ATTRIB);
        return;
    case FS_EVENT_RENAME:
        add_deletion(q, e->other_ino, e->other_type);
        if (S_ISDIR(e->other_type)) /* the removals of its entries can no longer be raised */
            notify_queue_add(q, e->other_ino, e->other_type, e->new_name, REPLAY_MOVE_OUT);
        notify_queue_add_removal(q, e->ino, e->type, e->name, e->new_name.parent);
        add_arrival(q, e->ino, e->type, e->new_name, REPLAY_MOVE_IN);
        notify_queue_add(q, e->name.parent, S_IFDIR, NOTIFY_NO_NAME, REPLAY_ATTRIB);
        return;
    case FS_EVENT_EXCHANGE:
        notify_queue_add(q, e->ino, e->type, e->name, REPLAY_MOVE_OUT);
        notify_queue_add(q, e->other_ino, e->other_type, e->new_name, REPLAY_MOVE_OUT);
        add_arrival(q, e->ino, e->type, e->new_name, REPLAY_MOVE_IN);
        add_arrival(q, e->other_ino, e->other_type, e->name, REPLAY_MOVE_IN);
        return;
    case FS_EVENT_MODIFY:
        add_change(q, e, reader, WRITTEN);
        return;
    case FS_EVENT_CLOSE:
        add_change(q, e, reader, REPLAY_CLOSE);
        return;
    case FS_EVENT_ATTRIB:
        add_change(q, e, reader, REPLAY_ATTRIB);
        return;
    }
}
