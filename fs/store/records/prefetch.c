#include "fs/store/records/prefetch.h"

#include <stdlib.h>

#include "base/scoped_lock.h"
#include "fs/store/records/chunk_reference.h"
#include "fs/store/records/head.h"
#include "fs/store/records/map.h"
#include "fs/store/records/overlay.h"
#include "fs/store/records/record_internal.h"
#include "fs/store/records/tree.h"

enum {
    PIECES_MAX = CHUNK_SIZE / BODY_PIECE_SIZE + 1,
    STREAMS_MAX = 8,
    RUN_MIN = 3,       /* chunks that a reader must pass in order to count as sequential */
    WINDOW_MAX = 256,  /* chunks that are requested ahead of a sequential reader */
    FILE_GAP_MAX = 64, /* between the data IDs of two files that count as successive */
};

struct stream {
    struct chunk_position last; /* the furthest chunk that was read */
    uint64_t run;               /* chunks read in order */
    uint64_t lead;              /* chunks requested beyond `last` */
    bool has_missed;            /* one of its reads may have needed the disk */
};

struct prefetch {
    pthread_mutex_t lock; /* a leaf; not held while LMDB is used */
    struct stream streams[STREAMS_MAX];
    uint32_t next; /* the stream to replace */
};

struct prefetch *prefetch_new(void)
{
    struct prefetch *p = calloc(1, sizeof *p);
    if (p)
        pthread_mutex_init(&p->lock, NULL);
    return p;
}

void prefetch_free(struct prefetch *p)
{
    if (p)
        pthread_mutex_destroy(&p->lock);
    free(p);
}

/* Replaces a reference by its shared chunk. Returns false if there is nothing to request. */
static bool follow(const struct store *s, MDB_txn *txn, uint8_t bytes[CHUNK_KEY_SIZE], MDB_val *key,
                   MDB_val *stored, bool is_removal)
{
    struct chunk_reference ref;
    uint64_t count;
    if (!chunk_reference_decode(stored->mv_data, stored->mv_size - CHECK_SIZE, &ref))
        return true;
    if (is_removal && (chunk_reference_count(s, txn, ref.number, 1, &count) || count > 1))
        return false;
    *key = past_saved_chunk_key(bytes, ref.number);
    return tree_get(s, txn, s->dbis[DB_CHUNKS], key, stored) == 0;
}

static void request(const struct store *s, MDB_txn *txn, MDB_val key, MDB_val stored,
                    bool is_removal, struct page_runs *wanted)
{
    uint8_t shared_key[CHUNK_KEY_SIZE];
    if (!follow(s, txn, shared_key, &key, &stored, is_removal))
        return;
    struct iovec pieces[PIECES_MAX] = {{stored.mv_data, stored.mv_size}};
    struct record r;
    bool is_shared;
    if (map_has_pages(s, stored) && is_removal) { /* the page header, and the checksum at the end */
        pieces[0].iov_len = 1;
        pieces[1] = (struct iovec){(uint8_t *)stored.mv_data + stored.mv_size - 1, 1};
        map_want(s, wanted, pieces, stored.mv_size > BODY_PIECE_SIZE ? 2 : 1);
    } else if (map_has_pages(s, stored)) {
        map_want(s, wanted, pieces, 1);
    } else if (head_decode(DB_CHUNKS, key, stored, &r) && r.body.size <= CHUNK_SIZE &&
               body_find(s, txn, r.body, pieces, &is_shared) == 0) {
        if (!is_removal || !is_shared)
            map_want(s, wanted, pieces, body_piece_count(r.body.size));
    }
}

/* Of the stored chunks from `first` to `last`, those from the `skipped`-th to the `count`-th. */
struct selection {
    struct chunk_position first, last;
    uint64_t skipped, count;
    bool is_removal;
};

static void request_all(const struct store *s, MDB_txn *txn, struct selection of)
{
    s = overlay_base(s, &txn);
    MDB_cursor *cursor;
    if (!s->map || tree_cursor_open(s, txn, s->dbis[DB_CHUNKS], &cursor))
        return;
    uint8_t start[CHUNK_KEY_SIZE];
    record_key_u64(start, of.first.data);
    record_key_u64(start + 8, of.first.index);
    MDB_val key = record_val(start, sizeof start), stored;
    struct page_runs wanted;
    wanted.count = 0;
    for (uint64_t i = 0; i < of.count; i++) {
        if (tree_cursor_get(s, cursor, &key, &stored, i ? MDB_NEXT : MDB_SET_RANGE) ||
            key.mv_size != CHUNK_KEY_SIZE)
            break;
        struct chunk_position at = record_key_read_position(key);
        if (chunk_position_is_before(of.last, at))
            break;
        if (i >= of.skipped)
            request(s, txn, key, stored, of.is_removal, &wanted);
    }
    mdb_cursor_close(cursor);
    map_prefetch(s, &wanted);
}

