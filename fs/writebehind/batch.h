/* fs/writebehind/batch.h: combines successive changes of the queue into the data of one FS_AHEAD.
 *
 * A slot costs more processor time than a small write, and so does composing the same chunk again.
 * A write that continues the previous change of its file therefore also takes that change's data.
 * The earlier write stays in the list as an empty one, so each change keeps its number. Nobody can
 * see the difference, because a slot is applied as a whole.
 *
 * Only writes and changes of attributes share a slot. Apply can stop before other changes, such as
 * a truncation, which must not happen once they are confirmed. */
#ifndef FS_WRITEBEHIND_BATCH_H
#define FS_WRITEBEHIND_BATCH_H

#include "fs/command.h"

constexpr size_t BATCH_SIZE_MAX = 512 * KIB;
constexpr uint32_t BATCH_CHANGES_MAX = 128;

/* Empty if `count` and `size` are 0. */
struct batch {
    uint32_t count;
    size_t size; /* of the data of the FS_AHEAD */
    struct batched {
        uint64_t time_ns;
        struct fs_command change;
        const struct batched *joined; /* the write whose data this one takes; nullptr: none */
        bool is_taken;
    } changes[BATCH_CHANGES_MAX];
};

/* Adds the change in @bytes, from fs_ahead_encode(), which must outlast @b. Returns false if that
 * change needs a slot of its own, or if @b is full. */
[[nodiscard]] bool batch_add(struct batch *b, const void *bytes, size_t size);
/* Returns the b->size bytes of the FS_AHEAD's data, to be freed, or nullptr without memory. */
[[nodiscard]] void *batch_encode(const struct batch *b);

#endif
