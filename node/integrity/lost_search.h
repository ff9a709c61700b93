/* node/integrity/lost_search.h: keeps the list of the files with lost chunks current, for `paxfs
 * status`. A thread repeats the search (fs/store/maintenance/damaged_files.h) while a chunk is
 * lost, because files are renamed and deleted. It also runs once after the start. Loop thread. */
#ifndef NODE_INTEGRITY_LOST_SEARCH_H
#define NODE_INTEGRITY_LOST_SEARCH_H

#include "fs/store/maintenance/damaged_files.h"

struct lost_search {
    struct store *store;
    struct damaged_files *files;   /* the last result, or nullptr */
    struct damaged_files *finding; /* the thread's; nullptr while there is none */
    bool is_settled;               /* no chunk was lost since the last search began */
    uint64_t began_ns, next_ns;
    pthread_t thread;
    _Atomic bool is_cancelled, has_ended;
    int result; /* valid after has_ended */
};

void lost_search_tick(struct lost_search *s, struct store *store);
void lost_search_stop(struct lost_search *s);

#endif
