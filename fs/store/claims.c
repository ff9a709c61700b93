#include "fs/store/claims.h"

#include <errno.h>
#include <string.h>

#include "base/assert.h"
#include "base/cursor.h"
#include "fs/store/inode.h"
#include "fs/store/records/record.h"
#include "migrate/old_rules.h"

enum {
    CLAIMS_VERSION = 1,
    TERM_SIZE = 7 * 8 + 1,
    SIZE_MAX_ENCODED = 1 + 8 + 1 + SESSIONS_MAX * TERM_SIZE,
};

enum { FLAG_OVER = 1 << 0, FLAG_DENSE = 1 << 1, FLAG_YIELDED = 1 << 2 };

static const char record_key[] = "claims";
/* A record that exists only in a write-behind buffer: struct claim_numbers after the last buffered
 * change that allocated a number. Like any buffered record, it is hidden once the store has applied
 * that change, and the generation itself then has the same numbers. */
static const char numbers_key[] = "numbers";

static MDB_val claims_key(void)
{
    return record_val(record_key, sizeof record_key - 1);
}

/* ---- the record ---- */

static size_t encode(const struct claims *c, uint8_t bytes[SIZE_MAX_ENCODED])
{
    struct writer w = writer_of(bytes, SIZE_MAX_ENCODED);
    write_u8(&w, CLAIMS_VERSION);
    write_u64(&w, c->last);
    write_u8(&w, (uint8_t)c->count);
    for (uint32_t i = 0; i < c->count; i++) {
        const struct host_term *t = &c->terms[i];
        write_u64(&w, t->node);
        write_u64(&w, t->number);
        write_u64(&w, t->ahead);
        write_u64(&w, t->wanted);
        write_u64(&w, t->ino);
        write_u64(&w, t->cookie);
        write_u64(&w, t->numbers);
        write_u8(&w, (uint8_t)((t->is_over ? FLAG_OVER : 0) | (t->is_dense ? FLAG_DENSE : 0) |
                               (t->is_yielded ? FLAG_YIELDED : 0)));
    }
    ASSERT(!w.failed);
    return w.size;
}

static int decode(MDB_val value, struct claims *c)
{
    struct cursor r = cursor_of(value.mv_data, value.mv_size);
    if (cursor_u8(&r) != CLAIMS_VERSION)
        return -EBADMSG;
    c->last = cursor_u64(&r);
    c->count = cursor_u8(&r);
    if (c->count > SESSIONS_MAX)
        return -EBADMSG;
    for (uint32_t i = 0; i < c->count; i++) {
        struct host_term *t = &c->terms[i];
        t->node = cursor_u64(&r);
        t->number = cursor_u64(&r);
        t->ahead = cursor_u64(&r);
        t->wanted = cursor_u64(&r);
        t->ino = cursor_u64(&r);
        t->cookie = cursor_u64(&r);
        t->numbers = cursor_u64(&r);
        uint8_t flags = cursor_u8(&r);
        t->is_over = flags & FLAG_OVER;
        t->is_dense = flags & FLAG_DENSE;
        t->is_yielded = flags & FLAG_YIELDED;
    }
    return cursor_done(&r) ? 0 : -EBADMSG;
}

int claims_read(const struct store *s, MDB_txn *txn, struct claims *claims)
{
    MDB_val value;
    memset(claims, 0, sizeof *claims);
    int rc = record_get(s, txn, DB_META, claims_key(), &value);
    if (rc == 0)
        rc = decode(value, claims);
    return rc == -ENOENT ? 0 : rc;
}

static bool any_is_open(const struct claims *c)
{
    for (uint32_t i = 0; i < c->count; i++)
        if (!c->terms[i].is_over)
            return true;
    return false;
}

int claims_load(struct store *s)
{
    int rc = claims_read(s, s->txn, s->claims);
    if (rc || any_is_open(s->claims))
        atomic_store(&s->claimed_through, UINT64_MAX);
    return rc;
}

int claims_flush(struct store *s)
{
    if (!s->claims->is_changed)
        return 0;
    uint8_t bytes[SIZE_MAX_ENCODED];
    size_t size = encode(s->claims, bytes);
    s->claims->is_changed = false;
    /* Set before the commit, because snapshots may contain the record right after it. */
    atomic_store(&s->claimed_through, any_is_open(s->claims) ? UINT64_MAX : s->meta.applied - 1);
    return record_put(s, DB_META, claims_key(), record_val(bytes, size));
}

/* ---- generations ---- */

struct host_term *claims_find(struct claims *c, uint64_t number)
{
    for (uint32_t i = 0; number && i < c->count; i++)
        if (c->terms[i].number == number)
            return c->terms[i].is_over ? NULL : &c->terms[i];
    return NULL;
}

const struct host_term *claims_last(const struct claims *c, uint64_t node)
{
    for (uint32_t i = 0; i < c->count; i++)
        if (c->terms[i].node == node)
            return &c->terms[i];
    return NULL;
}

struct host_term *claims_find_host(struct claims *c, uint64_t node)
{
    const struct host_term *t = claims_last(c, node);
    return t && !t->is_over ? &c->terms[t - c->terms] : NULL;
}

