/* volumes/bins.c: finds the bins, the directories in .trash that each hold one removed volume.
 *
 * A bin is created as NAME@RANDOM, and its mtime is the time of the removal. Once filled, it is
 * labeled NAME@ID.NANOSECONDS, so that a listing suffices to select and order the bins. A bin can
 * lack its label (migrate/README.md). */
#include "volumes/volume_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct dated_file {
    const char *file;
    uint64_t removed_ns;
};

static uint64_t mtime_ns(const struct stat *st)
{
    return (uint64_t)st->st_mtime * NS_PER_S + (uint64_t)st->st_mtim.tv_nsec;
}

/* Returns the text of the time, or NULL if @file has no label. */
static const char *label_time(const char *file)
{
    const char *dot = strrchr(file + strcspn(file, "@"), '.');
    return dot ? dot + 1 : NULL;
}

static bool begins_with(const char *text, const char *word, char separator)
{
    size_t size = strlen(word);
    return strncmp(text, word, size) == 0 && text[size] == separator;
}

void bins_label(struct volume_job *j, const char *file)
{
    char label[NAME_MAX + 1];
    struct volume_entry e;
    struct stat st;
    int dir = directory_open(j->trash, file);
    if (entry_open(j, dir, j->name, &e) == 0 && fstat(dir, &st) == 0) {
        snprintf(label, sizeof label, "%s@%s.%" PRIu64, j->name, e.info.id, mtime_ns(&st));
        (void)directory_move(j->trash, file, j->trash, label);
    }
    entry_close(&e);
    directory_close(dir);
}

bool bins_may_receive(const char *file, const char *name)
{
    return begins_with(file, name, '@') && !label_time(file);
}

static bool may_match(const char *file, const char *filter)
{
    return !filter[0] || begins_with(file, filter, '@') || !label_time(file) ||
           begins_with(strchr(file, '@') + 1, filter, '.');
}

static int compare_times(const void *left, const void *right)
{
    const struct dated_file *a = left, *b = right;
    return (a->removed_ns > b->removed_ns) - (a->removed_ns < b->removed_ns);
}

static int select_files(struct volume_job *j, const struct directory_names *list,
                        const char *filter, struct dated_file *files, size_t *count)
{
    for (size_t i = 0; i < list->count; i++) {
        const char *file = list->names[i], *time = label_time(file);
        struct stat st;
        if (!may_match(file, filter))
            continue;
        if (time)
            files[(*count)++] = (struct dated_file){file, strtoull(time, NULL, 10)};
        else if (fstatat(j->trash, file, &st, AT_SYMLINK_NOFOLLOW) == 0)
            files[(*count)++] = (struct dated_file){file, mtime_ns(&st)};
        else if (!directory_is_gone())
            return job_fail_errno(j, "examine a removed volume");
    }
    qsort(files, *count, sizeof *files, compare_times);
    return 0;
}

/* Fails with VOLUME_NOT_FOUND if the file is gone, or is not a bin. */
static int open_bin(struct volume_job *j, struct volume_bin *bin)
{
    char name[NAME_MAX + 1], path[2 * PATH_MAX];
    struct stat st;
    TEXT_COPY(name, bin->file);
    name[strcspn(name, "@")] = '\0';
    if (!volume_is_name(name))
        return entry_fail_missing(j, name);
    bin->dir = directory_open(j->trash, bin->file);
    if (bin->dir < 0)
        return directory_is_absent() ? entry_fail_missing(j, name)
                                     : job_fail_errno(j, "open a removed volume");
    bin->is_empty = entry_open_any(j, bin->dir, name, &bin->entry) < 0;
    if (bin->is_empty && j->error.code != VOLUME_NOT_FOUND)
        return -1;
    if (fstat(bin->dir, &st) < 0)
        return directory_is_gone() ? entry_fail_missing(j, name)
                                   : job_fail_errno(j, "examine a removed volume");
    if (bin->is_empty || !label_time(bin->file))
        bin->removed_ns = mtime_ns(&st);
    snprintf(path, sizeof path, "%s/" VOLUMES_DIR "/" TRASH_DIR "/%s/%s/" DATA_DIR, j->host.mount,
             bin->file, name);
    TEXT_COPY(bin->entry.info.path, path);
    bin->entry.info.removed_s = bin->removed_ns / NS_PER_S;
    return 0;
}

static int visit(struct volume_job *j, struct dated_file file, const char *filter,
                 bin_action *action, void *context)
{
    struct volume_bin bin = {.file = file.file,
                             .removed_ns = file.removed_ns,
                             .dir = -1,
                             .entry = {.dir = -1, .data = -1}};
    const struct volume_info *info = &bin.entry.info;
    int rc = open_bin(j, &bin);
    if (rc == 0 && (!filter[0] || strcmp(filter, info->name) == 0 || strcmp(filter, info->id) == 0))
        rc = action(j, &bin, context);
    entry_close(&bin.entry);
    directory_close(bin.dir);
    return rc < 0 && j->error.code == VOLUME_NOT_FOUND ? 0 : rc;
}

int bins_for_each(struct volume_job *j, const char *filter, bin_action *action, void *context)
{
    struct directory_names list;
    size_t count = 0;
    if (directory_list(j->trash, &list) < 0)
        return job_fail_errno(j, "list the removed volumes");
    struct dated_file *files = calloc(list.count + 1, sizeof *files);
    int rc = files ? select_files(j, &list, filter, files, &count)
                   : job_fail_errno(j, "list the removed volumes");
    for (size_t i = 0; rc == 0 && i < count; i++)
        rc = visit(j, files[i], filter, action, context);
    free(files);
    free(list.names);
    return rc;
}

int bins_purge(struct volume_job *j, struct volume_bin *bin)
{
    entry_close(&bin->entry);
    if (work_discard(j, bin->dir, bin->entry.info.name) < 0)
        return -1;
    unlinkat(j->trash, bin->file, AT_REMOVEDIR);
    return 0;
}
