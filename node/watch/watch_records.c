#include "node/watch/watch_records.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/tally.h"
#include "rpc/admin.h"

#define PATH_SIZE_MAX (64 * MIB) /* 250,000 levels of the longest names; a reset replaces more */

/* ---- positions ---- */

const char *watch_position_format(uint64_t cluster_id, struct fs_position position,
                                  char out[WATCH_POSITION_SIZE])
{
    snprintf(out, WATCH_POSITION_SIZE, "%08" PRIx64 ":%" PRIu64 ".%" PRIu32, cluster_id >> 32,
             position.slot, position.index);
    return out;
}

int watch_position_parse(uint64_t cluster_id, const char *text, struct fs_position *out)
{
    char *end, canonical[WATCH_POSITION_SIZE];
    uint64_t cluster = strtoull(text, &end, 16);
    out->slot = *end ? strtoull(end + 1, &end, 10) : 0;
    out->index = *end ? (uint32_t)strtoull(end + 1, &end, 10) : 0;
    if (strcmp(text, watch_position_format(cluster << 32, *out, canonical)) != 0)
        return -EINVAL;
    return cluster == cluster_id >> 32 ? 0 : -ESTALE;
}

/* ---- paths ---- */

/* Where a path lies relative to the watched directory. */
enum place { OUTSIDE, ABOVE, SELF, BELOW };

struct path {
    char *full; /* allocated */
    enum place place;
    const char *relative; /* "." unless the place is BELOW */
};

static const struct fs_event_name *name_above(const struct watch_records *r,
                                              const struct fs_event_name *name)
{
    const struct watch_name *above = watch_reader_names(r->reader, name->parent);
    return above ? &above->name : NULL;
}

/* Returns the path of @name from the root, or NULL. The root has a name without a parent. */
static char *full_path(const struct watch_records *r, const struct fs_event_name *name)
{
    size_t size = 0;
    uint64_t top = FS_ROOT_INO;
    if (!name->parent)
        name = NULL;
    for (const struct fs_event_name *n = name; n && size < PATH_SIZE_MAX; n = name_above(r, n)) {
        size += 1 + n->size;
        top = n->parent;
    }
    char *path = top == FS_ROOT_INO ? tally_calloc(TALLY_WATCHERS, size + 1, 1) : NULL;
    for (const struct fs_event_name *n = name; n && path; n = name_above(r, n)) {
        size -= 1 + n->size;
        path[size] = '/';
        memcpy(path + size + 1, n->text, n->size);
    }
    return path;
}

static bool is_below(const char *path, const char *directory)
{
    size_t size = strlen(directory);
    return strncmp(path, directory, size) == 0 && path[size] == '/';
}

static bool find_path(const struct watch_records *r, const struct fs_event_name *name,
                      struct path *p)
{
    *p = (struct path){full_path(r, name), OUTSIDE, "."};
    if (!p->full)
        return false;
    if (strcmp(p->full, r->directory) == 0) {
        p->place = SELF;
    } else if (is_below(r->directory, p->full)) {
        p->place = ABOVE;
    } else if (is_below(p->full, r->directory)) {
        p->place = BELOW;
        p->relative = p->full + strlen(r->directory) + 1;
    }
    return true;
}

/* ---- records ---- */

static const char *type_name(uint32_t type)
{
    switch (type) {
    case S_IFDIR:
        return "directory";
    case S_IFLNK:
        return "symlink";
    case S_IFREG:
        return "file";
    default:
        return "special";
    }
}

static const char *kind_name(enum fs_event_kind kind)
{
    static const char *const names[] = {
        [FS_EVENT_CREATE] = "create",     [FS_EVENT_LINK] = "link",
        [FS_EVENT_DELETE] = "delete",     [FS_EVENT_RENAME] = "rename",
        [FS_EVENT_EXCHANGE] = "exchange", [FS_EVENT_MODIFY] = "modify",
        [FS_EVENT_ATTRIB] = "attrib",
    };
    return names[kind];
}

/* Returns NULL for a node that is no longer a member. */
static const char *host_name(struct watch_records *r, uint64_t node)
{
    if (r->members.version != store_membership_version(r->store))
        store_membership(r->store, &r->members);
    for (size_t i = 0; i < MEMBERS_MAX; i++)
        if (r->members.members[i].node == node)
            return r->members.members[i].name;
    return NULL;
}

static size_t begin_mark(struct watch_records *r, const char *kind, struct fs_position position)
{
    char text[WATCH_POSITION_SIZE];
    size_t map = pack_begin(&r->out, NULL);
    pack_key_text(&r->out, "position", watch_position_format(r->cluster_id, position, text));
    pack_key_text(&r->out, "kind", kind);
    return map;
}

void watch_records_mark(struct watch_records *r, const char *kind, struct fs_position position)
{
    pack_end_map(&r->out, begin_mark(r, kind, position));
}

