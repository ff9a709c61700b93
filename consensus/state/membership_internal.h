/* consensus/state/membership_internal.h: helpers shared by membership.c and membership_codec.c. */
#ifndef CONSENSUS_MEMBERSHIP_INTERNAL_H
#define CONSENSUS_MEMBERSHIP_INTERNAL_H

#include "consensus/state/membership.h"

/* Like strnlen(). Strings are padded with NULs so that equal strings have equal bytes. */
uint32_t membership_length_of(const char *text, uint32_t max);
uint32_t membership_voter_count(const struct membership *m);
/* The invitation with @secret, even if it has expired; NULL if there is none. */
struct invitation *membership_find_invitation(struct membership *m, const uint8_t *secret);
/* False if @v invites a light member to vote. */
bool membership_has_valid_kind(const struct invitation *v);

#endif
