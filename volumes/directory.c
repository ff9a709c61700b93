/* volumes/directory.c: file operations relative to an open directory. */
#include "volumes/volume_internal.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/libc.h"
#include "state/config.h"

void text_copy(char *to, size_t room, const char *text)
{
    size_t size = strnlen(text, room - 1);
    memmove(to, text, size);
    to[size] = '\0';
}

void text_random_id(char id[VOLUME_ID_MAX + 1])
{
    uint64_t number;
    int rc = config_random_id(&number);
    ASSERT(rc == 0);
    snprintf(id, VOLUME_ID_MAX + 1, "%016" PRIx64, number);
}

bool directory_is_gone(void)
{
    return errno == ENOENT || errno == ESTALE;
}

bool directory_is_absent(void)
{
    return directory_is_gone() || errno == ENOTDIR || errno == ELOOP || errno == EISDIR;
}

/* With O_RSYNC, a mount that has fallen back fails with EIO instead of returning old data. */
static int open_entry(int dir, const char *name, int flags)
{
    if ((flags & O_ACCMODE) == O_RDONLY)
        flags |= O_RSYNC;
    errno = ENOENT;
    return dir < 0 ? -1 : openat(dir, name, flags | O_NOFOLLOW | O_CLOEXEC, 0644);
}

int directory_open(int dir, const char *name)
{
    return open_entry(dir, name, O_RDONLY | O_DIRECTORY);
}

int directory_open_to_write(int dir, const char *name)
{
    return open_entry(dir, name, O_WRONLY | O_NONBLOCK);
}

void directory_close(int dir)
{
    int error = errno;
    if (dir >= 0)
        close(dir);
    errno = error;
}

int directory_make(int dir, const char *name, mode_t mode)
{
    int fd = directory_open(dir, name);
    if (fd >= 0 || errno != ENOENT)
        return fd;
    return mkdirat(dir, name, mode) < 0 && errno != EEXIST ? -1 : directory_open(dir, name);
}

/* Returns 0 or an errno. */
static int read_names(DIR *stream, size_t count_max, struct directory_names *list)
{
    for (size_t room = 0; list->count < count_max;) {
        errno = 0;
        const struct dirent *entry = readdir(stream);
        if (!entry)
            return errno;
        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0)
            continue;
        if (list->count == room) {
            room = 2 * room + 16;
            void *grown = realloc(list->names, room * sizeof *list->names);
            if (!grown)
                return ENOMEM;
            list->names = grown;
        }
        TEXT_COPY(list->names[list->count], entry->d_name);
        list->count++;
    }
    return 0;
}

static int list_some(int dir, size_t count_max, struct directory_names *list)
{
    *list = (struct directory_names){0};
    int fd = directory_open(dir, ".");
    DIR *stream = fd < 0 ? NULL : fdopendir(fd);
    if (!stream) {
        directory_close(fd);
        return directory_is_gone() ? 0 : -1;
    }
    int error = read_names(stream, count_max, list);
    closedir(stream);
    if (error == 0 || error == ESTALE)
        return 0;
    free(list->names);
    *list = (struct directory_names){0};
    errno = error;
    return -1;
}

int directory_list(int dir, struct directory_names *list)
{
    return list_some(dir, SIZE_MAX, list);
}

int directory_read(int dir, const char *name, char *text, size_t room)
{
    int fd = open_entry(dir, name, O_RDONLY | O_NONBLOCK);
    ssize_t size = fd < 0 ? -1 : read(fd, text, room - 1);
    directory_close(fd);
    if (size < 0)
        return -1;
    text[size] = '\0';
    return 0;
}

int directory_write(int dir, const char *name, const char *text)
{
    char temporary[1 + VOLUME_ID_MAX + 1] = ".";
    text_random_id(temporary + 1);
    int fd = open_entry(dir, temporary, O_WRONLY | O_CREAT | O_EXCL);
    if (fd < 0)
        return -1;
    errno = ENOSPC;
    bool is_written = write(fd, text, strlen(text)) == (ssize_t)strlen(text);
    directory_close(fd);
    if (is_written && renameat(dir, temporary, dir, name) == 0)
        return 0;
    int error = errno;
    unlinkat(dir, temporary, 0);
    errno = error;
    return -1;
}

int directory_move(int from_dir, const char *from, int to_dir, const char *to)
{
    errno = ENOENT;
    return from_dir < 0 ? -1 : renameat2(from_dir, from, to_dir, to, RENAME_NOREPLACE);
}

/* ---- deleting: with one open directory, because a container can create any depth ---- */

struct descent {
    int dir;
    ino_t *parents; /* detects a directory that was moved out of the tree meanwhile */
    size_t depth;
};

static int change_directory(struct descent *d, const char *name)
{
    int next = directory_open(d->dir, name);
    directory_close(d->dir);
    d->dir = next;
    return next < 0 ? -1 : 0;
}

static int descend(struct descent *d, const char *name)
{
    struct stat st;
    ino_t *grown = realloc(d->parents, (d->depth + 1) * sizeof *grown);
    if (!grown)
        return -1;
    d->parents = grown;
    if (fstat(d->dir, &st) < 0)
        return -1;
    d->parents[d->depth++] = st.st_ino;
    return change_directory(d, name);
}

static int ascend(struct descent *d)
{
    struct stat st;
    if (change_directory(d, "..") < 0 || fstat(d->dir, &st) < 0)
        return -1;
    errno = EBUSY;
    return st.st_ino == d->parents[--d->depth] ? 0 : -1;
}

/* Deletes some entries, or enters the first directory that is not empty. A mount point fails with
 * EBUSY instead. Returns 1 if there are no entries. */
static int delete_some(struct descent *d)
{
    enum { BATCH = 256 };
    struct directory_names list;
    if (list_some(d->dir, BATCH, &list) < 0)
        return -1;
    int rc = list.count == 0;
    for (size_t i = 0; i < list.count; i++) {
        const char *name = list.names[i];
        if (unlinkat(d->dir, name, 0) == 0 ||
            (errno == EISDIR && unlinkat(d->dir, name, AT_REMOVEDIR) == 0) || errno == ENOENT)
            continue;
        rc = errno == ENOTEMPTY ? descend(d, name) : -1;
        break;
    }
    free(list.names);
    return rc;
}

int directory_delete(int dir, const char *name)
{
    struct descent d = {.dir = directory_open(dir, name)};
    int rc = d.dir < 0 ? -1 : 0;
    while (rc == 0) {
        rc = delete_some(&d);
        if (rc == 1 && d.depth > 0)
            rc = ascend(&d);
    }
    directory_close(d.dir);
    free(d.parents);
    return rc < 0 ? -1 : unlinkat(dir, name, AT_REMOVEDIR);
}
