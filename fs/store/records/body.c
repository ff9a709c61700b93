#include "fs/store/records/body.h"

#include <endian.h>
#include <errno.h>
#include <string.h>
#include <xxhash.h>

#include "base/assert.h"
#include "fs/store/records/map.h"
#include "fs/store/records/local.h"
#include "fs/store/records/tree.h"

enum { COUNT_KEY_SIZE = 8, PIECE_KEY_SIZE = 8 + 2, RELEASED_KEY_SIZE = 8 + 8 };

struct key {
    uint8_t bytes[RELEASED_KEY_SIZE];
};

static uint64_t number_at(const void *bytes)
{
    uint64_t number;
    memcpy(&number, bytes, sizeof number);
    return be64toh(number);
}

static MDB_val make_key(struct key *key, uint64_t first, uint64_t second, size_t size)
{
    const uint64_t numbers[] = {htobe64(first), htobe64(second)};
    memcpy(key->bytes, numbers, sizeof numbers);
    return (MDB_val){.mv_size = size, .mv_data = key->bytes};
}

static MDB_val count_key(struct key *key, uint64_t number)
{
    return make_key(key, number, 0, COUNT_KEY_SIZE);
}

static MDB_val piece_key(struct key *key, uint64_t number, size_t index)
{
    return make_key(key, number, (uint64_t)index << 48, PIECE_KEY_SIZE);
}

static MDB_val released_key(struct key *key, uint64_t number)
{
    return make_key(key, 0, number, RELEASED_KEY_SIZE);
}

static bool is_equal(MDB_val a, MDB_val b)
{
    return a.mv_size == b.mv_size && memcmp(a.mv_data, b.mv_data, a.mv_size) == 0;
}

static size_t piece_size(size_t body_size, size_t index)
{
    size_t left = body_size - index * BODY_PIECE_SIZE;
    return left < BODY_PIECE_SIZE ? left : BODY_PIECE_SIZE;
}

static int open_cursor(const struct store *s, MDB_txn *txn, MDB_cursor **cursor)
{
    if (!local_exists(s))
        return -EBADMSG;
    return store_errno(tree_cursor_open(s, txn, s->local[LOCAL_BODIES], cursor));
}

/* ---- records that hold one number ---- */

static int decode_number(MDB_val key, MDB_val value, uint64_t *number)
{
    if (value.mv_size != 2 * sizeof *number || local_verify(LOCAL_BODIES, key, &value))
        return -EBADMSG;
    *number = number_at(value.mv_data);
    return 0;
}

static int put_number(struct store *s, MDB_val key, uint64_t number)
{
    uint64_t stored = htobe64(number);
    return local_put(s, LOCAL_BODIES, key, (MDB_val){.mv_size = sizeof stored, .mv_data = &stored});
}

static int read_count(const struct store *s, uint64_t number, uint64_t *count)
{
    struct key bytes;
    MDB_val key = count_key(&bytes, number), value;
    *count = 1;
    int rc = tree_get(s, s->txn, s->local[LOCAL_BODIES], &key, &value);
    if (rc)
        return rc == MDB_NOTFOUND ? 0 : store_errno(rc);
    return decode_number(key, value, count);
}

static int write_count(struct store *s, uint64_t number, uint64_t count)
{
    struct key bytes;
    MDB_val key = count_key(&bytes, number);
    return count > 1 ? put_number(s, key, count) : local_remove(s, LOCAL_BODIES, key);
}

/* ---- pieces ---- */

int body_find(const struct store *s, MDB_txn *txn, struct body b, struct iovec *pieces,
              bool *is_shared)
{
    ASSERT(b.size <= BODY_SIZE_MAX);
    MDB_cursor *cursor;
    int rc = open_cursor(s, txn, &cursor);
    if (rc)
        return rc;
    struct key bytes;
    MDB_val key = count_key(&bytes, b.number), value;
    rc = tree_cursor_get(s, cursor, &key, &value, MDB_SET_RANGE);
    bool has_count = rc == 0 && key.mv_size == COUNT_KEY_SIZE;
    if (is_shared)
        *is_shared = has_count;
    for (size_t i = 0; rc == 0 && i < body_piece_count(b.size); i++) {
        if (i > 0 || has_count)
            rc = tree_cursor_get(s, cursor, &key, &value, MDB_NEXT);
        if (rc == 0 && (!is_equal(key, piece_key(&bytes, b.number, i)) ||
                        value.mv_size != piece_size(b.size, i)))
            rc = MDB_CORRUPTED;
        pieces[i] = (struct iovec){value.mv_data, value.mv_size};
    }
    mdb_cursor_close(cursor);
    return rc == MDB_NOTFOUND ? -EBADMSG : store_errno(rc);
}

