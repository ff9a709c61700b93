#include "fs/writebehind/confirmation.h"

#include "fs/store/claims.h"
#include "fs/store/store.h"

struct confirmation confirmation_start(struct store *store, uint64_t node)
{
    struct confirmation c = {.node = node, .slot = store_applied(store)};
    const struct host_term *generation = claims_find_host(store->claims, node);
    const struct session *session = session_find(store->sessions, node);
    if (!generation || !session || session->is_expired)
        return c;
    c.generation = generation->number;
    c.number = generation->ahead;
    c.epoch = session->epoch;
    c.sequence = session_highest(session);
    return c;
}

static bool may_end_generation(const struct confirmation *c, const struct fs_command *decoded)
{
    return (decoded->op == FS_END || decoded->op == FS_YIELD) && decoded->term == c->generation;
}

static bool may_end_session(const struct confirmation *c, const struct command *command,
                            const struct fs_command *decoded)
{
    return fs_command_expires(decoded) == c->node ||
           (decoded->op == FS_SESSION_OPEN && command->node == c->node);
}

/* Apply can stop within other lists of changes (batch.h). */
static bool is_applied_whole(const struct fs_command *ahead)
{
    struct cursor changes = cursor_of(ahead->data, ahead->data_size);
    struct fs_command change;
    uint64_t time_ns;
    if (fs_ahead_last(ahead) == ahead->number)
        return true;
    do {
        if (fs_ahead_take(&changes, &time_ns, &change) < 0 || !fs_command_can_be_late(&change))
            return false;
    } while (changes.left > 0);
    return true;
}

/* A sequence number that is not the highest may have been used in an earlier slot, where the change
 * came too early. The session would then only repeat that result. */
static bool is_next_change(const struct confirmation *c, const struct command *command,
                           const struct fs_command *decoded)
{
    return command->epoch == c->epoch && command->sequence > c->sequence &&
           decoded->term == c->generation && decoded->number == c->number + 1 &&
           is_applied_whole(decoded);
}

bool confirmation_step(struct confirmation *c, const struct command *command)
{
    struct fs_command decoded;
    if (c->generation == 0)
        return false;
    if (command_is_noop(command)) {
        c->slot++;
        return true;
    }
    if (fs_command_decode(command->bytes, command->size, &decoded) < 0 ||
        may_end_generation(c, &decoded) || may_end_session(c, command, &decoded))
        return false;
    bool is_own = command->node == c->node;
    if (is_own && decoded.op == FS_AHEAD) {
        if (!is_next_change(c, command, &decoded))
            return false;
        c->number = fs_ahead_last(&decoded);
    }
    if (is_own && command->epoch == c->epoch && command->sequence > c->sequence)
        c->sequence = command->sequence;
    c->slot++;
    return true;
}
