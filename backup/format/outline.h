/* backup/format/outline.h: the metadata of a backup in a temporary store, and the places of its
 * file data (backup/format/places.h).
 *
 * An unpacked backup needs as much room as the cluster's files. To list or extract some of them,
 * the backup is still read and verified from end to end, but each chunk is stored only as its hash,
 * its size and its place. The chunks that are extracted are then read again, and compared with
 * their hashes.
 *
 * From a snapshot backup (backup/format/tree_import.h), a chunk of a regular file becomes a record
 * with the hash of the real data, whose own data is the place and the size. The sums of TREE_CHECK
 * therefore apply unchanged, and a later backup replaces or removes the record as usual. Symbolic
 * links and lost chunks are stored as in any store. backup/format/dump_outline.h does the same job
 * for a backup of the whole store.
 *
 * Functions return 0 or -errno. */
#ifndef BACKUP_OUTLINE_H
#define BACKUP_OUTLINE_H

#include "backup/format/dump_outline.h"

struct outline {
    struct store *store; /* new; it receives the records of snapshot backups */
    struct places places;
    /* For a snapshot backup in a pipe. Returns false if the data of @file will not be read.
     * @is_final: no later backup changes the names. */
    bool (*may_read)(void *context, struct store *s, const struct inode *file, bool is_final);
    dump_selector *select; /* for an undamaged backup of the whole store */
    void *context;

    bool is_in_last_backup;
    struct dump_outline *dump; /* if this is set, it has the chunks of all files */
    bool is_all_in_dump;       /* the names and attributes too, so `store` is unused */
};

/* ---- in the open batch of `store` ---- */

/* Adds chunk @index, which must be absent, to the regular file @file. Unless the outline has a
 * `dump`, @bytes are in the window of its places. */
[[nodiscard]] int outline_add_chunk(struct outline *o, struct inode *file, uint64_t index,
                                    const uint8_t *bytes, size_t size);
/* Call before chunk @index of @file is removed, which subtracts only the blocks of its record. */
[[nodiscard]] int outline_forget_blocks(const struct outline *o, struct inode *file,
                                        uint64_t index);
/* The size of the real data of a chunk that exists. */
[[nodiscard]] int outline_chunk_size(const struct outline *o, const struct inode *file,
                                     uint64_t index, size_t *size);

/* ---- in the finished outline, whose names and attributes @r reads ---- */

/* Reads and verifies the first chunk of the file or symbolic link @ino from *@index on. Returns
 * -ENOENT if there is none, and -EBADMSG if it is lost or corrupt. */
[[nodiscard]] int outline_read_next(const struct outline *o, struct store_reader *r, uint64_t ino,
                                    uint64_t *index, uint8_t to[CHUNK_SIZE], size_t *size);
/* Reads the target of the symbolic link @link as a string. */
[[nodiscard]] int outline_read_link(const struct outline *o, struct store_reader *r,
                                    const struct fs_attr *link, char to[CHUNK_SIZE]);
/* Returns false if no file has a lost chunk. */
bool outline_may_lack_data(const struct outline *o);
/* Raises *@index to the next lost chunk of @ino. Returns -ENOENT if there is none. */
[[nodiscard]] int outline_next_lost(const struct outline *o, struct store_reader *r, uint64_t ino,
                                    uint64_t *index);

#endif
