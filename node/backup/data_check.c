#include "node/backup/data_check.h"

#include <errno.h>

#include "fs/store/chunk.h"
#include "fs/store/reader.h"
#include "fs/store/records/damage.h"
#include "fs/store/records/record.h"
#include "node/backup/repair_wait.h"

constexpr int CHUNKS_PER_READ = 256;

struct check {
    struct chunk_position next;
    bool gives_up; /* the chunk `next` is not awaited any longer */
    bool has_lost;
};

/* Returns -EAGAIN while the chunk may still be repaired, and -ENOENT after the last one. */
static int check_chunk(struct check *c, const struct store *s, struct record_cursor *cursor,
                       MDB_cursor_op op)
{
    uint8_t bytes[CHUNK_KEY_SIZE];
    record_key_u64(bytes, c->next.data);
    record_key_u64(bytes + 8, c->next.index);
    MDB_val key = record_val(bytes, sizeof bytes), value;
    int rc = record_cursor_get(s, cursor, DB_CHUNKS, &key, &value, op);
    if (rc)
        return rc == -EBADMSG && !c->gives_up ? -EAGAIN : rc;
    if (key.mv_size != CHUNK_KEY_SIZE)
        return -EBADMSG;
    c->next = record_key_read_position(key);
    if (chunk_is_lost(s, value)) {
        if (lost_set_want(damage_lost_chunks(s), c->next, clock_now_ns()) && !c->gives_up)
            return -EAGAIN;
        c->has_lost = true;
    }
    c->gives_up = false;
    c->next.index++;
    return 0;
}

static int check_some(struct check *c, struct store_reader *r)
{
    struct record_cursor cursor;
    int rc = store_read_begin(r);
    if (rc)
        return rc;
    rc = record_cursor_open(r->s, r->txn, DB_CHUNKS, &cursor);
    if (rc == 0) {
        for (int i = 0; rc == 0 && i < CHUNKS_PER_READ; i++)
            rc = check_chunk(c, r->s, &cursor, i == 0 ? MDB_SET_RANGE : MDB_NEXT);
        record_cursor_close(&cursor);
    }
    store_read_end(r);
    return rc;
}

int data_check(struct store *s, const _Atomic bool *is_cancelled)
{
    struct store_reader *r = nullptr;
    struct repair_wait wait = {};
    struct check c = {};
    int rc = store_reader_new(s, &r);
    while (rc == 0 || rc == -EAGAIN) {
        rc = atomic_load(is_cancelled) ? -ECANCELED : check_some(&c, r);
        if (rc == -EAGAIN)
            c.gives_up = !repair_wait(&wait, c.next);
    }
    store_reader_free(r);
    return rc == -ENOENT ? c.has_lost : rc;
}