void prefetch_chunks(const struct store *s, MDB_txn *txn, uint64_t data, uint64_t first,
                     uint64_t last)
{
    request_all(s, txn, (struct selection){{data, first}, {data, last}, .count = last - first + 1});
}

void prefetch_removal(const struct store *s, MDB_txn *txn, uint64_t data, uint64_t first,
                      uint64_t last, uint64_t count)
{
    request_all(
        s, txn,
        (struct selection){{data, first}, {data, last}, .count = count, .is_removal = true});
}

/* ---- sequential reads ---- */

struct reach {
    uint64_t window;   /* chunks */
    uint64_t file_gap; /* 0: a stream ends with its file */
    bool is_warm;      /* this read has not needed the disk */
};

/* The kernel's own read-ahead sends several requests at once, which may arrive in any order. */
static bool continues(const struct stream *t, struct chunk_position first, uint64_t count,
                      uint64_t file_gap)
{
    if (first.data != t->last.data)
        return first.index == 0 && first.data - t->last.data <= file_gap;
    return first.index + 4 * count > t->last.index && first.index <= t->last.index + 4 * count;
}

/* Records a read. Returns how many chunks after it should have been requested, or 0 if enough are.
 * *@requested is the number of those that were. */
static uint64_t advance(struct prefetch *p, struct chunk_position first, struct chunk_position last,
                        struct reach max, uint64_t *requested)
{
    LOCK_UNTIL_RETURN(p);
    uint64_t count = last.index - first.index + 1;
    struct stream *t = p->streams;
    while (t < p->streams + STREAMS_MAX &&
           !(t->run > 0 && continues(t, first, count, max.file_gap)))
        t++;
    if (t == p->streams + STREAMS_MAX) {
        p->streams[p->next++ % STREAMS_MAX] =
            (struct stream){.last = last, .run = 1, .has_missed = !max.is_warm};
        return 0;
    }
    t->has_missed |= !max.is_warm;
    if (!chunk_position_is_before(t->last, last))
        return 0;
    uint64_t passed = last.data == t->last.data ? last.index - t->last.index : count;
    t->last = last;
    t->run += passed;
    t->lead -= passed < t->lead ? passed : t->lead;
    uint64_t window = 2 * t->run < max.window ? 2 * t->run : max.window;
    if (!t->has_missed || t->run < RUN_MIN || t->lead > window / 2)
        return 0;
    *requested = t->lead;
    t->lead = window;
    return window;
}

static void request_following(const struct store *s, MDB_txn *txn, uint64_t data, uint64_t first,
                              uint64_t last, bool is_warm)
{
    s = overlay_base(s, &txn);
    struct selection ahead = {.first = {data, last + 1}, .last = {UINT64_MAX, UINT64_MAX}};
    ahead.count = advance(s->prefetch, (struct chunk_position){data, first},
                          (struct chunk_position){data, last},
                          (struct reach){WINDOW_MAX, FILE_GAP_MAX, is_warm}, &ahead.skipped);
    if (ahead.count > 0)
        request_all(s, txn, ahead);
}

void prefetch_following(const struct store *s, MDB_txn *txn, uint64_t data, uint64_t first,
                        uint64_t last)
{
    request_following(s, txn, data, first, last, false);
}

void prefetch_on_warm_read(const struct store *s, MDB_txn *txn, uint64_t data, uint64_t first,
                           uint64_t last)
{
    request_following(s, txn, data, first, last, true);
}

uint64_t prefetch_window(struct prefetch *p, uint64_t data, uint64_t first, uint64_t last,
                         uint64_t limit)
{
    uint64_t requested;
    const struct reach max = {.window = limit < WINDOW_MAX ? limit : WINDOW_MAX};
    return advance(p, (struct chunk_position){data, first}, (struct chunk_position){data, last},
                   max, &requested);
}

void prefetch_read(const struct store *s, MDB_txn *txn, uint64_t data, uint64_t first,
                   uint64_t last)
{
    prefetch_chunks(s, txn, data, first, last);
    prefetch_following(s, txn, data, first, last);
}
