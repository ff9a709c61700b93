/* base/in_place.h: makes a file use the blocks that it would use on ext4, because the daemon
 * computes the capacity and its reserves from file sizes. All functions ignore errors. */
#ifndef BASE_IN_PLACE_H
#define BASE_IN_PLACE_H

/* Filesystems such as btrfs allocate new blocks for every overwrite, so overwriting preallocated
 * space can fail on a full disk. Sets FS_NOCOW_FL on the empty file @fd, or on the directory @fd
 * for the files created in it later. Filesystems without copy-on-write reject the flag. */
void in_place_keep(int fd);

/* When a write extends a file, XFS allocates up to the file's size again, which then looks like
 * another program's data. It does so only if no extent follows the write
 * (xfs_buffered_write_iomap_begin), so this allocates one block far beyond the end of @fd, without
 * changing the size. Unlike an extent size hint, that works for a file that has data, and keeps
 * delayed allocation. Call it again after ftruncate(), which frees the block. */
void in_place_grow_exactly(int fd);

/* Frees the other blocks that XFS has allocated beyond the end of @fd. The caller must be the
 * file's only writer: data that is appended meanwhile would be lost. */
void in_place_trim(int fd);

#endif
