#include "tests/support/fetched_span.h"

#include <stdlib.h>

#include "base/assert.h"

struct fetched_span fetched_span_read(struct store_fixture *from, struct chunk_span span)
{
    struct chunk_reply *reply = malloc(sizeof *reply + span.count * CHUNK_SIZE);
    int rc = store_read_begin(from->reader);
    ASSERT(reply && rc == 0);
    rc = store_read_span(from->reader, &span, reply);
    store_read_end(from->reader);
    if (rc)
        free(reply);
    return (struct fetched_span){span, rc, rc ? NULL : reply};
}

struct chunk_name fetched_span_name(const struct fetched_span *f, uint64_t position)
{
    return (struct chunk_name){f->reply->data, f->span.first + position,
                               f->reply->labels[position].slot};
}

void fetched_span_enter(struct fetched_span f, struct chunk_cache *cache)
{
    for (uint64_t i = 0; f.reply && i < f.span.count; i++) {
        const struct chunk_label *label = &f.reply->labels[i];
        if (label->size > 0)
            chunk_cache_put(cache, fetched_span_name(&f, i), f.reply->bytes + i * CHUNK_SIZE,
                            label->size, label->hash);
    }
    free(f.reply);
}
