#include "mount-helper/cli/backup_dir/run.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/disk.h"
#include "base/escape.h"
#include "base/exit_codes.h"
#include "base/units.h"
#include "mount-helper/cli/common/backup_stream.h"
#include "mount-helper/cli/common/progress.h"
#include "mount-helper/cli/common/snapshot_pair.h"
#include "mount-helper/cli/snapshot/client.h"
#include "mount-helper/complain.h"
#include "mount-helper/offline/verify.h"

enum { WORK_DIR_SIZE = 32, FILE_SIZE = WORK_DIR_SIZE + TREE_SNAPSHOT_NAME_MAX + 1 };

struct run {
    const struct backup_dir *dir;
    struct catalog *catalog;
    struct backup_entry *base; /* NULL: a full backup */
    char snapshot[TREE_SNAPSHOT_NAME_MAX + 1];
    char work_dir[WORK_DIR_SIZE], file[FILE_SIZE];
    uint64_t bytes;
};

static struct backup_entry *newest_of(const struct catalog *c)
{
    return c->count ? &c->entries[c->count - 1] : NULL;
}

/* ---- cleaning up ---- */

struct snapshot_state {
    uint64_t slot; /* of the cluster */
    bool has_base; /* the snapshot of the newest backup exists */
};

static bool is_snapshot_of(const struct backup_entry *e, const char *name, uint64_t slot)
{
    return e && e->header.snapshot.slot == slot && strcmp(e->header.snapshot.name, name) == 0;
}

/* Deletes the directory's snapshots, except that of the newest backup. */
static int delete_snapshots(const struct run *r, struct snapshot_state *found)
{
    struct admin_response list;
    if (snapshot_client_list(r->dir->state_dir, &list) < 0)
        return -1;
    *found = (struct snapshot_state){.slot = admin_get_u64(&list.result, "slot", 0)};
    const msgpack_object_array *all = admin_get_array(&list.result, "snapshots");
    int rc = 0;
    for (uint32_t i = 0; rc == 0 && i < all->size; i++) {
        char buffer[TREE_SNAPSHOT_NAME_MAX + 1];
        const char *name = admin_get_text(&all->ptr[i], "name", buffer, sizeof buffer, "");
        uint64_t slot = admin_get_u64(&all->ptr[i], "slot", 0);
        if (is_snapshot_of(newest_of(r->catalog), name, slot))
            found->has_base = true;
        else if (backup_dir_owns_snapshot(r->dir, name))
            rc = snapshot_client_delete(r->dir->state_dir, name, slot);
    }
    admin_response_deinit(&list);
    return rc;
}

static int clean_up(const struct run *r, struct snapshot_state *found)
{
    int rc = disk_remove_tree(r->work_dir);
    if (rc < 0)
        backup_dir_fail(r->dir, "delete", r->work_dir, rc);
    return delete_snapshots(r, found) < 0 || rc < 0 ? -1 : 0;
}

/* ---- the new backup ---- */

static struct backup_entry *choose_base(const struct run *r, bool has_snapshot)
{
    struct catalog *c = r->catalog;
    struct backup_entry *newest = newest_of(c);
    if (c->is_last_chain_foreign || (newest && !newest->is_restorable)) {
        complain("backup: warning: chain %06u in %s has a missing, damaged or foreign file; "
                 "starting a new chain",
                 c->last_chain, r->dir->path);
        c->has_found_damage = true;
        return NULL;
    }
    if (!newest || newest->index + 1 >= r->dir->full_every)
        return NULL;
    if (has_snapshot)
        return newest;
    printf("the snapshot of %s no longer exists; starting a new chain\n", newest->name);
    return NULL;
}

static int fetch(struct run *r, int fd)
{
    char where[PATH_MAX + FILE_SIZE];
    struct admin_response response;
    struct backup_source from = {.snapshot = r->snapshot,
                                 .since = r->base ? r->base->header.snapshot.name : NULL};
    memcpy(from.state_dir, r->dir->state_dir, sizeof from.state_dir);
    snprintf(where, sizeof where, "%s/%s", r->dir->path, r->file);
    int rc = snapshot_pair_pack(&from.params, from.since, from.snapshot);
    if (rc == 0)
        rc = backup_stream(&from, fd, where, &response);
    buffer_deinit(&from.params);
    if (rc < 0)
        return -1;
    r->bytes = admin_get_u64(&response.result, "bytes", 0);
    admin_response_deinit(&response);
    rc = disk_sync(fd, r->file);
    return rc < 0 ? backup_dir_fail(r->dir, "write", r->file, rc) : 0;
}

