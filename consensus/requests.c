#include "consensus/requests.h"

#include <stddef.h>
#include <string.h>
#include <utlist.h>

#include "base/assert.h"

#define WAIT_NS_MIN  NS_PER_S
#define WAIT_NS_MAX  (8 * NS_PER_S) /* unless decisions take longer */
#define AGAIN_BYTES  (64 * KIB)     /* so much goes again unasked: nothing, for any link ... */
#define AGAIN_NS_MAX (2 * NS_PER_S) /* ... and so not later than that */

void requests_init(struct requests *r)
{
    memset(r, 0, sizeof *r);
    r->wait_ns = WAIT_NS_MIN;
    for (size_t i = 0; i < SUBMITS_MAX; i++)
        DL_APPEND(r->unused, &r->pool[i]);
}

void requests_deinit(struct requests *r)
{
    struct request *q;
    DL_FOREACH(r->waiting, q)
    command_unref(q->command);
    DL_FOREACH(r->sent, q)
    command_unref(q->command);
    requests_init(r);
}

void requests_submit(struct requests *r, struct command *command)
{
    struct request *q = r->unused;
    ASSERT(q != NULL);
    DL_DELETE(r->unused, q);
    q->command = command_ref(command);
    q->is_ambiguous = false;
    DL_APPEND(r->waiting, q);
    r->count++;
}

struct command *requests_peek(const struct requests *r)
{
    return r->waiting ? r->waiting->command : NULL;
}

void requests_sent(struct requests *r, uint64_t now_ns)
{
    struct request *q = r->waiting;
    ASSERT(q != NULL);
    DL_DELETE(r->waiting, q);
    q->sent_ns = now_ns;
    DL_APPEND(r->sent, q);
}

void requests_note(struct requests *r, const struct command *command, uint64_t now_ns)
{
    struct request *q;
    DL_FOREACH(r->waiting, q)
    {
        if (!command_is_same(q->command, command))
            continue;
        DL_DELETE(r->waiting, q);
        q->sent_ns = now_ns;
        DL_APPEND(r->sent, q);
        return;
    }
}

/* @again come before what waits already: they are older. */
static void wait_again(struct requests *r, struct request *again)
{
    DL_CONCAT(again, r->waiting);
    r->waiting = again;
}

void requests_resend_all(struct requests *r)
{
    struct request *again = r->sent;
    r->sent = NULL;
    wait_again(r, again);
}

static void move_first(struct requests *r, struct request **to)
{
    struct request *q = r->sent;
    DL_DELETE(r->sent, q);
    DL_APPEND(*to, q);
}

bool request_is_small(const struct request *q)
{
    return q->command->size <= AGAIN_BYTES;
}

/* Former decisions say little of the next one where they were late for another reason, as on a host
 * that had fallen behind. */
bool requests_is_overdue(const struct requests *r, uint64_t now_ns)
{
    const struct request *oldest = r->sent;
    if (!oldest)
        return false;
    uint64_t since_ns = oldest->sent_ns > r->heard_ns ? oldest->sent_ns : r->heard_ns;
    bool is_small = request_is_small(oldest);
    uint64_t wait_ns = is_small && r->wait_ns > AGAIN_NS_MAX ? AGAIN_NS_MAX : r->wait_ns;
    return now_ns >= since_ns + wait_ns;
}

void requests_resend_lost(struct requests *r, bool may_be_queued, uint64_t now_ns)
{
    r->now_ns = now_ns;
    struct request *again = NULL;
    while (r->sent && r->sent->sent_ns < r->passed_ns) /* the list is in the order of sending */
        move_first(r, &again);
    if (!again && requests_is_overdue(r, now_ns)) {
        for (uint64_t bytes = 0; r->sent && bytes < AGAIN_BYTES;) {
            if (may_be_queued && !request_is_small(r->sent))
                break;
            r->sent->is_ambiguous |= may_be_queued;
            bytes += r->sent->command->size;
            move_first(r, &again);
        }
        r->wait_ns *= r->wait_ns < WAIT_NS_MAX ? 2 : 1;
    }
    wait_again(r, again);
}

static void note_answer(struct requests *r, const struct request *q)
{
    uint64_t took_ns = r->now_ns > q->sent_ns ? r->now_ns - q->sent_ns : 0;
    r->wait_ns = 2 * took_ns > WAIT_NS_MIN ? 2 * took_ns : WAIT_NS_MIN;
    r->heard_ns = r->now_ns;
    if (q->sent_ns > r->passed_ns && !q->is_ambiguous)
        r->passed_ns = q->sent_ns;
}

static bool remove_from(struct requests *r, struct request **list, const struct command *command)
{
    struct request *q;
    DL_FOREACH(*list, q)
    {
        if (!command_is_same(q->command, command))
            continue;
        if (list == &r->sent)
            note_answer(r, q);
        DL_DELETE(*list, q);
        command_unref(q->command);
        q->command = NULL;
        DL_APPEND(r->unused, q);
        r->count--;
        return true;
    }
    return false;
}

void requests_decided(struct requests *r, const struct command *command)
{
    if (!remove_from(r, &r->sent, command))
        remove_from(r, &r->waiting, command);
}
