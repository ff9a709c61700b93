#include "node/writebehind/returned.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include <utlist.h>

#include "base/assert.h"
#include "base/clock.h"
#include "fs/store/read/claim_query.h"
#include "node/writebehind/writebehind.h"

/* How long a backup waits while no data is on its way, and in total. */
#define IDLE_NS     (5 * NS_PER_S)
#define PATIENCE_NS (60 * NS_PER_S)

/* Runs in a reader thread, or in the thread that ends the read. The store has everything that was
 * decided before the election, which includes the beginning of each generation that was in use. */
static void on_turn(struct request *request, int error, struct store_reader *reader)
{
    struct returned *r = container_of(request, struct returned, read);
    struct claims terms = {.last = 0};
    r->read_error = error ? error : store_claims(reader, &terms);
    r->read_last = terms.last;
    atomic_store(&r->is_read, true);
}

void returned_tick(void *returned)
{
    struct returned *r = returned;
    struct host *h = r->host;
    if (r->is_reading && !atomic_exchange(&r->is_read, false))
        return;
    if (r->is_reading && r->read_error == 0) {
        r->recalls->election.count = r->read_elections;
        r->recalls->election.last = r->read_last;
    }
    r->is_reading = r->recalls->election.count != h->elections && h->stop_phase == STOP_NOT;
    if (!r->is_reading)
        return;
    r->read_elections = h->elections;
    r->read = (struct request){.run = on_turn};
    reads_submit(&h->reads, &r->read);
}

bool returned_are_applied(struct returned *r, uint64_t *last)
{
    if (writebehind_has_late_changes(r->host->writebehind))
        return false;
    if (r->recalls->election.count != r->host->elections)
        return false;
    *last = r->recalls->election.last;
    return *last == 0 || recalls_end(r->recalls, last);
}

bool returned_are_in_doubt(struct returned *r)
{
    struct claims terms;
    if (r->recalls->election.count != r->host->elections)
        return true;
    int rc = recalls_read_claims(r->host, &terms);
    for (uint32_t i = 0; rc == 0 && i < terms.count; i++)
        if (!terms.terms[i].is_over && terms.terms[i].number <= r->recalls->election.last)
            return true;
    return rc != 0;
}

/* ---- commands that follow the buffered writes ---- */

bool returned_are_confirmed(struct returned *r, uint64_t since_ns)
{
    struct claims terms;
    bool must_wait = false;
    if (recalls_read_claims(r->host, &terms) != 0)
        return false;
    for (const struct host_term *t = terms.terms; t < terms.terms + terms.count; t++)
        if (!t->is_over || !t->is_yielded)
            must_wait |= buffer_inquiry_must_wait(&r->recalls->inquiry, t, since_ns);
    return !must_wait;
}

struct later_command {
    struct later_command *next;
    struct returned *returned;
    struct host_command command;
    uint64_t since_ns;
    bool has_asked;      /* not in returned_submit(), whose caller may be reading the store */
    bool awaits_buffers; /* otherwise the no-op or the command is in flight */
    host_done done;
    void *context;
};

static void finish(void *later, int error, const struct fs_outcome *outcome)
{
    struct later_command *c = later;
    LL_DELETE(c->returned->commands, c);
    c->done(c->context, error, outcome);
    free(c);
}

static void continue_command(struct later_command *c)
{
    struct host *h = c->returned->host;
    c->awaits_buffers =
        h->stop_phase == STOP_CLOSING || !returned_are_confirmed(c->returned, c->since_ns);
    if (!c->awaits_buffers)
        (void)host_submit_in(h, &c->command, 0, finish, c);
    else if (h->stop_phase != STOP_NOT)
        finish(c, -EIO, NULL);
}

static void on_no_op(void *later, int error, const struct fs_outcome *outcome)
{
    if (error)
        finish(later, error, outcome);
    else
        continue_command(later);
}

void returned_submit(struct returned *r, const struct fs_command *command, host_done done,
                     void *context)
{
    struct later_command *c = malloc(sizeof *c);
    ASSERT(c);
    *c = (struct later_command){.returned = r,
                                .command = host_encode(command),
                                .since_ns = clock_now_ns(),
                                .done = done,
                                .context = context};
    LL_APPEND(r->commands, c);
    host_submit(r->host, &FS_BARRIER, on_no_op, c);
}

static bool is_data_moving(const struct host *h, uint64_t now_ns)
{
    return h->stop_phase == STOP_NOT && h->driver && driver_view(h->driver)->leader != 0 &&
           transit_backed_up(transport_transit(h->transport, false, now_ns), now_ns) != 0;
}

void returned_continue(void *returned)
{
    struct returned *r = returned;
    struct later_command *c, *next;
    LL_FOREACH_SAFE(r->commands, c, next)
    {
        uint64_t now_ns = clock_now_ns();
        if (!c->has_asked && r->host->stop_phase == STOP_NOT)
            (void)returned_are_confirmed(r, c->since_ns);
        c->has_asked = true;
        if (c->awaits_buffers || is_data_moving(r->host, now_ns))
            r->delayed_ns = now_ns;
        if (c->awaits_buffers)
            continue_command(c);
    }
}

bool returned_is_overdue(const struct returned *r, uint64_t began_ns)
{
    return clock_now_ns() >= MIN(MAX(began_ns, r->delayed_ns) + IDLE_NS, began_ns + PATIENCE_NS);
}