/* Moves @cursor to an existing piece whose page is about to be freed. */
static int seek_to_free(struct store *s, MDB_cursor *cursor, MDB_val key)
{
    MDB_val piece;
    int rc = tree_cursor_get(s, cursor, &key, &piece, MDB_SET);
    if (rc)
        return rc == MDB_NOTFOUND ? -EBADMSG : store_errno(rc);
    s->pages_replaced++;
    return map_restore_header(s, piece);
}

/* Deletes an existing piece. */
static int delete_piece(struct store *s, MDB_cursor *cursor, uint64_t number, size_t index)
{
    struct key bytes;
    MDB_val key = piece_key(&bytes, number, index);
    int rc = seek_to_free(s, cursor, key);
    return rc ? rc : store_errno(tree_cursor_del(s, cursor, key));
}

/* Replaces an existing piece. */
static int replace_piece(struct store *s, MDB_cursor *cursor, MDB_val key, MDB_val piece)
{
    int rc = seek_to_free(s, cursor, key);
    return rc ? rc : store_errno(tree_cursor_put(s, cursor, &key, &piece, 0));
}

static int take_number(const struct store *s, MDB_cursor *cursor, uint64_t *number)
{
    MDB_val key, value;
    int rc = tree_cursor_get(s, cursor, &key, &value, MDB_LAST);
    if (rc && rc != MDB_NOTFOUND)
        return store_errno(rc);
    if (rc == 0 && key.mv_size != PIECE_KEY_SIZE)
        return -EBADMSG;
    *number = rc ? 1 : number_at(key.mv_data) + 1;
    return *number ? 0 : -EBADMSG;
}

/* @b is new and empty, or is not shared. */
static int write_pieces(struct store *s, MDB_cursor *cursor, struct body b, MDB_val bytes,
                        struct byte_range changed)
{
    size_t old_count = body_piece_count(b.size), count = body_piece_count(bytes.mv_size);
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < count; i++) {
        struct key key_bytes;
        size_t start = i * BODY_PIECE_SIZE;
        MDB_val key = piece_key(&key_bytes, b.number, i);
        MDB_val piece = {.mv_size = piece_size(bytes.mv_size, i),
                         .mv_data = (uint8_t *)bytes.mv_data + start};
        if (i >= old_count) {
            rc = store_errno(tree_cursor_put(s, cursor, &key, &piece, old_count ? 0 : MDB_APPEND));
        } else if (piece.mv_size != piece_size(b.size, i) ||
                   (changed.from < start + piece.mv_size && start < changed.end)) {
            rc = replace_piece(s, cursor, key, piece);
        }
    }
    for (size_t i = count; rc == 0 && i < old_count; i++)
        rc = delete_piece(s, cursor, b.number, i);
    return rc;
}

int body_write(struct store *s, struct body *b, MDB_val bytes, struct byte_range changed)
{
    ASSERT(bytes.mv_size > 0 && bytes.mv_size <= BODY_SIZE_MAX);
    uint64_t count = 0;
    int rc = b->number ? read_count(s, b->number, &count) : 0;
    /* A batch that is full frees no more pages; the old body is deleted later. */
    bool is_new = count != 1 || s->pages_replaced >= BATCH_PAGES_MAX;
    if (rc == 0 && is_new && b->number)
        rc = body_release(s, *b);
    MDB_cursor *cursor;
    if (rc == 0)
        rc = open_cursor(s, s->txn, &cursor);
    if (rc)
        return rc;
    if (is_new) {
        b->size = 0;
        rc = take_number(s, cursor, &b->number);
    }
    if (rc == 0)
        rc = write_pieces(s, cursor, *b, bytes, changed);
    b->size = bytes.mv_size;
    mdb_cursor_close(cursor);
    return rc;
}

