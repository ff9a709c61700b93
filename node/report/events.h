/* node/report/events.h: the latest changes in the state of the cluster, for the status page.
 *
 * The state is compared twice a second, and the status codes every 5 s, so a shorter change may be
 * missed. Log lines are not used, because they can contain file names. Events are kept only in
 * memory. Loop thread. */
#ifndef NODE_REPORT_EVENTS_H
#define NODE_REPORT_EVENTS_H

#include "node/report/health.h"

enum { EVENTS_MAX = 50 };

struct cluster_event {
    uint64_t time_ms; /* of the wall clock */
    bool is_warning;
    char text[MEMBER_NAME_MAX + 80];
};

struct observed_member {
    char name[MEMBER_NAME_MAX + 1]; /* "": the member index is unused */
    bool is_voter, is_connected;
};

struct observed_state {
    struct observed_member members[MEMBERS_MAX];
    uint64_t leader;
    uint32_t level;
    bool is_mounted, is_arbiter_used;
};

struct observed_codes {
    uint32_t count;
    const char *codes[REASONS_MAX];
};

struct events {
    const struct sources *sources;
    struct observed_state previous;
    struct observed_codes codes;
    uint64_t ticks;
    uint64_t total; /* the next event overwrites ring[total % EVENTS_MAX] */
    struct cluster_event ring[EVENTS_MAX];
};

/* Twice a second; @events: a struct events. */
void events_tick(void *events);
/* Appends [{time_ms, warning, text}] to @b as msgpack, the newest event first. */
void events_pack(const struct sources *s, struct buffer *b);

#endif
