#include "fs/fuse/tables/gone_names.h"

#include <stdlib.h>

#include "fs/store/dirent.h"
#include "fs/store/reader.h"

struct comparison {
    struct store_reader *former, *now;
    struct inode_refs *held;
    uint64_t dir;
    void (*on_change)(void *context, const struct fs_change *change);
    void *context;
};

static bool has_name(struct store_reader *r, uint64_t ino)
{
    struct fs_attr attr;
    return store_getattr(r, ino, &attr) == 0 && attr.nlink > 0;
}

static int compare_entry(void *context, const struct dirent *former, const char *name, size_t size)
{
    const struct comparison *c = context;
    const struct dirent_name n = {c->dir, name, size};
    struct dirent now;
    if (!inode_refs_holds(c->held, former->ino) ||
        (dirent_get(c->now->s, c->now->txn, &n, &now) == 0 && now.ino == former->ino))
        return 0;
    bool is_deleted = !has_name(c->now, former->ino);
    struct fs_attr parent;
    bool is_renamed_dir = !is_deleted && store_lookup(c->now, former->ino, "..", 2, &parent) == 0;
    struct fs_change gone = {.kind = FS_ENTRY_GONE,
                             .slot = store_read_slot(c->now),
                             .ino = former->ino,
                             .parent = c->dir,
                             .name = name,
                             .name_size = (uint32_t)size,
                             .is_deleted = is_deleted,
                             .is_renamed_dir = is_renamed_dir,
                             .is_moved_dir = is_renamed_dir && parent.ino != c->dir};
    c->on_change(c->context, &gone);
    return 0;
}

static int compare(struct comparison *c)
{
    uint64_t *inos;
    size_t count;
    int rc = inode_refs_list(c->held, &inos, &count);
    if (rc)
        return rc;
    for (size_t i = 0; i <= count; i++) {
        c->dir = i == 0 ? FS_ROOT_INO : inos[i - 1]; /* the root is held without being counted */
        /* A file has no entries. */
        (void)dirent_walk(c->former->s, c->former->txn, c->dir, 0, compare_entry, c);
    }
    free(inos);
    return 0;
}

int gone_names_tell(struct store *former, struct store *now, struct inode_refs *held,
                    void (*on_change)(void *context, const struct fs_change *change), void *context)
{
    struct comparison c = {.held = held, .on_change = on_change, .context = context};
    int rc = store_look(former, &c.former);
    if (rc)
        return rc;
    rc = store_look(now, &c.now);
    if (rc == 0) {
        rc = compare(&c);
        store_look_end(c.now);
    }
    store_look_end(c.former);
    return rc;
}
