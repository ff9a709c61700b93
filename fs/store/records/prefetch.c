#include "fs/store/records/prefetch.h"

#include <stdlib.h>

#include "fs/store/records/map.h"
#include "fs/store/records/head.h"
#include "fs/store/records/overlay.h"

enum {
    PIECES_MAX = CHUNK_SIZE / BODY_PIECE_SIZE + 1,
    STREAMS_MAX = 8,
    RUN_MIN = 3,       /* chunks that a reader must pass in order to count as sequential */
    WINDOW_MAX = 256,  /* chunks that are requested ahead of a sequential reader */
    FILE_GAP_MAX = 64, /* between the data IDs of two files that count as successive */
};

struct position {
    uint64_t data, index;
};

struct stream {
    struct position last; /* the furthest chunk that was read */
    uint64_t run;         /* chunks read in order */
    uint64_t lead;        /* chunks requested beyond `last` */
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

/* Returns true if the chunk was not in memory. */
static bool request(const struct store *s, MDB_txn *txn, MDB_val key, MDB_val stored,
                    bool is_removal)
{
    struct iovec pieces[PIECES_MAX] = {{stored.mv_data, stored.mv_size}};
    struct record r;
    bool is_shared;
    if (map_has_pages(s, stored)) {
        if (!is_removal)
            return map_prefetch(s, pieces, 1);
        pieces[0].iov_len = 1; /* the page header, and the checksum at the end */
        pieces[1] = (struct iovec){(uint8_t *)stored.mv_data + stored.mv_size - 1, 1};
        return map_prefetch(s, pieces, 2);
    }
    return head_decode(DB_CHUNKS, key, stored, &r) && r.body.size <= CHUNK_SIZE &&
           body_find(s, txn, r.body, pieces, &is_shared) == 0 && !(is_removal && is_shared) &&
           map_prefetch(s, pieces, body_piece_count(r.body.size));
}

static bool is_before(struct position a, struct position b)
{
    return a.data < b.data || (a.data == b.data && a.index < b.index);
}

/* Requests up to @count stored chunks from @first to @last. Returns true if any was needed. */
static bool request_range(const struct store *s, MDB_txn *txn, struct position first,
                          struct position last, uint64_t count, bool is_removal)
{
    s = overlay_base(s, &txn);
    MDB_cursor *cursor;
    if (!s->map || mdb_cursor_open(txn, s->dbis[DB_CHUNKS], &cursor))
        return false;
    uint8_t start[CHUNK_KEY_SIZE];
    record_key_u64(start, first.data);
    record_key_u64(start + 8, first.index);
    MDB_val key = record_val(start, sizeof start), stored;
    bool is_cold = false;
    for (MDB_cursor_op op = MDB_SET_RANGE; count > 0; count--, op = MDB_NEXT) {
        if (mdb_cursor_get(cursor, &key, &stored, op) || key.mv_size != CHUNK_KEY_SIZE)
            break;
        struct position at = {record_key_read_u64(key.mv_data),
                              record_key_read_u64((const uint8_t *)key.mv_data + 8)};
        if (is_before(last, at))
            break;
        is_cold |= request(s, txn, key, stored, is_removal);
    }
    mdb_cursor_close(cursor);
    return is_cold;
}

static bool request_chunks(const struct store *s, MDB_txn *txn, uint64_t data, uint64_t first,
                           uint64_t last)
{
    return request_range(s, txn, (struct position){data, first}, (struct position){data, last},
                         last - first + 1, false);
}

void prefetch_chunks(const struct store *s, MDB_txn *txn, uint64_t data, uint64_t first,
                     uint64_t last)
{
    (void)request_chunks(s, txn, data, first, last);
}

void prefetch_removal(const struct store *s, MDB_txn *txn, uint64_t data, uint64_t first,
                      uint64_t last, uint64_t count)
{
    (void)request_range(s, txn, (struct position){data, first}, (struct position){data, last},
                        count, true);
}

/* ---- sequential reads ---- */

/* The kernel's own read-ahead sends several requests at once, which may arrive in any order. */
static bool continues(const struct stream *t, struct position first, uint64_t count)
{
    if (first.data != t->last.data)
        return first.index == 0 && first.data - t->last.data <= FILE_GAP_MAX;
    return first.index + 4 * count > t->last.index && first.index <= t->last.index + 4 * count;
}

/* Records a read. Returns the number of chunks to request after it. */
static uint64_t advance(struct prefetch *p, struct position first, struct position last,
                        bool is_cold)
{
    uint64_t count = last.index - first.index + 1;
    struct stream *t = p->streams;
    while (t < p->streams + STREAMS_MAX && !(t->run > 0 && continues(t, first, count)))
        t++;
    if (t == p->streams + STREAMS_MAX) {
        p->streams[p->next++ % STREAMS_MAX] = (struct stream){.last = last, .run = 1};
        return 0;
    }
    if (!is_before(t->last, last))
        return 0;
    uint64_t passed = last.data == t->last.data ? last.index - t->last.index : count;
    bool is_reading_ahead = t->lead > 0;
    t->last = last;
    t->run += passed;
    t->lead -= passed < t->lead ? passed : t->lead;
    uint64_t window = 2 * t->run < WINDOW_MAX ? 2 * t->run : WINDOW_MAX;
    if (t->run < RUN_MIN || t->lead > window / 2 || !(is_cold || is_reading_ahead))
        return 0;
    t->lead = window;
    return window;
}

/* A stream whose next chunks are in memory stops reading ahead until it meets a cold one. */
static void stop_reading_ahead(struct prefetch *p, uint64_t data)
{
    pthread_mutex_lock(&p->lock);
    for (size_t i = 0; i < STREAMS_MAX; i++)
        if (p->streams[i].last.data == data)
            p->streams[i].lead = 0;
    pthread_mutex_unlock(&p->lock);
}

void prefetch_read(const struct store *s, MDB_txn *txn, uint64_t data, uint64_t first,
                   uint64_t last)
{
    s = overlay_base(s, &txn);
    struct prefetch *p = s->prefetch;
    bool is_cold = request_chunks(s, txn, data, first, last);
    pthread_mutex_lock(&p->lock);
    uint64_t window =
        advance(p, (struct position){data, first}, (struct position){data, last}, is_cold);
    pthread_mutex_unlock(&p->lock);
    struct position next = {data, last + 1}, end = {UINT64_MAX, UINT64_MAX};
    if (window > 0 && !request_range(s, txn, next, end, window, false))
        stop_reading_ahead(p, data);
}
