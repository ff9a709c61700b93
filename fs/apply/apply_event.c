/* The change events of a command (fs/event.h). Clients compare positions between hosts, so a change
 * to the number of events that a command produces needs a feature level. */
#include <fcntl.h>
#include <linux/fs.h>

#include "fs/apply/apply.h"

/* The event of each operation whose outcome has the attributes of the changed inode. */
static const enum fs_event_kind kinds[] = {
    [FS_CREATE] = FS_EVENT_CREATE,
    [FS_MKDIR] = FS_EVENT_CREATE,
    [FS_MKNOD] = FS_EVENT_CREATE,
    [FS_SYMLINK] = FS_EVENT_CREATE,
    [FS_LINK] = FS_EVENT_LINK,
    [FS_UNLINK] = FS_EVENT_DELETE,
    [FS_RMDIR] = FS_EVENT_DELETE,
    [FS_WRITE] = FS_EVENT_MODIFY,
    [FS_FALLOCATE] = FS_EVENT_MODIFY,
    [FS_COPY] = FS_EVENT_MODIFY,
    [FS_SNAPSHOT_COPY] = FS_EVENT_MODIFY,
    [FS_SETATTR] = FS_EVENT_ATTRIB,
    [FS_SETXATTR] = FS_EVENT_ATTRIB,
    [FS_REMOVEXATTR] = FS_EVENT_ATTRIB,
    [FS_SET_ACL] = FS_EVENT_ATTRIB,
};

static void emit(const struct apply *a, struct fs_event *e)
{
    struct fs_event_sink *sink = a->s->events;
    e->position = (struct fs_position){a->slot, ++sink->count};
    e->time_ns = a->time_ns;
    e->author = e->author ? e->author : a->author;
    sink->on_event(sink->context, e);
}

/* Returns 0 if the command has no event. */
static enum fs_event_kind kind_of(const struct apply *a, uint64_t next_ino)
{
    const struct fs_command *c = a->c;
    if (c->op == FS_CREATE && a->outcome->attr.ino != next_ino) /* it opened an existing file */
        return c->flags & O_TRUNC ? FS_EVENT_MODIFY : 0;
    if (c->op == FS_SETATTR && (c->set & FS_SET_SIZE))
        return FS_EVENT_MODIFY;
    if ((c->op == FS_COPY || c->op == FS_SNAPSHOT_COPY) && a->outcome->offset == 0)
        return 0;
    return c->op < ARRAY_COUNT(kinds) ? kinds[c->op] : 0;
}

void apply_event(const struct apply *a, uint64_t next_ino)
{
    enum fs_event_kind kind = a->s->events ? kind_of(a, next_ino) : 0;
    if (!kind)
        return;
    const struct fs_attr *attr = &a->outcome->attr;
    struct fs_event e = {.kind = kind, .ino = attr->ino, .type = attr->mode & S_IFMT};
    if (fs_event_changes_names(&e))
        e.name = (struct fs_event_name){a->c->parent, a->c->name, a->c->name_size};
    else if (attr->nlink == 0)
        return; /* no path leads to the inode */
    emit(a, &e);
}

void apply_event_rename(const struct apply *a, const struct dirent *moved,
                        const struct dirent *other)
{
    const struct fs_command *c = a->c;
    if (!a->s->events)
        return;
    struct fs_event e = {
        .kind = c->flags & RENAME_EXCHANGE ? FS_EVENT_EXCHANGE : FS_EVENT_RENAME,
        .ino = moved->ino,
        .type = moved->mode,
        .name = {c->parent, c->name, c->name_size},
        .new_name = {c->new_parent, c->new_name, c->new_name_size},
        .other_ino = other ? other->ino : 0,
        .other_type = other ? other->mode : 0,
    };
    emit(a, &e);
    if (c->flags & RENAME_WHITEOUT) {
        struct fs_event whiteout = {.kind = FS_EVENT_CREATE,
                                    .ino = a->s->meta.next_ino - 1,
                                    .type = S_IFCHR,
                                    .name = e.name};
        emit(a, &whiteout);
    }
}

void apply_event_close(const struct apply *a, const struct fs_attr *file, uint64_t writer)
{
    struct fs_event e = {
        .kind = FS_EVENT_CLOSE, .author = writer, .ino = file->ino, .type = S_IFREG};
    if (a->s->events)
        emit(a, &e);
}

bool apply_has_written(const struct apply *a, uint64_t next_ino)
{
    enum fs_event_kind kind = kind_of(a, next_ino);
    /* In a sticky directory, the mount replaces all flags by O_EXCL. */
    if (a->c->op == FS_CREATE && kind == FS_EVENT_CREATE)
        return (a->c->flags & O_ACCMODE) != O_RDONLY || (a->c->flags & O_EXCL);
    return (kind == FS_EVENT_MODIFY && !(a->c->set & FS_SET_UNOPENED)) || a->c->op == FS_TMPFILE;
}

void store_set_event_sink(struct store *s, struct fs_event_sink *sink)
{
    s->events = sink;
}
