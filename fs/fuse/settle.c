#include "fs/fuse/settle.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/assert.h"
#include "base/log.h"
#include "fs/fuse/cache/kernel_inodes.h"
#include "fs/fuse/frontend_reply.h"
#include "fs/fuse/system/gauge.h"

constexpr uint64_t RETRY_NS = 100'000;
/* The kernel creates the inode of a reply when the requesting thread runs again. */
constexpr uint64_t ARRIVAL_NS = 100 * NS_PER_MS;
/* A call that extends the file makes the kernel discard all attributes while it waits for the page
 * of a held READ, and has no request that would show this. */
constexpr uint64_t HELD_READ_NS = 250 * NS_PER_MS;

static bool is_held(void *frontend, uint64_t ino)
{
    return ino == FS_ROOT_INO ||
           inode_refs_holds(((struct frontend *)frontend)->config.inodes, ino);
}

static bool is_open(void *frontend, uint64_t ino)
{
    struct frontend *f = frontend;
    return open_files_is_open(f->open_files, ino) ||
           (open_files_are_incomplete(f->open_files) && frontend_is_inherited(f, ino));
}

/* ---- measuring ---- */

static int find_path(void *frontend, uint64_t ino, char *path, size_t room)
{
    const struct frontend *f = frontend;
    struct look look;
    uint32_t entries = UINT32_MAX;
    int rc = look_init(&look, f->config.store, f->config.layer);
    rc = rc ? rc : look_begin(&look);
    if (rc == 0) {
        rc = store_path(look.both, ino, &entries, path, room);
        look_end(&look);
    }
    look_deinit(&look);
    return rc;
}

static int measure(struct frontend *f, uint64_t ino, bool refreshes, struct statx *kernels)
{
    const struct gauge_target target = {inode_refs_node(f->config.inodes, ino), ino, find_path, f};
    return gauge_measure(f->caches.gauge, &target, refreshes, kernels);
}

static bool has_ctime(const struct statx *kernels, uint64_t ctime_ns)
{
    const struct timespec ctime = {kernels->stx_ctime.tv_sec, kernels->stx_ctime.tv_nsec};
    return time_to_ns(ctime) == ctime_ns;
}

/* The kernel may not have applied a reply with attributes that it cannot discard. */
static bool awaits_attributes(struct frontend *f, uint64_t ino, pid_t thread)
{
    const struct forced_reply r = doubts_find_forced(f->caches.doubts, ino, thread, clock_now_ns());
    return r.ino != 0 && r.end == 0;
}

/* Returns true if the kernel has yet to apply @r, which would undo a correction to @size. */
static bool must_await(struct frontend *f, const struct forced_reply *r,
                       const struct statx *kernels, uint64_t size)
{
    if (r->ino == 0 || r->is_suspect || (r->end != 0 && r->end <= size))
        return false;
    if (r->end != 0 ? kernels->stx_size < r->end
                    : kernels->stx_blksize != FORCED_BLOCK_SIZE || !has_ctime(kernels, r->ctime_ns))
        return true;
    (r->end != 0 ? doubts_on_lowered : doubts_end_forced)(f->caches.doubts, r);
    return false;
}

/* A user namespace can hide the owner, but not the ctime that came with it. */
static bool has_rights(const struct statx *kernels, const struct fs_attr *attr)
{
    return kernels->stx_mode == attr->mode &&
           ((kernels->stx_uid == attr->uid && kernels->stx_gid == attr->gid) ||
            has_ctime(kernels, attr->ctime_ns));
}

enum finding { IS_RIGHT, IS_WRONG, IS_CHANGING, IS_UNREACHABLE };

/* The store is read after the kernel, so this host's own writes cannot make the size look too
 * large. */
static enum finding examine(struct frontend *f, uint64_t ino, struct doubt doubt, uint64_t *size)
{
    const struct forced_reply forced = doubts_find_forced(f->caches.doubts, ino, 0, clock_now_ns());
    struct statx kernels;
    struct fs_attr attr;
    int rc = measure(f, ino, false, &kernels);
    if (rc < 0)
        return rc == -ETIMEDOUT ? IS_CHANGING : IS_UNREACHABLE;
    if (look_read_attr(f->config.store, f->config.layer, ino, &attr, nullptr) < 0)
        return IS_UNREACHABLE;
    if (must_await(f, &forced, &kernels, attr.size))
        return IS_CHANGING;
    *size = kernels.stx_size;
    bool is_large = S_ISREG(attr.mode) && kernels.stx_size > attr.size;
    return is_large || (doubt.has_old_rights && !has_rights(&kernels, &attr)) ? IS_WRONG : IS_RIGHT;
}

