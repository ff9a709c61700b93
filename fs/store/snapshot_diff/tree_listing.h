/* fs/store/snapshot_diff/tree_listing.h: lists a directory in two states, for a restore in place.
 *
 * A directory is *common* if it lies below the listed directory in both states. Of its entries,
 * only those are listed that differ, lead to a difference, or name a listed file of the old state.
 * The same holds for the listed directory if it has kept its inode. Other directories are listed
 * completely, so any entry that is omitted is equal in both states.
 *
 * A file is common if it is listed in both states; its old entry is followed by the ranges in which
 * its data differs. Other files have a digest of their data, by which a second restore recognizes
 * the copies that the first has made. No file data is read.
 *
 * A listing passes from the daemon to the command on one host, and is never stored. */
#ifndef FS_TREE_LISTING_H
#define FS_TREE_LISTING_H

#include "base/cursor.h"
#include "fs/store/snapshot_diff/tree_diff.h"

enum { TREE_LISTING_DIGEST_SIZE = 16 };

struct tree_listing_scope {
    uint64_t dirs[TREE_SIDES];
    char only[FILE_NAME_MAX + 1]; /* list just this entry of the directory; "": all */
    bool is_complete;             /* treat nothing as common */
};

enum tree_listing_kind { LISTED_OLD, LISTED_NEW, LISTED_DATA, LISTED_HOLE, LISTED_KINDS };

struct tree_listing_record {
    enum tree_listing_kind kind;
    uint64_t start, end; /* of data or a hole in the old state */

    uint64_t parent; /* the position of an earlier entry of the same state; the root is first */
    const char *name;
    uint64_t ino;
    /* These are set only at the first name of a file. */
    uint64_t size, bytes;
    uint32_t mode, uid, nlink;
    bool is_common;
    uint8_t attribute_digest[TREE_LISTING_DIGEST_SIZE], data_digest[TREE_LISTING_DIGEST_SIZE];
};

/* Call after tree_diff_compute(), in the same read of @r. Returns 0, -ESTALE if one of the
 * directories does not exist, or another -errno. Free *@bytes with tally_free(TALLY_DIFFS). */
int tree_listing_compute(struct tree_diff *d, struct store_reader *r,
                         const struct tree_listing_scope *scope, void **bytes, size_t *size);
/* Returns false if the record is malformed. Its name is a view. */
bool tree_listing_read(struct cursor *c, struct tree_listing_record *record);

#endif
