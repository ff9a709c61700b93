/* fs/store/records/meta.h: the replicated state's single numbers, one record, written once a batch. */
#ifndef FS_META_H
#define FS_META_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fs/chunk_position.h"

/* See fs/store/light_digest.h. */
struct light_sum {
    struct chunk_position next; /* the scan has passed all chunks before it */
    uint64_t difference[2];     /* the sum of their chunk_stub_difference() */
};

/* Encoded in this order, which never changes. */
struct meta {
    uint64_t applied, time_ns; /* last slot, and the greatest time of a slot so far */
    uint64_t next_ino;         /* inode numbers are never reused */
    uint64_t next_cookie;      /* nor are readdir cookies; 1 and 2 are "." and ".." */
    uint64_t inodes, bytes;    /* in use; bytes as st_blocks counts them */
    uint64_t orphans;          /* inodes without a name */
    uint64_t garbage;          /* records that say what waits to be reaped */
    uint64_t space, capacity;  /* what all of it takes, and may; see fs/store/space.h */
    uint64_t sum[2];           /* of all records but this one; see fs/store/digest.h */
    uint64_t keys;             /* of the keys of these records alone; see fs/store/lmdb/pages.h */
    /* The rest can differ between hosts, and is omitted if it is all zero. */
    uint64_t is_light; /* 1: all chunks are stubs or references */
    struct light_sum light;
    uint64_t stubs; /* in a full store; omitted if it is zero */
};

/* The key of the record. */
#define META_KEY "meta"
bool meta_is_key(const void *key, size_t size);

/* Format version, then the fields above. META_NUMBERS_SIZE bytes of it are the numbers without
 * sums. */
enum { META_NUMBERS_SIZE = 1 + 10 * 8, META_SIZE = META_NUMBERS_SIZE + 3 * 8 };
enum { META_SIZE_LOCAL = META_SIZE + 5 * 8 }; /* with the local fields, except `stubs` */
enum { META_SIZE_MAX = META_SIZE_LOCAL + 8 };

/* Returns the size. */
size_t meta_encode(const struct meta *m, uint8_t bytes[META_SIZE_MAX]);
/* 0, -EPROTO (of an earlier format), -EBADMSG. */
int meta_decode(const void *bytes, size_t size, struct meta *m);

#endif
