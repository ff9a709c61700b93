/* backup/format/dump_outline.h: loads a backup of the whole store (backup/format/dump.h) without
 * its file data, as a part of an outline (backup/format/outline.h).
 *
 * It filters the records of a loader. A chunk is loaded only as a head (fs/store/records/head.h),
 * and the pieces of its body stay in the backup. A chunk that has no body is given a head, whose
 * body number is the place of its data. The store can therefore answer every query except a read.
 *
 * In a backup with frames, all names precede the chunks, and all heads precede the bodies. One pass
 * then suffices to select files, to drop the chunks of all others, and to find the selected chunks
 * whose data was already corrupt in the cluster.
 *
 * Functions return 0 or -errno. -EBADMSG means that a record is malformed. */
#ifndef BACKUP_DUMP_OUTLINE_H
#define BACKUP_DUMP_OUTLINE_H

#include "backup/format/places.h"
#include "fs/store/inode.h"
#include "fs/store/maintenance/loader.h"

struct dump_outline;

/* Calls dump_outline_select() for the files of interest. @r has all records but the chunks. */
typedef int dump_selector(void *context, struct store_reader *r, struct dump_outline *d);

struct dump_options {
    bool has_frames;
    dump_selector *select; /* needs `has_frames`; nullptr selects all files */
    void *context;
};

/* Creates a temporary store beside @beside. Release *@out also after an error. */
[[nodiscard]] int dump_outline_open(struct store *beside, struct places *places,
                                    struct dump_options options, struct dump_outline **out);
/* It takes the records, each of which must be in the window of the places. */
struct loader *dump_outline_loader(struct dump_outline *d);
/* Without @will_read, the data of @inode is only compared with its hashes. */
[[nodiscard]] int dump_outline_select(struct dump_outline *d, const struct inode *inode,
                                      bool will_read);
/* Takes the place of loader_finish(). */
[[nodiscard]] int dump_outline_finish(struct dump_outline *d);
void dump_outline_close(struct dump_outline *d);

/* These need a finished outline. */

struct store_reader *dump_outline_reader(struct dump_outline *d);
/* Returns -EBADMSG if a record is corrupt or missing, which could look like a hole in a file. */
[[nodiscard]] int dump_outline_check_sum(const struct dump_outline *d);
bool dump_outline_has_lost_chunks(const struct dump_outline *d);
/* @stored is the key of a chunk that is not a reference. */
bool dump_outline_is_lost(const struct dump_outline *d, struct chunk_position stored);
/* Reads and verifies a chunk that exists. Returns -EBADMSG if it is lost or corrupt. */
[[nodiscard]] int dump_outline_read(const struct dump_outline *d, struct chunk_position chunk,
                                    uint8_t to[CHUNK_SIZE], size_t *size);

#endif
