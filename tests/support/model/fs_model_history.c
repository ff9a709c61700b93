#include "tests/support/model/fs_model_history.h"

#include <string.h>

#include "base/level.h"
#include "migrate/old_levels.h"
#include "tests/support/model/fs_model_state.h"

static bool one_in(struct prng *prng, uint64_t count)
{
    return prng_below(prng, count) == 0;
}

static bool is_named_file(const struct model_node *n)
{
    return n && S_ISREG(n->attr.mode) && n->attr.nlink > 0;
}

uint64_t model_choose_file(const struct model *m, struct prng *prng)
{
    const bool needs_data = !one_in(prng, 6);
    uint64_t ino = 0, count = 0;
    for (size_t i = 0; i < m->node_count; i++) {
        const struct model_node *n = m->nodes[i];
        if (is_named_file(n) && (needs_data && n->attr.blocks == 0 ? !ino : one_in(prng, ++count)))
            ino = n->attr.ino;
    }
    return ino;
}

/* Returns a lock in @state of @node, or with 0 of any host. NULL: there is none. */
static const struct model_lock *choose_record(const struct model *m, struct prng *prng,
                                              uint64_t node, enum model_lock_state state)
{
    const struct model_lock *chosen = NULL;
    uint64_t count = 0;
    for (ALL_LOCKS(l, m))
        if (l->state == state && (node == 0 || l->node == node) && one_in(prng, ++count))
            chosen = l;
    return chosen;
}

static void choose_service(const struct model *m, struct prng *prng, struct fs_command *c)
{
    if (m->level < LEVEL_SEVENTH || c->op == FS_FORGET || c->op == FS_REAP)
        return;
    c->has_service = !one_in(prng, 3);
    c->service =
        (uint16_t)(one_in(prng, 8) ? SERVICE_ANY : 1 + prng_below(prng, MODEL_SERVICES - 1));
}

bool model_choose_lock(const struct model *m, struct prng *prng, struct fs_command *c)
{
    const struct model_lock *silent = choose_record(m, prng, 0, MODEL_SILENT);
    const bool takes_over = silent && is_named_file(model_find(m, silent->ino));
    const uint64_t handle = prng_next(prng) | 1;
    *c = (struct fs_command){.op = FS_LOCK,
                             .ino = takes_over ? silent->ino : model_choose_file(m, prng),
                             .lock = {.handle = handle, .id = 1, .end = LOCK_END_MAX}};
    choose_service(m, prng, c);
    c->lock.flags = FS_LOCK_FLOCK | (uint32_t)c->service << FS_LOCK_SERVICE_SHIFT;
    if (!one_in(prng, 3))
        c->lock.flags |= FS_LOCK_EXCLUSIVE;
    if (m->level >= LEVEL_ELEVENTH && c->service != SERVICE_ANY && one_in(prng, 2))
        c->lock.flags |= FS_LOCK_NO_FENCE;
    return c->ino != 0;
}

bool model_has_fenced_service(const struct model *m, uint64_t node)
{
    return memchr(m->hosts[node].is_service_fenced, true, MODEL_SERVICES) != NULL;
}

static struct fs_command end_fence(const struct model_host *host, struct prng *prng)
{
    static uint8_t data[2];
    data[0] = (uint8_t)prng_below(prng, MODEL_SERVICES);
    while (!host->is_service_fenced[data[0]])
        data[0] = (uint8_t)((data[0] + 1) % MODEL_SERVICES);
    return (struct fs_command){.op = FS_FENCE_END,
                               .epoch = host->epoch + one_in(prng, 8),
                               .data = data,
                               .data_size = sizeof data};
}

