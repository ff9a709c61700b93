#include "cli/snapshot/restore/forecast.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/text/complain.h"
#include "base/text/units.h"
#include "cli/snapshot/restore/quota_usage.h"
#include "fs/mirror/execute.h"

/* ---- the quota of each file ---- */

static int mark_quota(void *tree, const msgpack_object *quota)
{
    struct mirror_file *dir = mirror_tree_find(tree, admin_get_u64(quota, "inode", 0));
    if (dir)
        dir->quota = dir->ino;
    return 1;
}

/* A file that has had several names may be counted in the quota of any of them. */
int forecast_find_quotas(const char *state_dir, struct mirror_plan *p)
{
    int count = quotas_each(state_dir, mark_quota, &p->target);
    for (size_t i = 0; count > 0 && i < p->target.count; i++) {
        const struct mirror_entry *e = p->target.entries[i];
        const struct mirror_file *old = mirror_tree_find(&p->source, e->file->ino);
        struct file_room room = {.quota = e->parent ? e->parent->file->quota : 0};
        bool is_uncertain = !e->parent || e->file->nlink > 1 || (old && old->nlink > 1);
        if (e->file->quota || e->next_name)
            continue;
        if (is_uncertain && room_of_file(state_dir, e->file->ino, 0, 0, &room) < 0)
            return -1;
        e->file->quota = room.quota;
    }
    return count < 0 ? -1 : 0;
}

/* ---- limits ---- */

static int check_quota(const char *state_dir, struct quota_scope scope, struct quota_amount need,
                       const struct mirror_entry *dir, const char *top, struct shortage *s)
{
    struct quota_amount excess;
    char amount[UNITS_TEXT_SIZE];
    int rc = quotas_prevent_growth(state_dir, scope, need, &excess);
    if (rc <= 0)
        return rc;
    char *path = mirror_entry_path(dir, top);
    *s = (struct shortage){.quota = scope.ino, .bytes = (uint64_t)excess.bytes, .is_quota = true};
    s->lacks_inodes = excess.inodes > 0;
    snprintf(amount, sizeof amount, "%" PRId64 " inodes", excess.inodes);
    snprintf(s->cause, sizeof s->cause,
             "cannot restore the files in %.1500s: disk quota exceeded by %s", path ? path : top,
             excess.bytes ? units_bytes(s->bytes, amount) : amount);
    free(path);
    return -1;
}

/* The peak is valid for one order of the steps, so threads need room for the gross growth. */
static int check_peak(const char *state_dir, struct mirror_plan *p, struct quota_scope scope,
                      const struct quota_usage *usage, const struct mirror_entry *dir,
                      const char *top, struct shortage *s)
{
    struct quota_amount room;
    if (quotas_find_room(state_dir, scope, &room) < 0)
        return -1;
    p->is_sequential |= usage->gross.bytes > room.bytes || usage->gross.inodes > room.inodes;
    if (check_quota(state_dir, scope, usage->peak, dir, top, s) == 0)
        return 0;
    const struct quota_amount need = quotas_need_of(usage->growth);
    size_t size = strlen(s->cause);
    if (size > 0 && need.bytes <= room.bytes && need.inodes <= room.inodes)
        snprintf(s->cause + size, sizeof s->cause - size, " while both versions of a file exist");
    return -1;
}

static struct quota_amount need_of(const struct quota_usage *usage, enum forecast_limit limit)
{
    const struct quota_amount need = quotas_need_of(usage->growth);
    if (limit == FORECAST_RESULT)
        return need;
    return (struct quota_amount){MIN(need.bytes, usage->added.bytes),
                                 MIN(need.inodes, usage->added.inodes)};
}

/* The usage of the root also applies to the quotas above it. */
static int check_usages(const char *state_dir, struct mirror_plan *p,
                        const struct quota_usage *usages, enum forecast_limit limit,
                        const char *top, struct shortage *s)
{
    int rc = 0;
    for (size_t i = 0; rc == 0 && i <= p->target.count; i++) {
        bool is_above = i == p->target.count;
        const struct mirror_entry *dir = p->target.entries[is_above ? 0 : i];
        const struct quota_scope scope = {p->target.root, is_above ? 0 : dir->file->ino};
        const struct quota_usage *usage = &usages[dir->index];
        if (!is_above && dir->file->quota != dir->file->ino)
            continue;
        rc = limit == FORECAST_PEAK
                 ? check_peak(state_dir, p, scope, usage, dir, top, s)
                 : check_quota(state_dir, scope, need_of(usage, limit), dir, top, s);
    }
    return rc;
}

