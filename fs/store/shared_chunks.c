#include "fs/store/shared_chunks.h"

#include <errno.h>

#include "base/debug_assert.h"
#include "fs/store/records/counter.h"
#include "fs/store/records/kind_key.h"
#include "fs/store/space.h"
#include "fs/store/tree_snapshots.h"

static int find_newest_owner(const struct store *s, uint64_t number, uint64_t *owner)
{
    struct chunk_owner o = {.number = number, .owner = OWNER_LIVE};
    int rc = chunk_owner_seek(s, s->txn, &o);
    *owner = rc == 0 && o.number == number ? o.owner : OWNER_NONE;
    return rc == -ENOENT ? 0 : rc;
}

bool shared_chunk_is_referenced(const struct store *s, uint64_t number)
{
    uint64_t owner;
    return find_newest_owner(s, number, &owner) == 0 && owner != OWNER_NONE;
}

/* A negative @price is a refund. */
static int charge(struct store *s, uint64_t owner, int64_t price)
{
    if (owner == OWNER_NONE)
        return 0;
    space_change(&s->meta, price);
    if (owner == OWNER_LIVE)
        return 0;
    uint8_t key[KIND_KEY_SIZE];
    DEBUG_ASSERT(price >= 0 || (uint64_t)-price <= s->snapshots->totals.held);
    s->snapshots->totals.held += (uint64_t)price;
    s->snapshots->is_changed = true;
    return counter_add(s, kind_key(key, HISTORY_SHARED_HELD, owner), price);
}

static int move_charge(struct store *s, struct chunk_reference ref, uint64_t from, uint64_t to)
{
    int64_t price = (int64_t)space_of_chunk(ref.size);
    int rc = charge(s, from, -price);
    return rc ? rc : charge(s, to, price);
}

static int delete_chunk(struct store *s, struct chunk_reference ref)
{
    uint8_t key[CHUNK_KEY_SIZE];
    struct record shared;
    int rc = chunk_reference_follow(s, s->txn, ref, key, &shared);
    if (rc)
        return rc;
    DEBUG_ASSERT(!shared_chunk_is_referenced(s, ref.number));
    DEBUG_ASSERT(s->snapshots->totals.saved_chunks > 0);
    DEBUG_ASSERT(s->snapshots->totals.saved_chunks <= record_count(s, s->txn, DB_CHUNKS));
    s->snapshots->totals.saved_chunks--;
    s->snapshots->is_changed = true;
    return record_remove_at(s, DB_CHUNKS, NULL, record_val(key, sizeof key), &shared);
}

/* Files of other hosts have references to the same chunks, so the write buffer cannot know the
 * counts. No outcome of a write-behind change depends on them. */
static bool is_counted(const struct store *s, struct chunk_reference ref)
{
    return ref.number != 0 && !s->over;
}

int shared_chunk_add_reference(struct store *s, struct chunk_reference ref, uint64_t owner)
{
    if (!is_counted(s, ref))
        return 0;
    uint8_t key[CHUNK_OWNER_KEY_SIZE];
    uint64_t newest;
    int rc = find_newest_owner(s, ref.number, &newest);
    if (rc == 0 && owner > newest)
        rc = move_charge(s, ref, newest, owner);
    return rc ? rc : counter_add(s, chunk_owner_key(key, ref.number, owner), 1);
}

int shared_chunk_drop_reference(struct store *s, struct chunk_reference ref, uint64_t owner)
{
    if (!is_counted(s, ref))
        return 0;
    uint8_t key[CHUNK_OWNER_KEY_SIZE];
    uint64_t newest = OWNER_NONE;
    int rc = counter_add(s, chunk_owner_key(key, ref.number, owner), -1);
    if (rc == 0)
        rc = find_newest_owner(s, ref.number, &newest);
    if (rc == 0 && newest < owner)
        rc = move_charge(s, ref, owner, newest);
    return rc == 0 && newest == OWNER_NONE ? delete_chunk(s, ref) : rc;
}

int shared_chunks_held(const struct store *s, MDB_txn *txn, uint64_t slot, uint64_t *bytes)
{
    uint8_t key[KIND_KEY_SIZE];
    return counter_read(s, txn, kind_key(key, HISTORY_SHARED_HELD, slot), bytes);
}
