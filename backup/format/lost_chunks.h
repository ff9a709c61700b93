/* backup/format/lost_chunks.h: a sorted list of the chunks that a backup lacks, because the host
 * that wrote it could not get a good copy of them. Such a backup is incomplete. */
#ifndef BACKUP_LOST_CHUNKS_H
#define BACKUP_LOST_CHUNKS_H

#include <stddef.h>
#include <stdint.h>

struct lost_chunk {
    uint64_t file; /* an inode number; while the whole store is exported, a data ID */
    uint64_t index;
};

/* Start with zeroes. */
struct lost_chunks {
    struct lost_chunk *of;
    size_t count, room;
};

/* Does nothing if the list has @chunk. Returns 0 or -ENOMEM. */
[[nodiscard]] int lost_chunks_add(struct lost_chunks *list, struct lost_chunk chunk);
/* Returns the first chunk at or after @from, or nullptr. */
const struct lost_chunk *lost_chunks_seek(const struct lost_chunks *list, struct lost_chunk from);
bool lost_chunks_has(const struct lost_chunks *list, struct lost_chunk chunk);
bool lost_chunks_has_file(const struct lost_chunks *list, uint64_t file);
void lost_chunks_deinit(struct lost_chunks *list);

#endif
