/* fs/store/read/lock_query.h: locks as a reader's snapshot has them (fs/store/store.h: 0 or -errno). */
#ifndef FS_LOCK_QUERY_H
#define FS_LOCK_QUERY_H

#include "fs/lock_fairness.h"
#include "fs/lock_table.h"

struct store_reader;

/* The first held lock that conflicts with @asked; with node 0: there is none. 0 or -errno. */
int store_lock_conflict(struct store_reader *r, uint64_t ino, const struct lock *asked,
                        struct lock *found);
/* The fcntl lock of the byte @offset that was granted first; node 0: nobody has one. 0 or
 * -errno. */
int store_lock_first(struct store_reader *r, uint64_t ino, uint64_t offset, struct lock *found);
/* The result of lock_table_yield(). After an error, there is no writer. */
struct lock_yield store_lock_yield(struct store_reader *r, uint64_t ino, const struct lock *asked);
/* The slot in which the latest of the held locks was granted. 0, -ENODATA, -errno. */
int store_lock_slot(struct store_reader *r, uint64_t ino, uint64_t *slot);
/* Returns 1 if lock_table_has_successor() is true for any file, 0, or -errno. */
int store_lock_has_successor(struct store_reader *r, uint64_t node, uint16_t service);
/* Returns 1 if a revoked lock on @ino refuses a write by @service of @node, 0, or -errno. */
int store_lock_refuses(struct store_reader *r, uint64_t ino, uint64_t node, uint16_t service);
/* Returns 1 if @node holds a lock, or has not released a lost one, 0, or -errno. */
int store_has_locks(struct store_reader *r, uint64_t node);
/* All locks that are held or waited for, file by file, except for spent records. 0 or -errno. */
int store_locks(struct store_reader *r,
                void (*each)(void *context, uint64_t ino, const struct lock *l, bool is_held),
                void *context);
/* The same for the file @ino. */
int store_file_locks(struct store_reader *r, uint64_t ino,
                     void (*each)(void *context, uint64_t ino, const struct lock *l, bool is_held),
                     void *context);
/* Each file from which a lost lock bars @node (fs/lost_locks.h). 0 or -errno. */
int store_barred_files(struct store_reader *r, uint64_t node,
                       void (*each)(void *context, uint64_t ino), void *context);
/* Returns 1 if @ino is such a file and has a name, 0, or -errno. */
int store_is_barred(struct store_reader *r, uint64_t node, uint64_t ino);

#endif
