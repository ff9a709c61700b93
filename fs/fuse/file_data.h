/* fs/fuse/file_data.h: reads the bytes for a READ or READLINK, from the store or, on a light
 * member, from the cache. */
#ifndef FS_FUSE_FILE_DATA_H
#define FS_FUSE_FILE_DATA_H

#include "fs/fuse/read_op.h"

/* Sets found->u.data. Returns 0 or -errno. After -EREMOTE, found->spans has the missing chunks. */
int file_data_read(struct store_reader *reader, uint64_t ino, uint64_t offset, size_t size,
                   struct found *found);
/* The same for the target of a symbolic link, which is one piece. */
int file_data_read_link(struct store_reader *reader, uint64_t ino, struct found *found);
/* Copies up to @size bytes of a file to @bytes. Returns their number, or -errno. Never waits. */
int64_t file_data_copy(struct store_reader *reader, uint64_t ino, uint64_t offset, size_t size,
                       void *bytes);
/* Sets found->u.data to a part of @reply, which begins with the chunk that contains @offset. Of the
 * attributes, it sets only the size. */
void file_data_from_reply(struct chunk_reply *reply, uint64_t offset, size_t size,
                          struct found *found);

#endif
