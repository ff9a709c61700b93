/* node/space/reaper.h: the leader frees the remaining data of deleted files, in small steps. Loop
 * thread. */
#ifndef NODE_SPACE_REAPER_H
#define NODE_SPACE_REAPER_H

#include "node/host/host.h"

struct reaper {
    struct host *host;
    bool is_under_way; /* an FS_REAP command is in flight */
};

/* Disables the reaper if its next steps need a corrupt record that no other member can replace.
 * They would stop the daemon after every start. Call it before the store thread starts. */
void reaper_check_store(struct store *s);
/* Every tick; @reaper: a struct reaper. */
void reaper_tick(void *reaper);

#endif
