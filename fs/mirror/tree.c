#include "fs/mirror/tree.h"

#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/libc.h"
#include "fs/mirror/attributes.h"

struct mirror_file *mirror_tree_find(const struct mirror_tree *t, uint64_t ino)
{
    struct mirror_file *f;
    HASH_FIND(hh, t->files, &ino, sizeof ino, f);
    return f;
}

static struct mirror_file *file_of(struct mirror_tree *t, const struct stat *st)
{
    struct mirror_file *f = mirror_tree_find(t, st->st_ino);
    if (f || !(f = malloc(sizeof *f)))
        return f;
    *f = (struct mirror_file){.ino = st->st_ino,
                              .size = (uint64_t)st->st_size,
                              .bytes = (uint64_t)st->st_blocks * S_BLKSIZE,
                              .mode = st->st_mode,
                              .uid = st->st_uid,
                              .nlink = S_ISDIR(st->st_mode) ? 1 : (uint32_t)st->st_nlink};
    HASH_ADD(hh, t->files, ino, sizeof f->ino, f);
    return f;
}

struct mirror_entry *mirror_tree_add(struct mirror_tree *t, struct mirror_entry *parent,
                                     const char *name, const struct stat *st)
{
    if (t->count == t->room) {
        struct mirror_entry **larger = reallocarray(t->entries, 2 * t->room + 64, sizeof(void *));
        if (!larger)
            return NULL;
        t->entries = larger;
        t->room = 2 * t->room + 64;
    }
    struct mirror_file *f = file_of(t, st);
    struct mirror_entry *e = f ? calloc(1, sizeof *e + strlen(name) + 1) : NULL;
    if (!e)
        return NULL;
    e->parent = parent;
    e->name = memcpy(e->text, name, strlen(name) + 1);
    e->file = f;
    e->next_name = f->names;
    e->index = t->count;
    f->names = f->spare = e;
    f->name_count++;
    t->entries[t->count++] = e;
    return e;
}

void mirror_tree_deinit(struct mirror_tree *t)
{
    struct mirror_file *f = t->files;
    HASH_CLEAR(hh, t->files);
    while (f) {
        struct mirror_file *next = f->hh.next;
        free(f->ranges.list);
        free(f);
        f = next;
    }
    for (size_t i = 0; i < t->count; i++)
        free(t->entries[i]);
    free(t->entries);
}

char *mirror_entry_path(const struct mirror_entry *e, const char *top)
{
    size_t size = strlen(top);
    for (const struct mirror_entry *up = e; up->parent; up = up->parent)
        size += 1 + strlen(up->name);
    char *path = calloc(1, size + 1);
    if (!path)
        return NULL;
    for (; e->parent; e = e->parent) {
        size_t length = strlen(e->name);
        size -= length;
        memcpy(path + size, e->name, length);
        path[--size] = '/';
    }
    return memcpy(path, top, size);
}

/* ---- opening ---- */

static int open_checked(const struct mirror_tree *t, int dir, const char *name,
                        const struct mirror_file *f)
{
    struct statx st;
    int fd = openat(dir, name, O_PATH | O_NOFOLLOW | O_CLOEXEC), rc = -EAGAIN;
    if (fd < 0)
        return -errno;
    if (statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO | STATX_TYPE, &st) < 0)
        rc = -errno;
    else if (st.stx_attributes & STATX_ATTR_MOUNT_ROOT)
        rc = -EBUSY;
    else if (st.stx_ino == f->ino + t->ino_offset && !((st.stx_mode ^ f->mode) & S_IFMT))
        return fd;
    close(fd);
    return rc;
}

void mirror_cursor_close(struct mirror_cursor *c)
{
    if (c->current)
        close(c->fd);
    c->current = NULL;
}

static int step(struct mirror_cursor *c, const char *name, const struct mirror_entry *to)
{
    int fd = open_checked(c->tree, c->current ? c->fd : c->tree->root, name, to->file);
    mirror_cursor_close(c);
    c->current = fd < 0 ? NULL : to;
    c->fd = fd;
    return fd;
}

