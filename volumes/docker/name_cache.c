#include "volumes/docker/name_cache.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/log.h"

/* The prefix protects unrelated files in the directory. */
#define PREFIX "volume="

struct file_name {
    char text[sizeof PREFIX + VOLUME_NAME_MAX];
};

static struct file_name file_of(const char *name)
{
    struct file_name file;
    snprintf(file.text, sizeof file.text, PREFIX "%.*s", VOLUME_NAME_MAX, name);
    return file;
}

static void log_failure(void)
{
    log_event(LOG_WARN, "event=plugin_cache_failed error=\"%s\"", strerror(errno));
}

bool name_cache_has(int dir, const char *name)
{
    return faccessat(dir, file_of(name).text, F_OK, 0) == 0;
}

void name_cache_add(int dir, const char *name)
{
    if (name_cache_has(dir, name))
        return;
    int fd = openat(dir, file_of(name).text, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0 || close(fd) != 0 || fsync(dir) != 0)
        log_failure();
}

void name_cache_remove(int dir, const char *name)
{
    if (unlinkat(dir, file_of(name).text, 0) != 0 && errno != ENOENT)
        log_failure();
}

void name_cache_for_each(int dir, name_visitor *visit, void *context)
{
    int fd = openat(dir, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *entries = fd < 0 ? NULL : fdopendir(fd);
    if (!entries) {
        log_failure();
        if (fd >= 0)
            close(fd);
        return;
    }
    for (struct dirent *entry = readdir(entries); entry; entry = readdir(entries))
        if (strncmp(entry->d_name, PREFIX, strlen(PREFIX)) == 0)
            visit(entry->d_name + strlen(PREFIX), context);
    closedir(entries);
}

struct update {
    int dir;
    const struct volume_list *list;
    int64_t listed_s;
};

static int compare_name(const void *name, const void *info)
{
    return strcmp(name, ((const struct volume_info *)info)->name);
}

static void remove_unless_listed(const char *name, void *context)
{
    const struct update *update = context;
    const struct volume_list *list = update->list;
    if (list->count && bsearch(name, list->items, list->count, sizeof *list->items, compare_name))
        return;
    struct stat st;
    if (fstatat(update->dir, file_of(name).text, &st, 0) == 0 && st.st_mtime < update->listed_s)
        name_cache_remove(update->dir, name);
}

void name_cache_update(int dir, const struct volume_list *list, int64_t listed_s)
{
    for (size_t k = 0; k < list->count; k++)
        name_cache_add(dir, list->items[k].name);
    name_cache_for_each(dir, remove_unless_listed, &(struct update){dir, list, listed_s});
}
