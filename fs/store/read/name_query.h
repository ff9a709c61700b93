/* fs/store/read/name_query.h: queries for finding the names of an inode. An inode records at most
 * its directory, so its names are found by scanning that directory, or all directories. */
#ifndef FS_NAME_QUERY_H
#define FS_NAME_QUERY_H

#include "fs/store/store.h"

struct name_location {
    uint32_t count;     /* of names; a directory has one, and the root none */
    uint64_t directory; /* contains all the names; 0: they may be anywhere */
};

/* An inode that does not exist has no names. 0 or -errno. */
int store_locate_names(struct store_reader *r, uint64_t ino, struct name_location *out);

struct name_scan {
    uint64_t directory;
    uint64_t cookie; /* of the last entry that was visited; 0 at the start */
    bool continues;  /* with all directories that have higher inode numbers */
};

/* Calls @each for the next entries, until it returns true. The scan can continue in a later read
 * transaction: it then visits at least the entries that have not changed in between. Returns 1 if
 * @each stopped the scan, 0 at the end, or -errno. @name is not NUL-terminated. */
int store_scan_names(struct store_reader *r, struct name_scan *scan,
                     bool (*each)(void *context, uint64_t ino, const struct fs_event_name *name),
                     void *context);

#endif
