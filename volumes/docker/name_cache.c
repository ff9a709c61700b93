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

/* The prefixes also protect unrelated files in the directory. */
static const char prefixes[][sizeof "assumed-docker="] = {
    [NAME_EXISTS] = "volume=",
    [NAME_ASSUMED_BY_DOCKER] = "assumed-docker=",
    [NAME_ASSUMED_BY_PODMAN] = "assumed-podman=",
};

struct file_name {
    char text[sizeof *prefixes + VOLUME_NAME_MAX];
};

static struct file_name file_of(const char *name, enum name_state state)
{
    struct file_name file;
    snprintf(file.text, sizeof file.text, "%.*s%.*s", (int)sizeof *prefixes - 1, prefixes[state],
             VOLUME_NAME_MAX, name);
    return file;
}

static void log_failure(void)
{
    log_event(LOG_WARN, "event=plugin_cache_failed error=\"%s\"", strerror(errno));
}

bool name_cache_has(int dir, const char *name, enum name_state state)
{
    return faccessat(dir, file_of(name, state).text, F_OK, 0) == 0;
}

static void add_file(int dir, const char *name, enum name_state state)
{
    int fd =
        openat(dir, file_of(name, state).text, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0 || close(fd) != 0 || fsync(dir) != 0)
        log_failure();
}

void name_cache_remove(int dir, const char *name, enum name_state state)
{
    if (unlinkat(dir, file_of(name, state).text, 0) != 0 && errno != ENOENT)
        log_failure();
}

void name_cache_add(int dir, const char *name, enum name_state state)
{
    if (!name_cache_has(dir, name, state))
        add_file(dir, name, state);
    if (state == NAME_EXISTS) {
        name_cache_remove(dir, name, NAME_ASSUMED_BY_DOCKER);
        name_cache_remove(dir, name, NAME_ASSUMED_BY_PODMAN);
    }
}

void name_cache_for_each(int dir, enum name_state state, name_visitor *visit, void *context)
{
    int fd = openat(dir, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *entries = fd < 0 ? NULL : fdopendir(fd);
    if (!entries) {
        log_failure();
        if (fd >= 0)
            close(fd);
        return;
    }
    struct file_name prefix = file_of("", state);
    for (struct dirent *entry = readdir(entries); entry; entry = readdir(entries))
        if (strncmp(entry->d_name, prefix.text, strlen(prefix.text)) == 0)
            visit(entry->d_name + strlen(prefix.text), context);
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
    if (fstatat(update->dir, file_of(name, NAME_EXISTS).text, &st, 0) == 0 &&
        st.st_mtime < update->listed_s)
        name_cache_remove(update->dir, name, NAME_EXISTS);
}

void name_cache_update(int dir, const struct volume_list *list, int64_t listed_s)
{
    for (size_t k = 0; k < list->count; k++)
        name_cache_add(dir, list->items[k].name, NAME_EXISTS);
    name_cache_for_each(dir, NAME_EXISTS, remove_unless_listed,
                        &(struct update){dir, list, listed_s});
}
