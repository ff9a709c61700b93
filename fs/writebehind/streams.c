#include "fs/writebehind/streams.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/assert.h"
#include "base/scoped_lock.h"
#include "consensus/state/fences.h"

/* In a core dump, a hole up to this size saves little space, and is filled. */
enum { CORE_GAP_MAX = CHUNK_SIZE };

/* In the entry of a late change. No descriptor has this handle. */
#define LATE_HANDLE UINT64_MAX

struct streams {
    pthread_mutex_t lock; /* of the entries of streams */
    struct streams_memory *memory, *own_memory;
    uint64_t evicted; /* the latest buffer of any stream whose entry was reused */
    _Atomic uint64_t first, last;
    _Atomic bool has_errors, has_cores;
};

#define FOR_EACH_STREAM(s, t)                                                                      \
    for (struct stream * (t) = (s)->memory->streams;                                               \
         (t) < (s)->memory->streams + STREAM_ENTRIES_MAX; (t)++)

/* ---- entries ---- */

static struct stream *find(const struct streams *s, uint64_t handle)
{
    FOR_EACH_STREAM(s, t)
    {
        if (t->handle == handle)
            return t;
    }
    return NULL;
}

static struct stream *find_late(const struct streams *s, uint64_t ino)
{
    FOR_EACH_STREAM(s, t)
    {
        if (t->handle == LATE_HANDLE && t->ino == ino)
            return t;
    }
    return NULL;
}

static bool has_file_error(const struct stream *t)
{
    return t->handle && t->error && !t->is_acknowledged;
}

static bool keeps_error(const struct stream *t)
{
    return has_file_error(t) || (t->handle && t->error && !t->is_closed);
}

static void update_flags(struct streams *s)
{
    bool has_errors = false, has_cores = false;
    FOR_EACH_STREAM(s, t)
    {
        has_errors |= keeps_error(t);
        has_cores |= t->is_core && !t->is_closed;
    }
    s->has_errors = has_errors;
    s->has_cores = has_cores;
}

static void update_first(struct streams *s)
{
    const struct stream_buffer *oldest = streams_next(s, 0);
    while (oldest && streams_owner(s, oldest)->is_core)
        oldest = streams_next(s, oldest->number);
    s->first = oldest ? oldest->number : s->last + 1;
}

/* Reuses the entry that has been idle for the longest time. */
static struct stream *add(struct streams *s, uint64_t handle, uint64_t ino, bool is_core)
{
    const struct stream_buffer *first = streams_next(s, 0);
    struct stream *oldest = NULL;
    FOR_EACH_STREAM(s, t)
    {
        if ((!first || t->last < first->number) && !keeps_error(t) &&
            (!oldest || t->last < oldest->last))
            oldest = t;
    }
    if (!oldest)
        return NULL;
    if (oldest->last > s->evicted)
        s->evicted = oldest->last;
    oldest->handle = 0;
    *oldest = (struct stream){.ino = ino, .is_core = is_core, .is_acknowledged = is_core};
    oldest->handle = handle;
    update_flags(s);
    return oldest;
}

/* The previous daemon may have died while it added a write, which the kernel will resend. */
static void undo_unfinished_write(struct streams *s, struct stream_buffer *b)
{
    const struct stream *t = streams_owner(s, b);
    if (b->number == t->last && t->call % 2 == 1)
        b->size = (uint32_t)(t->previous_end - b->offset);
    if (b->size == 0)
        b->number = 0;
}

struct streams *streams_new(struct streams_memory *shared)
{
    struct streams *s = calloc(1, sizeof *s);
    if (!s)
        return NULL;
    pthread_mutex_init(&s->lock, NULL);
    s->own_memory = shared ? NULL : calloc(1, sizeof *s->own_memory);
    s->memory = shared ? shared : s->own_memory;
    if (!s->memory) {
        streams_free(s);
        return NULL;
    }
    for (size_t i = 0; i < STREAM_BUFFERS_MAX; i++)
        if (s->memory->buffers[i].number)
            undo_unfinished_write(s, &s->memory->buffers[i]);
    FOR_EACH_STREAM(s, t)
    {
        if (t->handle != LATE_HANDLE && t->call % 2 == 1)
            t->call = 0;
    }
    s->last = s->memory->last;
    update_first(s);
    update_flags(s);
    return s;
}

