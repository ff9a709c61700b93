/* fs/fuse/cache/gate.c: the gate rule. Keeps the list of blocks, and the notifications that end
 * them. The list is normally empty, which the frequent calls detect without the mutex. */
#include "fs/fuse/cache/kcache_internal.h"

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

/* A locked directory keeps its blocks, and must leave room for those of the others. */
enum { BLOCKS_PER_DIR_MAX = 1024, BLOCKS_MAX = 4 * BLOCKS_PER_DIR_MAX };

void gate_remove(struct kcache *c, struct block *block)
{
    ASSERT(c->block_count > 0);
    DL_DELETE(c->blocks, block);
    c->block_count--;
    free(block);
}

/* A BLOCK_COMMAND stays in the list until its notification has been sent. */
static void remove_expired(struct kcache *c, uint64_t now_ns)
{
    for (struct block *b = c->blocks, *next; b; b = next) {
        next = b->next;
        if (b->kind != BLOCK_COMMAND && now_ns >= b->until_ns)
            gate_remove(c, b);
    }
}

void gate_block_all(struct kcache *c, uint64_t until_ns)
{
    extend(&c->all_blocked_until_ns, until_ns);
    atomic_store(&c->has_blocks, true);
}

static bool has_room_in(const struct kcache *c, uint64_t dir)
{
    if (c->block_count < BLOCKS_PER_DIR_MAX)
        return true;
    size_t count = 0;
    for (const struct block *b = c->blocks; b; b = b->next)
        count += b->dir == dir;
    return count < BLOCKS_PER_DIR_MAX;
}

void gate_add(struct kcache *c, struct block block, const char *name, uint64_t now_ns)
{
    ASSERT(block.size <= FILE_NAME_MAX && (name || block.size == 0));
    ASSERT((block.kind == BLOCK_WRITE_BEHIND) == (block.thread != 0));
    if (block.kind != BLOCK_COMMAND)
        remove_expired(c, now_ns);
    if (!has_room_in(c, block.dir))
        block = (struct block){.kind = BLOCK_TIMED, .dir = block.dir, .until_ns = block.until_ns};
    struct block *timed = block.kind == BLOCK_TIMED ? gate_find(c, BLOCK_TIMED, block.dir) : NULL;
    if (timed) {
        extend(&timed->until_ns, block.until_ns);
        return;
    }
    struct block *b = c->block_count < BLOCKS_MAX ? malloc(sizeof *b + block.size) : NULL;
    if (!b) {
        gate_block_all(c, block.until_ns);
        return;
    }
    *b = block;
    b->id = ++c->last_block_id;
    if (name)
        memcpy(b->name, name, block.size);
    DL_APPEND(c->blocks, b);
    c->block_count++;
    atomic_store(&c->has_blocks, true);
}

struct block *gate_find(struct kcache *c, enum block_kind kind, uint64_t dir)
{
    struct block *b = c->blocks;
    while (b && (b->kind != kind || b->dir != dir))
        b = b->next;
    return b;
}

void gate_until_expiry(struct kcache *c, struct dentry *d, uint64_t now_ns)
{
    struct block timed = {
        .kind = BLOCK_TIMED, .dir = d->parent, .until_ns = d->granted_ns + DENTRY_NS};
    gate_add(c, timed, NULL, now_ns);
    extend(&activity_of(c, d->parent)->busy_until_ns, now_ns + BUSY_NS);
    d->gated_ns = d->granted_ns;
}

bool gate_is_blocked(struct kcache *c, uint64_t dir, uint64_t now_ns)
{
    ASSERT(!c->blocks || atomic_load(&c->has_blocks));
    for (const struct block *b = c->blocks; b; b = b->next)
        if (b->dir == dir && now_ns < b->until_ns)
            return true;
    return now_ns < c->all_blocked_until_ns;
}

static bool is_for(const struct block *b, const struct touched_name *name)
{
    return b->dir == name->parent && b->size == name->size &&
           memcmp(b->name, name->name, name->size) == 0;
}

bool gate_has_remote_change(struct kcache *c, const struct touched_name *name)
{
    for (const struct block *b = c->blocks; b; b = b->next)
        if (!b->is_own && !b->is_alias && is_for(b, name))
            return true;
    return false;
}

struct block *gate_next_due(struct kcache *c)
{
    struct block *b = c->blocks;
    while (b && (!b->is_due || b->is_sent))
        b = b->next;
    return b;
}

