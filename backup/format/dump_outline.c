#include "backup/format/dump_outline.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "backup/format/lost_chunks.h"
#include "backup/format/piece_places.h"
#include "fs/store/chunk_internal.h"
#include "fs/store/records/chunk_checksum.h"
#include "fs/store/records/head.h"

constexpr size_t CHECK_SIZE = 8;
constexpr size_t PIECE_KEY_SIZE = 8 + 2;
constexpr uint64_t OF_XATTR = UINT64_MAX;

/* A selected file, or a body that a selected chunk or an extended attribute has. */
struct need {
    uint64_t number; /* the data ID of the file, or the number of the body */
    bool will_read;
    struct chunk_position head; /* of the body; for an attribute, OF_XATTR and the body's size */
};

struct needs {
    struct need *of;
    size_t count, room;
};

struct dump_outline {
    struct store_import *import;
    struct loader loader;
    struct store_reader reader;
    struct places *places;
    struct dump_options options;

    bool has_chunks, has_pieces; /* the first one has arrived */
    bool reads_large_file;       /* one whose data may be shared, and not fit a head */
    struct needs files, bodies;
    struct piece_places pieces;
    struct lost_chunks lost; /* by their keys */
    uint64_t sum[2];         /* of the hashes of all records, including the dropped ones */
    bool has_corrupt_record;

    /* The body whose pieces are arriving. */
    uint64_t body;
    size_t body_size;
    uint8_t bytes[BODY_SIZE_MAX];
};

/* ---- needs ---- */

static int add_need(struct needs *all, struct need need)
{
    if (all->count == all->room) {
        struct need *larger = reallocarray(all->of, 2 * all->room + 16, sizeof *larger);
        if (!larger)
            return -ENOMEM;
        all->of = larger;
        all->room = 2 * all->room + 16;
    }
    all->of[all->count++] = need;
    return 0;
}

/* Among equal numbers, those that will be read come first. */
static int by_number(const void *left, const void *right)
{
    const struct need *a = left, *b = right;
    return a->number == b->number ? b->will_read - a->will_read
                                  : (a->number > b->number) - (a->number < b->number);
}

static void sort_needs(struct needs *all)
{
    if (all->count > 0)
        qsort(all->of, all->count, sizeof *all->of, by_number);
}

/* Returns the first need with @number, or nullptr. */
static const struct need *find_need(const struct needs *all, uint64_t number)
{
    size_t low = 0, high = all->count;
    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        if (all->of[middle].number < number)
            low = middle + 1;
        else
            high = middle;
    }
    return low < all->count && all->of[low].number == number ? &all->of[low] : nullptr;
}

int dump_outline_select(struct dump_outline *d, const struct inode *inode, bool will_read)
{
    d->reads_large_file |= will_read && inode->attr.size > HEAD_TAIL_MAX;
    return add_need(&d->files, (struct need){.number = inode->data, .will_read = will_read});
}

/* ---- chunks ---- */

static int note_lost(struct dump_outline *d, struct chunk_position chunk)
{
    return lost_chunks_add(&d->lost, (struct lost_chunk){chunk.data, chunk.index});
}

/* @bytes begins with the body of @chunk. Appends the tail, and compares both with the hash. */
static bool completes_chunk(const struct record *chunk, uint8_t *bytes)
{
    const size_t size = chunk->size - CHUNK_HEAD_SIZE;
    memcpy(bytes + chunk->body.size, chunk->bytes + CHUNK_HEAD_SIZE, size - chunk->body.size);
    return chunk_has_checksum(bytes, size, chunk->bytes);
}

static int need_body_of(struct dump_outline *d, struct chunk_position chunk, struct body body,
                        bool will_read)
{
    if (body.number == 0 || (body.number & PLACE_FREE_BIT) || !d->options.has_frames)
        return 0;
    return add_need(&d->bodies, (struct need){body.number, will_read, chunk});
}

static int need_shared_chunk(struct dump_outline *d, struct chunk_reference ref, bool will_read)
{
    const struct store *s = d->loader.store;
    uint8_t key[CHUNK_KEY_SIZE];
    struct record shared;
    const struct chunk_position chunk = {SAVED_CHUNKS_ID, ref.number};
    const int rc = chunk_reference_follow(s, s->txn, ref, key, &shared);
    return rc ? rc : need_body_of(d, chunk, shared.body, will_read);
}

/* Replaces the chunk @r, which has its data, with a head in d->bytes. */
static int make_head(struct dump_outline *d, MDB_val key, struct record *r, bool will_read,
                     MDB_val *value)
{
    const uint8_t *data = r->bytes + CHUNK_HEAD_SIZE;
    uint64_t place = PLACE_NONE;
    r->body.size = head_body_size(r->size - CHUNK_HEAD_SIZE);
    const int rc = will_read ? places_keep(d->places, data, r->body.size, &place) : 0;
    r->body.number = place | PLACE_FREE_BIT;
    *value = record_val(d->bytes,
                        head_encode(DB_CHUNKS, key, r, r->bytes, data + r->body.size, d->bytes));
    return rc;
}

