#include "fs/fuse/lock_queue.h"

#include <stdlib.h>

#include <uthash.h>

#include "base/assert.h"

enum { SUBMITTED_MAX = 16 }; /* per file */

/* Linked by request.item, which the node uses only once it has the request. */
struct requests {
    struct queue_item *first, *last;
};

struct queued_file {
    UT_hash_handle hh;
    uint64_t ino;
    uint32_t count;     /* of requests that have not ended */
    uint32_t submitted; /* of these, the node has this many */
    uint32_t holds;
    bool is_submitting; /* a thread is in submit_ready() */
    struct requests ready, unlocks;
};

static void append(struct requests *list, struct requests more)
{
    if (!more.first)
        return;
    *(list->first ? &list->last->next : &list->first) = more.first;
    list->last = more.last;
}

static struct queued_file *find_file(struct lock_queue *q, uint64_t ino)
{
    struct queued_file *file;
    HASH_FIND(hh, q->files, &ino, sizeof ino, file);
    return file;
}

/* Takes the lock, which submit_ready() releases. */
static struct queued_file *open_file(struct lock_queue *q, uint64_t ino)
{
    pthread_mutex_lock(&q->lock);
    struct queued_file *file = find_file(q, ino);
    if (file)
        return file;
    file = calloc(1, sizeof *file);
    ASSERT(file); /* an unlock must not fail */
    file->ino = ino;
    HASH_ADD(hh, q->files, ino, sizeof ino, file);
    return file;
}

/* A request can end within submit(). One thread at a time submits, which bounds the recursion and
 * keeps the order. */
static void submit_ready(struct frontend *f, struct queued_file *file)
{
    struct lock_queue *q = &f->lock_queue;
    const struct frontend_backend *backend = &f->config.backend;
    frontend_ref(f); /* the caller's reference may belong to a request that ends here */
    if (!file->is_submitting) {
        file->is_submitting = true;
        while (file->ready.first && file->submitted < SUBMITTED_MAX) {
            struct request *r = container_of(file->ready.first, struct request, item);
            file->ready.first = r->item.next;
            file->submitted++;
            request_set_wait(r, WAIT_NONE);
            pthread_mutex_unlock(&q->lock);
            backend->submit(backend->context, r);
            pthread_mutex_lock(&q->lock);
        }
        file->is_submitting = false;
        if (file->count == 0 && file->holds == 0) {
            HASH_DEL(q->files, file);
            free(file);
        }
    }
    pthread_mutex_unlock(&q->lock);
    frontend_unref(f);
}

void lock_queue_submit(struct frontend *f, uint64_t ino, struct request *r, bool is_unlock)
{
    struct queued_file *file = open_file(&f->lock_queue, ino);
    r->item.next = NULL;
    file->count++;
    request_set_wait(r, WAIT_LOCK_TURN);
    append(is_unlock && file->holds > 0 ? &file->unlocks : &file->ready,
           (struct requests){&r->item, &r->item});
    submit_ready(f, file);
}

void lock_queue_done(struct frontend *f, uint64_t ino)
{
    struct queued_file *file = open_file(&f->lock_queue, ino);
    ASSERT(file->submitted > 0);
    file->submitted--;
    file->count--;
    submit_ready(f, file);
}

void lock_queue_hold(struct frontend *f, uint64_t ino)
{
    open_file(&f->lock_queue, ino)->holds++;
    pthread_mutex_unlock(&f->lock_queue.lock);
}

void lock_queue_release(struct frontend *f, uint64_t ino)
{
    struct queued_file *file = open_file(&f->lock_queue, ino);
    ASSERT(file->holds > 0);
    if (--file->holds == 0) {
        append(&file->ready, file->unlocks);
        file->unlocks = (struct requests){0};
    }
    submit_ready(f, file);
}

bool lock_queue_holds_unlocks(struct frontend *f, uint64_t ino)
{
    LOCK_UNTIL_RETURN(&f->lock_queue);
    const struct queued_file *file = find_file(&f->lock_queue, ino);
    return file && file->unlocks.first;
}

bool lock_queue_is_long(struct frontend *f, uint64_t ino)
{
    LOCK_UNTIL_RETURN(&f->lock_queue);
    const struct queued_file *file = find_file(&f->lock_queue, ino);
    return file && file->count >= SUBMITTED_MAX;
}