int mirror_cursor_enter(struct mirror_cursor *c, const struct mirror_entry *dir)
{
    if (!dir->parent) {
        mirror_cursor_close(c); /* a removed directory counts in its quota while it is open */
        return c->tree->root;
    }
    if (c->current == dir || (c->current && c->current->parent == dir && step(c, "..", dir) >= 0))
        return c->fd;
    size_t depth = 0;
    const struct mirror_entry *up = dir;
    for (; up->parent && up != c->current; up = up->parent)
        depth++;
    if (!up->parent)
        mirror_cursor_close(c);
    const struct mirror_entry **path = calloc(depth, sizeof(void *));
    int fd = path ? 0 : -ENOMEM;
    for (size_t i = 0; path && i < depth; i++, dir = dir->parent)
        path[i] = dir;
    while (fd >= 0 && depth-- > 0)
        fd = step(c, path[depth]->name, path[depth]);
    free(path);
    return fd;
}

/* O_NONBLOCK makes a lease on the file an error instead of a wait. */
static int reopen(int fd, int flags)
{
    flags |= O_CLOEXEC | O_NONBLOCK;
    int opened = open(mirror_link_of(fd).path, flags | O_NOATIME);
    if (opened < 0 && errno == EPERM)
        opened = open(mirror_link_of(fd).path, flags);
    return opened < 0 ? -errno : opened;
}

int mirror_cursor_open(struct mirror_cursor *c, const struct mirror_entry *e, int flags)
{
    if (!e->parent)
        return reopen(c->tree->root, flags);
    int dir = mirror_cursor_enter(c, e->parent);
    int fd = dir < 0 ? dir : open_checked(c->tree, dir, e->name, e->file);
    if (fd < 0 || flags == O_PATH)
        return fd;
    int opened = reopen(fd, flags);
    close(fd);
    return opened;
}

/* ---- scanning ---- */

static int scan_entry(struct mirror_tree *t, struct mirror_entry *dir, int fd, const char *name,
                      dev_t device)
{
    struct stat st;
    if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0)
        return 0;
    if (fstatat(fd, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
        return errno == ENOENT ? 0 : -errno;
    const struct mirror_file *known = mirror_tree_find(t, st.st_ino);
    if (S_ISDIR(st.st_mode) && st.st_dev != device)
        return -EBUSY;
    if (known && (S_ISDIR(known->mode) || S_ISDIR(st.st_mode))) /* moved or mounted */
        return -EBUSY;
    return mirror_tree_add(t, dir, name, &st) ? 0 : -ENOMEM;
}

static int scan_dir(struct mirror_tree *t, struct mirror_cursor *c, struct mirror_entry *dir,
                    dev_t device)
{
    int fd = mirror_cursor_open(c, dir, O_RDONLY | O_DIRECTORY), rc = 0;
    if (fd < 0)
        return fd;
    DIR *stream = fdopendir(fd);
    if (!stream) {
        rc = -errno;
        close(fd);
        return rc;
    }
    for (bool is_done = false; rc == 0 && !is_done;) {
        errno = 0;
        const struct dirent *d = readdir(stream);
        is_done = !d;
        rc = d ? scan_entry(t, dir, fd, d->d_name, device) : -errno;
    }
    closedir(stream);
    return rc;
}

int mirror_tree_scan(struct mirror_tree *t, const struct mirror_entry **failed)
{
    struct stat st;
    struct mirror_cursor c = {.tree = t};
    *failed = NULL;
    if (fstat(t->root, &st) < 0)
        return -errno;
    if (!S_ISDIR(st.st_mode))
        return -ENOTDIR;
    int rc = mirror_tree_add(t, NULL, "", &st) ? 0 : -ENOMEM;
    for (size_t i = 0; rc == 0 && i < t->count; i++) {
        *failed = t->entries[i];
        if (mirror_entry_is_dir(t->entries[i]))
            rc = scan_dir(t, &c, t->entries[i], st.st_dev);
    }
    mirror_cursor_close(&c);
    return rc;
}
