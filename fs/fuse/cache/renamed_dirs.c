#include "fs/fuse/cache/renamed_dirs.h"

#include <stdlib.h>

#include <xxhash.h>

#include "fs/fuse/system/scoped_lock.h"
#include "fs/store/store.h"

/* The list fills only while the notifications are stuck behind a system call. The renames that
 * raced with that call are the first ones, so later ones are dropped. */
enum { RENAMES_MAX = 1024, THREADS = 1024 };

struct rename {
    uint64_t ino, key, slot;
    uint64_t position; /* of its notification */
};

struct last_lookup {
    pthread_mutex_t lock;
    pid_t thread;
    uint64_t key, slot;
};

struct renamed_dirs {
    struct kernel_inodes *kernel;
    pthread_mutex_t lock;
    size_t first, count;
    struct rename renames[RENAMES_MAX]; /* a ring, oldest first */
    struct last_lookup lookups[THREADS];
};

struct renamed_dirs *renamed_dirs_new(struct kernel_inodes *k)
{
    struct renamed_dirs *r = calloc(1, sizeof *r);
    if (!r)
        return NULL;
    r->kernel = k;
    pthread_mutex_init(&r->lock, NULL);
    for (size_t i = 0; i < THREADS; i++)
        pthread_mutex_init(&r->lookups[i].lock, NULL);
    return r;
}

void renamed_dirs_free(struct renamed_dirs *r)
{
    if (!r)
        return;
    for (size_t i = 0; i < THREADS; i++)
        pthread_mutex_destroy(&r->lookups[i].lock);
    pthread_mutex_destroy(&r->lock);
    free(r);
}

uint64_t renamed_dirs_key(uint64_t parent, const char *name, size_t size)
{
    return XXH3_64bits_withSeed(name, size, parent);
}

static struct rename *rename_at(struct renamed_dirs *r, size_t i)
{
    return &r->renames[(r->first + i) % RENAMES_MAX];
}

static void remove_notified(struct renamed_dirs *r)
{
    while (r->count > 0 && notify_has_sent(r->kernel->notify, rename_at(r, 0)->position)) {
        r->first = (r->first + 1) % RENAMES_MAX;
        r->count--;
    }
}

void renamed_dirs_add(struct renamed_dirs *r, const struct fs_change *change)
{
    /* The directory may be in a LOOKUP reply that is not counted yet. kernel_remove_name() has then
     * queued nothing, but a notification for an unused name waits for the same lock. */
    uint64_t parent = inode_refs_node(r->kernel->refs, change->parent);
    (void)notify_entry(r->kernel->notify, parent, "\001", 1, 0);
    uint64_t key = renamed_dirs_key(change->parent, change->name, change->name_size);
    LOCK_UNTIL_RETURN(r);
    remove_notified(r);
    if (r->count < RENAMES_MAX)
        *rename_at(r, r->count++) =
            (struct rename){change->ino, key, change->slot, notify_position(r->kernel->notify)};
}

void renamed_dirs_on_lookup(struct renamed_dirs *r, pid_t thread, uint64_t key, uint64_t slot)
{
    struct last_lookup *last = &r->lookups[(uint32_t)thread % THREADS];
    LOCK_UNTIL_RETURN(last);
    last->thread = thread;
    last->key = key;
    last->slot = slot;
}

/* 0 if unknown. All callers outside the daemon's pid namespace have thread 0. */
static uint64_t slot_of_lookup(struct renamed_dirs *r, pid_t thread, uint64_t key)
{
    struct last_lookup *last = &r->lookups[(uint32_t)thread % THREADS];
    LOCK_UNTIL_RETURN(last);
    return thread != 0 && last->thread == thread && last->key == key ? last->slot : 0;
}

void renamed_dirs_on_removal(struct renamed_dirs *r, pid_t thread, uint64_t key)
{
    uint64_t lookup_slot = slot_of_lookup(r, thread, key);
    LOCK_UNTIL_RETURN(r);
    remove_notified(r);
    for (size_t i = 0; i < r->count; i++) {
        const struct rename *rename = rename_at(r, i);
        if (rename->key == key && rename->slot > lookup_slot)
            inode_refs_renumber(r->kernel->refs, rename->ino);
    }
}
