/* fs/fuse/frontend_translate.h: requests that libfuse 3.14 does not know, turned into ones that it
 * does before it sees them. It has no op for O_TMPFILE (Linux 6.2), for statx with a time of
 * birth (6.6), for the 64-bit copy_file_range (6.18) and for syncfs, and does not read what Linux
 * 5.12 and later say beside an ACL that is set. */
#ifndef FS_FRONTEND_TRANSLATE_H
#define FS_FRONTEND_TRANSLATE_H

#include "fs/fuse/frontend_internal.h"

/* The second node ID of a request, or its only one. */
uint64_t *translate_other_node(struct fuse_in_header *header);
/* Turn all node IDs of the request that begins with @header into inode numbers. */
void translate_node_ids(struct fuse_in_header *header);

/* Change the request in @buffer, as read from the device, where libfuse would refuse it.
 * @setxattr_ext: INIT agreed on the longer SETXATTR. */
struct asked translate_request(struct fuse_buf *buffer, bool setxattr_ext);

#endif