/* One attempt to make the kernel's size no larger than the file, and its permissions equal. */
static enum finding correct(struct frontend *f, uint64_t ino, struct doubt doubt, uint64_t *size)
{
    struct statx ignored;
    if (f->stopping || !may_drop(f))
        return IS_UNREACHABLE;
    enum finding finding = examine(f, ino, doubt, size);
    if (finding == IS_WRONG) {
        (void)measure(f, ino, true, &ignored);
        finding = examine(f, ino, doubt, size);
    }
    if (finding == IS_WRONG || finding == IS_CHANGING)
        dropper_sleep(RETRY_NS);
    return finding;
}

/* ---- rounds ---- */

static void correct_for_round(struct frontend *f, uint64_t ino, struct doubt doubt)
{
    uint64_t size, began_ns = clock_now_ns();
    for (enum finding last;
         (last = correct(f, ino, doubt, &size)) == IS_WRONG || last == IS_CHANGING;) {
        uint64_t waited_ns = clock_now_ns() - began_ns;
        if (waited_ns > DOUBTS_STUCK_NS) {
            log_event(LOG_WARN, "event=not_settled ino=%lu", ino);
            return;
        }
        dropper_sleep(waited_ns / 64); /* a truncation of this host can wait for a quorum */
    }
}

static bool await_inode(struct frontend *f, uint64_t ino)
{
    for (uint64_t until_ns = clock_now_ns() + ARRIVAL_NS;
         is_open(f, ino) && !f->stopping && clock_now_ns() < until_ns; dropper_sleep(RETRY_NS))
        if (kernel_holds(&f->inodes, ino))
            return true;
    return false;
}

/* Returns the size of a regular file, or 0. */
static uint64_t size_of(const struct frontend *f, uint64_t ino)
{
    struct fs_attr attr;
    int rc = look_read_attr(f->config.store, f->config.layer, ino, &attr, nullptr);
    return rc == 0 && S_ISREG(attr.mode) ? attr.size : 0;
}

/* Raises the kernel's size to at most @limit. Returns true if a truncation has come in between, so
 * that it may now be too large. */
static bool raise_size(struct frontend *f, uint64_t ino, uint64_t limit)
{
    doubts_set_raising(f->caches.doubts, ino, true);
    uint64_t size = size_of(f, ino);
    size = MIN(size, limit);
    if (size > 0)
        kernel_raise_size(&f->inodes, ino, size);
    doubts_set_raising(f->caches.doubts, ino, false);
    return size > 0 && size_of(f, ino) < size;
}

/* The last page is padded with zeros, so the size is raised only as far as the pages are dropped.
 * Returns false if the kernel lacks the inode, which a reply with old attributes may yet create. */
static bool settle(struct frontend *f, uint64_t ino, struct doubt doubt)
{
    struct doubt latest = doubt;
    uint64_t size = size_of(f, ino);
    doubts_find(f->caches.doubts, ino, &latest);
    bool is_dropped = drop_pages(f, ino, latest.from, latest.to);
    f->caches.dropper.after_round(f, ino, doubts_round_slot(f->caches.doubts, ino));
    if (!is_dropped && !await_inode(f, ino))
        return false;
    if (doubt.may_be_large || doubt.has_old_rights || awaits_attributes(f, ino, 0))
        correct_for_round(f, ino, doubt);
    if (size > 0 && raise_size(f, ino, size))
        correct_for_round(f, ino, (struct doubt){});
    return true;
}

static void continue_waits(struct doubt_wait *ended)
{
    for (struct doubt_wait *next; ended; ended = next) {
        struct job *job = container_of(ended, struct job, doubt);
        next = ended->next;
        job_continue(job, job->next);
    }
}

static void run_round(struct frontend *f, uint64_t ino, uint64_t)
{
    bool is_settled = settle(f, ino, doubts_begin_round(f->caches.doubts, ino));
    continue_waits(doubts_end_round(f->caches.doubts, ino, is_settled));
    dropper_tell_hosts(f);
}

static void start_round(void *frontend, uint64_t ino)
{
    dropper_start_task(frontend, ino, run_round, 0);
}

static bool is_inherited(void *frontend, uint64_t ino)
{
    return frontend_is_inherited(frontend, ino);
}

