#include "fs/mirror/lost_files.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <unistd.h>

static int read_data(struct mirror_cursor *c, const struct mirror_entry *e,
                     struct mirror_range range)
{
    char target[PATH_MAX];
    const bool is_link = S_ISLNK(e->file->mode);
    if (!is_link && !S_ISREG(e->file->mode))
        return 0;
    const int fd = mirror_cursor_open(c, e, is_link ? O_PATH : O_RDONLY | O_DIRECT);
    if (fd < 0)
        return fd == -EACCES ? 0 : fd; /* then it cannot be copied either */
    int rc;
    if (is_link)
        rc = readlinkat(fd, "", target, sizeof target) < 0 ? -errno : 0;
    else
        rc = mirror_contents_read(fd, range);
    close(fd);
    return rc == -EIO ? -EBADMSG : rc;
}

/* An outage gives EIO too, but then also for the directory. */
static int check_available(struct mirror_cursor *c)
{
    const int fd = mirror_cursor_open(c, c->tree->entries[0], O_RDONLY | O_DIRECTORY);
    if (fd >= 0)
        close(fd);
    return fd >= 0 || fd == -EACCES ? 0 : fd;
}

int mirror_check_file(struct mirror_cursor *c, const struct mirror_entry *e,
                      struct mirror_range range)
{
    int rc = range.start < range.end ? read_data(c, e, range) : 0;
    const bool is_lost = rc == -EBADMSG;
    if (is_lost)
        rc = check_available(c);
    if (rc == 0)
        e->file->data = is_lost ? MIRROR_LOST : MIRROR_READABLE;
    return rc;
}

static int scan(struct mirror_lost_files *l, int dir, const char *name)
{
    const struct mirror_entry *failed;
    struct stat st;
    if (fstatat(dir, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
        return -errno;
    l->is_directory = S_ISDIR(st.st_mode);
    l->tree.root = openat(dir, l->is_directory ? name : ".", O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (l->tree.root < 0)
        return -errno;
    int rc;
    if (l->is_directory) {
        rc = mirror_tree_scan(&l->tree, &failed);
    } else {
        struct mirror_entry *root =
            mirror_tree_add(&l->tree, nullptr, "", &(struct stat){.st_mode = S_IFDIR});
        rc = root && mirror_tree_add(&l->tree, root, name, &st) ? 0 : -ENOMEM;
    }
    if (l->tree.count == 0)
        close(l->tree.root);
    return rc;
}

int mirror_lost_files_find(struct mirror_lost_files *l, int dir, const char *name)
{
    struct mirror_cursor c = {.tree = &l->tree};
    int rc = scan(l, dir, name);
    for (size_t i = 1; rc == 0 && i < l->tree.count; i++) {
        const struct mirror_entry *e = l->tree.entries[i];
        if (e->file->data == MIRROR_UNCHECKED)
            rc = mirror_check_file(&c, e, (struct mirror_range){.end = e->file->size});
        l->count += e->file->data == MIRROR_LOST;
    }
    mirror_cursor_close(&c);
    return rc;
}

void mirror_lost_files_deinit(struct mirror_lost_files *l)
{
    if (l->tree.count > 0)
        close(l->tree.root);
    mirror_tree_deinit(&l->tree);
    *l = (struct mirror_lost_files){};
}
