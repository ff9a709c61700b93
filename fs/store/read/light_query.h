/* fs/store/read/light_query.h: reads of file data on a light member, and for one. Any thread. */
#ifndef FS_LIGHT_QUERY_H
#define FS_LIGHT_QUERY_H

#include "fs/fetch.h"
#include "fs/store/store.h"

struct chunk_cache;

/* Gives @s the cache of a light member, of @size bytes, before other threads use it. @node: this
 * host. The store owns *@cache. Returns as chunk_cache_open(). */
int store_open_cache(struct store *s, uint64_t node, uint64_t size, struct chunk_cache **cache);
/* The size of the used cells of the cache, which shrinks when its disk fills; 0 without one. */
uint64_t store_cache_used(const struct store *s);
/* True if file data must be read with store_read_cached(). */
bool store_has_cache(const struct store_reader *r);

/* The chunks that a read concerns. A span with a count of 0 is empty. */
struct read_spans {
    struct chunk_span missing; /* covers those that are neither cached nor buffered */
    struct chunk_span whole;   /* all that were asked for, as of the reader's slot */
    struct chunk_span ahead;   /* those that a sequential reader will miss next */
};

struct cached_read {
    struct fs_attr attr;
    uint8_t *bytes; /* the caller frees them; NULL after an error */
    size_t size;
    struct read_spans spans;
};

/* Reads up to @size bytes, at most WRITE_SIZE_MAX, of a file or of the target of a symbolic link.
 * @r may include the write buffer, or be a view of a snapshot. Returns 0, -EREMOTE if chunks are
 * missing, or an error of store_read(). */
int store_read_cached(struct store_reader *r, uint64_t ino, uint64_t offset, size_t size,
                      struct cached_read *out);

/* Whether the file @ino begins with the @size bytes at @prefix, on any kind of member. False if the
 * first chunk is corrupt or not cached. It starts no read-ahead. */
[[nodiscard]] bool store_begins_with(struct store_reader *r, uint64_t ino, const void *prefix,
                                     size_t size);

/* On a full member: reads and verifies the chunks of @span. @reply must have room for them. Returns
 * 0, -EAGAIN if @r is older than the span's slot or a chunk awaits its repair, -ESTALE if the file
 * or snapshot is gone, -EBADMSG, or -errno. */
int store_read_span(struct store_reader *r, const struct chunk_span *span,
                    struct chunk_reply *reply);

#endif