bool settle_init(struct frontend *f)
{
    struct caches *c = &f->caches;
    c->pages = pages_new(is_inherited, f);
    c->doubts = doubts_new((struct doubts_host){f, is_held, is_open, is_inherited, start_round},
                           store_applied(f->config.store));
    c->gauge = gauge_new(&f->device_minor);
    c->dropper.is_current = !f->config.resumes;
    return c->pages && c->doubts && c->gauge;
}

void settle_deinit(struct frontend *f)
{
    pages_free(f->caches.pages);
    doubts_free(f->caches.doubts);
    gauge_free(f->caches.gauge);
}

/* ---- changes that the kernel has not made ---- */

void settle_on_change(struct frontend *f, const struct fs_change *change, bool is_committed)
{
    struct doubt doubt = {.has_old_rights = true};
    if (change->kind == FS_DATA)
        doubt = (struct doubt){change->offset, change->offset + change->size,
                               .may_be_large = change->is_shrink};
    if (is_committed)
        doubts_on_committed(f->caches.doubts, change->ino, change->slot);
    if (is_held(f, change->ino))
        doubts_add(f->caches.doubts, change->ino, doubt, change->slot);
}

void settle_all(struct frontend *f, bool is_committed)
{
    uint64_t *inos;
    size_t count;
    doubts_add_unknown(f->caches.doubts, FS_ROOT_INO, is_committed);
    if (inode_refs_list(f->config.inodes, &inos, &count) < 0) {
        log_event(LOG_WARN, "event=notices_dropped why=no_memory");
        return;
    }
    for (size_t i = 0; i < count; i++)
        doubts_add_unknown(f->caches.doubts, inos[i], is_committed);
    free(inos);
}

void settle_soon(struct frontend *f, uint64_t ino)
{
    if (is_held(f, ino))
        doubts_add(f->caches.doubts, ino, DOUBT_DATA, 0);
}

/* ---- replies ---- */

/* No round runs during a pause. It leaves the call to the next daemon, if the kernel can resend it.
 */
bool settle_holds(struct job *job, job_fn *next)
{
    struct call *c = job->call;
    struct frontend *f = c->frontend;
    if (!f->kernel.can_repeat && !may_drop(f))
        return false;
    job->next = next;
    call_leave_open(c);
    request_set_wait(&c->request, WAIT_PAGES);
    return doubts_await(f->caches.doubts, job->ino, &job->doubt);
}

void settle_on_pause(struct frontend *f)
{
    if (!f->kernel.can_repeat)
        continue_waits(doubts_take_waits(f->caches.doubts));
}

bool settle_holds_lock(struct call *c, resume_fn *resume)
{
    if (!doubts_find(c->frontend->caches.doubts, c->u.lock.ino, nullptr))
        return false;
    struct job *job = job_new(c, c->u.lock.ino, resume);
    if (!settle_holds(job, job_finish))
        job_continue(job, job_finish);
    return true;
}

/* A closed file is settled when it is opened. */
static bool must_wait(struct frontend *f, const struct fs_attr *attr)
{
    struct doubt doubt;
    return doubts_find(f->caches.doubts, attr->ino, &doubt) &&
           (doubt.has_old_rights || is_open(f, attr->ino));
}

/* The kernel already has every change that has returned, so it loses nothing with a reply. But it
 * would drop the pages of a mapping for a new mtime, raise the size before a write of this host has
 * dropped the last page, or hide whether it has applied an earlier reply. */
static bool must_void(struct frontend *f, const struct fs_attr *attr, pid_t thread)
{
    if (awaits_attributes(f, attr->ino, thread))
        return true;
    return S_ISREG(attr->mode) && (pages_are_worth_keeping(f->caches.pages, attr) ||
                                   (overlaps_may_have(&f->caches.overlaps, attr->ino) &&
                                    pages_are_readable(f->caches.pages, attr->ino)));
}

bool settle_permits_listing(struct frontend *f, const struct fs_attr *attr)
{
    return !must_wait(f, attr) && !must_void(f, attr, 0);
}

/* After any notification the kernel discards the reply, but stat still returns its contents. */
static void send_reply(const struct read_op *op, const struct found *found)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    const struct fs_attr *attr = &found->u.attr;
    if (op->has_attributes && !op->is_gauge && must_void(f, attr, fuse_req_ctx(op->fuse)->pid))
        kernel_holds(&f->inodes, attr->ino);
    else if (op->has_attributes && S_ISREG(attr->mode))
        pages_on_attributes(f->caches.pages, attr);
    op->reply(op, found);
}

