#include "fs/fuse/ops/shared_pages.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "base/assert.h"
#include "fs/fuse/ops/changed_bytes.h"
#include "fs/fuse/dropper.h"
#include "fs/fuse/locks/fencing.h"
#include "fs/fuse/locks/frontend_closes.h"

#define QUEUE_POLL_NS 20000

/* ---- changes ---- */

static enum overlap_kind kind_of(enum change_pages pages)
{
    switch (pages) {
    case CHANGE_WRITES_DIRECT:
        return OVERLAP_DIRECT_WRITE;
    case CHANGE_ZEROES:
        return OVERLAP_ZEROING;
    case CHANGE_WRITES_CACHED:
        return OVERLAP_CACHED_WRITE;
    case CHANGE_WRITES_BACK:
        return OVERLAP_WRITEBACK;
    case CHANGE_KEEPS_PAGES:
    case CHANGE_SETS_ATTRIBUTES:
    case CHANGE_TRUNCATES:
        break;
    }
    return OVERLAP_NONE;
}

static struct fs_command command_of(const struct call *c)
{
    struct fs_command command;
    int rc = fs_command_decode(c->request.bytes, c->request.size, &command);
    ASSERT(rc == 0);
    return command;
}

/* Returns true if @c may continue. */
static bool list_change(struct call *c, bool is_inherited)
{
    const struct fs_command command = command_of(c);
    struct overlap *o = &c->overlap;
    *o = (struct overlap){.kind = kind_of(c->u.change.pages),
                          .ino = command.ino,
                          .from = command.offset,
                          .is_inherited = is_inherited};
    o->to = o->from + (command.op == FS_WRITE ? command.data_size : command.size);
    if (o->kind == OVERLAP_WRITEBACK)
        o->bytes = c->request.bytes + ((const uint8_t *)command.data - c->request.bytes);
    return overlaps_add(&c->frontend->caches.overlaps, o);
}

/* Call this after the write is listed. A later READ that fills pages waits for the write, so only a
 * file that is cached now can have a page without it. */
static void copy_if_cached(struct call *c)
{
    struct caches *caches = &c->frontend->caches;
    const struct overlap *o = &c->overlap;
    bool is_direct = o->kind == OVERLAP_DIRECT_WRITE;
    if (is_direct
            ? !pages_are_used(caches->pages, o->ino)
            : o->kind != OVERLAP_CACHED_WRITE || !changed_bytes_need_copy(c->frontend, o->ino))
        return;
    const struct fs_command write = command_of(c);
    uint8_t *copy = malloc(write.data_size + 1);
    ASSERT(copy); /* without it, a mapping could undo the write */
    memcpy(copy, write.data, write.data_size);
    c->u.change.met_pages = is_direct && pages_may_be_dirty(caches->pages, o->ino);
    overlaps_set_bytes(&caches->overlaps, &c->overlap, copy);
}

static void submit_listed(struct call *c)
{
    if (c->overlap.kind == OVERLAP_WRITEBACK)
        changed_bytes_mask(c);
    else
        copy_if_cached(c);
    fencing_submit(c);
}

static void submit_in_turn(struct call *c, const struct fs_outcome *none)
{
    (void)none;
    c->request.skips_room_wait = true;
    submit_listed(c);
}

void shared_pages_submit(struct call *c)
{
    const struct frontend_backend *backend = &c->frontend->config.backend;
    if (kind_of(c->u.change.pages) == OVERLAP_NONE) {
        fencing_submit(c);
        return;
    }
    c->on_turn = submit_in_turn;
    request_set_wait(&c->request, WAIT_PAGES);
    if (list_change(c,
                    c->u.change.is_resent && backend->has_heir(backend->context, c->request.call)))
        submit_listed(c);
}

void shared_pages_inherit(struct call *c)
{
    if (c->u.change.pages != CHANGE_WRITES_DIRECT && c->u.change.pages != CHANGE_ZEROES)
        return;
    bool continues = list_change(c, true);
    ASSERT(continues);
    copy_if_cached(c);
}

void shared_pages_end(struct call *c)
{
    struct overlap *o = &c->overlap;
    if (o->kind == OVERLAP_NONE)
        return;
    resume_overlaps(overlaps_remove(&c->frontend->caches.overlaps, o));
    free(o->kind == OVERLAP_WRITEBACK ? o->command : o->bytes);
    o->bytes = o->command = NULL;
}

/* An inherited writeback keeps its sequence number only if this thread submits it. */
void shared_pages_on_resumed(struct frontend *f)
{
    for (struct overlap *o = overlaps_on_resumed(&f->caches.overlaps), *next; o; o = next) {
        struct call *c = container_of(o, struct call, overlap);
        next = o->next_ready;
        c->on_turn(c, NULL);
    }
}

/* ---- copies ---- */

