/* node/integrity/repair.h: fetches a damaged record from another member, while reads of it wait.
 *
 * The loop asks one member after the other, and gives each answer to the store thread, which can
 * tell whether that is the value that was written here (fs/store/maintenance/repair.h). It repairs one record
 * at a time, with a few answers at most. If none fits, this host goes into quarantine. Lost file
 * data follows other rules (node/integrity/chunk_repair.h). Loop thread, but where said. */
#ifndef NODE_UPKEEP_REPAIR_H
#define NODE_UPKEEP_REPAIR_H

#include "fs/store/records/damage.h"
#include "node/host/host.h"
#include "node/integrity/chunk_repair.h"
#include "node/integrity/lost_search.h"

#define REPAIR_ANSWER_NS (500 * NS_PER_MS) /* then another member is asked */
#define REPAIR_REST_NS   (60 * NS_PER_S)   /* after a failed repair, if there was no quarantine */

enum {
    REPAIR_TRIES_MAX = 6,
    REPAIR_SERVED_MAX = 4, /* records looked up for others at a time */
};

enum repair_phase { REPAIR_NONE, REPAIR_ASKED, REPAIR_WRITING };

struct repair {
    struct host *host;
    enum repair_phase phase;
    struct damaged record;
    uint64_t number, asked_ns, began_ns;
    uint64_t awaited_ns; /* when the record was requested, or could last be on its way */
    uint32_t seat, tries;  /* the member asked, and how many were */
    uint64_t failed_ns;    /* when the last failed repair ended; 0: none did */
    _Atomic bool may_mend; /* a read of a damaged record may wait for its repair */
    _Atomic int result;    /* of the store thread's repair; 1: none yet */
    struct queue served;   /* records looked up for others */
    _Atomic uint32_t serving;
    struct chunk_repair chunks;
    struct lost_search search;
};

void repair_init(struct repair *r, struct host *h);
/* Every tick; @repair: a struct repair. */
void repair_tick(void *repair);
void repair_on_message(void *repair, uint32_t seat, const struct peer_message *m);
/* Takes the result of a repair. Store thread. */
void repair_on_written(struct repair *r, int rc);
/* The damage may still be repaired: no quarantine yet. */
bool repair_is_hopeful(const struct repair *r);

#endif
