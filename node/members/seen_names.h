/* node/members/seen_names.h: tells a repeated removal from a misspelled name.
 *
 * The membership has the names of the last removed members. It has no record of a cancelled
 * invitation, and a migrated one lacks some names (migrate/README.md). Each daemon therefore also
 * remembers the names that it has seen since its start. A forgotten name counts as misspelled,
 * which only makes a harmless repetition fail. Loop thread. */
#ifndef NODE_MEMBERS_SEEN_NAMES_H
#define NODE_MEMBERS_SEEN_NAMES_H

#include "consensus/state/membership.h"

constexpr uint32_t SEEN_NAMES_MAX = 256;

struct seen_names {
    uint64_t version; /* of the membership that was noted last */
    uint32_t next;    /* the oldest entry, which is replaced first */
    char names[SEEN_NAMES_MAX][MEMBER_NAME_MAX + 1];
};

/* Adds the members and invitations of @m. Costs nothing if @m has not changed. */
void seen_names_note(struct seen_names *seen, const struct membership *m);
/* Whether a member or an invitation is known to have had @name. */
[[nodiscard]] bool seen_names_has(const struct seen_names *seen, const struct membership *m,
                                  const char *name);

#endif
