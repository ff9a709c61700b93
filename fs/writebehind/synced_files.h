/* fs/writebehind/synced_files.h: detects files that are synced after every write, such as journals.
 *
 * The write of such a program would wait for one round trip, and the fsync for a second round trip
 * and the disks. The sync therefore begins with the write, which asks for it (early_sync.h) or is
 * synchronous. A wrong guess costs time and nothing else. Pure. */
#ifndef FS_SYNCED_FILES_H
#define FS_SYNCED_FILES_H

#include <stdint.h>

enum { SYNCED_FILES = 61 };

struct synced_files {
    struct synced_file {
        uint64_t ino;
        uint32_t writes;        /* since its last fsync */
        uint32_t writes_before; /* between its last two */
    } files[SYNCED_FILES];
};

void synced_files_on_fsync(struct synced_files *s, uint64_t ino);
/* Counts a write to @ino. True: an fsync is expected to follow it. */
bool synced_files_on_write(struct synced_files *s, uint64_t ino);

#endif
