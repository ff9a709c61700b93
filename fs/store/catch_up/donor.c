/* fs/store/catch_up/donor.c: answers a receiver's questions about one snapshot (diff.h). */
#include <errno.h>
#include <stdlib.h>

#include "fs/store/chunk.h"
#include "fs/store/records/chunk_stub.h"
#include "fs/store/records/damage.h"
#include "fs/store/catch_up/diff.h"
#include "fs/store/catch_up/format.h"
#include "fs/store/records/sums.h"
#include "fs/store/catch_up/view.h"

/* An answer of this size gets no further reply. The rest has room for the largest record. */
#define ANSWER_ENOUGH (DIFF_ANSWER_MAX - MIB - 64 * KIB)

/* Consecutive units of a range, in groups of equal size. */
struct groups {
    uint32_t count;
    uint64_t units_each, units_in_last;
    struct {
        struct range_key last;
        uint64_t sum;
    } list[DIFF_ENTRIES_MAX];
};

struct diff_donor {
    struct view view;
    struct groups groups;
};

int diff_donor_open(struct store *s, const struct diff_edges *edges, struct diff_donor **out)
{
    if (s->is_light)
        return -EREMOTE;
    struct diff_donor *d = malloc(sizeof *d);
    int rc = d ? view_open(&d->view, s, edges) : -ENOMEM;
    if (rc)
        free(d);
    else
        *out = d;
    return rc;
}

void diff_donor_close(struct diff_donor *d)
{
    view_close(&d->view);
    free(d);
}

static void join_pairs(struct groups *g)
{
    g->count /= 2;
    for (size_t i = 0; i < g->count; i++) {
        uint64_t sum = g->list[2 * i].sum + g->list[2 * i + 1].sum;
        g->list[i] = g->list[2 * i + 1];
        g->list[i].sum = sum;
    }
    g->units_each *= 2;
}

/* The number of units is not known in advance, so the groups double whenever the list is full. */
static int add_unit(void *context, MDB_val last, uint64_t sum)
{
    struct groups *g = context;
    if (g->count == 0 || g->units_in_last == g->units_each) {
        if (g->count == DIFF_ENTRIES_MAX)
            join_pairs(g);
        g->list[g->count++].sum = 0;
        g->units_in_last = 0;
    }
    range_key_set(&g->list[g->count - 1].last, last);
    g->list[g->count - 1].sum += sum;
    g->units_in_last++;
    return 0;
}

/* Splits @range into stored ranges if it has several, and into records otherwise. */
static int describe(struct diff_donor *d, struct range range, struct writer *w)
{
    struct groups *g = &d->groups;
    g->count = 0;
    g->units_each = 1;
    int rc = sums_walk(&d->view.source, range, add_unit, g);
    bool is_small = g->count == 1;
    if (rc == 0 && is_small) {
        g->count = 0;
        rc = range_records(&d->view.source, range, add_unit, g);
    }
    if (rc)
        return rc;
    bool has_records = is_small && g->units_each == 1;
    if (!has_records)
        range_key_set(&g->list[g->count - 1].last, range.through);
    write_u8(w, has_records ? DIFF_RECORDS : DIFF_PARTS);
    write_u8(w, (uint8_t)g->count);
    struct range_key last;
    range_key_set(&last, range.after);
    for (uint32_t i = 0; i < g->count; i++) {
        range_key_write(w, &last, range_key_val(&g->list[i].last));
        write_u64(w, g->list[i].sum);
    }
    return 0;
}

static bool is_known_lost(const struct store *s, enum db db, MDB_val key)
{
    return db == DB_CHUNKS && key.mv_size == CHUNK_KEY_SIZE &&
           lost_set_has(damage_lost_chunks(s), record_key_read_position(key));
}

/* A corrupt chunk ends the transfer, which resumes after the repair. If the chunk is still corrupt
 * then, the receiver may have the only copy, so an empty value makes it request a full transfer. */
static int write_value(const struct diff_donor *d, enum db db, MDB_val key, struct writer *w)
{
    const struct range_source *from = &d->view.source;
    MDB_val value;
    range_count_step(from->steps);
    const bool was_lost = is_known_lost(from->s, db, key);
    int rc = record_get(from->s, from->txn, range_db_of(db, key), key, &value);
    if (rc == 0 && db == DB_CHUNKS && !chunk_is_stub(value.mv_data, value.mv_size))
        rc = chunk_verify(from->s, key, value);
    if (rc == -EBADMSG && was_lost)
        value = record_val("", 0);
    else if (rc)
        return rc == -ENOENT ? -EPROTO : rc;
    write_u32(w, (uint32_t)value.mv_size);
    write_bytes(w, value.mv_data, value.mv_size);
    return 0;
}

static int write_state(const struct diff_donor *d, struct writer *w)
{
    static const char members[] = "members";
    int rc = write_value(d, DB_META, record_val(META_KEY, sizeof META_KEY - 1), w);
    return rc ? rc : write_value(d, DB_META, record_val(members, sizeof members - 1), w);
}

static int reply(struct diff_donor *d, struct cursor *c, struct range_key *last, struct writer *w)
{
    uint8_t item = cursor_u8(c);
    if (item == DIFF_STATE)
        return write_state(d, w);
    uint8_t db = cursor_u8(c);
    range_key_read(c, last);
    if (c->failed || db == DB_META || db >= DB_COUNT)
        return -EPROTO;
    if (item == DIFF_VALUE && last->size > 0)
        return write_value(d, (enum db)db, range_key_val(last), w);
    struct range_key after;
    range_key_set(&after, range_key_val(last));
    range_key_read(c, last);
    struct range range = {(enum db)db, range_key_val(&after), range_key_val(last)};
    bool is_empty = last->size > 0 && range_compare(range.after, range.through) >= 0;
    return item != DIFF_DESCRIBE || c->failed || is_empty ? -EPROTO : describe(d, range, w);
}

int diff_donor_answer(struct diff_donor *d, const void *question, size_t size, uint8_t *answer,
                      size_t *answer_size)
{
    struct cursor c = cursor_of(question, size);
    struct writer w = writer_of(answer, DIFF_ANSWER_MAX);
    struct range_key last = {.size = 0};
    int rc = 0;
    while (rc == 0 && c.left > 0 && w.size < ANSWER_ENOUGH)
        rc = reply(d, &c, &last, &w);
    *answer_size = w.size;
    return rc == 0 && w.failed ? -EMSGSIZE : rc;
}
