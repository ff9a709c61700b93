/* node/report/trace/space_time.h: joins the hosts' records of one slot: who sent what to whom, and when,
 * by the clock of the host that asked. Pure. */
#ifndef NODE_SPACE_TIME_H
#define NODE_SPACE_TIME_H

#include "node/report/trace/alignment.h"
#include "rpc/codec.h"

/* A member's answer, by seat. */
struct account {
    bool is_there;
    uint64_t node;
    uint64_t sent_ns, received_ns; /* the question and the answer, by the asker's clock */
    struct peer_trace trace;
};

struct passage {
    const char *what;             /* submit, p2a, p2b, decided */
    uint32_t from, to;            /* seats */
    int64_t sent_ns, received_ns; /* by the asker's clock */
};

struct space_time {
    uint32_t self, proposer;            /* seats; MEMBERS_MAX: the proposer did not answer */
    struct aligned clocks[MEMBERS_MAX]; /* of the members that answered */
    bool has_times;                     /* else begin_ns is 0 */
    int64_t begin_ns;                   /* the time of the first event */
    uint32_t passage_count;
    struct passage passages[4 * MEMBERS_MAX];
};

/* @self: the asker, whose account is there. @now_ns: by its clock. */
void space_time_of(const struct account accounts[MEMBERS_MAX], uint32_t self, uint64_t now_ns,
                   struct space_time *out);
/* When @point was on the host in @seat, by the asker's clock. False: not known. */
bool space_time_at(const struct space_time *s, const struct account accounts[MEMBERS_MAX],
                   uint32_t seat, enum trace_point point, int64_t *at_ns);

#endif
