#include "fs/store/read/lock_query.h"

#include <errno.h>
#include <stdlib.h>

#include "base/assert.h"
#include "fs/lost_locks.h"
#include "fs/store/locks.h"
#include "fs/store/reader.h"

static int read_locks(struct store_reader *r, uint64_t ino, struct lock_table **table)
{
    ASSERT(r->is_open);
    *table = malloc(sizeof **table);
    if (!*table)
        return -ENOMEM;
    return locks_read(r->s, r->txn, ino, *table);
}

/* If several locks conflict, F_GETLK reports the one with the lowest offset. */
static const struct lock *first_conflict(const struct lock_table *t, const struct lock *asked)
{
    const struct lock *first = NULL;
    for (uint32_t i = 0; i < t->held_count; i++)
        if (lock_conflicts(&t->held[i], asked) && (!first || t->held[i].as.start < first->as.start))
            first = &t->held[i];
    return first;
}

int store_lock_conflict(struct store_reader *r, uint64_t ino, const struct lock *asked,
                        struct lock *found)
{
    struct lock_table *table;
    int rc = read_locks(r, ino, &table);
    const struct lock *l = rc ? NULL : first_conflict(table, asked);
    *found = l ? *l : (struct lock){.node = 0};
    free(table);
    return rc;
}

int store_lock_first(struct store_reader *r, uint64_t ino, uint64_t offset, struct lock *found)
{
    struct lock_table *table;
    int rc = read_locks(r, ino, &table);
    *found = (struct lock){.node = 0};
    for (uint32_t i = 0; rc == 0 && i < table->held_count; i++) {
        const struct lock *l = &table->held[i];
        if (l->as.start > offset || offset > l->as.end ||
            (l->as.flags & (FS_LOCK_FLOCK | FS_LOCK_BROKEN)))
            continue;
        if (found->node == 0 || l->slot < found->slot)
            *found = *l;
    }
    free(table);
    return rc;
}

struct lock_yield store_lock_yield(struct store_reader *r, uint64_t ino, const struct lock *asked)
{
    struct lock_table *table = NULL;
    struct lock_yield yield = {0};
    if (locks_have_waiter(r->s, r->txn, ino) && read_locks(r, ino, &table) == 0)
        yield = lock_table_yield(table, asked);
    free(table);
    return yield;
}

int store_lock_slot(struct store_reader *r, uint64_t ino, uint64_t *slot)
{
    struct lock_table *table;
    int rc = read_locks(r, ino, &table);
    *slot = 0;
    for (uint32_t i = 0; rc == 0 && i < table->held_count; i++)
        if (table->held[i].slot > *slot)
            *slot = table->held[i].slot;
    free(table);
    return rc == 0 && *slot == 0 ? -ENODATA : rc;
}

struct predecessor {
    uint64_t node;
    uint16_t service;
};

static int find_successor(void *context, uint64_t ino, const struct lock_table *table)
{
    (void)ino;
    const struct predecessor *p = context;
    return lock_table_has_successor(table, p->node, p->service);
}

int store_lock_has_successor(struct store_reader *r, uint64_t node, uint16_t service)
{
    ASSERT(r->is_open);
    struct lock_table *table = malloc(sizeof *table);
    if (!table)
        return -ENOMEM;
    int rc = locks_walk(r->s, r->txn, table, find_successor, &(struct predecessor){node, service});
    free(table);
    return rc;
}

int store_lock_refuses(struct store_reader *r, uint64_t ino, uint64_t node, uint16_t service)
{
    struct lock_table *table;
    int rc = read_locks(r, ino, &table);
    if (rc == 0)
        rc = lock_table_refuses(table, node, service, false);
    free(table);
    return rc;
}

static int find_holder(void *node, uint64_t ino, const struct lock_table *table)
{
    (void)ino;
    for (const struct lock *l = table->held; l < table->held + table->held_count; l++)
        if (l->node == *(const uint64_t *)node && !lock_is_spent(l))
            return 1;
    return 0;
}

int store_has_locks(struct store_reader *r, uint64_t node)
{
    ASSERT(r->is_open);
    struct lock_table *table = malloc(sizeof *table);
    if (!table)
        return -ENOMEM;
    int rc = locks_walk(r->s, r->txn, table, find_holder, &node);
    free(table);
    return rc;
}

struct bar_listing {
    uint64_t node;
    void (*each)(void *context, uint64_t ino);
    void *context;
};

static int list_if_barred(void *context, uint64_t ino, const struct lock_table *table)
{
    const struct bar_listing *l = context;
    if (lost_locks_find_bar(table, l->node, nullptr) != LOCK_BAR_NONE)
        l->each(l->context, ino);
    return 0;
}

int store_barred_files(struct store_reader *r, uint64_t node,
                       void (*each)(void *context, uint64_t ino), void *context)
{
    ASSERT(r->is_open);
    struct lock_table *table = malloc(sizeof *table);
    if (!table)
        return -ENOMEM;
    int rc =
        locks_walk(r->s, r->txn, table, list_if_barred, &(struct bar_listing){node, each, context});
    free(table);
    return rc;
}

int store_is_barred(struct store_reader *r, uint64_t node, uint64_t ino)
{
    struct lock_table *table;
    struct fs_attr attr;
    int rc = store_getattr(r, ino, &attr);
    if (rc || attr.nlink == 0)
        return rc == -ESTALE ? 0 : rc;
    rc = read_locks(r, ino, &table);
    if (rc == 0)
        rc = lost_locks_find_bar(table, node, nullptr) != LOCK_BAR_NONE;
    free(table);
    return rc;
}

struct locks_listing {
    void (*each)(void *context, uint64_t ino, const struct lock *l, bool is_held);
    void *context;
};

static int list_locks(void *context, uint64_t ino, const struct lock_table *table)
{
    const struct locks_listing *l = context;
    for (uint32_t i = 0; i < table->held_count; i++)
        if (!lock_is_spent(&table->held[i]))
            l->each(l->context, ino, &table->held[i], true);
    for (uint32_t i = 0; i < table->wait_count; i++)
        l->each(l->context, ino, &table->waits[i], false);
    return 0;
}

int store_locks(struct store_reader *r,
                void (*each)(void *context, uint64_t ino, const struct lock *l, bool is_held),
                void *context)
{
    ASSERT(r->is_open);
    struct locks_listing l = {each, context};
    struct lock_table *table = malloc(sizeof *table);
    if (!table)
        return -ENOMEM;
    int rc = locks_walk(r->s, r->txn, table, list_locks, &l);
    free(table);
    return rc;
}

int store_file_locks(struct store_reader *r, uint64_t ino,
                     void (*each)(void *context, uint64_t ino, const struct lock *l, bool is_held),
                     void *context)
{
    struct lock_table *table;
    int rc = read_locks(r, ino, &table);
    if (rc == 0)
        rc = list_locks(&(struct locks_listing){each, context}, ino, table);
    free(table);
    return rc;
}
