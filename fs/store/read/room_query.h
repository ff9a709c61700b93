/* fs/store/read/room_query.h: the reads from which a restore predicts whether it has enough space.
 * They ignore the automatic snapshots, which yield. Amounts are prices (fs/store/space.h).
 * Functions return 0 or -errno. */
#ifndef FS_ROOM_QUERY_H
#define FS_ROOM_QUERY_H

#include "fs/store/store.h"

struct store_room {
    uint64_t limit; /* the capacity plus the restore reserve; 0: there is no capacity */
    uint64_t used;
    uint64_t snapshot_price; /* of creating a snapshot now */
    uint64_t snapshot_count, deleting_count;
};
int store_room(struct store_reader *r, struct store_room *room);
/* Whether FS_REAP has work left, which may free space. False after an error. */
bool store_is_freeing(struct store_reader *r);

struct store_file_room {
    uint64_t quota; /* the directory of the innermost quota that counts the file; 0: none */
    bool is_new;    /* no snapshot has the inode */
    uint64_t freed; /* by deleting the examined chunks, at least */
    uint64_t next;  /* the offset at which to continue; 0: all chunks were examined */
    /* Also freed: the shared chunks whose only reference was examined. */
    uint64_t freed_shared;
    uint64_t references; /* the examined chunks that are already shared, so a copy costs less */
};
/* Examines @ino, and a bounded number of its chunks that start from @start to before @end. Its
 * preallocated space counts as freed only if that range is the whole file. */
int store_file_room(struct store_reader *r, uint64_t ino, uint64_t start, uint64_t end,
                    struct store_file_room *room);

#endif
