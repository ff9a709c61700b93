#include "cli/backup/run.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/disk.h"
#include "base/disk_space.h"
#include "base/escape.h"
#include "base/exit_codes.h"
#include "base/text/complain.h"
#include "base/text/units.h"
#include "cli/backup/advice.h"
#include "cli/backup/backup_stream.h"
#include "cli/backup/full_disk.h"
#include "cli/backup/known_losses.h"
#include "cli/backup/outside.h"
#include "cli/backup/salvage_report.h"
#include "cli/backup/verify.h"
#include "cli/common/progress.h"
#include "cli/common/snapshot_pair.h"
#include "cli/snapshot/client.h"
#include "cli/snapshot/jobs.h"

enum { FILE_SIZE = BACKUP_WORK_DIR_SIZE + TREE_SNAPSHOT_NAME_MAX + 1 };
enum { EXPIRE_ATTEMPTS = 40, EXPIRE_RETRY_US = 50000 };

struct run {
    const struct backup_dir *dir;
    struct catalog *catalog;
    struct backup_entry *base; /* NULL: a full backup */
    char snapshot[TREE_SNAPSHOT_NAME_MAX + 1];
    char file[FILE_SIZE];
    uint64_t bytes;
    uint64_t lost_chunks; /* as the daemon has counted them */
    struct verification found;
    bool is_incomplete; /* the new backup */
    bool has_losses;    /* including those that an earlier run has reported */
    const char *cause;  /* for paxfs status, if the current step fails */
    /* Set by clean_up(). */
    uint64_t cluster_slot;
    struct tree_identity
        previous; /* the snapshot of the newest backup; slot 0: it does not exist */
};

static struct backup_entry *newest_of(const struct catalog *c)
{
    return c->count ? &c->entries[c->count - 1] : NULL;
}

/* ---- cleaning up ---- */

static bool is_snapshot_of(const struct backup_entry *e, const char *name, uint64_t slot)
{
    return e && e->header.snapshot.slot == slot && strcmp(e->header.snapshot.name, name) == 0;
}

/* Returns 1 if the snapshot stays in use. The pin of this run's own backup ends only at the
 * daemon's next tick. */
static int expire(const struct run *r, const char *name, uint64_t slot)
{
    for (int attempt = 1;; attempt++) {
        int rc = snapshot_client_expire(r->dir->state_dir, name, slot);
        if (rc <= 0 || attempt == EXPIRE_ATTEMPTS)
            return rc;
        usleep(EXPIRE_RETRY_US);
    }
}

/* Without an inventory, only the cluster's record shows the loss of the newest backup. */
static void check_recorded(struct catalog *c, const char *name, uint64_t slot)
{
    const struct backup_entry *newest = newest_of(c);
    if (c->has_inventory || slot != c->dir->recorded_slot ||
        (newest && (!newest->is_restorable || newest->header.snapshot.slot > slot)))
        return;
    complain("backup: warning: the last good backup, of snapshot %s, is missing from %s; check the "
             "disk",
             name, c->dir->path);
    c->has_found_damage = true;
}

/* Deletes the directory's snapshots, except that of the newest backup and those in use. */
static int delete_snapshots(struct run *r)
{
    struct admin_response list;
    if (snapshot_client_list(r->dir->state_dir, &list) < 0)
        return -1;
    r->cluster_slot = admin_get_u64(&list.result, "slot", 0);
    r->previous.slot = 0;
    const msgpack_object_array *all = admin_get_array(&list.result, "snapshots");
    int rc = 0;
    for (uint32_t i = 0; rc >= 0 && i < all->size; i++) {
        char buffer[TREE_SNAPSHOT_NAME_MAX + 1];
        const char *name = admin_get_text(&all->ptr[i], "name", buffer, sizeof buffer, "");
        uint64_t slot = admin_get_u64(&all->ptr[i], "slot", 0);
        if (is_snapshot_of(newest_of(r->catalog), name, slot)) {
            r->previous = newest_of(r->catalog)->header.snapshot;
        } else if (backup_dir_owns_snapshot(r->dir, name)) {
            check_recorded(r->catalog, name, slot);
            rc = expire(r, name, slot);
        }
    }
    admin_response_deinit(&list);
    return rc;
}

static int clean_up(struct run *r)
{
    int rc = backup_dir_remove_work(r->dir);
    return delete_snapshots(r) < 0 || rc < 0 ? -1 : 0;
}

