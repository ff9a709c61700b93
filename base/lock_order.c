#include "base/lock_order.h"

#ifndef NDEBUG

#include <stdatomic.h>
#include <stdio.h>

#include "base/assert.h"

enum { RANKED_MAX = 32, HELD_MAX = 16 };

static const char *const names[] = {
    [LOCK_TURN] = "LOCK_TURN",           [LOCK_WATCH_NAMES] = "LOCK_WATCH_NAMES",
    [LOCK_MOUNT] = "LOCK_MOUNT",         [LOCK_WRITEBEHIND] = "LOCK_WRITEBEHIND",
    [LOCK_FENCES] = "LOCK_FENCES",       [LOCK_SWAP_WRITE] = "LOCK_SWAP_WRITE",
    [LOCK_SWAP_READ] = "LOCK_SWAP_READ", [LOCK_CLOSES] = "LOCK_CLOSES",
    [LOCK_READS] = "LOCK_READS",         [LOCK_LEAF] = "LOCK_LEAF",
};

static bool is_enabled; /* set before main() */

/* Lookups are relaxed, so that they synchronize no threads and hide no race from the sanitizer. */
static struct {
    const pthread_mutex_t *_Atomic mutex; /* NULL: the entry is free */
    _Atomic enum lock_rank rank;
} ranked[RANKED_MAX];

static thread_local struct {
    const void *lock;
    enum lock_rank rank;
} held[HELD_MAX];
static thread_local int held_count;

void lock_order_enable(void)
{
    is_enabled = true;
}

/* Returns RANKED_MAX if @mutex has no entry. */
static int find(const pthread_mutex_t *mutex)
{
    int i = 0;
    while (i < RANKED_MAX && atomic_load_explicit(&ranked[i].mutex, memory_order_relaxed) != mutex)
        i++;
    return i;
}

void lock_order_set(const pthread_mutex_t *mutex, enum lock_rank rank)
{
    if (!is_enabled)
        return;
    int i = find(mutex);
    while (i == RANKED_MAX) {
        const pthread_mutex_t *none = NULL;
        int unused = find(NULL);
        ASSERT(unused < RANKED_MAX);
        if (atomic_compare_exchange_strong(&ranked[unused].mutex, &none, mutex))
            i = unused;
    }
    atomic_store_explicit(&ranked[i].rank, rank, memory_order_relaxed);
}

void lock_order_on_destroy(const pthread_mutex_t *mutex)
{
    int i = find(mutex);
    if (i < RANKED_MAX)
        atomic_store(&ranked[i].mutex, NULL);
}

enum lock_rank lock_order_rank(const pthread_mutex_t *mutex)
{
    int i = find(mutex);
    return i < RANKED_MAX ? atomic_load_explicit(&ranked[i].rank, memory_order_relaxed) : LOCK_LEAF;
}

static bool may_follow(enum lock_rank first, enum lock_rank next)
{
    if (first == LOCK_SWAP_READ)
        return next >= LOCK_MOUNT && next != LOCK_SWAP_WRITE;
    return first < next || next == LOCK_LEAF;
}

void lock_order_check(enum lock_rank rank)
{
    for (int i = 0; i < held_count; i++) {
        if (may_follow(held[i].rank, rank))
            continue;
        char text[80];
        snprintf(text, sizeof text, "%s is not taken under %s", names[rank], names[held[i].rank]);
        assert_failed(text, __FILE__, __LINE__);
    }
}

void lock_order_on_lock(const void *lock, enum lock_rank rank)
{
    ASSERT(held_count < HELD_MAX);
    held[held_count].lock = lock;
    held[held_count++].rank = rank;
}

void lock_order_on_unlock(const void *lock)
{
    for (int i = 0; i < held_count; i++) {
        if (held[i].lock == lock) {
            held[i] = held[--held_count];
            return;
        }
    }
}

void lock_order_assert_held(enum lock_rank rank)
{
    if (!is_enabled)
        return;
    for (int i = 0; i < held_count; i++) {
        if (held[i].rank == rank)
            return;
    }
    char text[80];
    snprintf(text, sizeof text, "this thread holds %s", names[rank]);
    assert_failed(text, __FILE__, __LINE__);
}

#endif
