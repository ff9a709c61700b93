/* fs/store/catch_up/receiver.c: compares a donor's answers with the local store (diff.h). */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "fs/store/chunk.h"
#include "fs/store/records/chunk_stub.h"
#include "fs/store/records/damage.h"
#include "fs/store/catch_up/diff.h"
#include "fs/store/catch_up/format.h"
#include "fs/store/catch_up/patch.h"
#include "fs/store/records/sums.h"
#include "fs/store/catch_up/view.h"
#include "migrate/old_formats.h"

enum {
    /* Each description adds up to DIFF_ENTRIES_MAX items, so this limits their memory. */
    DESCRIPTIONS_MAX = 256,
    ITEM_SIZE_MAX = 2 + 2 * (4 + RECORD_KEY_MAX),
};

/* An item of a question. */
struct item {
    struct item *next;
    enum diff_item kind;
    struct range range; /* DIFF_VALUE: `after` is the key */
    uint64_t hash;      /* DIFF_VALUE: as the donor listed it */
    uint8_t keys[];
};

struct description {
    uint32_t count;
    struct {
        struct range_key key;
        uint64_t sum;
    } entries[DIFF_ENTRIES_MAX];
};

struct diff {
    struct store *s;
    uint64_t node;
    struct view base; /* closed once the difference is complete */
    struct spool *spool;
    struct meta target;
    /* In key order. The items that a reply produces replace its item, so the list stays short. */
    struct item *items;
    struct item **insert_at;
    uint32_t asked; /* items in the last question */
    struct description description;
};

bool diff_is_possible(struct store *s)
{
    return old_format_has(store_level(s), PART_LOCAL_TABLES) && store_applied(s) > 0 &&
           !atomic_load(&s->is_refused) && !store_is_unsound(s) && !s->is_light;
}

/* ---- questions ---- */

static MDB_val copy_key(uint8_t *to, MDB_val key)
{
    if (key.mv_size)
        memcpy(to, key.mv_data, key.mv_size);
    return record_val(to, key.mv_size);
}

static int add_item(struct diff *d, enum diff_item kind, struct range range, uint64_t hash)
{
    struct item *i = malloc(sizeof *i + range.after.mv_size + range.through.mv_size);
    if (!i)
        return -ENOMEM;
    *i = (struct item){.next = *d->insert_at, .kind = kind, .range.db = range.db, .hash = hash};
    i->range.after = copy_key(i->keys, range.after);
    i->range.through = copy_key(i->keys + range.after.mv_size, range.through);
    *d->insert_at = i;
    d->insert_at = &i->next;
    return 0;
}

size_t diff_question(struct diff *d, uint8_t question[DIFF_QUESTION_MAX])
{
    struct writer w = writer_of(question, DIFF_QUESTION_MAX);
    struct range_key last = {.size = 0};
    uint32_t descriptions = 0;
    d->asked = 0;
    for (const struct item *i = d->items;
         i && descriptions < DESCRIPTIONS_MAX && w.size + ITEM_SIZE_MAX <= w.room; i = i->next) {
        write_u8(&w, (uint8_t)i->kind);
        if (i->kind != DIFF_STATE) {
            write_u8(&w, (uint8_t)i->range.db);
            range_key_write(&w, &last, i->range.after);
        }
        if (i->kind == DIFF_DESCRIBE) {
            range_key_write(&w, &last, i->range.through);
            descriptions++;
        }
        d->asked++;
    }
    ASSERT(!w.failed);
    return w.size;
}

/* ---- replies ---- */

static MDB_val read_value(struct cursor *c)
{
    uint32_t size = cursor_u32(c);
    return record_val(cursor_bytes(c, size), size);
}