/* A directory that cannot be renamed back is restored by its path, without its quota. */
static void warn_of_lost_quotas(const struct mirror_plan *p, const char *top)
{
    for (const struct mirror_file *f = p->target.files; f; f = f->hh.next) {
        const struct mirror_file *old = mirror_tree_find(&p->source, f->ino);
        if (f->quota != f->ino || !old || old == f->partner)
            continue;
        char *from = mirror_entry_path(f->names, top), *to = mirror_entry_path(old->names, top);
        complain("warning: the quota of %.700s does not move back to %.700s with its files; set it "
                 "there with paxfs quota set after the restore",
                 from ? from : f->names->name, to ? to : old->names->name);
        free(from);
        free(to);
    }
}

int forecast_check_quotas(const char *state_dir, struct mirror_plan *p, const char *top,
                          enum forecast_limit limit, struct shortage *shortage)
{
    /* Quotas apply to the temporary files unless the daemon accepts FS_GID_RESTORE. */
    bool is_strict = !mirror_may_exceed_quotas();
    if (!is_strict && limit == FORECAST_NOTHING)
        return 0;
    struct quota_usage *usages = quota_usage_predict(p);
    if (!usages) {
        p->on_error(p->context, "check the quotas of", p->target.entries[0], ENOMEM);
        return -1;
    }
    int rc = check_usages(state_dir, p, usages, is_strict ? FORECAST_PEAK : limit, top, shortage);
    free(usages);
    if (rc == 0)
        warn_of_lost_quotas(p, top);
    return rc;
}

/* ---- single changes ---- */

struct inspection {
    const char *state_dir;
    struct mirror_worker worker;
    struct file_room last; /* of the quota that was last looked up */
    bool is_read_only, has_failed;
};

/* Returns 0, the errno with which a change of the target's @old would fail, or -1. */
static int find_obstacle(struct inspection *x, const struct mirror_entry *old)
{
    uint64_t quota = old->file->quota;
    if (quota && quota != x->last.quota && room_of_file(x->state_dir, quota, 0, 0, &x->last) < 0)
        return -1;
    if (x->is_read_only || (quota && x->last.is_excluded))
        return EROFS;
    int fd = mirror_cursor_open(&x->worker.target, old, O_PATH);
    if (fd >= 0)
        close(fd);
    return fd == -EBUSY ? EBUSY : 0;
}

static int inspect(void *inspection, enum mirror_change change, const struct mirror_entry *e)
{
    struct inspection *x = inspection;
    const struct mirror_plan *p = x->worker.plan;
    const struct mirror_entry *old = change == MIRROR_REMOVE ? e : e->partner;
    bool is_new_name = change == MIRROR_ADD || change == MIRROR_RENAME;
    int error = old ? find_obstacle(x, old) : 0;
    if (error == 0 && is_new_name && e->parent->partner)
        error = find_obstacle(x, e->parent->partner);
    if (error == 0 && is_new_name && mirror_plan_splits(e))
        error = EMLINK;
    if (error > 0)
        p->on_error(p->context, change == MIRROR_REMOVE ? "remove" : "restore", e, error);
    x->has_failed |= error != 0;
    return error < 0 ? -1 : 0;
}

int forecast_check_changes(const char *state_dir, struct mirror_plan *p)
{
    struct inspection x = {.state_dir = state_dir, .worker = mirror_worker_of(p)};
    struct statvfs fs;
    x.is_read_only = fstatvfs(p->target.root, &fs) == 0 && (fs.f_flag & ST_RDONLY);
    (void)mirror_plan_list(p, inspect, &x);
    mirror_worker_close(&x.worker);
    return x.has_failed ? -1 : 0;
}
