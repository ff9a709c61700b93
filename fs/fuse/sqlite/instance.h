/* fs/fuse/sqlite/instance.h: checks that a writer still has its database, and takes the database
 * from an instance that has committed frames which the cluster has refused.
 *
 * SQLite ignores the error of an unlock. If the index in FILE-shm has frames that FILE-wal lacks,
 * queries and checkpoints would read other data in their place. The processes that share the index
 * must therefore lose the database (fs/fuse/locks/lost_databases.h). */
#ifndef FS_FUSE_SQLITE_INSTANCE_H
#define FS_FUSE_SQLITE_INSTANCE_H

#include "fs/fuse/frontend_call.h"

/* @reader has the open lock of @writer, and none of its locks on FILE is broken or revoked.
 * Unlike fs/fuse/tables/locked.h, the store knows that until the writer's unlocks are applied. */
bool sqlite_instance_has_database(const struct frontend *f, struct store_reader *reader,
                                  struct locked_key writer);

struct sqlite_refusal {
    struct locked_key writer; /* its lock on FILE-shm */
    uint64_t offset;          /* of the first refused byte of FILE-wal */
    void (*done)(struct frontend *f, struct sqlite_refusal *r);
    /* For instance.c: */
    struct frontend *frontend;
    struct kernel_retrieval retrieval;
    struct request request;
};

/* Breaks this host's locks on FILE-shm if the index shows a commit beyond r->offset. Then calls
 * r->done from any thread, unless the mount ends first. Does not wait. */
void sqlite_instance_check_refusal(struct frontend *f, struct sqlite_refusal *r);

#endif
