/* cli/snapshot/restore/room.h: the client of node/quota/restore_room.h.
 *
 * Functions return 0, or -1 after they have printed the error. */
#ifndef CLI_SNAPSHOT_RESTORE_ROOM_H
#define CLI_SNAPSHOT_RESTORE_ROOM_H

#include <stdint.h>

/* Why a restore does not fit. */
struct shortage {
    uint64_t quota; /* the directory of a full quota at or below the path; otherwise 0 */
    uint64_t bytes; /* missing */
    bool is_quota, lacks_inodes, fits_without_undo;
    char cause[1700]; /* a message without a remedy; "": the restore fits */
};

struct cluster_room {
    bool is_limited, is_deleting_snapshots;
    int64_t available; /* including the restore reserve; may be negative */
    int64_t snapshot_price;
    uint64_t snapshot_count;
};
int room_of_cluster(const char *state_dir, struct cluster_room *room);

struct file_room {
    uint64_t quota;      /* as in struct mirror_file */
    bool is_excluded;    /* an exclusive quota keeps this host from changing the file */
    bool is_new;         /* no snapshot has the inode */
    int64_t freed;       /* by deleting the data from @start to @end */
    uint64_t references; /* the shared chunks in that range */
};
int room_of_file(const char *state_dir, uint64_t ino, uint64_t start, uint64_t end,
                 struct file_room *room);

#endif
