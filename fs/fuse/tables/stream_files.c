#include "fs/fuse/tables/stream_files.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/param.h>
#include <uthash.h>

#include "base/assert.h"
#include "base/scoped_lock.h"
#include "fs/fuse/system/service.h"

#define LEAD_MAX       (2 * STREAM_LEAD_MIN)
#define NOT_SEQUENTIAL UINT64_MAX

struct stream_file {
    UT_hash_handle hh;
    uint64_t ino;
    uint32_t descriptors;
    uint64_t handle; /* the one that may be buffered; 0: none */
    bool is_core;
    uint64_t next_offset, lead, replied_ns;
    pid_t thread; /* the latest buffered writer */
    uint16_t service;
};

void stream_files_init(struct stream_files *t, bool has_option)
{
    *t = (struct stream_files){.has_option = has_option};
    t->rate_min = getenv("PAXFS_TEST_SLOW_STREAMS") ? 0 : STREAM_RATE_MIN;
    pthread_mutex_init(&t->lock, NULL);
}

void stream_files_deinit(struct stream_files *t)
{
    struct stream_file *f = t->files;
    HASH_CLEAR(hh, t->files);
    for (struct stream_file *next; f; f = next) {
        next = f->hh.next;
        free(f);
    }
    pthread_mutex_destroy(&t->lock);
}

/* Returns the entry of @ino with the lock held, or NULL without it. */
static struct stream_file *lock_file(struct stream_files *t, uint64_t ino)
{
    struct stream_file *f;
    if (t->count == 0)
        return NULL;
    pthread_mutex_lock(&t->lock);
    HASH_FIND(hh, t->files, &ino, sizeof ino, f);
    if (!f)
        pthread_mutex_unlock(&t->lock);
    return f;
}

static struct stream_file *find_or_add(struct stream_files *t, uint64_t ino)
{
    struct stream_file *f;
    HASH_FIND(hh, t->files, &ino, sizeof ino, f);
    if (f)
        return f;
    f = calloc(1, sizeof *f);
    ASSERT(f); /* without the entry, another descriptor would count as the only one */
    f->ino = ino;
    HASH_ADD(hh, t->files, ino, sizeof ino, f);
    t->count++;
    return f;
}

/* O_SYNC includes O_DSYNC. */
static bool permits_buffer(int flags)
{
    return (flags & O_ACCMODE) == O_WRONLY && !(flags & (O_APPEND | O_DSYNC | O_DIRECT));
}

void stream_files_on_open(struct stream_files *t, const struct fs_attr *attr, uint64_t handle,
                          int flags)
{
    if (!t->has_option)
        return;
    LOCK_UNTIL_RETURN(t);
    struct stream_file *f = find_or_add(t, attr->ino);
    f->descriptors++;
    if (!permits_buffer(flags))
        return;
    f->handle = handle;
    f->is_core = false;
    f->next_offset = attr->size == 0 ? 0 : NOT_SEQUENTIAL;
    f->lead = 0;
}

/* A descriptor from before a takeover was never counted. */
void stream_files_on_release(struct stream_files *t, uint64_t ino, uint64_t handle)
{
    struct stream_file *f = lock_file(t, ino);
    if (!f)
        return;
    f->descriptors -= f->descriptors > 0;
    if (f->handle == handle)
        f->handle = 0;
    if (f->descriptors == 0 && f->handle == 0) {
        HASH_DEL(t->files, f);
        t->count--;
        free(f);
    }
    pthread_mutex_unlock(&t->lock);
}

void stream_files_on_core(struct stream_files *t, uint64_t ino, uint64_t handle)
{
    LOCK_UNTIL_RETURN(t);
    struct stream_file *f = find_or_add(t, ino);
    f->handle = handle;
    f->is_core = true;
}

void stream_files_on_emptied(struct stream_files *t, uint64_t ino)
{
    struct stream_file *f = lock_file(t, ino);
    if (!f)
        return;
    f->next_offset = f->lead = 0;
    pthread_mutex_unlock(&t->lock);
}

void stream_files_exclude(struct stream_files *t, uint64_t ino)
{
    struct stream_file *f = lock_file(t, ino);
    if (!f)
        return;
    f->handle = 0;
    pthread_mutex_unlock(&t->lock);
}

void stream_files_on_read(struct stream_files *t, uint64_t ino)
{
    struct stream_file *f = lock_file(t, ino);
    if (!f)
        return;
    f->lead = 0;
    pthread_mutex_unlock(&t->lock);
}

static enum stream_role classify(struct stream_file *f, const struct fs_command *write, int flags,
                                 uint64_t rate_min, uint64_t now_ns)
{
    if (f->is_core)
        return write->through == f->handle ? STREAM_CORE_WRITE : STREAM_NONE;
    if (write->through != f->handle || write->offset != f->next_offset || !permits_buffer(flags)) {
        f->next_offset = NOT_SEQUENTIAL;
        return STREAM_NONE;
    }
    uint64_t pause_ns = MIN(now_ns - f->replied_ns, NS_PER_S);
    uint64_t lead = f->lead - MIN(f->lead, pause_ns * rate_min / NS_PER_S);
    f->lead = MIN(lead + write->data_size, LEAD_MAX);
    f->next_offset += write->data_size;
    bool is_buffered =
        f->descriptors == 1 && lead >= STREAM_LEAD_MIN && write->data_size <= STREAM_WRITE_MAX;
    return is_buffered ? STREAM_WRITE : STREAM_NONE;
}

/* The service must be known now, because the writer may have exited when its buffer is sent. */
static uint16_t identify_writer(struct stream_files *t, uint64_t ino, pid_t thread)
{
    uint16_t service = service_of_thread(thread).number;
    struct stream_file *f = lock_file(t, ino);
    if (f) {
        f->thread = thread;
        f->service = service;
        pthread_mutex_unlock(&t->lock);
    }
    return service;
}

struct request_stream stream_files_on_write(struct stream_files *t, const struct fs_command *write,
                                            int flags, pid_t thread, uint64_t now_ns)
{
    struct request_stream stream = {.handle = write->through};
    struct stream_file *f = lock_file(t, write->ino);
    if (!f)
        return stream;
    stream.role = classify(f, write, flags, t->rate_min, now_ns);
    stream.service = f->service;
    bool is_known = f->thread == thread;
    pthread_mutex_unlock(&t->lock);
    if (stream.role != STREAM_NONE && !is_known)
        stream.service = identify_writer(t, write->ino, thread);
    return stream;
}

void stream_files_on_reply(struct stream_files *t, uint64_t ino, uint64_t now_ns)
{
    struct stream_file *f = lock_file(t, ino);
    if (!f)
        return;
    f->replied_ns = now_ns;
    pthread_mutex_unlock(&t->lock);
}
