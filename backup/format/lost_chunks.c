#include "backup/format/lost_chunks.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* Returns the number of chunks before @chunk. */
static size_t position_of(const struct lost_chunks *list, struct lost_chunk chunk)
{
    size_t low = 0, high = list->count;
    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        const struct lost_chunk *c = &list->of[middle];
        if (c->file < chunk.file || (c->file == chunk.file && c->index < chunk.index))
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

int lost_chunks_add(struct lost_chunks *list, struct lost_chunk chunk)
{
    if (lost_chunks_has(list, chunk))
        return 0;
    if (list->count == list->room) {
        struct lost_chunk *larger = reallocarray(list->of, 2 * list->room + 16, sizeof *larger);
        if (!larger)
            return -ENOMEM;
        list->of = larger;
        list->room = 2 * list->room + 16;
    }
    const size_t at = position_of(list, chunk);
    memmove(list->of + at + 1, list->of + at, (list->count++ - at) * sizeof chunk);
    list->of[at] = chunk;
    return 0;
}

const struct lost_chunk *lost_chunks_seek(const struct lost_chunks *list, struct lost_chunk from)
{
    const size_t at = position_of(list, from);
    return at < list->count ? &list->of[at] : nullptr;
}

bool lost_chunks_has(const struct lost_chunks *list, struct lost_chunk chunk)
{
    const struct lost_chunk *found = lost_chunks_seek(list, chunk);
    return found && found->file == chunk.file && found->index == chunk.index;
}

bool lost_chunks_has_file(const struct lost_chunks *list, uint64_t file)
{
    const struct lost_chunk *found = lost_chunks_seek(list, (struct lost_chunk){file, 0});
    return found && found->file == file;
}

void lost_chunks_deinit(struct lost_chunks *list)
{
    free(list->of);
    *list = (struct lost_chunks){};
}
