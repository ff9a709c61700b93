/* tests/support/fetched_span.h: moves chunks from a store to a cache, without messages. */
#ifndef SUPPORT_FETCHED_SPAN_H
#define SUPPORT_FETCHED_SPAN_H

#include "fs/store/cache/chunk_cache.h"
#include "fs/store/read/light_query.h"
#include "tests/support/store_fixture.h"

struct fetched_span {
    struct chunk_span span;
    int error;                 /* of store_read_span() */
    struct chunk_reply *reply; /* NULL after an error */
};

struct fetched_span fetched_span_read(struct store_fixture *from, struct chunk_span span);
/* The name of the chunk at @position in the reply. */
struct chunk_name fetched_span_name(const struct fetched_span *f, uint64_t position);
/* Enters the reply, if there is one, into @cache and frees it. */
void fetched_span_enter(struct fetched_span f, struct chunk_cache *cache);

#endif
