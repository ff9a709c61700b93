/* state/full_members.h: tells the user of a light member where the file data is. */
#ifndef STATE_FULL_MEMBERS_H
#define STATE_FULL_MEMBERS_H

#include "consensus/state/membership.h"

enum { FULL_MEMBERS_SIZE = VOTERS_MAX * (MEMBER_NAME_MAX + 2) + 2 };

/* Followed by the list. */
#define LIGHT_REFUSAL "this host is a light member and has no file data; use a full member"

/* Formats the voters that have the files as " (n1, n2)", or as "" if they are unknown. */
const char *full_members_list(const struct membership *m, char out[FULL_MEMBERS_SIZE]);
/* The same for the members that @state_dir has last recorded. */
const char *full_members_read(const char *state_dir, char out[FULL_MEMBERS_SIZE]);

#endif
