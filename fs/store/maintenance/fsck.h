/* fs/store/maintenance/fsck.h: checks the store of a stopped host, as of its last checkpoint, and changes no
 * byte of it. */
#ifndef FS_FSCK_H
#define FS_FSCK_H

#include <stdbool.h>
#include <stdint.h>

struct store_fsck {
    /* A sentence of what is wrong. */
    void (*say)(void *context, const char *sentence);
    /* Called after each record with estimates of the bytes checked and in all. May be NULL. */
    void (*progress)(void *context, uint64_t bytes, uint64_t total);
    void *context;
    bool checks_snapshots; /* also walks the directory tree of each snapshot */
    /* out */
    uint64_t problems; /* each was said, but of many only the first */
    uint64_t slot, inodes, records, bytes, snapshots;
};

enum { FSCK_SAID_MAX = 50 };

/* Check all records, the digest, and that what points to another is right. The caller holds the
 * state directory's lock. 0: done, whatever was found; -errno: it cannot be read. */
int store_fsck(const char *state_dir, struct store_fsck *f);

#endif
