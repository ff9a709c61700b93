#include "cli/snapshot/restore/quota_usage.h"

#include <stdlib.h>
#include <sys/param.h>

struct prediction {
    const struct mirror_plan *plan;
    struct quota_usage *usages;
    uint32_t *removed_names; /* of each file of the target, at the index of its `names` */
    bool *is_restored;       /* likewise for the source */
    bool is_replacing;       /* the current step builds a file beside its previous version */
};

static void add(int64_t amount, int64_t *growth, int64_t *peak, int64_t *gross)
{
    *growth += amount;
    if (amount <= 0)
        return;
    *peak = MAX(*peak, *growth);
    *gross += amount;
}

/* Charges @quota and those above it. A directory never moves to another quota, so the nesting stays
 * as it is. */
static void charge(struct prediction *x, uint64_t quota, int64_t bytes, int64_t inodes)
{
    for (;;) {
        const struct mirror_file *dir = mirror_tree_find(&x->plan->target, quota);
        struct quota_usage *u = &x->usages[dir ? dir->names->index : 0];
        add(bytes, &u->growth.bytes, &u->peak.bytes, &u->gross.bytes);
        add(inodes, &u->growth.inodes, &u->peak.inodes, &u->gross.inodes);
        if (bytes > 0 && !x->is_replacing)
            u->added.bytes = MAX(u->added.bytes, u->growth.bytes);
        if (inodes > 0 && !x->is_replacing)
            u->added.inodes = MAX(u->added.inodes, u->growth.inodes);
        if (u == x->usages)
            return;
        quota = dir->names->parent->file->quota;
    }
}

static int64_t bytes_of(const struct mirror_file *f)
{
    return S_ISDIR(f->mode) ? 0 : (int64_t)f->bytes;
}

/* A file with a name outside the target stays. */
static void remove_name(struct prediction *x, const struct mirror_entry *old)
{
    const struct mirror_file *f = old->file;
    if (!f->partner && ++x->removed_names[f->names->index] == f->nlink)
        charge(x, f->quota, -bytes_of(f), -1);
}

static void restore_file(struct prediction *x, const struct mirror_entry *first)
{
    const struct mirror_file *f = first->file;
    x->is_replacing = first->occupant && !f->partner;
    if (x->is_restored[f->names->index])
        return;
    x->is_restored[f->names->index] = true;
    if (f->partner)
        charge(x, f->quota, bytes_of(f) - bytes_of(f->partner), 0);
    else
        charge(x, f->quota, bytes_of(f), 1);
    for (const struct mirror_entry *e = f->names; e; e = e->next_name)
        if (mirror_plan_splits(e))
            charge(x, e->parent->file->quota, bytes_of(f), 1);
}

/* Otherwise a kept entry is removed at the end. */
static bool is_overwritten(const struct mirror_entry *old)
{
    return old->successor && !mirror_entry_is_dir(old) && !mirror_entry_is_dir(old->successor);
}

/* A moved file has a partner by the time of the passes. */
static enum mirror_pass pass_of(const struct mirror_plan *p, const struct mirror_entry *e)
{
    const struct mirror_file *f = e->file;
    if (!mirror_plan_find_moved(p, e))
        return mirror_plan_pass(e);
    return f->partner && f->bytes < f->partner->bytes ? MIRROR_TRUNCATED : MIRROR_EXISTING;
}

static void follow_steps(struct prediction *x)
{
    const struct mirror_plan *p = x->plan;
    for (size_t i = 1; i < p->target.count; i++)
        if (!p->target.entries[i]->is_kept)
            remove_name(x, p->target.entries[i]);
    for (size_t i = 1; i < p->source.count; i++)
        if (mirror_entry_is_dir(p->source.entries[i]))
            restore_file(x, p->source.entries[i]);
    for (size_t i = 1; i < p->source.count; i++)
        if (mirror_plan_find_moved(p, p->source.entries[i]))
            restore_file(x, p->source.entries[i]);
    for (enum mirror_pass pass = 0; pass < MIRROR_PASSES; pass++) {
        for (size_t i = 1; i < p->source.count; i++) {
            const struct mirror_entry *e = p->source.entries[i];
            if (pass_of(p, e) != pass)
                continue;
            restore_file(x, e);
            if (e->occupant && is_overwritten(e->occupant))
                remove_name(x, e->occupant);
        }
    }
    for (size_t i = 1; i < p->target.count; i++)
        if (p->target.entries[i]->is_kept && !is_overwritten(p->target.entries[i]))
            remove_name(x, p->target.entries[i]);
}

struct quota_usage *quota_usage_predict(const struct mirror_plan *p)
{
    struct prediction x = {.plan = p,
                           .usages = calloc(p->target.count, sizeof *x.usages),
                           .removed_names = calloc(p->target.count, sizeof *x.removed_names),
                           .is_restored = calloc(p->source.count, sizeof *x.is_restored)};
    if (x.usages && x.removed_names && x.is_restored) {
        for (size_t i = 0; i < p->target.count; i++)
            x.usages[i].peak = x.usages[i].added =
                (struct quota_amount){QUOTA_NO_NEED, QUOTA_NO_NEED};
        follow_steps(&x);
    } else {
        free(x.usages);
        x.usages = NULL;
    }
    free(x.removed_names);
    free(x.is_restored);
    return x.usages;
}