static int take_chunk(struct dump_outline *d, MDB_val key, struct record *r, bool will_read,
                      MDB_val *value)
{
    const struct chunk_position chunk = record_key_read_position(key);
    const bool is_found_later = d->options.select && chunk.data == SAVED_CHUNKS_ID;
    struct chunk_reference ref;
    if (r->body.number)
        return is_found_later ? 0 : need_body_of(d, chunk, r->body, will_read);
    if (chunk_reference_decode(r->bytes, r->size, &ref))
        return d->options.select ? need_shared_chunk(d, ref, will_read) : 0;
    const int rc = chunk_has_sound_data(record_val(r->bytes, r->size)) ? 0 : note_lost(d, chunk);
    return rc || value->mv_size <= HEAD_SIZE_MAX ? rc : make_head(d, key, r, will_read, value);
}

static int select_files(struct dump_outline *d)
{
    const int rc = d->options.select(d->options.context, dump_outline_reader(d), d);
    sort_needs(&d->files);
    return rc;
}

/* Shared chunks precede their references, so each one is kept that any current file has. Returns 1
 * for such a chunk. */
static int is_shared_now(const struct dump_outline *d, uint64_t number)
{
    struct chunk_owner o = {.number = number, .owner = OWNER_LIVE};
    const int rc = chunk_owner_seek(d->loader.store, d->loader.store->txn, &o);
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    return o.number == number && o.owner == OWNER_LIVE;
}

static int filter_chunk(struct dump_outline *d, MDB_val key, struct record *r, MDB_val *value)
{
    if (d->has_pieces) /* its body would have been dropped */
        return -EBADMSG;
    const struct chunk_position chunk = record_key_read_position(key);
    bool will_read = true;
    int rc = d->options.select && !d->has_chunks ? select_files(d) : 0;
    d->has_chunks = true;
    if (rc == 0 && d->options.select) {
        const struct need *file = find_need(&d->files, chunk.data);
        rc = chunk.data == SAVED_CHUNKS_ID ? is_shared_now(d, chunk.index) : file != nullptr;
        if (rc <= 0)
            return rc;
        will_read = file ? file->will_read : d->reads_large_file;
    }
    if (rc >= 0)
        rc = take_chunk(d, key, r, will_read, value);
    return rc ? rc : 1;
}

/* ---- bodies ---- */

/* Compares the body that has arrived with the hashes of its heads. */
static int check_body(struct dump_outline *d)
{
    const struct store *s = d->loader.store;
    const struct need *n = find_need(&d->bodies, d->body);
    int rc = 0;
    for (; rc == 0 && n && n < d->bodies.of + d->bodies.count && n->number == d->body; n++) {
        struct stored head;
        if (n->head.data == OF_XATTR)
            continue;
        rc = chunk_find(s, s->txn, n->head.data, n->head.index, &head);
        if (rc == 0 &&
            (head.record.body.size != d->body_size || !completes_chunk(&head.record, d->bytes)))
            rc = note_lost(d, n->head);
    }
    return rc;
}

static int gather_piece(struct dump_outline *d, struct piece piece, MDB_val value)
{
    int rc = 0;
    if (piece.body != d->body) {
        rc = check_body(d);
        d->body = piece.body;
        d->body_size = 0;
    }
    if (value.mv_size <= sizeof d->bytes - d->body_size) {
        memcpy(d->bytes + d->body_size, value.mv_data, value.mv_size);
        d->body_size += value.mv_size;
    }
    return rc;
}

static int take_piece(struct dump_outline *d, MDB_val key, MDB_val value)
{
    const uint8_t *bytes = key.mv_data;
    const struct piece piece = {record_key_read_u64(bytes), (uint16_t)(bytes[8] << 8 | bytes[9])};
    uint64_t place;
    if (d->options.has_frames) {
        if (!d->has_pieces)
            sort_needs(&d->bodies);
        d->has_pieces = true;
        const struct need *need = find_need(&d->bodies, piece.body);
        const int rc = need ? gather_piece(d, piece, value) : 0;
        if (rc || !need || !need->will_read)
            return rc;
    }
    const int rc = places_keep(d->places, value.mv_data, value.mv_size, &place);
    return rc ? rc : piece_places_add(&d->pieces, piece, place);
}

/* An attribute whose body is incomplete stays unreadable. */
static int load_xattr_body(struct dump_outline *d, struct body body)
{
    uint8_t key[PIECE_KEY_SIZE];
    int rc = 0;
    if (piece_places_read(&d->pieces, body, d->bytes))
        return 0;
    record_key_u64(key, body.number);
    for (size_t index = 0; rc == 0 && index < body_piece_count(body.size); index++) {
        const size_t at = index * BODY_PIECE_SIZE, left = body.size - at;
        key[8] = (uint8_t)(index >> 8);
        key[9] = (uint8_t)index;
        rc = loader_put(&d->loader, DUMP_BODIES, record_val(key, sizeof key),
                        record_val(d->bytes + at, left < BODY_PIECE_SIZE ? left : BODY_PIECE_SIZE));
    }
    return rc == -EEXIST ? 0 : rc;
}

