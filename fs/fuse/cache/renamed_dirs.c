#include "fs/fuse/cache/renamed_dirs.h"

#include <xxhash.h>

#include "base/scoped_lock.h"
#include "fs/store/store.h"

uint64_t renamed_dirs_key(uint64_t parent, const char *name, size_t size)
{
    return XXH3_64bits_withSeed(name, size, parent);
}

static void remove_notified(struct renamed_dirs *r)
{
    size_t kept = 0;
    for (const struct rename *rename = r->renames; rename < r->renames + r->count; rename++)
        if (!notify_has_sent(r->kernel->notify, rename->parent, rename->position))
            r->renames[kept++] = *rename;
    r->count = kept;
}

static bool has_room_in(const struct renamed_dirs *r, uint64_t parent)
{
    size_t count = 0;
    for (size_t i = 0; i < r->count; i++)
        count += r->renames[i].parent == parent;
    return count < RENAMES_PER_DIR_MAX && r->count < RENAMES_MAX;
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
    if (has_room_in(r, change->parent))
        r->renames[r->count++] = (struct rename){change->ino, change->parent, key, change->slot,
                                                 notify_position(r->kernel->notify)};
}

void renamed_dirs_on_removal(struct renamed_dirs *r, uint64_t key, uint64_t lookup_slot)
{
    LOCK_UNTIL_RETURN(r);
    remove_notified(r);
    for (const struct rename *rename = r->renames; rename < r->renames + r->count; rename++)
        if (rename->key == key && rename->slot > lookup_slot)
            inode_refs_renumber(r->kernel->refs, rename->ino);
}