bool model_choose_release(const struct model *m, struct prng *prng, uint64_t node,
                          struct fs_command *c)
{
    const struct model_lock *l = choose_record(m, prng, node, MODEL_REVOKED);
    /* Below LEVEL_ELEVENTH, only the mount knows whether a revoked lock is released. */
    const bool is_released = !l || (m->level < LEVEL_ELEVENTH && one_in(prng, 2)) ||
                             (l->is_ended && one_in(prng, 4)); /* apply has to refuse the end */
    if (is_released && model_has_fenced_service(m, node)) {
        *c = end_fence(&m->hosts[node], prng);
        return true;
    }
    l = l ? l : choose_record(m, prng, node, MODEL_HELD);
    if (l)
        *c = (struct fs_command){
            .op = one_in(prng, 2) ? FS_UNLOCK : FS_LOCK_DROP,
            .ino = l->ino,
            .lock = {.handle = l->handle, .id = 2, .end = LOCK_END_MAX, .flags = FS_LOCK_FLOCK}};
    if (l && c->op == FS_LOCK_DROP && m->level >= LEVEL_LOST_LOCKS && one_in(prng, 4))
        c->lock.flags |= FS_LOCK_ENDED;
    return l != NULL;
}

static uint64_t choose_offset(struct prng *prng)
{
    return prng_below(prng, 3) * CHUNK_SIZE + (one_in(prng, 6) ? prng_below(prng, CHUNK_SIZE) : 0);
}

bool model_choose_copy(const struct model *m, struct prng *prng, struct fs_command *c)
{
    *c = (struct fs_command){.op = FS_COPY};
    c->from_ino = model_choose_file(m, prng);
    c->ino = model_choose_file(m, prng);
    c->from_offset = one_in(prng, 3) ? choose_offset(prng) : 0;
    c->offset = one_in(prng, 2) ? c->from_offset : choose_offset(prng);
    c->size = 1 + prng_below(prng, HISTORY_FILE_SIZE_MAX - 3 * CHUNK_SIZE);
    c->flags = one_in(prng, 8) ? FS_WRITE_KILL_PRIV : 0;
    choose_service(m, prng, c);
    return c->ino != c->from_ino;
}

/* Makes @c name the file @n, or for some renames replace it. */
static void aim_at(const struct model *m, struct prng *prng, const struct model_node *n,
                   struct fs_command *c)
{
    const struct model_node *dir = model_find(m, n->up);
    const bool replaces = c->op == FS_RENAME && one_in(prng, 2);
    if (c->ino) {
        c->ino = n->attr.ino;
        return;
    }
    for (size_t i = 0; dir && i < MODEL_ENTRIES_MAX; i++) {
        const struct model_entry *e = &dir->entries[i];
        if (e->ino != n->attr.ino)
            continue;
        *(replaces ? &c->new_parent : &c->parent) = n->up;
        *(replaces ? &c->new_name : &c->name) = e->name;
        *(replaces ? &c->new_name_size : &c->name_size) = (uint32_t)strlen(e->name);
    }
}

void model_vary_change(const struct model *m, struct prng *prng, uint64_t node,
                       struct fs_command *c)
{
    const struct model_lock *lost = choose_record(m, prng, node, MODEL_REVOKED);
    if (!lost && one_in(prng, 2))
        lost = choose_record(m, prng, node, MODEL_RELEASED);
    const struct model_node *target = lost ? model_find(m, lost->ino) : NULL;
    if (is_named_file(target) && one_in(prng, 2))
        aim_at(m, prng, target, c);
    else if (c->ino && one_in(prng, 4) && (target = model_find(m, model_choose_file(m, prng))))
        c->ino = target->attr.ino;
    choose_service(m, prng, c);
    if (m->level >= LEVEL_LOST_LOCKS && c->op == FS_WRITE && c->ino && one_in(prng, 2))
        c->through = 2; /* an old descriptor; the handles of locks are odd */
    if (m->level >= LEVEL_SEVENTH && c->op == FS_WRITE && !c->flags && one_in(prng, 5))
        c->flags = FS_WRITE_MAPPED;
    if (m->level >= LEVEL_MASKED_WRITES && c->op == FS_WRITE && one_in(prng, 2)) {
        c->flags |= FS_WRITE_MASKED;
        c->mask = c->data; /* any bytes are a mask */
    }
}
