#include "node/host/old_buffers.h"

#include <errno.h>
#include <inttypes.h>

#include "base/log.h"

static void refuse(struct old_buffer *b, struct refusal_entry *e, uint64_t slot)
{
    log_event(LOG_ERROR,
              "event=write_refused ino=%" PRIu64 " offset=%" PRIu64 " error=\"the previous version "
              "could not send its buffer\" what_to_do=\"the file may lack its data from this "
              "offset on; write it again\"",
              e->ino, b->offset);
    if (e->error == 0) {
        e->slot = slot;
        e->error = ECANCELED;
    }
    b->number = 0;
}

/* The entry of a descriptor becomes that of its file. */
static void convert(struct refusal_entry *e)
{
    e->last_handle = HANDLE_NUMBER(e->use);
    e->reserved = e->service = 0;
    e->unused = false;
    e->lacks_write = true;
    e->use = e->error ? REFUSAL_IS_USED : 0;
}

void old_buffers_refuse(struct old_buffers *buffers, struct refusals_memory *refusals,
                        uint64_t slot)
{
    for (struct old_buffer *b = buffers->all; b < buffers->all + OLD_BUFFERS_MAX; b++)
        if (b->number != 0)
            refuse(b, &refusals->entries[b->entry % REFUSALS_MAX], slot);
    for (struct refusal_entry *e = refusals->entries; e < refusals->entries + REFUSALS_MAX; e++)
        if (e->use != 0 && e->use != REFUSAL_IS_USED)
            convert(e);
}