/* Finds the entry for the next generation of @node: its previous one, or an ended one. */
static struct host_term *find_place(struct claims *c, uint64_t node)
{
    struct host_term *free = NULL;
    for (uint32_t i = 0; i < c->count; i++) {
        if (c->terms[i].node == node)
            return &c->terms[i];
        if (c->terms[i].is_over && !free)
            free = &c->terms[i];
    }
    /* Ended generations are kept while there is room, so that their hosts can see how they ended.
     */
    return c->count < SESSIONS_MAX ? &c->terms[c->count++] : free;
}

/* Continues the range of @last, above all numbers that its changes may have used, including lost
 * changes. Returns false if too few numbers are left. */
static bool continue_range(struct host_term *t, const struct host_term *last)
{
    uint64_t used =
        (last->is_dense ? 0 : last->ahead) + (last->is_yielded ? 0 : TERM_UNAPPLIED_MAX);
    if (last->numbers < used + TERM_CHANGES_MAX)
        return false;
    t->ino = last->ino + used;
    t->cookie = last->cookie + used;
    t->numbers = last->numbers - used;
    return true;
}

static void reserve_range(struct host_term *t, struct meta *m)
{
    t->ino = m->next_ino - 1;
    t->cookie = m->next_cookie - 1;
    t->numbers = TERM_NUMBERS;
    m->next_ino += TERM_NUMBERS;
    m->next_cookie += TERM_NUMBERS;
}

struct host_term *claims_begin(struct store *s, uint64_t node)
{
    struct claims *c = s->claims;
    struct host_term *t = claims_find_host(c, node);
    if (t || s->meta.next_ino >= TERM_NUMBERS_END)
        return t;
    t = find_place(c, node);
    if (!t)
        return NULL;
    bool is_dense = !old_rule_applies(s->membership.level, OLD_SPARSE_NUMBERS);
    struct host_term next = {.node = node, .number = c->last + 1, .is_dense = is_dense};
    bool has_numbers = t->node == node && continue_range(&next, t);
    if (!has_numbers)
        reserve_range(&next, &s->meta);
    *t = next;
    c->last++;
    c->is_changed = true;
    return t;
}

static uint64_t holder_of(const struct inode *inode)
{
    return inode_has_own_claim(inode) ? inode->attr.ino : inode_claimed_with(inode);
}

int claims_of(struct store *s, const struct inode *inode, struct host_term **term, uint64_t *dir)
{
    *term = NULL;
    *dir = holder_of(inode);
    if (s->claims->last == 0 || *dir == 0)
        return 0;
    struct inode of_dir = *inode;
    int rc = *dir == inode->attr.ino ? 0 : inode_get(s, *dir, &of_dir);
    if (rc == 0)
        *term = claims_find(s->claims, of_dir.claim);
    return rc == -ENOENT ? -EIO : rc; /* the parent of a linked file must exist */
}

bool claims_rejoin(struct claims *c, struct inode *inode)
{
    if (!inode_has_own_claim(inode) || claims_find(c, inode->claim))
        return false;
    inode->claim = 0;
    return true;
}

int claims_place(const struct store *s, MDB_txn *txn, uint64_t ino, struct claim_place *place)
{
    struct inode inode;
    *place = (struct claim_place){.dir = 0};
    int rc = inode_read(s, txn, ino, &inode);
    if (rc)
        return rc;
    place->dir = inode_claimed_with(&inode);
    place->holder = holder_of(&inode);
    if (place->holder && place->holder != ino)
        rc = inode_read(s, txn, place->holder, &inode);
    place->term = rc || place->holder == 0 ? 0 : inode.claim;
    return rc;
}

void claims_want(struct claims *c, struct host_term *term, uint64_t dir)
{
    if (term->wanted)
        return;
    term->wanted = dir;
    c->is_changed = true;
}

bool claims_want_all(struct claims *c)
{
    bool is_open = false;
    for (uint32_t i = 0; i < c->count; i++) {
        if (c->terms[i].is_over)
            continue;
        claims_want(c, &c->terms[i], FS_ROOT_INO);
        is_open = true;
    }
    return is_open;
}

void claims_end_host(struct claims *c, uint64_t node)
{
    struct host_term *t = claims_find_host(c, node);
    if (!t)
        return;
    t->is_over = true;
    c->is_changed = true;
}

void claims_end_all(struct claims *c)
{
    for (uint32_t i = 0; i < c->count; i++)
        c->terms[i].is_over = true;
    c->is_changed |= c->count > 0;
}

/* ---- inode numbers and cookies ---- */

int claims_next_numbers(const struct store *s, const struct host_term *t, uint64_t change,
                        struct claim_numbers *next)
{
    uint64_t step = t->is_dense ? 1 : change;
    *next = (struct claim_numbers){t->ino + step, t->cookie + step};
    if (!t->is_dense || !s->over)
        return 0;
    MDB_val value;
    int rc =
        record_get(s, s->txn, DB_META, record_val(numbers_key, sizeof numbers_key - 1), &value);
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    if (value.mv_size != sizeof *next)
        return -EBADMSG;
    memcpy(next, value.mv_data, sizeof *next);
    return 0;
}

int claims_use_numbers(struct store *s, struct host_term *t, struct claim_numbers next)
{
    if (!t->is_dense)
        return 0;
    if (s->over)
        return record_put(s, DB_META, record_val(numbers_key, sizeof numbers_key - 1),
                          record_val(&next, sizeof next));
    t->ino = next.ino - 1;
    t->cookie = next.cookie - 1;
    t->numbers--;
    s->claims->is_changed = true;
    return 0;
}
