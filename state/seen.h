/* state/seen.h: the file `seen` in the state directory, which has the latest state that each
 * other member has reported of itself (node/members/copies.h). */
#ifndef STATE_SEEN_H
#define STATE_SEEN_H

#include "state/incarnations.h"

struct seen {
    struct seen_node {
        uint64_t node_id; /* 0: the entry is free */
        struct progress progress;
    } nodes[MEMBERS_MAX];
};

/* A missing or corrupt file gives an empty table. */
void seen_read(const char *state_dir, struct seen *s);
/* The caller must then sync the directory. Returns 0 or -errno. Any thread. */
int seen_write(const char *state_dir, const struct seen *s);
/* Returns zeros for an unknown node. */
struct progress seen_find(const struct seen *s, uint64_t node_id);
/* Records @progress unless a later state is known. A new node takes the entry of a node that is not
 * in @members. Returns true if the table has changed. */
bool seen_update(struct seen *s, const struct membership *members, uint64_t node_id,
                 struct progress progress);

#endif