static void resume_reply(struct call *c, const struct fs_outcome *outcome)
{
    if (call_claim(c))
        send_reply(&c->u.read,
                   &(struct found){.file_facts = c->u.read.file_facts, .u.attr = outcome->attr});
    call_unref(c);
}

/* A stale reply cannot wait for a drop, which may need a quorum. */
void settle_and_reply(const struct read_op *op, const struct found *found)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    const struct fs_attr *attr = &found->u.attr;
    if (op->is_stale || op->is_gauge || found->needs_alias || !must_wait(f, attr)) {
        send_reply(op, found);
        return;
    }
    struct job *job = job_new_read(op, attr->ino, resume_reply);
    if (!job)
        return;
    job->outcome.attr = *attr;
    job->call->u.read.file_facts = found->file_facts;
    if (!settle_holds(job, job_finish))
        job_finish(job);
}

/* ---- the end of a file ---- */

static bool is_truncating(struct frontend *f, uint64_t ino)
{
    LOCK_UNTIL_RETURN(&f->calls);
    for (const struct call *c = f->calls.waiting; c; c = c->next)
        if (c->op == FS_SETATTR && c->u.change.ino == ino && c->u.change.pages == CHANGE_TRUNCATES)
            return true;
    return false;
}

bool settle_doubts_end(const struct read_op *op, uint64_t size)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    struct doubt doubt;
    if (op->is_stale || (op->is_measured && op->measured_size <= size) || op->has_wrong_size)
        return false;
    return (doubts_find(f->caches.doubts, op->ino, &doubt) && doubt.may_be_large) ||
           is_truncating(f, op->ino) || awaits_attributes(f, op->ino, fuse_req_ctx(op->fuse)->pid);
}

static void lower_size(struct job *job)
{
    struct frontend *f = job->call->frontend;
    struct read_op *op = &job->call->u.read;
    uint64_t until_ns = clock_now_ns() + HELD_READ_NS;
    enum finding finding;
    do {
        op->measured_size = 0;
        finding = correct(f, op->ino, (struct doubt){}, &op->measured_size);
        if (finding == IS_WRONG && is_truncating(f, op->ino)) {
            until_ns = clock_now_ns() + HELD_READ_NS;
            dropper_sleep(NS_PER_MS);
        }
    } while ((finding == IS_WRONG || finding == IS_CHANGING) && clock_now_ns() < until_ns);
    op->is_measured = true;
    op->has_wrong_size = finding == IS_WRONG;
}

void settle_end(const struct read_op *op, resume_fn *resume)
{
    struct job *job = job_new_read(op, op->ino, resume);
    if (job)
        job_drop(job, key_of_short_read(job->ino), lower_size, job_finish);
}

/* ---- for the node ---- */

struct used_file frontend_describe_file(struct frontend *f, uint64_t ino)
{
    uint32_t flags = (is_held(f, ino) ? USED_HELD : 0) | (is_open(f, ino) ? USED_OPEN : 0) |
                     (open_files_have(f->open_files, ino, USE_EXECUTE) ? USED_RUNS : 0);
    return (struct used_file){ino, doubts_settled_slot(f->caches.doubts, ino, clock_now_ns()),
                              flags};
}

size_t frontend_list_open(struct frontend *f, uint64_t *inos, size_t room)
{
    return open_files_are_incomplete(f->open_files) ? SIZE_MAX
                                                    : open_files_list(f->open_files, inos, room);
}

uint64_t frontend_announced(const struct frontend *f)
{
    return doubts_announced_slot(f->caches.doubts);
}

/* A drop writes the modified pages back, and they would be lost if that timed out. */
void frontend_drop_pages(struct frontend *f, uint64_t ino)
{
    bool may_lose = f->config.timeo_ns > 0 && pages_may_be_dirty(f->caches.pages, ino);
    if (!may_lose && is_open(f, ino) && pages_are_droppable(f->caches.pages, ino))
        write_back_file(f, ino, nullptr, 0);
}

void frontend_drop_all_pages(struct frontend *f)
{
    uint64_t *inos = nullptr;
    size_t room = 0, count;
    while ((count = open_files_list(f->open_files, inos, room)) > room) {
        room = 2 * count;
        inos = reallocarray(inos, room, sizeof *inos);
        ASSERT(inos); /* the mappings would keep old data */
    }
    for (size_t i = 0; i < count; i++)
        frontend_drop_pages(f, inos[i]);
    free(inos);
}
