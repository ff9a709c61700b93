#include "backup/read/wanted.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "backup/read/walk.h"
#include "fs/store/dirent.h"

constexpr unsigned CLIMB_MAX = 4096; /* directories in a damaged backup can contain each other */

static int find_path(struct store_reader *r, const char *path, struct fs_attr *attr, char **found)
{
    free(*found);
    *found = malloc(strlen(path) + 2);
    return *found ? walk_find(r, path, attr, *found) : -ENOMEM;
}

static bool is_absence(int rc)
{
    return rc == -ENOENT || rc == -ENOTDIR || rc == -ELOOP || rc == -ENAMETOOLONG;
}

int wanted_find(const struct wanted *w, struct store_reader *r, struct fs_attr *attr, char **found)
{
    *found = nullptr;
    const int rc = find_path(r, w->path, attr, found);
    return is_absence(rc) && w->otherwise ? find_path(r, w->otherwise, attr, found) : rc;
}

/* ---- a backup of the whole store ---- */

struct selecting {
    const struct wanted *wanted;
    struct store_reader *reader;
    struct dump_outline *dump;
    int rc;
};

static bool select_entry(void *selecting, struct walk_entry *e)
{
    struct selecting *s = selecting;
    struct inode inode;
    if (s->rc || !(S_ISREG(e->attr.mode) || S_ISLNK(e->attr.mode)))
        return s->rc == 0 && S_ISDIR(e->attr.mode);
    s->rc = inode_read(s->reader->s, s->reader->txn, e->attr.ino, &inode);
    if (s->rc == 0)
        s->rc =
            dump_outline_select(s->dump, &inode, s->wanted->reads_files || S_ISLNK(e->attr.mode));
    return false;
}

/* A missing path selects nothing, and is reported once the whole backup is known to be intact. */
static int select_files(void *wanted, struct store_reader *r, struct dump_outline *d)
{
    struct selecting s = {.wanted = wanted, .reader = r, .dump = d};
    struct fs_attr attr;
    char *found;
    int rc = wanted_find(wanted, r, &attr, &found);
    if (rc == 0)
        rc = walk_tree(r, &attr, found, &(struct walk_visitor){&s, select_entry, nullptr});
    else if (is_absence(rc))
        rc = 0;
    free(found);
    return rc ? rc : s.rc;
}

/* ---- a snapshot backup in a pipe ----
 *
 * Inodes arrive in ascending order, so the data of a file can precede its name. Only the
 * directories with lower numbers than @file are final. Whatever depends on another directory may be
 * wanted. */

/* Returns false if @file is certainly not below the directory @top. */
static bool may_be_below(struct store *s, const struct inode *file, uint64_t top)
{
    struct inode dir = *file;
    for (unsigned depth = 0; depth < CLIMB_MAX; depth++) {
        if (dir.parent == top || dir.parent == 0 || dir.parent > file->attr.ino)
            return true;
        if (dir.parent == FS_ROOT_INO)
            return top == FS_ROOT_INO;
        if (inode_get(s, dir.parent, &dir) != 0)
            return true;
    }
    return true;
}

static bool may_be_at(struct store *s, const struct inode *file, const char *path)
{
    struct dirent at = {.ino = FS_ROOT_INO, .mode = S_IFDIR};
    if (strstr(path, "../") || (strlen(path) >= 2 && strcmp(path + strlen(path) - 2, "..") == 0))
        return true;
    for (size_t size; *(path += strspn(path, "/")); path += size) {
        size = strcspn(path, "/");
        if (!S_ISDIR(at.mode) || at.ino > file->attr.ino)
            break;
        if (size == 1 && path[0] == '.')
            continue;
        if (size > FILE_NAME_MAX)
            return false;
        const int rc = dirent_get(s, s->txn, &(struct dirent_name){at.ino, path, size}, &at);
        if (rc)
            return rc != -ENOENT;
    }
    return S_ISDIR(at.mode) ? may_be_below(s, file, at.ino) : at.ino == file->attr.ino;
}

static bool may_read(void *wanted, struct store *s, const struct inode *file, bool is_final)
{
    struct wanted *w = wanted;
    if (!w->reads_files || !is_final)
        return w->reads_files;
    if (w->ino != file->attr.ino)
        w->may_read =
            may_be_at(s, file, w->path) || (w->otherwise && may_be_at(s, file, w->otherwise));
    w->ino = file->attr.ino;
    return w->may_read;
}

void wanted_attach(struct wanted *w, struct outline *o)
{
    o->may_read = may_read;
    o->select = select_files;
    o->context = w;
}
