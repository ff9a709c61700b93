#include "cli/offline/restore.h"

#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/read/chain_salvage.h"
#include "backup/read/incomplete.h"
#include "backup/read/whole_backup.h"
#include "base/assert.h"
#include "base/disk.h"
#include "base/disk_space.h"
#include "base/level.h"
#include "fs/store/lmdb/format.h"
#include "fs/store/store.h"
#include "cli/offline/rebirth.h"

static const char marker[] = "restoring";

struct restore {
    struct chain *chain;
    chain_progress *progress;
    const char *state_dir; /* NULL: the backup is only unpacked */
    struct restored *out;
    char *error;
    size_t error_size;
};

static int fail(const struct restore *r, int rc, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

static int fail(const struct restore *r, int rc, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(r->error, r->error_size, format, arguments);
    va_end(arguments);
    return rc;
}

static int path_in(const struct restore *r, const char *name, char path[PATH_MAX])
{
    int size = snprintf(path, PATH_MAX, "%s/%s", r->state_dir, name);
    return size > 0 && size < PATH_MAX ? 0 : -ENAMETOOLONG;
}

/* ---- the directory ---- */

static bool is_one_of(const char *name, const char *const *names)
{
    while (*names && strcmp(name, *names) != 0)
        names++;
    return *names != NULL;
}

/* Files that a restore makes before its target is a state directory. */
static bool is_leftover(const char *name)
{
    static const char *const names[] = {"checkpoint", "checkpoint.new", "config.new",
                                        "keys",       "keys.new",       NULL};
    return is_one_of(name, names) || strcmp(name, "wal") == 0 || strncmp(name, "store.", 6) == 0;
}

/* Files that a directory may hold and still count as empty. */
static bool is_harmless(const char *name)
{
    static const char *const names[] = {
        ".", "..", "lost+found", "lock", "restoring", "restoring.new", NULL};
    return is_one_of(name, names);
}

/* Removes the files of a restore that did not end. */
static int remove_leftovers(const struct restore *r)
{
    char path[PATH_MAX];
    DIR *dir = opendir(r->state_dir);
    if (!dir)
        return -errno;
    int rc = 0;
    struct dirent *entry;
    while (rc == 0 && (entry = readdir(dir))) {
        if (!is_leftover(entry->d_name))
            continue;
        rc = path_in(r, entry->d_name, path);
        if (rc == 0)
            rc = disk_remove_tree(path);
    }
    closedir(dir);
    return rc;
}

/* -EEXIST: a state directory; -ENOTEMPTY: something else is in it. */
static int check_empty(const struct restore *r)
{
    DIR *dir = opendir(r->state_dir);
    if (!dir)
        return -errno;
    bool has_marker = false, has_leftovers = false, has_others = false, has_config = false;
    struct dirent *entry;
    while ((entry = readdir(dir))) {
        has_marker |= strcmp(entry->d_name, marker) == 0;
        has_config |= strcmp(entry->d_name, "config") == 0;
        has_leftovers |= is_leftover(entry->d_name);
        has_others |= !is_leftover(entry->d_name) && !is_harmless(entry->d_name);
    }
    closedir(dir);
    if (has_config)
        return fail(r, -EEXIST,
                    "%s is already a state directory and was not changed; use a new directory",
                    r->state_dir);
    if (has_others || (has_leftovers && !has_marker))
        return fail(r, -ENOTEMPTY, "%s is not empty; use a new or empty directory", r->state_dir);
    return 0;
}

/* The descriptor of its lock, or -errno. */
static int take_directory(const struct restore *r)
{
    char parent[PATH_MAX];
    if (mkdir(r->state_dir, 0700) < 0 && errno != EEXIST)
        return fail(r, -errno, "cannot create %s: %s", r->state_dir, strerror(errno));
    int rc = check_empty(r); /* before a lock file is put there */
    if (rc < 0)
        return rc;
    int lock = config_lock(r->state_dir);
    if (lock < 0)
        return fail(r, lock, "%s: %s", r->state_dir,
                    lock == -EWOULDBLOCK
                        ? "another restore is running in this directory; wait for it to finish"
                        : strerror(-lock));
    rc = check_empty(r);
    if (rc == 0 && chmod(r->state_dir, 0700) < 0)
        rc = fail(r, -errno, "%s: %s", r->state_dir, strerror(errno));
    if (rc == 0 && (rc = path_in(r, "..", parent)) == 0)
        rc = disk_sync_dir(parent);
    if (rc < 0) {
        close(lock);
        return rc;
    }
    return lock;
}

/* ---- the store ---- */

/* Takes @import. */
static int read_in(const struct restore *r, struct store *s, struct store_import *import)
{
    struct whole_backup pass = {.chain = r->chain,
                                .import = import,
                                .step = r->state_dir ? "restoring" : "reading",
                                .progress = r->progress};
    int rc = whole_backup_read(&pass, r->error, r->error_size);
    if (rc < 0) {
        store_import_abort(import);
        return rc;
    }
    r->out->from_cluster = pass.header.cluster_id;
    rc = store_import_finish(import, 0);
    if (rc == -ESTALE)
        return fail(r, -EBADMSG,
                    "the backup contains no changes; create a new cluster with paxfs init");
    if (rc == -EPROTONOSUPPORT)
        return fail(r, rc, LEVEL_UNKNOWN);
    if (rc == -EMEDIUMTYPE)
        return fail(r, rc, "%s", format_problem());
    if (rc == -EBADMSG)
        return fail(r, rc, "the backup does not contain a valid paxfs store; use another backup");
    if (rc < 0)
        return rc;
    uint64_t slot = store_import_slot(import);
    rc = store_import_install(s, import, NULL, NULL);
    if (rc == 0 && slot < pass.header.slot)
        return fail(r, -EBADMSG,
                    "the backup's data is older than its header states; use another backup");
    return rc;
}

static int read_chain(const struct restore *r, struct store *s)
{
    if (r->chain->salvages) {
        int rc = chain_salvage(r->chain, s, r->progress, r->error, r->error_size);
        r->out->from_cluster = r->chain->files[0].header.cluster_id;
        return rc;
    }
    if (r->chain->has_snapshots) {
        r->out->from_cluster = r->chain->files[0].header.cluster_id;
        return chain_unpack(r->chain, s, r->state_dir ? "restoring" : "reading", r->progress,
                            r->error, r->error_size);
    }
    struct store_import *import;
    int rc = store_import_begin(s, &import);
    return rc < 0 ? rc : read_in(r, s, import);
}

static int unpack(const struct restore *r, struct store *s)
{
    int rc = read_chain(r, s);
    return rc < 0 ? rc : incomplete_find(r->chain, s);
}

int restore_unpack(struct chain *chain, struct store *s, chain_progress *progress, char *error,
                   size_t error_size)
{
    struct restored restored;
    const struct restore r = {
        .chain = chain,
        .progress = progress,
        .out = &restored,
        .error = error,
        .error_size = error_size};
    error[0] = '\0';
    return unpack(&r, s);
}

static int fill_store(const struct restore *r, struct store *s)
{
    int rc = unpack(r, s);
    if (rc < 0)
        return rc;
    r->out->slot = store_applied(s);
    r->out->time_ns = store_time_ns(s);
    rc = rebirth_store(s, &r->out->config, r->error, r->error_size);
    rebirth_note_level(s, &r->out->config);
    return rc < 0 ? rc : rebirth_log(r->state_dir, store_applied(s), r->error, r->error_size);
}

static int make_store(const struct restore *r)
{
    struct store *s;
    int rc = store_open(r->state_dir, &s, r->error, r->error_size);
    if (rc < 0)
        return rc;
    rc = fill_store(r, s);
    store_close(s);
    return rc;
}

/* ---- all of it ---- */

static int make_state(const struct restore *r)
{
    static const char text[] = "A restore into this directory is running or was interrupted. If it "
                               "was interrupted, run it again.\n";
    char path[PATH_MAX];
    int rc = disk_replace(r->state_dir, marker, text, sizeof text - 1);
    if (rc == 0)
        rc = remove_leftovers(r);
    if (rc == 0)
        rc = make_store(r);
    if (rc == 0)
        rc = config_finish_join(r->state_dir, &r->out->config);
    if (rc == 0)
        rc = path_in(r, marker, path);
    if (rc == 0)
        (void)unlink(path); /* beside config it means nothing */
    return rc;
}

/* Nothing is to be left that takes room. */
static void give_up(const struct restore *r, bool is_new_dir)
{
    char path[PATH_MAX];
    if (remove_leftovers(r) < 0 || path_in(r, marker, path) < 0)
        return;
    (void)unlink(path);
    if (is_new_dir && path_in(r, "lock", path) == 0 && unlink(path) == 0)
        (void)rmdir(r->state_dir);
}

/* A pipe can be read only once, so it is checked while the store is made. */
static int check_file(struct restore *r)
{
    struct whole_backup pass = {.chain = r->chain, .step = "checking", .progress = r->progress};
    const struct chain_file *file = r->chain->files;
    if (r->chain->has_snapshots)
        return chain_check(r->chain, r->progress, r->error, r->error_size);
    if (lseek(file->fd, 0, SEEK_CUR) < 0)
        return 0;
    return whole_backup_read(&pass, r->error, r->error_size);
}

int restore_run(struct chain *chain, const char *state_dir, const char *name, const char *listen,
                chain_progress *progress, struct restored *out, char *error, size_t error_size)
{
    struct restore r = {.chain = chain,
                        .progress = progress,
                        .state_dir = state_dir,
                        .out = out,
                        .error = error,
                        .error_size = error_size};
    *out = (struct restored){.slot = 0};
    error[0] = '\0';
    int rc = config_renew(&out->config, name, listen, error, error_size);
    if (rc == 0 && !chain->salvages)
        rc = check_file(&r);
    bool is_new_dir = access(state_dir, F_OK) < 0;
    int lock = rc == 0 ? take_directory(&r) : rc;
    if (lock >= 0) {
        rc = make_state(&r);
        if (rc < 0)
            give_up(&r, is_new_dir);
        close(lock);
    } else {
        rc = lock;
    }
    if (rc < 0 && error[0] == '\0')
        return fail(&r, rc, "%s: %s", state_dir,
                    disk_space_ran_out(rc) ? "the disk is full; free some space, then try again"
                                           : strerror(-rc));
    return rc;
}
