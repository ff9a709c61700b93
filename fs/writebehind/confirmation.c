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

/* A sequence number that is not the highest may have been used in an earlier slot, where the change
 * came too early. The session would then only repeat that result. */
static bool is_next_change(const struct confirmation *c, const struct command *command,
                           const struct fs_command *decoded)
{
    return command->epoch == c->epoch && command->sequence > c->sequence &&
           decoded->term == c->generation && decoded->number == c->number + 1 &&
           fs_command_changes(command->bytes, command->size) == 1;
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
        c->number = decoded.number;
    }
    if (is_own && command->epoch == c->epoch && command->sequence > c->sequence)
        c->sequence = command->sequence;
    c->slot++;
    return true;
}
