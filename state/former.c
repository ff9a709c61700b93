#include "state/former.h"

#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/limits.h"
#include "base/disk.h"
#include "base/note.h"
#include "state/config_internal.h"

static const char place[] = "former", unfinished[] = "former.new";

static int path_in(const char *dir, const char *name, char path[PATH_MAX])
{
    int size = snprintf(path, PATH_MAX, "%s/%s", dir, name);
    return size > 0 && size < PATH_MAX ? 0 : -ENAMETOOLONG;
}

bool former_exists(const char *state_dir)
{
    char path[PATH_MAX];
    return path_in(state_dir, place, path) == 0 && access(ANCHORED(path), F_OK) == 0;
}

/* Files that belong to a node id: not `config`, which says whose directory it is, nor files that
 * the running daemon has open. */
static bool is_state(const char *name)
{
    static const char *const names[] = {"wal",        "checkpoint",         "life",
                                        "quarantine", "snapshot-installed", "snapshot-diff"};
    for (size_t i = 0; i < ARRAY_COUNT(names); i++)
        if (strcmp(name, names[i]) == 0)
            return true;
    return strncmp(name, "store.", 6) == 0;
}

static bool is_file_state(const char *name)
{
    return is_state(name) && strcmp(name, "wal") != 0;
}

/* @argument: where to. */
static int move(const char *from, const char *name, const char *argument)
{
    char to[PATH_MAX];
    int rc = path_in(argument, name, to);
    return rc ? rc : disk_rename(from, to);
}

static int delete (const char *path, const char *name, const char *argument)
{
    (void)name, (void)argument;
    return disk_remove_tree(path);
}

/* Each entry of @dir that @is_one. Durable. */
static int for_each(const char *dir, bool (*is_one)(const char *name),
                    int (*act)(const char *path, const char *name, const char *argument),
                    const char *argument)
{
    char path[PATH_MAX];
    DIR *d = opendir(ANCHORED(dir));
    if (!d)
        return -errno;
    int rc = 0;
    struct dirent *entry;
    while (rc == 0 && (entry = readdir(d))) {
        if (!is_one(entry->d_name))
            continue;
        rc = path_in(dir, entry->d_name, path);
        if (rc == 0)
            rc = act(path, entry->d_name, argument);
    }
    closedir(d);
    return rc ? rc : disk_sync_dir(dir);
}

/* All is moved before the directory gets its name: so a state beside STATE/former is a later one.
 */
int former_set_aside(const char *state_dir, const struct config *c)
{
    char from[PATH_MAX], to[PATH_MAX];
    int rc = path_in(state_dir, unfinished, from);
    if (rc == 0)
        rc = path_in(state_dir, place, to);
    if (rc < 0 || former_exists(state_dir))
        return rc;
    rc = disk_make_dir(from);
    if (rc == -EEXIST)
        rc = 0;
    if (rc == 0)
        rc = config_write(from, c, note_write);
    if (rc == 0)
        rc = for_each(state_dir, is_state, move, from);
    if (rc == 0)
        rc = disk_sync_dir(from);
    if (rc == 0)
        rc = disk_rename(from, to);
    return rc ? rc : disk_sync_dir(state_dir);
}

int former_wipe_present(const char *state_dir)
{
    return for_each(state_dir, is_state, delete, NULL);
}

int former_keep_log(const char *state_dir)
{
    char path[PATH_MAX];
    int rc = path_in(state_dir, place, path);
    return rc < 0 || !former_exists(state_dir) ? rc : for_each(path, is_file_state, delete, NULL);
}

int former_remove(const char *state_dir)
{
    char path[PATH_MAX];
    int rc = path_in(state_dir, unfinished, path);
    if (rc == 0)
        rc = disk_remove_tree(path);
    if (rc == 0)
        rc = path_in(state_dir, place, path);
    if (rc == 0)
        rc = disk_remove_tree(path);
    return rc ? rc : disk_sync_dir(state_dir);
}