static int take_state(struct diff *d, struct cursor *c)
{
    MDB_val meta = read_value(c), members = read_value(c);
    struct membership m;
    if (c->failed || meta_decode(meta.mv_data, meta.mv_size, &d->target) || d->target.is_light)
        return -EPROTO;
    if (d->target.applied <= d->base.meta.applied)
        return -ESTALE;
    if (membership_decode(members.mv_data, members.mv_size, &m) || m.level != store_level(d->s))
        return -EXDEV;
    if (membership_seat(&m, d->node) == MEMBERS_MAX)
        return -ESTALE;
    /* A new record takes space in the spool and in the store, but only once in a full copy. */
    if (d->target.space / 2 > d->base.meta.space)
        return -EXDEV;
    int rc = 0;
    for (int db = DB_META + 1; rc == 0 && db < DB_COUNT; db++)
        if (db != DB_DIRENTS)
            rc = add_item(d, DIFF_DESCRIBE, (struct range){.db = (enum db)db}, 0);
    return rc;
}

/* Only a stub may be replaced with a stub. Otherwise this host may have the only copy of its data,
 * under any key, or of an earlier version. A full transfer keeps those. */
static bool has_stub(const struct diff *d, MDB_val key)
{
    struct record own;
    return record_peek(d->base.source.s, d->base.source.txn, DB_CHUNKS, key, &own) == 0 &&
           own.is_stub;
}

static int take_value(struct diff *d, const struct item *i, struct cursor *c)
{
    MDB_val key = i->range.after, value = read_value(c);
    enum db db = i->range.db;
    if (!c->failed && db == DB_CHUNKS && value.mv_size == 0)
        return -ENODATA; /* the donor's chunk is corrupt */
    bool is_stub = !c->failed && db == DB_CHUNKS && d->target.stubs > 0 &&
                   chunk_is_stub(value.mv_data, value.mv_size);
    /* The record hash does not cover the data of a chunk. */
    if (c->failed || (db == DB_CHUNKS && !is_stub && !chunk_is_sound(d->s, value)) ||
        range_hash(record_term(range_db_of(db, key), key, value)) != i->hash)
        return -EPROTO;
    return is_stub && !has_stub(d, key) ? -ENODATA : spool_put(d->spool, db, key, value, i->hash);
}

static int add_to_sum(void *context, MDB_val key, uint64_t sum)
{
    (void)key;
    *(uint64_t *)context += sum;
    return 0;
}

static int compare_parts(struct diff *d, struct range range)
{
    const struct description *theirs = &d->description;
    if (theirs->count < 2 ||
        range_compare_ends(range_key_val(&theirs->entries[theirs->count - 1].key), range.through))
        return -EPROTO;
    int rc = 0;
    for (uint32_t i = 0; rc == 0 && i < theirs->count; i++) {
        uint64_t sum = 0;
        range.through = range_key_val(&theirs->entries[i].key);
        rc = sums_walk(&d->base.source, range, add_to_sum, &sum);
        if (rc == 0 && sum != theirs->entries[i].sum)
            rc = add_item(d, DIFF_DESCRIBE, range, 0);
        range.after = range.through;
    }
    return rc;
}

struct merge {
    struct diff *d;
    enum db db;
    uint32_t next; /* entry of the description */
};

/* Compares the key of the next entry with @key. After the last entry, the result is positive. */
static int order_of_next(const struct merge *m, MDB_val key)
{
    const struct description *theirs = &m->d->description;
    return m->next < theirs->count
               ? range_compare(range_key_val(&theirs->entries[m->next].key), key)
               : 1;
}

static int fetch_next(struct merge *m)
{
    MDB_val key = range_key_val(&m->d->description.entries[m->next].key);
    uint64_t hash = m->d->description.entries[m->next++].sum;
    if (key.mv_size == 0)
        return -EPROTO;
    int rc = spool_reuse(m->d->spool, m->db, key, hash);
    if (rc == -ENOENT)
        rc = add_item(m->d, DIFF_VALUE, (struct range){.db = m->db, .after = key}, hash);
    return rc;
}

static int merge_own_record(void *context, MDB_val key, uint64_t hash)
{
    struct merge *m = context;
    int order;
    while ((order = order_of_next(m, key)) < 0) {
        int rc = fetch_next(m);
        if (rc)
            return rc;
    }
    if (order > 0)
        return spool_remove(m->d->spool, m->db, key);
    if (m->d->description.entries[m->next].sum != hash)
        return fetch_next(m);
    m->next++;
    return 0;
}