void streams_free(struct streams *s)
{
    if (!s)
        return;
    pthread_mutex_destroy(&s->lock);
    free(s->own_memory);
    free(s);
}

/* ---- buffers ---- */

static uint8_t *data_of(const struct streams *s, const struct stream_buffer *b)
{
    return s->memory->data[b - s->memory->buffers];
}

/* Prefers low indexes, so that the memory of the other buffers is never touched. */
static struct stream_buffer *find_free_buffer(const struct streams *s)
{
    for (size_t i = 0; i < STREAM_BUFFERS_MAX; i++)
        if (s->memory->buffers[i].number == 0)
            return &s->memory->buffers[i];
    return NULL;
}

struct stream_buffer *streams_open(struct streams *s, const struct request *r,
                                   const struct fs_command *write)
{
    ASSERT(r->stream.handle && r->call % 2 == 0);
    LOCK_UNTIL_RETURN(s);
    struct stream_buffer *b = find_free_buffer(s);
    struct stream *t = find(s, r->stream.handle);
    if (b && !t)
        t = add(s, r->stream.handle, write->ino, r->stream.role == STREAM_CORE_WRITE);
    if (!b || !t || t->ino != write->ino) /* an earlier mount may have had the same handle */
        return NULL;
    *b = (struct stream_buffer){.call = r->call + 1,
                                .offset = write->offset,
                                .stream = (uint32_t)(t - s->memory->streams),
                                .uid = write->uid,
                                .gid = write->gid,
                                .flags = write->flags,
                                .service = r->stream.service};
    t->last = ++s->memory->last;
    b->number = t->last;
    if (!t->is_core)
        s->last = t->last;
    return b;
}

uint64_t streams_growth(const struct stream_buffer *b, const struct request *r,
                        const struct fs_command *write)
{
    uint64_t end = b->offset + b->size;
    uint64_t gap_max = r->stream.role == STREAM_CORE_WRITE ? CORE_GAP_MAX : 0;
    if (write->offset < end || write->offset - end > gap_max || write->uid != b->uid ||
        write->flags != b->flags || r->stream.service != b->service)
        return UINT64_MAX;
    return write->offset - end + write->data_size;
}

void streams_append(struct streams *s, struct stream_buffer *b, uint64_t call,
                    const struct fs_command *write)
{
    struct stream *t = &s->memory->streams[b->stream];
    uint64_t start = write->offset - b->offset, end = start + write->data_size;
    ASSERT(b->number == t->last && start >= b->size && end <= STREAM_BUFFER_SIZE);
    memset(data_of(s, b) + b->size, 0, start - b->size);
    memcpy(data_of(s, b) + start, write->data, write->data_size);
    t->previous_end = b->offset + b->size;
    t->call = call + 1;
    b->size = (uint32_t)end;
    t->call = call;
}

struct fs_command streams_command(const struct streams *s, const struct stream_buffer *b)
{
    return (struct fs_command){.op = FS_WRITE,
                               .ino = streams_owner(s, b)->ino,
                               .offset = b->offset,
                               .data = data_of(s, b),
                               .data_size = b->size,
                               .uid = b->uid,
                               .gid = b->gid,
                               .flags = b->flags,
                               .service = b->service};
}

const struct stream *streams_owner(const struct streams *s, const struct stream_buffer *b)
{
    return &s->memory->streams[b->stream];
}