/* While runs fail, the previous snapshot holds more and more deleted data. */
static void report_held_space(const struct run *r)
{
    char size[UNITS_TEXT_SIZE];
    uint64_t bytes;
    if (r->previous.slot &&
        snapshot_client_freed(r->dir->state_dir, &r->previous.slot, 1, &bytes) == 0 && bytes > 0)
        complain("backup: the snapshot of the last backup holds %s in the cluster until a run "
                 "succeeds. Without it, the next backup is full. If the cluster needs the space: "
                 "paxfs snapshot delete %s --state %s",
                 units_bytes(bytes, size), r->previous.name, r->dir->state_dir);
}

/* ---- the new backup ---- */

static struct backup_entry *choose_base(const struct run *r)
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
    if (r->previous.slot)
        return newest;
    printf("the snapshot of %s no longer exists; starting a new chain\n", newest->name);
    return NULL;
}

/* The previous snapshot may hold the space that the new one needs. No backup depends on it. */
static int create_snapshot(struct run *r)
{
    uint64_t slot;
    int rc = snapshot_client_create(r->dir->state_dir, r->snapshot, &slot);
    if (rc != -ENOSPC || !r->previous.slot)
        return rc;
    rc = expire(r, r->previous.name, r->previous.slot);
    if (rc > 0)
        complain("backup: the snapshot %s is in use, so it was not deleted to make room; repeat "
                 "the run later",
                 r->previous.name);
    if (rc != 0)
        return -ENOSPC;
    printf("deleted the snapshot %s to make room; starting a new chain\n", r->previous.name);
    r->base = NULL;
    return snapshot_client_create(r->dir->state_dir, r->snapshot, &slot);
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
        return disk_space_ran_out(rc) ? rc : -1;
    r->bytes = admin_get_u64(&response.result, "bytes", 0);
    r->lost_chunks = admin_get_u64(&response.result, "lost_chunks", 0);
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

/* Returns 0, -EBADMSG if a file of the chain is at fault, or as add_backup() does. By default the
 * temporary store is on the backup disk, because filling /var/tmp often takes this host out of the
 * quorum. */
static int verify(struct run *r)
{
    const char *names[BACKUP_CHAIN_MAX], *scratch = getenv("TMPDIR");
    struct verification *found = &r->found;
    size_t older = r->base ? r->base->index + 1 : 0;
    struct backup_entry *first = r->catalog->entries + r->catalog->count - older;
    bool has_tmpdir = scratch && scratch[0] == '/';
    for (size_t i = 0; i <= older; i++) {
        names[i] = i < older ? first[i].name : r->file;
        catalog_drop_cache(names[i]);
    }
    chain_close(&found->chain);
    int rc = verify_chain(names, older + 1, has_tmpdir ? scratch : r->dir->work_dir,
                          progress_update, found);
    progress_erase();
    if (rc == -EBADMSG && found->culprit < older)
        catalog_mark_damaged(r->catalog, &first[found->culprit], found->error);
    else if (rc == -EBADMSG)
        complain("backup: the new backup in %s would not restore: %s", r->dir->path, found->error);
    else if (rc < 0)
        complain("backup: cannot verify the new backup in %s: %s; make room there for a copy of "
                 "all files, or set TMPDIR to another directory",
                 has_tmpdir ? scratch : r->dir->path, strerror(-rc));
    return rc == 0 || rc == -EBADMSG || !has_tmpdir ? rc : -1;
}

static int write_and_verify(struct run *r)
{
    int rc = write_file(r);
    return rc < 0 ? rc : verify(r);
}

/* Returns 0 or a negative number, which is -ENOSPC or -EDQUOT only if the backup disk is full. */
static int add_backup(struct run *r)
{
    char size[UNITS_TEXT_SIZE];
    struct catalog *c = r->catalog;
    backup_dir_name_snapshot(r->dir, r->cluster_slot, r->snapshot);
    snprintf(r->file, sizeof r->file, "%s/%s", r->dir->work_dir, r->snapshot);
    int rc = create_snapshot(r);
    r->cause =
        rc == -ENOSPC ? "the cluster has no room for a snapshot" : "no snapshot could be created";
    if (rc < 0)
        return -1;
    r->cause = "the backup could not be written or verified";
    if (mkdir(r->dir->work_dir, 0700) < 0)
        return backup_dir_fail(r->dir, "create", r->dir->work_dir, -errno);
    rc = write_and_verify(r);
    /* The daemon does not know what the backups of another host lack. */
    bool lacks_other_data = rc == 0 && r->found.chain.lost.count != r->lost_chunks;
    if ((rc == -EBADMSG || lacks_other_data) && r->base) {
        c->has_found_damage |= rc == -EBADMSG;
        r->base = NULL;
        rc = write_and_verify(r);
    }
    if (rc == 0)
        rc = catalog_add(c, r->file, r->base ? r->base->chain : c->last_chain + 1,
                         r->base ? r->base->index + 1 : 0, &r->found.chain.lost);
    if (rc != 0)
        return rc;
    r->is_incomplete = salvage_report_all(&r->found.chain.losses) != SALVAGE_COMPLETE;
    printf("%s/%s: %s, %s\n", ESCAPED(r->dir->path), newest_of(c)->name,
           units_bytes(r->bytes, size), r->is_incomplete ? "incomplete" : "verified");
    return 0;
}

static int perform(struct run *r, bool is_full)
{
    struct catalog *c = r->catalog;
    r->cause = "the directory is inside the filesystem";
    if (outside_check(AT_FDCWD, "", r->dir->path, r->dir->state_dir) < 0)
        return BACKUP_RUN_FAILED;
    r->cause = "the files and snapshots of earlier runs could not be removed";
    if (clean_up(r) < 0)
        return BACKUP_RUN_FAILED;
    /* A problem with the older backups must not prevent a new one. */
    bool can_prune = catalog_scrub(c) == 0 && (!catalog_has_restorable(c) || catalog_prune(c) == 0);
    r->base = is_full ? NULL : choose_base(r);
    int rc = add_backup(r);
    bool has_problem = rc == 0 && (r->is_incomplete ||
                                   snapshot_client_backed_up(r->dir->state_dir, r->snapshot) < 0);
    if (clean_up(r) < 0)
        has_problem = true;
    else if (rc < 0)
        report_held_space(r);
    has_problem |= !can_prune || (rc == 0 && catalog_prune(c) < 0);
    has_problem |= catalog_save(c) < 0;
    r->has_losses = advice_on_losses(c) > 0 || c->unreadable_count > 0;
    if (disk_space_ran_out(rc)) {
        r->cause = "the backup disk is full";
        advice_on_full_disk(c);
    }
    if (rc < 0)
        return BACKUP_RUN_FAILED;
    c->has_found_damage |= known_losses_update(c);
    has_problem |= advice_on_missing(c);
    r->cause = r->is_incomplete ? "the new backup lacks file data that has no good copy; restore "
                                  "or delete the files that the run has listed"
                                : "a backup was added, but a later step failed";
    return has_problem || c->has_found_damage ? BACKUP_RUN_WARNING : BACKUP_RUN_DONE;
}

/* A directory without the setting may be used only weekly, so its own interval counts. */
static uint64_t choose_overdue_s(const struct catalog *c)
{
    uint64_t limit_s = backup_dir_overdue_s(c->dir), later_s = (uint64_t)time(NULL);
    for (size_t age = 1; !c->dir->has_overdue && age <= MIN(c->count, 2); age++) {
        uint64_t time_s = c->entries[c->count - age].header.snapshot.time_ns / NS_PER_S;
        if (time_s < later_s)
            limit_s = MAX(limit_s, (later_s - time_s) * 3 / 2);
        later_s = time_s;
    }
    return limit_s;
}

int backup_run(struct backup_dir *d, bool is_full)
{
    struct catalog c;
    struct run r = {.dir = d,
                    .catalog = &c,
                    .cause = "the directory is unreadable or belongs to another cluster"};
    struct running_job job;
    int code = BACKUP_RUN_FAILED;
    bool is_loaded = catalog_load(&c, d) == 0;
    if (jobs_begin_backup(&job, d->state_dir, d->path, choose_overdue_s(&c)) == 0 && is_loaded &&
        backup_dir_check_cluster(d) == 0)
        code = perform(&r, is_full);
    enum job_result result = code == BACKUP_RUN_DONE ? JOB_GOOD : JOB_FAILED;
    if (code != BACKUP_RUN_FAILED && !r.is_incomplete && (c.has_found_damage || r.has_losses))
        result = JOB_BACKUPS_LOST;
    chain_close(&r.found.chain);
    catalog_free(&c);
    int rc = jobs_end(&job, result, result == JOB_FAILED ? r.cause : "");
    return rc < 0 && code == BACKUP_RUN_DONE ? BACKUP_RUN_WARNING : code;
}