/* ---- references ---- */

int body_share(struct store *s, struct body b)
{
    uint64_t count;
    int rc = read_count(s, b.number, &count);
    return rc ? rc : write_count(s, b.number, count + 1);
}

static int delete_pieces(struct store *s, struct body b)
{
    MDB_cursor *cursor;
    int rc = open_cursor(s, s->txn, &cursor);
    if (rc)
        return rc;
    rc = write_pieces(s, cursor, b, (MDB_val){.mv_size = 0}, (struct byte_range){0, 0});
    mdb_cursor_close(cursor);
    return rc;
}

int body_release(struct store *s, struct body b)
{
    uint64_t count;
    int rc = read_count(s, b.number, &count);
    if (rc || count > 1)
        return rc ? rc : write_count(s, b.number, count - 1);
    if (s->pages_replaced < BATCH_PAGES_MAX)
        return delete_pieces(s, b);
    struct key key;
    s->has_released = true;
    return put_number(s, released_key(&key, b.number), b.size);
}

/* ---- marked bodies ---- */

static int delete_marked(struct store *s, struct body b)
{
    struct key key;
    int rc = b.size <= BODY_SIZE_MAX ? delete_pieces(s, b) : -EBADMSG;
    return rc ? rc : local_remove(s, LOCAL_BODIES, released_key(&key, b.number));
}

/* -ENOENT: there is none. */
static int first_released(struct store *s, struct body *b)
{
    MDB_cursor *cursor;
    MDB_val key, value;
    uint64_t size = 0;
    int rc = open_cursor(s, s->txn, &cursor);
    if (rc)
        return rc;
    rc = store_errno(tree_cursor_get(s, cursor, &key, &value, MDB_FIRST));
    mdb_cursor_close(cursor);
    if (rc == 0)
        rc = key.mv_size == RELEASED_KEY_SIZE ? decode_number(key, value, &size) : -ENOENT;
    if (rc == 0)
        *b = (struct body){number_at((const uint8_t *)key.mv_data + 8), size};
    return rc;
}

int body_delete_released(struct store *s)
{
    int rc = 0;
    while (rc == 0 && s->pages_replaced < BATCH_PAGES_MAX) {
        struct body b;
        rc = first_released(s, &b);
        if (rc == -ENOENT) {
            s->has_released = false;
            rc = 0;
            break;
        }
        if (rc == 0)
            rc = delete_marked(s, b);
    }
    return rc;
}

/* ---- consistency ---- */

static uint64_t piece_weight(uint64_t number, size_t index, size_t size)
{
    const uint64_t fields[] = {number, index, size};
    return XXH3_64bits(fields, sizeof fields);
}

uint64_t body_weight(struct body b)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < body_piece_count(b.size); i++)
        sum += piece_weight(b.number, i, piece_size(b.size, i));
    return sum;
}

/* Each piece counts once for each head that should name it. */
int body_weigh_all(const struct store *s, MDB_txn *txn, uint64_t *sum)
{
    MDB_cursor *cursor;
    MDB_val key, value;
    uint64_t counted = 0, count = 0, size = 0;
    *sum = 0;
    int rc = local_exists(s) ? open_cursor(s, txn, &cursor) : -ENOENT;
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    while (rc == 0 && (rc = store_errno(tree_cursor_get(s, cursor, &key, &value, MDB_NEXT))) == 0) {
        const uint8_t *bytes = key.mv_data;
        if (key.mv_size == COUNT_KEY_SIZE) {
            counted = number_at(bytes);
            rc = decode_number(key, value, &count);
        } else if (key.mv_size == PIECE_KEY_SIZE) {
            uint64_t number = number_at(bytes);
            *sum += (number == counted ? count : 1) *
                    piece_weight(number, (size_t)bytes[8] << 8 | bytes[9], value.mv_size);
        } else if (key.mv_size == RELEASED_KEY_SIZE && decode_number(key, value, &size) == 0) {
            *sum -= body_weight((struct body){number_at(bytes + 8), size});
        } else {
            rc = -EBADMSG;
        }
    }
    mdb_cursor_close(cursor);
    return rc == -ENOENT ? 0 : rc;
}
