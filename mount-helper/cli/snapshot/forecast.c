#include "mount-helper/cli/snapshot/forecast.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/units.h"
#include "mount-helper/cli/snapshot/quotas.h"
#include "mount-helper/cli/snapshot/room.h"
#include "mount-helper/complain.h"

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

/* @growths is indexed by the target's entries. The root's also applies to the quotas above it. A
 * directory never moves to another quota, so the nesting stays as it is. */
static void charge(const struct mirror_tree *t, struct quota_amount *growths, uint64_t quota,
                   const struct mirror_file *f, int64_t sign)
{
    for (;;) {
        const struct mirror_file *dir = mirror_tree_find(t, quota);
        size_t index = dir ? dir->names->index : 0;
        growths[index].bytes += S_ISDIR(f->mode) ? 0 : sign * (int64_t)f->bytes;
        growths[index].inodes += sign;
        if (index == 0)
            return;
        quota = dir->names->parent->file->quota;
    }
}

static void find_growths(const struct mirror_plan *p, struct quota_amount *growths)
{
    for (const struct mirror_file *f = p->target.files; f; f = f->hh.next)
        if (f->partner || f->name_count == f->nlink)
            charge(&p->target, growths, f->quota, f, -1);
    for (const struct mirror_file *f = p->source.files; f; f = f->hh.next) {
        charge(&p->target, growths, f->quota, f, 1);
        for (const struct mirror_entry *e = f->names; e; e = e->next_name)
            if (mirror_plan_splits(e))
                charge(&p->target, growths, e->parent->file->quota, f, 1);
    }
}

static int check_quota(const char *state_dir, const struct mirror_tree *t,
                       const struct mirror_entry *dir, struct quota_amount growth, const char *top)
{
    const struct quota_scope scope = {t->root, dir->parent ? dir->file->ino : 0};
    struct quota_amount excess;
    char amount[UNITS_TEXT_SIZE];
    int rc = quotas_prevent_growth(state_dir, scope, growth, &excess);
    if (rc <= 0)
        return rc;
    char *path = mirror_entry_path(dir, top);
    snprintf(amount, sizeof amount, "%" PRId64 " inodes", excess.inodes);
    complain("cannot restore the files in %.1500s: disk quota exceeded by %s; raise the limit with "
             "paxfs quota set",
             path ? path : top,
             excess.bytes ? units_bytes((uint64_t)excess.bytes, amount) : amount);
    free(path);
    return -1;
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

int forecast_check_quotas(const char *state_dir, struct mirror_plan *p, const char *top)
{
    struct quota_amount *growths = calloc(p->target.count, sizeof *growths);
    int rc = 0;
    if (!growths) {
        p->on_error(p->context, "check the quotas of", p->target.entries[0], ENOMEM);
        return -1;
    }
    find_growths(p, growths);
    for (size_t i = 0; rc == 0 && i < p->target.count; i++)
        if (growths[i].bytes > 0 || growths[i].inodes > 0)
            rc = check_quota(state_dir, &p->target, p->target.entries[i], growths[i], top);
    free(growths);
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
