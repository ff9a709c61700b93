#include "tests/support/random/decided_log.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "fs/store/records/state.h"
#include "tests/support/random/store_contents.h"

static void record_state(struct decided_log *log)
{
    struct decided_slot *slot = &log->slots[log->last];
    struct store_digest digest = store_fixture_digest(&log->reference);
    memcpy(slot->digest, digest.digest, sizeof slot->digest);
    slot->level = store_level(log->reference.store);
    slot->contents = store_contents(&log->reference);
}

void decided_log_init(struct decided_log *log)
{
    memset(log, 0, sizeof *log);
    store_fixture_init_blank(&log->reference);
    store_fixture_begin_members(&log->reference, DECIDED_FOUNDERS);
    record_state(log);
}

void decided_log_deinit(struct decided_log *log)
{
    for (uint64_t slot = 1; slot <= log->last; slot++)
        free((void *)log->slots[slot].command.bytes);
    store_fixture_deinit(&log->reference);
}

static struct command encode(struct store *s, uint64_t node, const struct fs_command *c)
{
    static uint8_t bytes[COMMAND_SIZE_MAX];
    size_t size = fs_command_encode(c, bytes, sizeof bytes);
    ASSERT(size > 0);
    uint8_t *copy = malloc(size);
    ASSERT(copy != NULL);
    memcpy(copy, bytes, size);
    const struct session *session = session_find(s->sessions, node);
    uint64_t sequence = c->op == FS_SESSION_OPEN ? 0 : session_highest(session) + 1;
    return (struct command){.refs = 1,
                            .size = (uint32_t)size,
                            .node = node,
                            .epoch = session ? session->epoch : 0,
                            .sequence = sequence,
                            .low = sequence,
                            .bytes = copy};
}

static struct decided_slot *next_slot(struct decided_log *log)
{
    ASSERT(log->last < DECIDED_SLOTS_MAX);
    return &log->slots[++log->last];
}

static void end_slot(struct decided_log *log)
{
    record_state(log);
    if (log->on_slot)
        log->on_slot(log);
}

/* A change of the voters or of the time takes effect WINDOW slots after its command, and is stored
 * again in that slot. A no-op there keeps `has_stored` exact for all commands. */
static void skip_delayed_changes(struct decided_log *log)
{
    const struct membership *m = &log->reference.store->membership;
    while (log->last + 1 == m->from || log->last + 1 == m->clock_from) {
        struct decided_slot *slot = next_slot(log);
        slot->command = (struct command){.refs = 1};
        (void)store_fixture_apply_bytes(&log->reference, &slot->command);
        end_slot(log);
    }
}

struct fs_outcome decided_log_append(struct decided_log *log, uint64_t node,
                                     const struct fs_command *c)
{
    struct store_fixture *f = &log->reference;
    skip_delayed_changes(log);
    uint64_t ignored_session = c->op == FS_SESSION_OPEN ? 0 : node;
    uint64_t before = store_contents_hash(f, ignored_session);
    struct decided_slot *slot = next_slot(log);
    slot->command = encode(f->store, node, c);
    struct store_applied applied = store_fixture_apply_bytes(f, &slot->command);
    ASSERT(applied.verdict == SESSION_NEW);
    slot->op = c->op;
    slot->has_succeeded = applied.outcome.error == 0;
    slot->has_stored = store_contents_hash(f, ignored_session) != before;
    end_slot(log);
    return applied.outcome;
}