/* The error comes first: a close that finds no buffer, and the next daemon, must find the error. */
void streams_end(struct streams *s, struct stream_buffer *b, int error, uint64_t slot)
{
    LOCK_UNTIL_RETURN(s);
    struct stream *t = &s->memory->streams[b->stream];
    if (error && !t->error) {
        t->refused_slot = slot;
        t->error = error;
        update_flags(s);
    }
    b->number = 0;
    update_first(s);
}

struct stream_buffer *streams_next(struct streams *s, uint64_t number)
{
    struct stream_buffer *next = NULL;
    for (size_t i = 0; i < STREAM_BUFFERS_MAX; i++) {
        struct stream_buffer *b = &s->memory->buffers[i];
        if (b->number > number && (!next || b->number < next->number))
            next = b;
    }
    return next;
}

/* ---- queries ---- */

bool streams_is_core(struct streams *s, uint64_t handle)
{
    if (!s->has_cores)
        return false;
    LOCK_UNTIL_RETURN(s);
    const struct stream *t = find(s, handle);
    return t && t->is_core && !t->is_closed;
}

uint64_t streams_first(const struct streams *s)
{
    return s->first;
}

uint64_t streams_last(const struct streams *s)
{
    return s->last;
}

bool streams_are_empty(const struct streams *s)
{
    return streams_first(s) > streams_last(s);
}

bool streams_have(struct streams *s, uint64_t ino, uint64_t first)
{
    if (first > streams_last(s))
        return false;
    LOCK_UNTIL_RETURN(s);
    FOR_EACH_STREAM(s, t)
    {
        if (t->ino == ino && t->last >= first && !t->is_core)
            return true;
    }
    return s->evicted >= first;
}

bool streams_have_call(struct streams *s, uint64_t handle, uint64_t call)
{
    LOCK_UNTIL_RETURN(s);
    const struct stream *t = find(s, handle);
    return t && t->call == call;
}

/* ---- refused data ---- */

bool streams_have_errors(const struct streams *s)
{
    return s->has_errors;
}

int streams_handle_error(struct streams *s, uint64_t handle)
{
    if (!s->has_errors || handle == 0)
        return 0;
    LOCK_UNTIL_RETURN(s);
    const struct stream *t = find(s, handle);
    return t ? t->error : 0;
}

int streams_descriptor_error(struct streams *s, uint64_t ino, uint64_t handle)
{
    int error = streams_handle_error(s, handle);
    if (error || !s->has_errors || ino == 0 || handle == 0)
        return error;
    LOCK_UNTIL_RETURN(s);
    const struct stream *t = find_late(s, ino);
    return t && !t->is_closed && HANDLE_NUMBER(handle) <= t->last_handle ? t->error : 0;
}

int streams_file_error(struct streams *s, uint64_t ino)
{
    if (!s->has_errors)
        return 0;
    LOCK_UNTIL_RETURN(s);
    FOR_EACH_STREAM(s, t)
    {
        if (t->ino == ino && has_file_error(t))
            return t->error;
    }
    return 0;
}

static bool is_writer_gone(const struct stream *t)
{
    return t->handle == LATE_HANDLE && t->writer == STREAM_WRITER_GONE;
}

int streams_fsync_error(struct streams *s, uint64_t ino, uint64_t handle)
{
    LOCK_UNTIL_RETURN(s);
    FOR_EACH_STREAM(s, t)
    {
        if (t->ino == ino && has_file_error(t) &&
            (!is_writer_gone(t) || HANDLE_NUMBER(handle) <= t->last_handle))
            return t->error;
    }
    return 0;
}

/* An entry of the current outage must stay, because it stops the later changes of its file. */
static void forget_oldest_refusal(struct streams *s, uint64_t open_slot)
{
    struct stream *oldest = nullptr;
    FOR_EACH_STREAM(s, t)
    {
        if (is_writer_gone(t) && t->is_closed && t->refused_slot <= open_slot &&
            (!oldest || t->refused_slot < oldest->refused_slot))
            oldest = t;
    }
    if (oldest)
        oldest->is_acknowledged = true;
}

