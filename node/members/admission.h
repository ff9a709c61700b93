/* node/members/admission.h: admits a host that has an invitation. Any member can do so: it commits
 * the join to the log, then sends the member list and the keys to the new host. A member
 * that repeats its join proves its stored key instead of its token (node/members/keys/tokens.h).
 * Loop thread.
 */
#ifndef NODE_MEMBERS_ADMISSION_H
#define NODE_MEMBERS_ADMISSION_H

#include "node/host/host.h"

struct admissions {
    struct host *host;
    struct admission *list;
    char refused[256]; /* the log line of the last refusal */
};

void admission_on_join(struct admissions *all, struct join_request *r,
                       const struct peer_join *join);
/* Every tick; @admissions: a struct admissions. */
void admission_tick(void *admissions);
/* Fails all pending requests because the daemon is stopping. */
void admission_stop(struct admissions *all);

#endif