bool kcache_is_blocked(struct kcache *c, uint64_t dir, uint64_t now_ns)
{
    if (!atomic_load(&c->has_blocks))
        return false;
    LOCK_UNTIL_RETURN(c);
    remove_expired(c, now_ns);
    if (!c->blocks && now_ns >= c->all_blocked_until_ns)
        atomic_store(&c->has_blocks, false);
    /* A write-behind change needs a notification only if another request waits for it. */
    struct block *b = gate_find(c, BLOCK_WRITE_BEHIND, dir);
    if (b)
        b->is_due = true;
    return gate_is_blocked(c, dir, now_ns);
}

void kcache_block_all(struct kcache *c, uint64_t now_ns)
{
    LOCK_UNTIL_RETURN(c);
    gate_block_all(c, now_ns + DENTRY_NS);
}

void kcache_on_own_reply(struct kcache *c, uint64_t slot, pid_t thread)
{
    if (!atomic_load(&c->has_blocks))
        return;
    LOCK_UNTIL_RETURN(c);
    for (struct block *b = c->blocks; b; b = b->next)
        if (b->kind == BLOCK_COMMAND && b->is_own && b->slot == slot)
            b->thread = thread;
}

bool kcache_on_getattr(struct kcache *c, pid_t thread)
{
    if (thread == 0 || !atomic_load(&c->has_blocks))
        return false;
    LOCK_UNTIL_RETURN(c);
    bool has_waiters = false;
    for (struct block *b = c->blocks, *next; b; b = next) {
        next = b->next;
        if (b->thread != thread)
            continue;
        has_waiters |= b->is_due || b->kind == BLOCK_COMMAND;
        gate_remove(c, b);
    }
    return has_waiters;
}

void kcache_on_removed(struct kcache *c, uint64_t slot)
{
    if (!atomic_load(&c->has_blocks))
        return;
    LOCK_UNTIL_RETURN(c);
    for (struct block *b = c->blocks; b; b = b->next)
        b->is_stale |= !b->is_due && b->slot == slot;
}

bool kcache_on_applied(struct kcache *c, uint64_t slot, bool is_unawaited)
{
    if (!atomic_load(&c->has_blocks))
        return false;
    LOCK_UNTIL_RETURN(c);
    for (struct block *b = c->blocks; b; b = b->next) {
        if (b->kind != BLOCK_COMMAND || b->is_due || b->slot > slot)
            continue;
        b->is_stale &= !b->is_own || is_unawaited; /* the kernel applies its own change itself */
        b->is_due = true;
    }
    return gate_next_due(c) != NULL;
}

bool kcache_next_notification(struct kcache *c, struct kcache_notification *n)
{
    LOCK_UNTIL_RETURN(c);
    struct block *b = gate_next_due(c);
    if (!b)
        return false;
    ASSERT(b->kind == BLOCK_COMMAND || b->kind == BLOCK_WRITE_BEHIND);
    b->is_sent = true;
    *n = (struct kcache_notification){b->id, b->dir, .size = b->is_stale ? b->size : 0};
    memcpy(n->name, b->name, n->size);
    return true;
}

void kcache_on_notified(struct kcache *c, const struct kcache_notification *n)
{
    LOCK_UNTIL_RETURN(c);
    const struct touched_name name = {n->dir, n->name, n->size, false};
    struct dentry *d = n->size > 0 ? dentries_find(&c->dentries, &name) : NULL;
    if (d)
        d->granted_ns = 0;
    struct block *b;
    DL_SEARCH_SCALAR(c->blocks, b, id, n->block_id);
    if (b) /* its thread may have ended it in the meantime */
        gate_remove(c, b);
}

bool kcache_is_losing_name(struct kcache *c, uint64_t ino, const struct touched_name *name)
{
    if (!atomic_load(&c->has_blocks))
        return false;
    LOCK_UNTIL_RETURN(c);
    for (const struct block *b = c->blocks; b; b = b->next)
        if (!b->is_own && b->ino == ino && !is_for(b, name))
            return true;
    const struct dentry *same = dentries_find(&c->dentries, name);
    for (struct dentry *d = NULL; (d = dentries_next_of(&c->dentries, ino, d));)
        if (d != same && d->granted_ns && gate_find(c, BLOCK_CLAIM, d->parent))
            return true;
    return false;
}
