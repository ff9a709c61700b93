#include "fs/store/maintenance/placeholder.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/anchor.h"
#include "base/assert.h"
#include "base/fault.h"
#include "fs/store/checkpoint.h"
#include "base/disk.h"
#include "fs/store/environment.h"
#include "fs/store/members.h"

static const char aside_suffix[] = ".bad";

static int newest_name(const char *state_dir, char *name, size_t room)
{
    struct store *s = store_new(state_dir);
    if (!s)
        return -ENOMEM;
    uint64_t number;
    int rc = environment_last(s, &number);
    if (rc == 0 && number > 0)
        snprintf(name, room, "store.%" PRIu64, number);
    store_close(s);
    return rc;
}

int store_environment_name(const char *state_dir, char *name, size_t room)
{
    struct checkpoint c;
    name[0] = '\0';
    int rc = checkpoint_load(state_dir, &c);
    if (rc == -EBADMSG || rc == -ENOENT)
        return newest_name(state_dir, name, room);
    if (rc)
        return rc;
    snprintf(name, room, "%s", c.name);
    checkpoint_free(&c);
    return 0;
}

uint64_t store_checkpoint_slot(const char *state_dir)
{
    struct checkpoint c;
    if (checkpoint_load(state_dir, &c))
        return 0;
    uint64_t slot = c.applied;
    checkpoint_free(&c);
    return slot;
}

void store_refuse(struct store *s)
{
    atomic_store(&s->is_refused, true);
}

/* ---- setting aside ---- */

static uint64_t bytes_on_disk(const struct store *s, const char *name)
{
    char path[PATH_MAX];
    struct stat file;
    if (environment_path(path, s, name, "data.mdb") || stat(ANCHORED(path), &file))
        return 0;
    return (uint64_t)file.st_blocks * 512;
}

int placeholder_remove_damaged(const struct store *s, uint64_t bytes_min)
{
    DIR *dir = opendir(ANCHORED(s->state_dir));
    if (!dir)
        return -errno;
    int rc = 0;
    struct dirent *entry;
    while (rc == 0 && (entry = readdir(dir))) {
        size_t size = strlen(entry->d_name), suffix = sizeof aside_suffix - 1;
        bool is_one = strncmp(entry->d_name, "store.", 6) == 0 && size > suffix &&
                      strcmp(entry->d_name + size - suffix, aside_suffix) == 0;
        if (is_one && bytes_on_disk(s, entry->d_name) >= bytes_min)
            rc = environment_remove(s, entry->d_name);
    }
    closedir(dir);
    return rc;
}

int placeholder_set_aside(const struct store *s, const char *bad)
{
    char from[PATH_MAX], to[PATH_MAX], name[64];
    snprintf(name, sizeof name, "%.32s%s", bad, aside_suffix);
    int rc = environment_path(from, s, bad, NULL);
    if (rc == 0)
        rc = environment_path(to, s, name, NULL);
    if (rc)
        return rc;
    rc = FAULT_STEP("rename", to);
    if (rc == 0 && rename(ANCHORED(from), ANCHORED(to)))
        rc = -errno;
    if (rc)
        return rc;
    return disk_sync_dir(s->state_dir);
}

static int set_aside(const struct store *s, const char *bad)
{
    int rc = bad[0] ? environment_exists(s, bad) : 0;
    if (rc <= 0)
        return rc;
    rc = placeholder_remove_damaged(s, 0);
    return rc ? rc : placeholder_set_aside(s, bad);
}

/* ---- the placeholder ---- */

static int fill(struct store *s, uint64_t slot, const struct membership *m)
{
    int rc = store_begin(s);
    if (rc)
        return rc;
    rc = environment_open_dbs(s, MDB_CREATE);
    s->meta = (struct meta){.applied = slot, .is_light = s->is_light};
    s->membership = *m;
    if (rc == 0 && !membership_is_empty(m))
        rc = members_put(s);
    if (rc) {
        mdb_txn_abort(s->txn);
        s->txn = NULL;
        return rc;
    }
    return store_commit(s);
}

/* Numbered above @bad, also where that was set aside: a restart takes what has that name for the
 * bad one. */
static int make(struct store *s, const char *bad, uint64_t slot, const struct membership *m)
{
    char path[PATH_MAX];
    uint64_t last;
    int rc = environment_last(s, &last);
    if (last < environment_number(bad))
        last = environment_number(bad);
    snprintf(s->name, sizeof s->name, "store.%" PRIu64, last + 1);
    if (rc == 0)
        rc = environment_path(path, s, s->name, NULL);
    if (rc == 0)
        rc = disk_make_dir(path);
    if (rc == 0)
        rc = environment_open(s, s->name);
    if (rc == 0)
        rc = fill(s, slot, m);
    if (rc == 0)
        rc = store_errno(mdb_env_sync(s->env, 1));
    if (rc == 0)
        rc = disk_sync_dir(path);
    return rc ? rc : disk_sync_dir(s->state_dir);
}

/* A checkpoint names the placeholder, which is durable by that. */
static int name_it(struct store *s)
{
    struct checkpoint c = {.metas = NULL};
    int rc = checkpoint_take(s, &c);
    if (rc == 0)
        rc = checkpoint_save(s->state_dir, &c);
    checkpoint_free(&c);
    return rc;
}

int placeholder_replace(struct store *s)
{
    int rc = set_aside(s, s->spared);
    return rc ? rc : name_it(s);
}

int store_open_placeholder(const char *state_dir, bool is_light, const char *bad, uint64_t slot,
                           const struct membership *m, struct store **out)
{
    struct store *s = store_new(state_dir);
    if (!s)
        return -ENOMEM;
    s->is_light = is_light;
    snprintf(s->spared, sizeof s->spared, "%s", bad);
    int rc = checkpoint_hold_directory(s);
    if (rc == 0)
        rc = make(s, bad, slot, m);
    if (rc == 0)
        rc = environment_remove_others(s);
    if (rc == 0)
        rc = checkpoint_pin(s, &s->pinned);
    if (rc == 0)
        rc = environment_load(s);
    if (rc) {
        store_close(s);
        return rc;
    }
    s->is_placeholder = true;
    store_refuse(s);
    *out = s;
    return 0;
}