static int compare_records(struct diff *d, struct range range)
{
    struct merge m = {.d = d, .db = range.db};
    int rc = range_records(&d->base.source, range, merge_own_record, &m);
    while (rc == 0 && m.next < d->description.count)
        rc = fetch_next(&m);
    return rc;
}

/* Returns false unless the keys ascend within @range. */
static bool read_entries(struct description *to, struct range range, struct cursor *c)
{
    to->count = cursor_u8(c);
    if (to->count > DIFF_ENTRIES_MAX)
        return false;
    MDB_val previous = range.after;
    for (uint32_t i = 0; i < to->count; i++) {
        range_key_set(&to->entries[i].key, previous);
        range_key_read(c, &to->entries[i].key);
        to->entries[i].sum = cursor_u64(c);
        MDB_val key = range_key_val(&to->entries[i].key);
        bool ascends = key.mv_size ? range_compare(previous, key) < 0 : i + 1 == to->count;
        if (!ascends || range_compare_ends(key, range.through) > 0)
            return false;
        previous = key;
    }
    return !c->failed;
}

static int take_description(struct diff *d, struct range range, struct cursor *c)
{
    uint8_t kind = cursor_u8(c);
    if (!read_entries(&d->description, range, c))
        return -EPROTO;
    if (kind == DIFF_PARTS)
        return compare_parts(d, range);
    return kind == DIFF_RECORDS ? compare_records(d, range) : -EPROTO;
}

static int take_reply(struct diff *d, struct cursor *c)
{
    struct item *i = *d->insert_at;
    *d->insert_at = i->next;
    int rc;
    if (i->kind == DIFF_STATE)
        rc = take_state(d, c);
    else if (i->kind == DIFF_VALUE)
        rc = take_value(d, i, c);
    else
        rc = take_description(d, i->range, c);
    free(i);
    return rc;
}

int diff_take_answer(struct diff *d, const void *answer, size_t size)
{
    struct cursor c = cursor_of(answer, size);
    int rc = size > 0 && size <= DIFF_ANSWER_MAX ? 0 : -EPROTO;
    d->insert_at = &d->items;
    for (; rc == 0 && c.left > 0; d->asked--)
        rc = d->asked > 0 ? take_reply(d, &c) : -EPROTO;
    if (rc == 0)
        rc = spool_flush(d->spool);
    if (rc == 0 && !d->items)
        view_close(&d->base);
    return rc;
}

/* ---- the beginning and the end ---- */

int diff_begin(struct store *s, uint64_t node, const struct diff_edges *edges, struct diff **out)
{
    ASSERT(!s->is_light);
    struct diff *d = calloc(1, sizeof *d);
    if (!d)
        return -ENOMEM;
    if (atomic_exchange(&s->importing, true)) {
        free(d);
        return -EBUSY;
    }
    d->s = s;
    d->node = node;
    d->insert_at = &d->items;
    int rc = add_item(d, DIFF_STATE, (struct range){.db = DB_META}, 0);
    if (rc == 0)
        rc = spool_open(s->state_dir, edges, &d->spool);
    if (rc == 0)
        rc = view_open(&d->base, s, edges);
    if (rc)
        diff_free(d);
    else
        *out = d;
    return rc;
}

uint64_t diff_slot(const struct diff *d)
{
    return d->target.applied;
}

int diff_install(struct diff *d, void (*after)(void *context, struct store *former), void *context,
                 bool *is_final)
{
    ASSERT(!d->items);
    *is_final = false;
    if (store_applied(d->s) != d->base.meta.applied)
        return -ESTALE;
    int rc = patch_apply(d->s, d->spool, &d->target, after, context, is_final);
    if (rc == 0)
        diff_discard(d->s);
    return rc;
}

void diff_free(struct diff *d)
{
    while (d->items) {
        struct item *i = d->items;
        d->items = i->next;
        free(i);
    }
    view_close(&d->base);
    spool_close(d->spool);
    atomic_store(&d->s->importing, false);
    free(d);
}

void diff_discard(const struct store *s)
{
    spool_delete(s->state_dir);
}
