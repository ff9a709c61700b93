#include "fs/writebehind/refusals.h"

#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/scoped_lock.h"
#include "consensus/state/fences.h"

struct refusals {
    pthread_mutex_t lock;
    struct refusal_entry *entries, *end;
    _Atomic bool exist;
    struct refusals_memory own_memory;
};

static bool has_file_error(const struct refusal_entry *e)
{
    return e && e->use && e->error && !e->is_acknowledged;
}

static bool is_needed(const struct refusal_entry *e)
{
    return e->use && e->error && (!e->is_acknowledged || !e->is_closed);
}

static struct refusal_entry *find(const struct refusals *s, uint64_t ino)
{
    for (struct refusal_entry *e = s->entries; e < s->end; e++)
        if (e->ino == ino && is_needed(e))
            return e;
    return nullptr;
}

static void note_change(struct refusals *s)
{
    bool exist = false;
    for (const struct refusal_entry *e = s->entries; e < s->end; e++)
        exist |= is_needed(e);
    s->exist = exist;
}

struct refusals *refusals_new(struct refusals_memory *shared)
{
    struct refusals *s = calloc(1, sizeof *s);
    if (!s)
        return nullptr;
    pthread_mutex_init(&s->lock, nullptr);
    s->entries = shared ? shared->entries : s->own_memory.entries;
    s->end = s->entries + REFUSALS_MAX;
    note_change(s);
    return s;
}

void refusals_free(struct refusals *s)
{
    if (!s)
        return;
    pthread_mutex_destroy(&s->lock);
    free(s);
}

/* ---- events ---- */

/* An entry of the current outage must stay, because it stops the later changes of its file. */
static struct refusal_entry *find_room(const struct refusals *s, uint64_t open_slot)
{
    struct refusal_entry *oldest = nullptr;
    for (struct refusal_entry *e = s->entries; e < s->end; e++) {
        if (!is_needed(e))
            return e;
        if (e->writer == REFUSED_WRITER_GONE && e->is_closed && e->slot <= open_slot &&
            (!oldest || e->slot < oldest->slot))
            oldest = e;
    }
    return oldest;
}

bool refusals_add(struct refusals *s, const struct refusal *refusal)
{
    LOCK_UNTIL_RETURN(s);
    struct refusal_entry *e = find(s, refusal->ino);
    if (!e) {
        e = find_room(s, refusal->open_slot);
        if (!e)
            return false;
        e->use = 0;
        *e = (struct refusal_entry){.ino = refusal->ino};
        e->use = REFUSAL_IS_USED;
    }
    enum refused_writer earlier = has_file_error(e) ? e->writer : REFUSED_WRITER_GONE;
    bool has_other_service = earlier == REFUSED_WRITER_FENCED && e->service != refusal->service;
    e->service = has_other_service ? SERVICE_ANY : refusal->service;
    e->writer = MIN(earlier, refusal->writer);
    e->lacks_write = refusal->is_write || (e->lacks_write && has_file_error(e));
    e->last_handle = refusal->open.last_handle;
    e->is_closed = !refusal->open.has_writable;
    e->slot = refusal->slot;
    e->error = refusal->error;
    e->is_acknowledged = false;
    note_change(s);
    return true;
}

void refusals_on_unfenced(struct refusals *s, uint64_t ino, uint64_t slot)
{
    LOCK_UNTIL_RETURN(s);
    struct refusal_entry *e = find(s, ino);
    if (e && e->writer == REFUSED_WRITER_FENCED && e->slot <= slot)
        e->writer = REFUSED_WRITER_GONE;
}

void refusals_on_mount_ended(struct refusals *s)
{
    LOCK_UNTIL_RETURN(s);
    for (struct refusal_entry *e = s->entries; e < s->end; e++) {
        e->is_closed = true;
        e->writer = REFUSED_WRITER_GONE;
        e->last_handle = 0; /* the next mount takes its numbers from the clock */
    }
    note_change(s);
}

void refusals_on_file_closed(struct refusals *s, uint64_t ino)
{
    LOCK_UNTIL_RETURN(s);
    struct refusal_entry *e = find(s, ino);
    if (e)
        e->is_closed = true;
    note_change(s);
}

uint32_t refusals_acknowledge(struct refusals *s, uint64_t ino, uint64_t slot)
{
    uint32_t count = 0;
    if (!s->exist)
        return 0;
    LOCK_UNTIL_RETURN(s);
    for (struct refusal_entry *e = s->entries; e < s->end; e++) {
        if (!has_file_error(e) || (ino && e->ino != ino) || e->slot >= slot)
            continue;
        e->is_acknowledged = true;
        count++;
    }
    note_change(s);
    return count;
}

/* ---- queries ---- */

bool refusals_exist(const struct refusals *s)
{
    return s->exist;
}

int refusals_descriptor_error(struct refusals *s, uint64_t ino, uint64_t handle)
{
    if (!s->exist || ino == 0 || handle == 0)
        return 0;
    LOCK_UNTIL_RETURN(s);
    const struct refusal_entry *e = find(s, ino);
    return e && !e->is_closed && HANDLE_NUMBER(handle) <= e->last_handle ? e->error : 0;
}

int refusals_file_error(struct refusals *s, uint64_t ino)
{
    if (!s->exist)
        return 0;
    LOCK_UNTIL_RETURN(s);
    const struct refusal_entry *e = find(s, ino);
    return has_file_error(e) ? e->error : 0;
}

int refusals_write_error(struct refusals *s, uint64_t ino)
{
    LOCK_UNTIL_RETURN(s);
    const struct refusal_entry *e = find(s, ino);
    return has_file_error(e) && e->lacks_write ? e->error : 0;
}

int refusals_fsync_error(struct refusals *s, uint64_t ino, uint64_t handle)
{
    LOCK_UNTIL_RETURN(s);
    const struct refusal_entry *e = find(s, ino);
    if (!has_file_error(e))
        return 0;
    return e->writer != REFUSED_WRITER_GONE || HANDLE_NUMBER(handle) <= e->last_handle ? e->error
                                                                                       : 0;
}

uint32_t refusals_list(struct refusals *s, struct refused_file list[REFUSALS_MAX])
{
    uint32_t count = 0;
    LOCK_UNTIL_RETURN(s);
    for (const struct refusal_entry *e = s->entries; e < s->end; e++)
        if (has_file_error(e))
            list[count++] = (struct refused_file){.ino = e->ino,
                                                  .error = e->error,
                                                  .is_fenced = e->writer == REFUSED_WRITER_FENCED,
                                                  .service = (uint16_t)e->service};
    return count;
}
