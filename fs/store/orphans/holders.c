#include "fs/store/orphans/holders.h"

#include <errno.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/level.h"
#include "fs/store/orphans/garbage.h"

enum { ENTRY_SIZE = 5 * 8, TABLE_SIZE_MAX = 1 + 3 * 8 + HOLDERS_MAX * ENTRY_SIZE };

/* ---- the table ---- */

bool holder_table_is_used(const struct store *s)
{
    return s->membership.level >= LEVEL_ABSENT_FILES && !s->over;
}

static void clear(struct holder_table *t)
{
    t->waiting = (struct waiting_totals){};
    t->count = 0;
}

int holder_table_read(const struct store *s, MDB_txn *txn, struct holder_table *t)
{
    uint8_t key[KIND_KEY_SIZE];
    MDB_val value;
    clear(t);
    int rc = record_get(s, txn, DB_ORPHANS, kind_key(key, HOLDER_TABLE, 0), &value);
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    struct cursor c = cursor_of(value.mv_data, value.mv_size);
    uint8_t version = cursor_u8(&c);
    t->waiting.files = cursor_u64(&c);
    t->waiting.space = cursor_u64(&c);
    t->waiting.shared_space = cursor_u64(&c);
    while (c.left >= ENTRY_SIZE && t->count < HOLDERS_MAX) {
        struct orphan_holder *host = &t->hosts[t->count++];
        host->node = cursor_u64(&c);
        host->id = cursor_u64(&c);
        host->restart_slot = cursor_u64(&c);
        host->next_ino = cursor_u64(&c);
        host->waiting_files = cursor_u64(&c);
    }
    return version == ORPHAN_VERSION && cursor_done(&c) ? 0 : -EBADMSG;
}

int holder_table_get(const struct store *s, struct holder_table *t)
{
    clear(t);
    return holder_table_is_used(s) ? holder_table_read(s, s->txn, t) : 0;
}

int holder_table_put(struct store *s, const struct holder_table *t)
{
    uint8_t key[KIND_KEY_SIZE], value[TABLE_SIZE_MAX];
    struct writer w = writer_of(value, sizeof value);
    ASSERT(holder_table_is_used(s));
    write_u8(&w, ORPHAN_VERSION);
    write_u64(&w, t->waiting.files);
    write_u64(&w, t->waiting.space);
    write_u64(&w, t->waiting.shared_space);
    for (const struct orphan_holder *host = t->hosts; host < t->hosts + t->count; host++) {
        write_u64(&w, host->node);
        write_u64(&w, host->id);
        write_u64(&w, host->restart_slot);
        write_u64(&w, host->next_ino);
        write_u64(&w, host->waiting_files);
    }
    ASSERT(!w.failed);
    return record_put(s, DB_ORPHANS, kind_key(key, HOLDER_TABLE, 0), record_val(value, w.size));
}

struct orphan_holder *holder_of_node(struct holder_table *t, uint64_t node)
{
    for (uint32_t i = 0; i < t->count; i++)
        if (t->hosts[i].node == node)
            return &t->hosts[i];
    return nullptr;
}

struct orphan_holder *holder_of_id(struct holder_table *t, uint64_t id)
{
    for (uint32_t i = 0; i < t->count; i++)
        if (t->hosts[i].id == id)
            return &t->hosts[i];
    return nullptr;
}

uint64_t holder_id(struct holder_table *t, uint64_t node)
{
    const struct orphan_holder *host = holder_of_node(t, node);
    if (host)
        return host->id;
    return holder_of_id(t, node) ? 0 : node;
}

bool holder_is_present(const struct store *s, uint64_t node)
{
    const struct session *session = session_find(s->sessions, node);
    return session && !session->is_expired;
}

/* ---- the list of one orphan ---- */

void holders_write(struct writer *w, const struct holders *h)
{
    write_u64(w, h->slot);
    write_u8(w, (uint8_t)h->count);
    for (uint32_t i = 0; i < h->count; i++)
        write_u64(w, h->ids[i]);
}

int holders_read(struct cursor *c, struct holders *h)
{
    h->slot = cursor_u64(c);
    h->count = cursor_u8(c);
    if (h->count > HOLDERS_MAX)
        return -EBADMSG;
    for (uint32_t i = 0; i < h->count; i++)
        h->ids[i] = cursor_u64(c);
    return cursor_done(c) ? 0 : -EBADMSG;
}

static int compare_ids(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return x < y ? -1 : x > y;
}

static void add(struct holders *h, uint64_t id)
{
    ASSERT(h->count < HOLDERS_MAX);
    if (id)
        h->ids[h->count++] = id;
}

void holders_of_inode(const struct store *s, struct holder_table *t, uint64_t ino,
                      struct holders *h)
{
    h->slot = s->meta.applied;
    h->count = 0;
    for (size_t i = 0; i < SESSIONS_MAX; i++) {
        const struct session *session = &s->sessions->sessions[i];
        if (session->node != 0 && !session->is_expired)
            add(h, holder_id(t, session->node));
    }
    for (const struct orphan_holder *host = t->hosts; host < t->hosts + t->count; host++)
        if (ino < host->next_ino && !holder_is_present(s, host->node))
            add(h, host->id);
    /* The order of the sessions differs between replicas. */
    qsort(h->ids, h->count, sizeof h->ids[0], compare_ids);
}

bool holders_have(const struct holders *h, uint64_t id)
{
    for (uint32_t i = 0; i < h->count; i++)
        if (h->ids[i] == id)
            return true;
    return false;
}

void holders_remove(struct holders *h, uint64_t id)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < h->count; i++)
        if (h->ids[i] != id)
            h->ids[kept++] = h->ids[i];
    h->count = kept;
}

bool holders_prune(const struct store *s, struct holder_table *t, struct holders *h)
{
    if (!holder_table_is_used(s))
        return h->count > 0;
    uint32_t kept = 0;
    bool has_present = false;
    for (uint32_t i = 0; i < h->count; i++) {
        const struct orphan_holder *host = holder_of_id(t, h->ids[i]);
        bool is_present = holder_is_present(s, host ? host->node : h->ids[i]);
        if (host ? h->slot < host->restart_slot : !is_present)
            continue;
        h->ids[kept++] = h->ids[i];
        has_present |= is_present;
    }
    h->count = kept;
    return has_present;
}
