#include "node/inotify/notify_missed.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/in_place.h"
#include "base/log.h"
#include "fs/fuse/tables/inode_refs.h"
#include "fs/store/read/writers.h"
#include "node/inotify/notify_events.h"
#include "node/watch/watch_log.h"

enum { BATCH_MAX = 16384 };

/* The position of all recorded events. It precedes that of any event in the history. */
#define MISSED_POSITION ((struct fs_position){0, 1})

/* One event in the file. */
struct record {
    uint64_t end; /* the last slot of the state transfer */
    uint64_t ino, parent;
    uint32_t kind, type;
    char name[FILE_NAME_MAX + 1];
};

struct comparison {
    const struct host *host;
    FILE *file;
    struct store_reader *previous, *current;
    uint64_t slot; /* the first one whose events may not have been raised */
    uint64_t dir;
    struct inode_counts closed; /* the files of the unread close events, which have no names */
};

static const char *missed_path(const char *state_dir, char path[PATH_MAX])
{
    (void)snprintf(path, PATH_MAX, "%s/notify.missed", state_dir);
    return path;
}

void notify_missed_forget(const char *state_dir)
{
    char path[PATH_MAX];
    (void)unlink(ANCHORED(missed_path(state_dir, path)));
}

struct fs_position notify_missed_end(const char *state_dir)
{
    char path[PATH_MAX];
    struct record r;
    int fd = open(ANCHORED(missed_path(state_dir, path)), O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return (struct fs_position){0};
    off_t count = lseek(fd, 0, SEEK_END) / (off_t)sizeof r;
    bool has_record =
        count > 0 && pread(fd, &r, sizeof r, (count - 1) * (off_t)sizeof r) == sizeof r;
    close(fd);
    return has_record ? fs_position_after_slot(r.end) : (struct fs_position){0};
}

/* ---- recording ---- */

static void append(const struct comparison *c, enum fs_event_kind kind, uint64_t ino, uint32_t type,
                   struct fs_event_name name)
{
    struct record record = {.end = store_applied(c->host->store),
                            .ino = ino,
                            .parent = name.parent,
                            .kind = kind,
                            .type = type};
    memcpy(record.name, name.text, name.size);
    (void)fwrite(&record, sizeof record, 1, c->file); /* the caller checks ferror() */
}

static bool append_history(void *context, const struct fs_event *e)
{
    struct comparison *c = context;
    if (e->kind == FS_EVENT_CLOSE)
        (void)inode_counts_add(&c->closed, e->ino);
    if (e->author == c->host->config.node_id || !fs_event_changes_names(e))
        return true;
    if (!fs_event_has_new_name(e)) {
        append(c, e->kind, e->ino, e->type, e->name);
        return true;
    }
    if (e->other_ino)
        append(c, FS_EVENT_DELETE, e->other_ino, e->other_type, e->new_name);
    append(c, FS_EVENT_LINK, e->ino, e->type, e->new_name);
    append(c, FS_EVENT_DELETE, e->ino, e->type, e->name);
    if (e->kind == FS_EVENT_EXCHANGE)
        append(c, FS_EVENT_LINK, e->other_ino, e->other_type, e->name);
    return true;
}

static bool is_dot_entry(const struct store_dirent *d)
{
    return strcmp(d->name, ".") == 0 || strcmp(d->name, "..") == 0;
}

static bool has_entry(struct store_reader *reader, uint64_t dir, const struct store_dirent *d)
{
    struct fs_attr attr;
    return store_lookup(reader, dir, d->name, d->name_size, &attr) == 0 && attr.ino == d->ino;
}

/* The replay omits the close of a file that still has a writer. */
static bool may_lack_close(const struct comparison *c, const struct fs_attr *attr)
{
    struct node_set writers;
    return attr->slot >= c->slot || inode_counts_find(&c->closed, attr->ino) ||
           (writers_read(c->previous, attr->ino, &writers) == 0 && writers.count > 0);
}

static int append_if_changed(void *context, const struct store_dirent *d)
{
    const struct comparison *c = context;
    const struct fs_event_name name = {c->dir, d->name, d->name_size};
    struct fs_attr attr;
    if (is_dot_entry(d))
        return 0;
    if (!has_entry(c->previous, c->dir, d)) {
        append(c, FS_EVENT_LINK, d->ino, d->mode, name);
        return 0;
    }
    if (store_getattr(c->current, d->ino, &attr) < 0)
        return 0;
    if (attr.slot >= c->slot)
        append(c, S_ISREG(d->mode) ? FS_EVENT_MODIFY : FS_EVENT_ATTRIB, d->ino, d->mode, name);
    if (S_ISREG(d->mode) && may_lack_close(c, &attr))
        append(c, FS_EVENT_CLOSE, d->ino, d->mode, name);
    return 0;
}

static int append_if_removed(void *context, const struct store_dirent *d)
{
    const struct comparison *c = context;
    const struct fs_event_name name = {c->dir, d->name, d->name_size};
    if (!is_dot_entry(d) && !has_entry(c->current, c->dir, d))
        append(c, FS_EVENT_DELETE, d->ino, d->mode, name);
    return 0;
}

static int append_if_new_directory(void *context, const struct store_dirent *d)
{
    const struct comparison *c = context;
    const struct fs_event_name name = {c->dir, d->name, d->name_size};
    if (S_ISDIR(d->mode) && !is_dot_entry(d) && !has_entry(c->previous, c->dir, d))
        append(c, FS_EVENT_LINK, d->ino, d->mode, name);
    return 0;
}

/* Arrivals come first, so that no removal is queued before the other half of its rename. Those of
 * directories are repeated, because a removal in a later batch cancels the new watch. */
static int compare_directories(struct comparison *c)
{
    uint64_t *inos;
    size_t count;
    int rc = inode_refs_list(c->host->mount.inodes, &inos, &count);
    if (rc < 0)
        return rc;
    for (size_t i = 0; i <= count; i++) {
        c->dir = i < count ? inos[i] : FS_ROOT_INO;
        (void)store_readdir(c->current, c->dir, 0, append_if_changed, c); /* it may be a file */
    }
    for (size_t i = 0; i <= count; i++) {
        c->dir = i < count ? inos[i] : FS_ROOT_INO;
        (void)store_readdir(c->previous, c->dir, 0, append_if_removed, c);
    }
    for (size_t i = 0; i <= count; i++) {
        c->dir = i < count ? inos[i] : FS_ROOT_INO;
        (void)store_readdir(c->current, c->dir, 0, append_if_new_directory, c);
    }
    free(inos);
    return 0;
}

/* The history starts again with the next slot, so its unread events are copied too. */
static int append_all(struct comparison *c, struct store *previous, struct fs_position raised)
{
    struct watch_block block;
    int rc = store_look(previous, &c->previous);
    if (rc < 0)
        return rc;
    const struct watch_range unread = {raised,
                                       fs_position_after_slot(store_read_slot(c->previous))};
    if (fs_position_is_before(unread.after, unread.last))
        (void)watch_log_read(c->host->watch_log, unread, &block, append_history, c);
    rc = store_look(c->host->store, &c->current);
    if (rc == 0) {
        rc = compare_directories(c);
        store_look_end(c->current);
    }
    store_look_end(c->previous);
    inode_counts_deinit(&c->closed);
    return rc;
}

/* Locks the file, and cuts off a record that was written in part. NULL: errno is set. */
static FILE *open_to_append(const char *state_dir)
{
    char path[PATH_MAX];
    struct stat st;
    FILE *file = NULL;
    int fd = open(ANCHORED(missed_path(state_dir, path)), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC,
                  0600);
    if (fd < 0)
        return NULL;
    if (flock(fd, LOCK_EX) == 0 && fstat(fd, &st) == 0 &&
        ftruncate(fd, st.st_size - st.st_size % (off_t)sizeof(struct record)) == 0)
        file = fdopen(fd, "a");
    if (file)
        in_place_grow_exactly(fd);
    else
        close(fd);
    return file;
}

void notify_missed_record(const struct host *h, struct store *previous, struct fs_position raised)
{
    const struct fs_position recorded = notify_missed_end(h->state_dir);
    if (fs_position_is_before(raised, recorded))
        raised = recorded;
    struct comparison c = {.host = h, .file = open_to_append(h->state_dir), .slot = raised.slot};
    int rc = -errno;
    if (c.file) {
        rc = append_all(&c, previous, raised);
        /* The end must be recorded even without a difference. */
        append(&c, FS_EVENT_ATTRIB, FS_ROOT_INO, S_IFDIR, (struct fs_event_name){.text = ""});
        if (fflush(c.file) != 0 || ferror(c.file))
            rc = -EIO;
        (void)flock(fileno(c.file), LOCK_UN);
        (void)fclose(c.file);
    }
    if (rc < 0)
        log_event(LOG_WARN, "event=notify_incomplete error=\"%s\"", strerror(-rc));
}

/* ---- reading ---- */

/* Returns false if no event was left. */
static bool queue_batch(struct notify_missed *m, struct notify_queue *q, int fd)
{
    struct record r;
    int count = 0;
    for (; count < BATCH_MAX && pread(fd, &r, sizeof r, m->offset) == sizeof r; count++) {
        const struct fs_event e = {
            .position = MISSED_POSITION,
            .kind = (enum fs_event_kind)r.kind,
            .ino = r.ino,
            .type = r.type,
            .name = {r.parent, r.name, (uint32_t)strnlen(r.name, FILE_NAME_MAX)}};
        notify_events_add(q, &e, NULL);
        m->offset += (off_t)sizeof r;
    }
    return count > 0;
}

static bool is_finished(const struct notify_missed *m, const struct notify_queue *q,
                        struct fs_position saved)
{
    return m->offset > 0 &&
           !fs_position_is_before(notify_queue_position(q, saved), notify_missed_end(m->state_dir));
}

bool notify_missed_poll(struct notify_missed *m, struct notify_queue *q, struct fs_position saved)
{
    char path[PATH_MAX];
    int fd = open(ANCHORED(missed_path(m->state_dir, path)), O_RDWR | O_CLOEXEC);
    if (fd < 0) {
        m->has_unqueued = errno != ENOENT;
        return m->has_unqueued;
    }
    m->has_unqueued = flock(fd, LOCK_EX | LOCK_NB) < 0 || queue_batch(m, q, fd);
    if (!m->has_unqueued && is_finished(m, q, saved) &&
        ftruncate(fd, 0) == 0) /* open_to_append() calls in_place_grow_exactly() again */
        m->offset = 0;
    bool has_events = lseek(fd, 0, SEEK_END) >= (off_t)sizeof(struct record);
    (void)flock(fd, LOCK_UN);
    close(fd);
    return has_events || m->has_unqueued;
}
