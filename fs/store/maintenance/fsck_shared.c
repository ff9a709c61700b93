#include "fs/store/maintenance/fsck_shared.h"

#include <errno.h>
#include <xxhash.h>

#include "fs/store/records/chunk_stub.h"
#include "fs/store/records/counter.h"
#include "fs/store/records/kind_key.h"
#include "fs/store/space.h"
#include "fs/store/versions.h"

/* Each sum adds what exists and subtracts what is recorded, so it must end as 0. */
struct balance {
    const struct store *s;
    MDB_txn *txn;
    uint64_t references, held;
};

static uint64_t hash_of(uint64_t number)
{
    return XXH3_64bits(&number, sizeof number);
}

static uint64_t weight_of(struct chunk_reference ref, uint64_t owner)
{
    const uint64_t fields[] = {ref.number, ref.size, owner};
    return XXH3_64bits(fields, sizeof fields);
}

/* Returns 0 if the shared chunk is missing. */
static uint64_t size_of(const struct store *s, MDB_txn *txn, uint64_t number)
{
    uint8_t key[CHUNK_KEY_SIZE];
    struct record r;
    int rc = record_peek(s, txn, DB_CHUNKS, past_saved_chunk_key(key, number), &r);
    return rc ? 0 : chunk_data_size(r.bytes, r.size);
}

static int add_live_references(struct balance *b)
{
    struct record_cursor c;
    struct record r;
    struct chunk_reference ref;
    MDB_val key;
    int rc = record_cursor_open(b->s, b->txn, DB_CHUNKS, &c);
    if (rc)
        return rc;
    while ((rc = record_cursor_peek(b->s, &c, DB_CHUNKS, &key, &r, MDB_NEXT)) == 0)
        if (record_key_read_u64(key.mv_data) != SAVED_CHUNKS_ID &&
            chunk_reference_decode(r.bytes, r.size, &ref))
            b->references += weight_of(ref, OWNER_LIVE);
    record_cursor_close(&c);
    return rc == -ENOENT ? 0 : rc;
}

/* fsck_snapshots() reports the versions that cannot be read. */
static void add_saved_references(struct balance *b)
{
    struct tree_snapshot t = {.watermark.slot = 0};
    while (tree_snapshot_after(b->s, b->txn, tree_snapshot_slot(&t), &t) == 0) {
        struct version_entry e = {.slot = tree_snapshot_slot(&t), .db = DB_CHUNKS};
        struct chunk_reference ref;
        while (versions_next(b->s, b->txn, &e) == 0 && e.db == DB_CHUNKS)
            if (versions_reference(b->s, b->txn, &e, &ref) == 0 && ref.number)
                b->references += weight_of(ref, e.slot);
    }
}

static int subtract_owners(struct balance *b, struct shared_recount *found)
{
    struct chunk_owner o = {.number = 0, .owner = OWNER_LIVE};
    struct chunk_reference ref = {0, 0};
    int rc;
    for (; (rc = chunk_owner_seek(b->s, b->txn, &o)) == 0; o.owner--) {
        if (o.number != ref.number) { /* the newest owner */
            ref = (struct chunk_reference){o.number, size_of(b->s, b->txn, o.number)};
            uint64_t held = o.owner == OWNER_LIVE ? 0 : space_of_chunk(ref.size);
            found->chunks++;
            found->number_sum += hash_of(o.number);
            found->held += held;
            b->held += held * hash_of(o.owner);
        }
        b->references -= o.references * weight_of(ref, o.owner);
    }
    return rc == -ENOENT ? 0 : rc;
}

static int subtract_held(struct balance *b)
{
    for (uint64_t slot = 0;; slot++) {
        MDB_val value;
        int rc = kind_key_seek(b->s, b->txn, HISTORY_SHARED_HELD, &slot, &value);
        if (rc)
            return rc == -ENOENT ? 0 : rc;
        if (value.mv_size != COUNTER_SIZE || slot == OWNER_LIVE)
            return -EBADMSG;
        b->held -= record_key_read_u64(value.mv_data) * hash_of(slot);
    }
}

const char *fsck_shared(const struct store *s, MDB_txn *txn, struct shared_recount *found)
{
    struct balance b = {.s = s, .txn = txn};
    *found = (struct shared_recount){.chunks = 0};
    add_saved_references(&b);
    if (add_live_references(&b) || subtract_owners(&b, found) || subtract_held(&b))
        return "the records of shared file data cannot be decoded";
    if (b.references)
        return "shared file data is missing, or has wrong reference counts";
    return b.held ? "the space held by shared file data is recorded wrongly" : NULL;
}

uint64_t fsck_shared_space(const struct store *s, MDB_txn *txn, MDB_val key, MDB_val value)
{
    struct chunk_owner o;
    if (*(const uint8_t *)key.mv_data == HISTORY_RESTORE_RESERVE && value.mv_size == COUNTER_SIZE)
        return record_key_read_u64(value.mv_data);
    if (chunk_owner_decode(key, value, &o) == 0 && o.owner == OWNER_LIVE)
        return space_of_chunk(size_of(s, txn, o.number));
    return 0;
}