static struct stream *find_or_add_late(struct streams *s, const struct stream_late_refusal *refusal)
{
    struct stream *t = find_late(s, refusal->ino);
    t = t ? t : add(s, LATE_HANDLE, refusal->ino, false);
    if (t)
        return t;
    forget_oldest_refusal(s, refusal->open_slot);
    return add(s, LATE_HANDLE, refusal->ino, false);
}

bool streams_refuse_late(struct streams *s, const struct stream_late_refusal *refusal)
{
    LOCK_UNTIL_RETURN(s);
    struct stream *t = find_or_add_late(s, refusal);
    if (!t)
        return false;
    enum stream_writer earlier = has_file_error(t) ? t->writer : STREAM_WRITER_GONE;
    bool has_other_service = earlier == STREAM_WRITER_FENCED && t->service != refusal->service;
    t->service = has_other_service ? SERVICE_ANY : refusal->service;
    t->writer = (uint8_t)MIN(earlier, refusal->writer);
    t->lacks_write = refusal->is_write || (t->lacks_write && has_file_error(t));
    t->last_handle = refusal->open.last_handle;
    t->is_closed = !refusal->open.has_writable;
    t->refused_slot = refusal->slot;
    t->error = refusal->error;
    t->is_acknowledged = false;
    update_flags(s);
    return true;
}

void streams_on_unfenced(struct streams *s, uint64_t ino, uint64_t slot)
{
    LOCK_UNTIL_RETURN(s);
    struct stream *t = find_late(s, ino);
    if (t && t->writer == STREAM_WRITER_FENCED && t->refused_slot <= slot)
        t->writer = STREAM_WRITER_GONE;
}

void streams_on_mount_ended(struct streams *s)
{
    LOCK_UNTIL_RETURN(s);
    FOR_EACH_STREAM(s, t)
    {
        t->is_closed = true;
        if (t->handle != LATE_HANDLE)
            continue;
        t->writer = STREAM_WRITER_GONE;
        t->last_handle = 0; /* the next mount takes its numbers from the clock */
    }
    update_flags(s);
}

int streams_late_write_error(struct streams *s, uint64_t ino)
{
    LOCK_UNTIL_RETURN(s);
    const struct stream *t = find_late(s, ino);
    return t && t->lacks_write && has_file_error(t) ? t->error : 0;
}

void streams_on_file_closed(struct streams *s, uint64_t ino)
{
    LOCK_UNTIL_RETURN(s);
    struct stream *t = find_late(s, ino);
    if (t)
        t->is_closed = true;
    update_flags(s);
}

void streams_on_release(struct streams *s, uint64_t handle)
{
    if (streams_are_empty(s) && !s->has_errors && !s->has_cores) /* no error can arise */
        return;
    LOCK_UNTIL_RETURN(s);
    FOR_EACH_STREAM(s, t)
    {
        t->is_closed |= t->handle == handle;
    }
    update_flags(s);
}

uint32_t streams_acknowledge(struct streams *s, uint64_t ino, uint64_t slot)
{
    uint32_t count = 0;
    if (!s->has_errors)
        return 0;
    LOCK_UNTIL_RETURN(s);
    FOR_EACH_STREAM(s, t)
    {
        if (!has_file_error(t) || (ino && t->ino != ino) || t->refused_slot >= slot)
            continue;
        t->is_acknowledged = true;
        count++;
    }
    update_flags(s);
    return count;
}

uint32_t streams_list_refusals(struct streams *s, struct stream_refusal list[STREAM_ENTRIES_MAX])
{
    uint32_t count = 0;
    LOCK_UNTIL_RETURN(s);
    FOR_EACH_STREAM(s, t)
    {
        if (has_file_error(t))
            list[count++] = (struct stream_refusal){.ino = t->ino,
                                                    .error = t->error,
                                                    .is_late = t->handle == LATE_HANDLE,
                                                    .is_fenced = t->writer == STREAM_WRITER_FENCED,
                                                    .service = (uint16_t)t->service};
    }
    return count;
}