/* ---- loading ---- */

static bool decode(enum db db, MDB_val key, MDB_val value, struct record *r)
{
    if (value.mv_size < CHECK_SIZE + record_prefix_size(db))
        return false;
    *r = (struct record){.size = value.mv_size - CHECK_SIZE, .bytes = value.mv_data};
    r->term = record_term(db, key, record_val(r->bytes, r->size));
    if (record_key_read_u64(r->bytes + r->size) != r->term.half[0] &&
        !head_decode(db, key, value, r))
        return false;
    return db != DB_CHUNKS ||
           (key.mv_size == CHUNK_KEY_SIZE && r->size <= CHUNK_HEAD_SIZE + CHUNK_SIZE);
}

/* A corrupt record is loaded as it is, so that a salvage notices it in its file. */
static int filter(void *outline, unsigned table, MDB_val key, MDB_val *value)
{
    struct dump_outline *d = outline;
    struct record r;
    if (table == DUMP_BODIES)
        return key.mv_size == PIECE_KEY_SIZE ? take_piece(d, key, *value) : 0;
    if (table == DUMP_SUMS)
        return 0;
    const bool is_global = table == DB_SESSIONS && key.mv_size != SESSION_KEY_SIZE;
    if (!decode(is_global ? DB_META : (enum db)table, key, *value, &r)) {
        d->has_corrupt_record = true;
        return 1;
    }
    if (!is_global || !meta_is_key(key.mv_data, key.mv_size))
        term_add(d->sum, r.term);
    if (table == DB_CHUNKS)
        return filter_chunk(d, key, &r, value);
    const struct need body = {r.body.number, true, {OF_XATTR, r.body.size}};
    const int rc = table == DB_XATTRS && r.body.number ? add_need(&d->bodies, body) : 0;
    return rc ? rc : 1;
}

int dump_outline_open(struct store *beside, struct places *places, struct dump_options options,
                      struct dump_outline **out)
{
    struct dump_outline *d = *out = calloc(1, sizeof *d);
    if (!d)
        return -ENOMEM;
    d->places = places;
    d->options = options;
    int rc = store_import_begin(beside, &d->import);
    if (rc == 0)
        rc = loader_open(&d->loader, d->import);
    d->loader.filter = filter;
    d->loader.filter_context = d;
    return rc;
}

struct loader *dump_outline_loader(struct dump_outline *d)
{
    return &d->loader;
}

int dump_outline_finish(struct dump_outline *d)
{
    int rc = d->has_pieces ? check_body(d) : 0;
    piece_places_sort(&d->pieces);
    d->loader.filter = nullptr;
    for (size_t i = 0; rc == 0 && i < d->bodies.count; i++) {
        const struct need *n = &d->bodies.of[i];
        if (n->head.data == OF_XATTR)
            rc = load_xattr_body(d, (struct body){n->number, n->head.index});
    }
    return rc ? rc : loader_finish(&d->loader);
}

void dump_outline_close(struct dump_outline *d)
{
    if (!d)
        return;
    loader_close(&d->loader);
    if (d->import)
        store_import_abort(d->import);
    free(d->files.of);
    free(d->bodies.of);
    piece_places_deinit(&d->pieces);
    lost_chunks_deinit(&d->lost);
    free(d);
}

/* ---- reading ---- */

struct store_reader *dump_outline_reader(struct dump_outline *d)
{
    struct store *s = d->loader.store;
    d->reader = (struct store_reader){.s = s, .txn = s->txn, .is_open = true};
    return &d->reader;
}

int dump_outline_check_sum(const struct dump_outline *d)
{
    struct meta meta;
    const int rc = store_meta_read(d->loader.store, d->loader.store->txn, &meta);
    if (rc)
        return rc == -ENOENT ? -EBADMSG : rc;
    return d->has_corrupt_record || memcmp(d->sum, meta.sum, sizeof d->sum) != 0 ? -EBADMSG : 0;
}

bool dump_outline_has_lost_chunks(const struct dump_outline *d)
{
    return d->lost.count > 0;
}

bool dump_outline_is_lost(const struct dump_outline *d, struct chunk_position stored)
{
    return lost_chunks_has(&d->lost, (struct lost_chunk){stored.data, stored.index});
}

int dump_outline_read(const struct dump_outline *d, struct chunk_position chunk,
                      uint8_t to[CHUNK_SIZE], size_t *size)
{
    const struct store *s = d->loader.store;
    struct stored found, data;
    int rc = chunk_find(s, s->txn, chunk.data, chunk.index, &found);
    if (rc == 0)
        rc = chunk_find_data(s, s->txn, &found, &data);
    if (rc || found.live == 0 || data.record.is_stub)
        return rc ? rc : -EBADMSG;
    const struct body body = data.record.body;
    rc = body.number & PLACE_FREE_BIT ? places_read(body.number & ~PLACE_FREE_BIT, to, body.size)
                                      : piece_places_read(&d->pieces, body, to);
    *size = found.live;
    return rc == 0 && completes_chunk(&data.record, to) ? 0 : -EBADMSG;
}