static size_t begin_record(struct watch_records *r, const struct fs_event *e, const char *kind,
                           const struct path *path)
{
    size_t map = begin_mark(r, kind, e->position);
    pack_key_u64(&r->out, "time_unix_ns", e->time_ns);
    pack_key_text(&r->out, "host", host_name(r, e->author));
    pack_key_hex(&r->out, "node_id", e->author);
    pack_key_text(&r->out, "type", type_name(e->type));
    pack_key_u64(&r->out, "inode", e->ino);
    pack_key_name(&r->out, "path", path->relative);
    return map;
}

static bool add_entry(struct watch_records *r, const struct fs_event *e)
{
    struct path path;
    if (!find_path(r, &e->name, &path))
        return false;
    if (path.place >= SELF)
        pack_end_map(&r->out, begin_record(r, e, kind_name(e->kind), &path));
    tally_free(TALLY_WATCHERS, path.full);
    return true;
}

/* Appends the record of an inode that arrives at @path or leaves it, if that is visible. Moving an
 * ancestor moves the watched directory too. */
static bool add_move(struct watch_records *r, const struct fs_event *e, const char *kind,
                     const struct path *path)
{
    if (path->place == OUTSIDE || (path->place == ABOVE && e->type != S_IFDIR))
        return false;
    pack_end_map(&r->out, begin_record(r, e, kind, path));
    return true;
}

/* Unless both ends are below the directory, at most one of them is not OUTSIDE. */
static void add_rename_of(struct watch_records *r, const struct fs_event *e,
                          const struct path *from, const struct path *to)
{
    if (from->place == BELOW && to->place == BELOW) {
        size_t map = begin_record(r, e, kind_name(e->kind), from);
        pack_key_name(&r->out, "new_path", to->relative);
        pack_end_map(&r->out, map);
        return;
    }
    struct fs_event other = *e;
    other.ino = e->other_ino;
    other.type = e->other_type;
    bool is_exchange = e->kind == FS_EVENT_EXCHANGE;
    if (add_move(r, e, "moved_in", to) || (is_exchange && add_move(r, &other, "moved_in", from)))
        return;
    if (!add_move(r, e, "moved_out", from) && is_exchange)
        add_move(r, &other, "moved_out", to);
}

static bool add_rename(struct watch_records *r, const struct fs_event *e)
{
    struct path from, to = {.full = NULL};
    bool is_found = find_path(r, &e->name, &from) && find_path(r, &e->new_name, &to);
    if (is_found)
        add_rename_of(r, e, &from, &to);
    tally_free(TALLY_WATCHERS, from.full);
    tally_free(TALLY_WATCHERS, to.full);
    return is_found;
}

static int by_path(const void *a, const void *b)
{
    return strcmp(((const struct path *)a)->full, ((const struct path *)b)->full);
}

static void pack_links(struct buffer *b, const struct path *paths, size_t count)
{
    pack_text(b, "links");
    pack_array(b, (uint32_t)count);
    for (size_t i = 0; i < count; i++)
        pack_name(b, paths[i].relative);
}

/* One record has all names of the inode in the directory, sorted so that it is equal on all hosts.
 */
static bool add_inode(struct watch_records *r, const struct fs_event *e)
{
    const struct watch_name *names = watch_reader_names(r->reader, e->ino);
    size_t room = 0, count = 0;
    for (const struct watch_name *n = names; n; n = n->next)
        room++;
    struct path *paths = room ? tally_calloc(TALLY_WATCHERS, room, sizeof *paths) : NULL;
    bool is_found = paths != NULL;
    for (const struct watch_name *n = names; n && is_found; n = n->next) {
        is_found = find_path(r, &n->name, &paths[count]);
        if (paths[count].place >= SELF)
            count++;
        else
            tally_free(TALLY_WATCHERS, paths[count].full);
    }
    if (is_found && count > 0) {
        qsort(paths, count, sizeof *paths, by_path);
        size_t map = begin_record(r, e, kind_name(e->kind), &paths[0]);
        if (count > 1)
            pack_links(&r->out, paths + 1, count - 1);
        pack_end_map(&r->out, map);
    }
    for (size_t i = 0; i < count; i++)
        tally_free(TALLY_WATCHERS, paths[i].full);
    tally_free(TALLY_WATCHERS, paths);
    return is_found;
}

void watch_records_add(struct watch_records *r, const struct fs_event *e)
{
    bool is_found;
    if (e->kind == FS_EVENT_CLOSE) /* it is no change, and depends on `paxfs notify` */
        return;
    if (fs_event_has_new_name(e))
        is_found = add_rename(r, e);
    else if (fs_event_changes_names(e) || e->ino == FS_ROOT_INO)
        is_found = add_entry(r, e);
    else
        is_found = add_inode(r, e);
    if (!is_found)
        watch_records_mark(r, "reset", e->position);
}