/* The first or the last page of @copy also has other bytes of the file. */
static bool shares_page(const struct fs_command *copy)
{
    struct look *look = &worker_self()->look;
    uint64_t page_size = (uint64_t)sysconf(_SC_PAGESIZE), size = copy->size;
    if (copy->op == FS_COPY) {
        uint64_t source_size = look_attr(look, copy->from_ino, NULL, 0).size;
        size = MIN(size, source_size - MIN(source_size, copy->from_offset));
    }
    uint64_t end = copy->offset + size;
    return size > 0 && (copy->offset % page_size != 0 ||
                        (end % page_size != 0 && end < look_attr(look, copy->ino, NULL, 0).size));
}

bool shared_pages_repeat_copy(struct frontend *f, uint64_t ino)
{
    return open_files_may_map(f->open_files, ino) && pages_may_be_dirty(f->caches.pages, ino);
}

/* A mapping whose pages were dropped can fill and modify one between the reply and the discard. The
 * previous daemon may have submitted a resent copy, which must not follow the WRITE requests. */
bool shared_pages_forbid_copy(struct frontend *f, const struct fs_command *copy)
{
    return !worker_self()->asked.is_repeat && open_files_may_map(f->open_files, copy->ino) &&
           pages_are_used(f->caches.pages, copy->ino) &&
           (pages_may_be_dirty(f->caches.pages, copy->ino) || shares_page(copy));
}

/* ---- the kernel's queue ---- */

static void on_queue_served(struct frontend *f, uint64_t ino, uint64_t number)
{
    (void)ino;
    _Atomic uint64_t *served = &f->caches.dropper.queue_served;
    uint64_t seen = *served;
    while (seen < number && !atomic_compare_exchange_weak(served, &seen, number)) {
    }
}

/* A pause stops the workers. It begins during a drop only if the kernel cannot resend requests. */
void shared_pages_await_queue(struct frontend *f)
{
    struct dropper *d = &f->caches.dropper;
    uint64_t number = ++d->queue_asked;
    (void)closes_enqueue(f, FS_ROOT_INO, number, on_queue_served);
    while (d->queue_served < number && !f->stopping && !f->threads.is_paused)
        nanosleep(&(struct timespec){.tv_nsec = QUEUE_POLL_NS}, NULL);
}

/* ---- reads ---- */

static void repeat_fill(struct call *c, const struct fs_outcome *none)
{
    (void)none;
    struct read_op *op = &c->u.read;
    op->overlap_serial = overlaps_serial(&c->frontend->caches.overlaps);
    op->has_slots = op->has_fetched = false;
    if (call_claim(c))
        read_op_serve_later(op);
    call_unref(c);
}

static void send_held_data(struct call *c, const struct fs_outcome *none)
{
    (void)none;
    const struct overlap *o = &c->overlap;
    if (call_claim(c))
        fuse_reply_buf(c->fuse, (const char *)o->bytes, o->to - o->from);
    free(o->bytes);
    call_unref(c);
}

/* Takes the bytes of @read. */
static void hold(const struct read_op *op, const struct overlap *read, resume_fn *on_turn)
{
    struct call *c = call_new_read(op);
    if (c) {
        c->overlap = *read;
        c->on_turn = on_turn;
        c->awaits_cluster = true;
        c->awaits_gate = read->kind == OVERLAP_DIRECT_READ; /* a pause postpones the drop */
        request_set_wait(&c->request, WAIT_PAGES);
    }
    if (!c || !call_wait(c))
        free(read->bytes);
    else if (overlaps_add(&c->frontend->caches.overlaps, &c->overlap))
        on_turn(c, NULL);
}

static uint8_t *join(const struct iovec *pieces, int count, size_t size)
{
    uint8_t *bytes = malloc(size), *end = bytes;
    for (int i = 0; bytes && i < count; i++)
        end = mempcpy(end, pieces[i].iov_base, pieces[i].iov_len);
    return bytes;
}

static bool hold_direct_read(struct frontend *f, const struct read_op *op,
                             const struct iovec *pieces, int count)
{
    size_t size = 0;
    for (int i = 0; i < count; i++)
        size += pieces[i].iov_len;
    struct overlap read = {
        .kind = OVERLAP_DIRECT_READ, .ino = op->ino, .from = op->offset, .to = op->offset + size};
    if (size == 0 || !overlaps_delay_read(&f->caches.overlaps, &read) ||
        !open_files_may_map(f->open_files, op->ino))
        return false;
    read.bytes = join(pieces, count, size);
    if (read.bytes)
        hold(op, &read, send_held_data);
    else
        fuse_reply_err(op->fuse, ENOMEM);
    return true;
}

/* A stale read waits for no change, because a change needs a quorum. */
bool shared_pages_hold_read(const struct read_op *op, const struct iovec *pieces, int count)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    if (op->handle)
        return !op->is_stale && hold_direct_read(f, op, pieces, count);
    const struct overlap fill = {
        .kind = OVERLAP_FILL, .ino = op->ino, .from = op->offset, .to = op->offset + op->size};
    if (overlaps_admit_fill(&f->caches.overlaps, &fill, op->overlap_serial) || op->is_stale) {
        changed_bytes_on_fill(f, op, pieces, count);
        return false;
    }
    hold(op, &fill, repeat_fill);
    return true;
}
