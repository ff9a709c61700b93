#include "fs/store/orphans/holder_events.h"

#include <errno.h>

#include "base/assert.h"
#include "fs/store/orphans/holds.h"

/* Sets *@host to nullptr if the host has rejoined as another node. A new entry continues the ENDED
 * record of a session that ended before the rise, because its sweep misses waiting files. */
static int find_or_add(struct store *s, struct holder_table *t, uint64_t node,
                       struct orphan_holder **host)
{
    uint8_t key[KIND_KEY_SIZE];
    uint64_t ended[2] = {};
    MDB_val value;
    int rc = holder_table_get(s, t);
    *host = rc ? nullptr : holder_of_node(t, node);
    if (rc || *host || holder_of_id(t, node))
        return rc;
    rc = record_get(s, s->txn, DB_ORPHANS, kind_key(key, ENDED, node), &value);
    if (rc == 0)
        rc = garbage_decode(value, ended, ARRAY_COUNT(ended));
    if (rc && rc != -ENOENT)
        return rc;
    ASSERT(t->count < HOLDERS_MAX);
    *host = &t->hosts[t->count++];
    **host = (struct orphan_holder){.node = node, .id = node, .restart_slot = ended[0]};
    return 0;
}

static int put_and_sweep(struct store *s, const struct holder_table *t, bool includes_waiting)
{
    int rc = holder_table_put(s, t);
    return rc ? rc : holds_begin_sweep(s, includes_waiting);
}

int holder_on_absence(struct store *s, uint64_t node)
{
    struct holder_table t;
    struct orphan_holder *host;
    int rc = find_or_add(s, &t, node, &host);
    if (!host)
        return rc;
    host->next_ino = s->meta.next_ino;
    return put_and_sweep(s, &t, false);
}

int holder_on_restart(struct store *s, uint64_t node)
{
    struct holder_table t;
    struct orphan_holder *host;
    int rc = find_or_add(s, &t, node, &host);
    if (!host)
        return rc;
    host->restart_slot = s->meta.applied;
    return put_and_sweep(s, &t, host->waiting_files > 0);
}

int holder_on_removal(struct store *s, uint64_t node)
{
    struct holder_table t;
    int rc = holder_table_get(s, &t);
    if (rc)
        return rc;
    struct orphan_holder *host = holder_of_node(&t, node);
    if (host)
        *host = t.hosts[--t.count];
    return put_and_sweep(s, &t, t.waiting.files > 0);
}

int holder_on_rejoin(struct store *s, uint64_t former, uint64_t node)
{
    struct holder_table t;
    int rc = holder_table_get(s, &t);
    if (rc || !holder_of_node(&t, former))
        return rc;
    /* A rejoin can replace two nodes. The second one is the more recent, and had the mount. */
    struct orphan_holder *older = holder_of_node(&t, node);
    if (older)
        *older = t.hosts[--t.count];
    holder_of_node(&t, former)->node = node;
    return older ? put_and_sweep(s, &t, true) : holder_table_put(s, &t);
}

int holder_on_new_cluster(struct store *s)
{
    struct holder_table t;
    int rc = holder_table_get(s, &t);
    t.count = 0;
    return rc ? rc : put_and_sweep(s, &t, t.waiting.files > 0);
}
