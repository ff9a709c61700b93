/* fs/fetch.h: file data that a light member requests from a full member.
 * See node/light/README.md. */
#ifndef FS_FETCH_H
#define FS_FETCH_H

#include <stdint.h>

#include "base/limits.h"

/* Consecutive chunks of a file or a symbolic link. */
struct chunk_span {
    uint64_t snapshot; /* its slot; 0: the live files */
    uint64_t ino;
    uint64_t first, count;
    uint64_t slot; /* the full member must have applied this slot */
};

/* A span, as one transaction of a full member has read it. It is one allocation. */
struct chunk_reply {
    uint64_t applied;         /* the slot of that transaction */
    uint64_t data, file_size; /* from the inode */
    struct chunk_label {
        uint64_t slot; /* that wrote the chunk */
        uint32_t size; /* 0: a hole */
        uint8_t hash[CHUNK_HASH_SIZE];
    } labels[FETCH_CHUNKS_MAX];
    uint8_t bytes[]; /* CHUNK_SIZE for each chunk */
};

enum fetch_purpose {
    FETCH_FOR_READ,  /* the chunks enter the cache, and the read runs again */
    FETCH_FOR_WRITE, /* likewise, but the change can do without them if a member fails */
    FETCH_DIRECT,    /* the reply is the result of the read */
};

struct request;

/* The state of a request in node/light/fetches.h. */
struct fetch_wait {
    /* Set by the caller: */
    struct chunk_span span;
    enum fetch_purpose purpose;
    /* The result: */
    int error;                 /* 0, -ESTALE if the file or snapshot is gone, or -EIO */
    struct chunk_reply *reply; /* of FETCH_DIRECT, padded with zeros; the caller frees it */
    /* Private: */
    struct fetch *awaited;
    uint64_t newest; /* it waits for no fetch that was created after this one */
    struct request *prev, *next;
    bool is_cancelled;
};

#endif
