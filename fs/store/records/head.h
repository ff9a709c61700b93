/* fs/store/records/head.h: the stored form of a record whose bytes are in a body.
 *
 * A head consists of the record's prefix, its tail, and the fields below. The prefix is the part of
 * a chunk that its hash covers; other records have none. The tail is the end of the value if that
 * would make a very short piece. The checksum of a head omits the tail, so that a corrupt tail can
 * be repaired like a corrupt piece. */
#ifndef FS_HEAD_H
#define FS_HEAD_H

#include "fs/store/records/record.h"

enum {
    HEAD_TAIL_MAX = 256,
    HEAD_FIELDS_SIZE = 8 + 4 + 16 + 8, /* body number, size of the value, record hash, checksum */
    HEAD_SIZE_MAX = CHUNK_HEAD_SIZE + HEAD_TAIL_MAX + HEAD_FIELDS_SIZE,
};

/* How many of the @size bytes after the prefix belong into the body. */
size_t head_body_size(size_t size);
/* Encodes @r, whose `bytes` are not used, into @to. Returns the size. */
size_t head_encode(enum db db, MDB_val key, const struct record *r, const uint8_t *prefix,
                   const uint8_t *tail, uint8_t to[HEAD_SIZE_MAX]);
/* Returns false if @stored is not an intact head. */
bool head_decode(enum db db, MDB_val key, MDB_val stored, struct record *r);

#endif
