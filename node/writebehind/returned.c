#include "node/writebehind/returned.h"

#include "base/level.h"
#include "fs/store/read/claim_query.h"
#include "node/writebehind/writebehind.h"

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

bool returned_are_applied(void *returned, uint64_t *last)
{
    struct returned *r = returned;
    if (r->host->membership.level < LEVEL_FOURTH)
        return recalls_end(r->recalls, last);
    if (writebehind_has_late_buffers(r->host->writebehind))
        return false;
    if (r->recalls->election.count != r->host->elections)
        return false;
    *last = r->recalls->election.last;
    return *last == 0 || recalls_end(r->recalls, last);
}

bool returned_are_in_doubt(struct returned *r)
{
    struct store_reader *reader;
    struct claims terms;
    if (r->recalls->election.count != r->host->elections || store_look(r->host->store, &reader) < 0)
        return true;
    int rc = store_claims(reader, &terms);
    store_look_end(reader);
    for (uint32_t i = 0; rc == 0 && i < terms.count; i++)
        if (!terms.terms[i].is_over && terms.terms[i].number <= r->recalls->election.last)
            return true;
    return rc != 0;
}
