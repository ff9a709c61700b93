/* node/backup/repair_wait.h: lets a backup wait for the repair of a chunk.
 *
 * A failed read has already asked for the repair, whose result shows only in a later read
 * transaction. The backup therefore pauses outside of any transaction, and then reads again. */
#ifndef NODE_BACKUP_REPAIR_WAIT_H
#define NODE_BACKUP_REPAIR_WAIT_H

#include <unistd.h>

#include "base/clock.h"
#include "base/limits.h"
#include "fs/store/records/meta.h"

/* Longer than the repair waits for a host that has just gone. */
#define REPAIR_WAIT_NS (20 * NS_PER_S)

/* Start with zeroes. */
struct repair_wait {
    struct chunk_position chunk;
    uint64_t began_ns;
};

/* Pauses, and returns false once @chunk has had its time. */
static inline bool repair_wait(struct repair_wait *w, struct chunk_position chunk)
{
    if (w->began_ns == 0 || w->chunk.data != chunk.data || w->chunk.index != chunk.index)
        *w = (struct repair_wait){chunk, clock_now_ns()};
    usleep(2000);
    return clock_now_ns() - w->began_ns < REPAIR_WAIT_NS;
}

#endif
