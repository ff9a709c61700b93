/* node/host/old_buffers.h: the part of the takeover state in which the last release has buffered
 * the writes of the option `buffered` and of core dumps.
 *
 * That daemon sends its buffers before a planned restart. Those that a crash or an outage has left
 * become refusals, so that their descriptors fail and their files get no hole. */
#ifndef NODE_HOST_OLD_BUFFERS_H
#define NODE_HOST_OLD_BUFFERS_H

#include "fs/writebehind/refusals.h"

constexpr size_t OLD_BUFFERS_MAX = 32;

struct old_buffers {
    struct old_buffer {
        _Atomic uint64_t number; /* 0: the buffer is free */
        uint64_t call, offset;
        uint32_t size;
        uint32_t entry; /* of the refusals; its `use` is the handle of the descriptor */
        uint32_t author[4];
    } all[OLD_BUFFERS_MAX];
    uint8_t data[OLD_BUFFERS_MAX][MIB];
};

/* The previous daemon had applied @slot. The next daemon completes an interrupted call. */
void old_buffers_refuse(struct old_buffers *buffers, struct refusals_memory *refusals,
                        uint64_t slot);

#endif
