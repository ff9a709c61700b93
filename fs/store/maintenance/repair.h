/* fs/store/maintenance/repair.h: one damaged record put right with what another host has.
 *
 * Nobody needs to ask which version that host has: the damaged record itself says what it was. Its
 * check (fs/store/records/record.h) covers key, value and, of file data, the slot that wrote it. So a value
 * that fits the check beside the damaged one is the value that was written here, whatever has
 * happened there since; one that does not fit is another version, and is refused. Where the check
 * itself is damaged, the value must be the same to the byte, and the check but for one byte: equal
 * values alone prove nothing, since a flipped bit can make another version of one. */
#ifndef FS_REPAIR_H
#define FS_REPAIR_H

#include "fs/store/records/damage.h"

/* The record as it is stored here, without its check, copied to @value (@room bytes), for the host
 * whose own is damaged. Between store_read_begin() and _end(). Its size; -ENOENT; -EBADMSG (damaged
 * here too); -EFBIG; -EREMOTE (a light store is no source); -errno. */
int64_t store_record(struct store_reader *r, const struct damaged *record, void *value,
                     size_t room);

/* Store thread, between batches: write @value in the place of the damaged one, in a commit of its
 * own; digest and numbers stay, which were right. 0: the record is whole, by this or since;
 * -ESTALE: that is not what was here; any other -errno: the disk failed. A light store keeps only
 * the stub of a chunk. In a full store, @value also replaces a stub of the same slot, which changes
 * the digest to that of the other hosts. */
int store_repair(struct store *s, const struct damaged *record, const void *value, size_t size);

#endif
