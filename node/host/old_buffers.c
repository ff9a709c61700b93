#include "node/host/old_buffers.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/param.h>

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

static struct refusal_entry *find_file(struct refusals_memory *refusals, uint64_t ino)
{
    for (struct refusal_entry *e = refusals->entries; e < refusals->entries + REFUSALS_MAX; e++)
        if (e->use == REFUSAL_IS_USED && e->ino == ino && e->error)
            return e;
    return nullptr;
}

static void merge(struct refusal_entry *file, const struct refusal_entry *descriptor)
{
    file->last_handle = MAX(file->last_handle, descriptor->last_handle);
    file->is_closed &= descriptor->is_closed;
    if (descriptor->is_acknowledged)
        return;
    file->slot = MAX(file->slot, descriptor->slot);
    file->writer = REFUSED_WRITER_UNAWARE;
    file->lacks_write = true;
    file->is_acknowledged = false;
}

/* The entry of a descriptor becomes that of its file, which must have only one. */
static void convert(struct refusals_memory *refusals, struct refusal_entry *e)
{
    struct refusal_entry *file = e->error ? find_file(refusals, e->ino) : nullptr;
    e->last_handle = HANDLE_NUMBER(e->use);
    e->reserved = e->service = 0;
    e->unused = false;
    e->lacks_write = true;
    if (file)
        merge(file, e);
    e->use = e->error && !file ? REFUSAL_IS_USED : 0;
}

void old_buffers_refuse(struct old_buffers *buffers, struct refusals_memory *refusals,
                        uint64_t slot)
{
    for (struct old_buffer *b = buffers->all; b < buffers->all + OLD_BUFFERS_MAX; b++)
        if (b->number != 0)
            refuse(b, &refusals->entries[b->entry % REFUSALS_MAX], slot);
    for (struct refusal_entry *e = refusals->entries; e < refusals->entries + REFUSALS_MAX; e++)
        if (e->use != 0 && e->use != REFUSAL_IS_USED)
            convert(refusals, e);
}