static int write_file(struct run *r)
{
    int fd, rc = disk_remove(r->file);
    if (rc == 0)
        rc = disk_create(r->file, &fd);
    if (rc != 0)
        return backup_dir_fail(r->dir, "create", r->file, rc);
    rc = fetch(r, fd);
    close(fd);
    return rc;
}

/* Returns 0, -EBADMSG if a file of the chain is at fault, or -1. By default the temporary store is
 * on the backup disk, because filling /var/tmp often takes this host out of the quorum. */
static int verify(struct run *r)
{
    const char *names[BACKUP_CHAIN_MAX], *scratch = getenv("TMPDIR");
    struct verification found;
    size_t older = r->base ? r->base->index + 1 : 0;
    struct backup_entry *first = r->catalog->entries + r->catalog->count - older;
    bool has_tmpdir = scratch && scratch[0] == '/';
    for (size_t i = 0; i <= older; i++) {
        names[i] = i < older ? first[i].name : r->file;
        catalog_drop_cache(names[i]);
    }
    int rc =
        verify_chain(names, older + 1, has_tmpdir ? scratch : r->work_dir, progress_update, &found);
    progress_erase();
    if (rc == -EBADMSG && found.culprit < older)
        catalog_mark_damaged(r->catalog, &first[found.culprit], found.error);
    else if (rc == -EBADMSG)
        complain("backup: the new backup in %s would not restore: %s", r->dir->path, found.error);
    else if (rc < 0)
        complain("backup: cannot verify the new backup in %s: %s; make room there for a copy of "
                 "all files, or set TMPDIR to another directory",
                 has_tmpdir ? scratch : r->dir->path, strerror(-rc));
    return rc == 0 || rc == -EBADMSG ? rc : -1;
}

static int add_backup(struct run *r)
{
    char size[UNITS_TEXT_SIZE];
    struct catalog *c = r->catalog;
    uint64_t slot;
    if (mkdir(r->work_dir, 0700) < 0)
        return backup_dir_fail(r->dir, "create", r->work_dir, -errno);
    if (snapshot_client_create(r->dir->state_dir, r->snapshot, &slot) < 0)
        return -1;
    int rc = write_file(r) < 0 ? -1 : verify(r);
    if (rc == -EBADMSG && r->base) {
        c->has_found_damage = true;
        r->base = NULL;
        rc = write_file(r) < 0 ? -1 : verify(r);
    }
    if (rc == 0)
        rc = r->base ? catalog_add(c, r->file, r->base->chain, r->base->index + 1)
                     : catalog_add(c, r->file, c->last_chain + 1, 0);
    if (rc == 0)
        printf("%s/%s: %s, verified\n", ESCAPED(r->dir->path), c->entries[c->count - 1].name,
               units_bytes(r->bytes, size));
    return rc;
}

int backup_run(struct catalog *c, bool is_full)
{
    struct run r = {.dir = c->dir, .catalog = c};
    struct snapshot_state found = {0};
    snprintf(r.work_dir, sizeof r.work_dir, "unfinished-%s", r.dir->id);
    if (clean_up(&r, &found) < 0)
        return BACKUP_RUN_FAILED;
    r.base = is_full ? NULL : choose_base(&r, found.has_base);
    backup_dir_name_snapshot(r.dir, found.slot, r.snapshot);
    snprintf(r.file, sizeof r.file, "%s/%s", r.work_dir, r.snapshot);
    if (add_backup(&r) < 0) {
        (void)clean_up(&r, &found);
        return BACKUP_RUN_FAILED;
    }
    bool has_problem = snapshot_client_backed_up(r.dir->state_dir, r.snapshot) < 0;
    has_problem |= clean_up(&r, &found) < 0;
    /* Nothing else reads the older chains, so they are checked whenever a chain begins. */
    has_problem |= (!r.base && catalog_scrub(c, c->count - 1) < 0) || catalog_prune(c) < 0;
    return has_problem || c->has_found_damage ? BACKUP_RUN_WARNING : BACKUP_RUN_DONE;
}
