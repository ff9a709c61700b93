/* A reply passes through the functions of `stages`. Most find nothing to wait for. */
#include "fs/fuse/held_changes.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/falloc.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "fs/fuse/cache/kernel_inodes.h"
#include "fs/fuse/frontend_reply.h"
#include "fs/fuse/settle.h"

constexpr uint64_t POLL_NS = 50'000;

static void continue_stages(struct job *job);

static enum exchange_question question_of(const struct fs_command *command)
{
    if (command->op == FS_SETATTR && (command->set & (FS_SET_MODE | FS_SET_UID | FS_SET_GID)))
        return EXCHANGE_RIGHTS;
    if (command->op == FS_SET_ACL)
        return command->flags & FS_ACL_DEFAULT ? EXCHANGE_NOTHING : EXCHANGE_RIGHTS;
    bool changes_data = command->op == FS_WRITE || command->op == FS_FALLOCATE ||
                        command->op == FS_COPY || command->op == FS_SNAPSHOT_COPY ||
                        (command->op == FS_SETATTR && (command->set & FS_SET_SIZE));
    return changes_data ? EXCHANGE_DATA : EXCHANGE_NOTHING;
}

void held_change_prepare(struct call *c, const struct fs_command *command)
{
    struct frontend *f = c->frontend;
    c->u.change.question = question_of(command);
    c->u.change.known_slot = store_applied(f->config.store);
    if (command->op == FS_FALLOCATE && !(command->mode & FALLOC_FL_KEEP_SIZE))
        c->u.change.allocated_end = command->offset + command->size;
    if (c->u.change.question == EXCHANGE_DATA)
        exchange_announce(f->config.exchange, command->ino, clock_now_ns());
}

/* ---- kept outcomes ---- */

enum { HELD_MAX = KEPT_HELD_MAX + KEPT_MORE_HELD_MAX };
static_assert(HELD_MAX > (int)WORK_THREADS_MAX, "blocked files must leave room for the others");

static struct takeover_held *held_at(const struct frontend *f, size_t i)
{
    return i < KEPT_HELD_MAX ? &f->config.held[i] : &f->config.more_held[i - KEPT_HELD_MAX];
}

/* The outcomes that the previous daemon held stay in place until all its requests are resent. */
static bool may_replace(const struct takeover_held *kept, const struct call *c)
{
    uint64_t call = kept->call;
    return !c->u.change.is_resent || call == 0 || call == c->request.call;
}

static void keep_at(struct job *job, size_t i)
{
    struct frontend *f = job->call->frontend;
    struct takeover_held *kept = held_at(f, i);
    job->is_used = &f->caches.dropper.is_held_used[i];
    job->current_pages = f->config.current_pages ? &f->config.current_pages[i] : nullptr;
    if (kept->call == job->call->request.call)
        return;
    kept->call = 0;
    /* After the first stage, no page lacks the change. */
    for (size_t k = 0; job->current_pages && k < ARRAY_COUNT(job->current_pages->bits); k++)
        job->current_pages->bits[k] = job->stage > 1 ? UINT8_MAX : 0;
    kept->outcome = job->outcome;
    kept->call = job->call->request.call;
}

/* Call this before @job leaves the thread. The node forgets an outcome when its request completes,
 * so the next daemon would apply the resent request again. Without room, that is the smaller risk.
 */
static void hold(struct job *job)
{
    struct frontend *f = job->call->frontend;
    bool keeps = !job->is_held && job->call->op && f->config.held && f->kernel.can_repeat;
    job->is_held = true;
    for (size_t i = 0; keeps && i < HELD_MAX && !job->is_used; i++)
        if (may_replace(held_at(f, i), job->call) &&
            !atomic_exchange(&f->caches.dropper.is_held_used[i], true))
            keep_at(job, i);
}

const struct fs_outcome *held_outcome(const struct frontend *f, uint64_t call)
{
    for (size_t i = 0; f->config.held && i < HELD_MAX; i++)
        if (held_at(f, i)->call == call)
            return &held_at(f, i)->outcome;
    return nullptr;
}

/* ---- this host's pages ---- */

/* Older kernels write back a copy of a page, and a drop does not wait for a copy that was made
 * before it. Such a writeback must still receive the change, and must not be resent without it. */
static void drop_written(struct job *job)
{
    struct frontend *f = job->call->frontend;
    struct overlap *o = &job->call->overlap;
    if (job->from < job->to)
        drop_pages(f, job->ino, job->from, job->to);
    if (job->call->u.change.pages == CHANGE_WRITES_CACHED)
        return;
    if (f->kernel.copies_writeback && open_files_may_map(f->open_files, job->ino))
        f->caches.dropper.await_queue(f);
    while (!overlaps_on_dropped(&f->caches.overlaps, o) && !f->stopping)
        dropper_sleep(POLL_NS);
}

static void sleep_during_pause(struct job *)
{
    dropper_sleep(NS_PER_MS);
}

/* During a pause, the call is left to the next daemon. If the kernel cannot resend it, the pause
 * waits for the drop instead. */
static void drop_unless_paused(struct job *job)
{
    struct frontend *f = job->call->frontend;
    frontend_ref(f);           /* another thread can end the call immediately */
    f->caches.dropper.count++; /* delays a pause until the job is counted */
    if (f->kernel.can_repeat && !may_drop(f) && !f->stopping) {
        call_leave_open(job->call);
        job_drop(job, job->ino, sleep_during_pause, drop_unless_paused);
    } else {
        job_drop(job, job->ino, drop_written, continue_stages);
    }
    f->caches.dropper.count--;
    frontend_unref(f);
}

/* Sets the range whose pages lack the change. Returns true if the reply must wait for their drop.
 *
 * The kernel drops the range of a direct write before it sends the request, and unlocks the pages
 * of a cached one. A READ can then fill them with the old data. */
static bool plan_drop(struct job *job)
{
    const struct call *c = job->call;
    struct frontend *f = c->frontend;
    enum change_pages pages = c->u.change.pages;
    if (pages == CHANGE_ZEROES) { /* only a writeback could undo it */
        job->from = c->overlap.from;
        job->to = c->overlap.to;
        return pages_may_be_dirty(f->caches.pages, job->ino) &&
               open_files_may_map(f->open_files, job->ino);
    }
    bool lacks = pages == CHANGE_WRITES_CACHED
                     ? pages_on_cached_write(f->caches.pages, job->ino)
                     : pages == CHANGE_WRITES_DIRECT && pages_exist(f->caches.pages, job->ino);
    if (!lacks) /* another drop may have removed modified pages meanwhile */
        return c->u.change.met_pages && f->kernel.copies_writeback;
    job->from = job->outcome.offset;
    job->to = job->from + c->u.change.size;
    if (pages == CHANGE_WRITES_CACHED ? c->u.change.locks_no_page
                                      : pages_are_readable(f->caches.pages, job->ino))
        return true;
    /* If nobody can read the pages, all go, so that later writes find none. */
    const struct doubt all = {.to = UINT64_MAX}, written = {.from = job->from, .to = job->to};
    doubts_add(f->caches.doubts, job->ino, pages == CHANGE_WRITES_DIRECT ? all : written, 0);
    return false;
}

/* The outcome is kept before other requests depend on it, because the next daemon needs it for them
 * too. */
static bool drop_own_pages(struct job *job)
{
    struct call *c = job->call;
    struct overlap *o = &c->overlap;
    bool drops = plan_drop(job);
    if (drops)
        hold(job);
    if (o->kind != OVERLAP_NONE)
        resume_overlaps(overlaps_on_applied(&c->frontend->caches.overlaps, o,
                                            c->op == FS_WRITE ? job->outcome.offset : o->from,
                                            job->current_pages));
    if (drops)
        drop_unless_paused(job);
    return drops;
}

/* ---- the other hosts ---- */

/* Until its reply, such a call keeps a page locked, or makes the kernel discard all attributes. */
static bool pins(const struct call *c)
{
    return c->op == FS_FALLOCATE || c->op == FS_COPY || c->op == FS_SNAPSHOT_COPY ||
           (c->op == FS_WRITE && c->u.change.pages != CHANGE_WRITES_DIRECT) ||
           (c->op == FS_SETATTR && c->u.change.pages == CHANGE_TRUNCATES);
}

static void on_hosts(struct job *job);

static void await_slot(struct job *job, uint64_t slot)
{
    const struct call *c = job->call;
    enum exchange_question question = c->op ? c->u.change.question : EXCHANGE_DATA;
    job->hosts = (struct exchange_wait){question, job->ino, slot, .pins = pins(c)};
    job_await_hosts(job, on_hosts);
}

/* The previous daemon had applied this slot, which the store can lack after a crash. */
static uint64_t inherited_slot(const struct frontend_config *config)
{
    return config->resumes && config->kept_fallback ? config->kept_fallback->min_slot : 0;
}

static void on_barrier(struct request *request, int error, const struct fs_outcome *)
{
    struct job *job = container_of(request, struct job, request);
    const struct frontend_config *config = &job->call->frontend->config;
    if (error < 0)
        job_continue(job, continue_stages);
    else
        await_slot(job, MAX(store_applied(config->store), inherited_slot(config)));
}

/* A change that has not been applied yet gets its slot only if some host needs it. */
static void on_hosts(struct job *job)
{
    const struct frontend_backend *backend = &job->call->frontend->config.backend;
    if (!job->hosts.is_used) {
        continue_stages(job);
        return;
    }
    job->request = (struct request){.complete = on_barrier};
    backend->sync(backend->context, &job->request);
}

/* A CREATE can find a file that another host has just made. */
static bool truncates_existing(const struct job *job)
{
    const struct call *c = job->call;
    return c->op == FS_CREATE && (c->u.change.open_flags & O_TRUNC) &&
           job->outcome.attr.btime_ns != job->outcome.attr.ctime_ns;
}

static bool await_hosts(struct job *job)
{
    struct call *c = job->call;
    struct exchange *x = c->frontend->config.exchange;
    uint64_t generation = c->request.was_ahead ? c->request.passing.barrier.generation : 0;
    if (truncates_existing(job))
        c->u.change.question = EXCHANGE_DATA;
    const struct exchange_wait wait = {.question = c->u.change.question, .ino = job->ino};
    if (wait.question == EXCHANGE_NOTHING || c->u.change.pages == CHANGE_WRITES_BACK ||
        exchange_is_private(x, generation, job->ino) || exchange_is_clear(x, &wait, clock_now_ns()))
        return false;
    hold(job);
    call_leave_open(c);
    await_slot(job, c->u.change.is_resent ? 0 : c->request.result_slot);
    return true;
}

static void on_current(struct request *request, int, struct store_reader *)
{
    job_continue(container_of(request, struct job, request), continue_stages);
}

static void await_current(struct job *job)
{
    const struct frontend_backend *backend = &job->call->frontend->config.backend;
    job->request = (struct request){.run = on_current};
    backend->wait(backend->context, &job->request, WAIT_READ_INDEX);
}

/* Another host may have found the new file, and relied on its not being open here. In a claimed
 * directory it would first have recalled the claim. */
static bool await_opening(struct job *job)
{
    struct call *c = job->call;
    struct frontend *f = c->frontend;
    if (c->op != FS_CREATE)
        return false;
    open_files_on_created(f->open_files, c->request.call ^ f->calls_from, job->ino);
    job->hosts = (struct exchange_wait){.question = EXCHANGE_OPENING, .ino = job->ino};
    if (c->request.was_ahead || exchange_is_clear(f->config.exchange, &job->hosts, clock_now_ns()))
        return false;
    hold(job);
    call_leave_open(c);
    job_await_hosts(job, await_current);
    return true;
}

/* ---- this host's size and permissions ---- */

static bool has_forced_reply(const struct call *c)
{
    return c->op == FS_SETATTR || c->op == FS_LINK || c->op == FS_CREATE;
}

static bool is_write(const struct call *c)
{
    return c->u.change.pages == CHANGE_WRITES_DIRECT || c->u.change.pages == CHANGE_WRITES_CACHED;
}

/* The kernel learns neither where an append has gone, nor that a write has cleared setuid. Nor does
 * it learn the mode that an ACL sets, but it requests the attributes before it next uses that. */
static bool await_round(struct job *job)
{
    struct call *c = job->call;
    struct frontend *f = c->frontend;
    struct doubt doubt = {};
    if (c->op == FS_SET_ACL)
        doubts_add(f->caches.doubts, job->ino, (struct doubt){.has_old_rights = true}, 0);
    if (is_write(c) && job->outcome.offset != c->u.change.offset)
        doubt = (struct doubt){MIN(job->outcome.offset, c->u.change.offset), .to = UINT64_MAX};
    if (c->u.change.question == EXCHANGE_DATA && !has_forced_reply(c))
        doubt.has_old_rights = pages_lose_set_id(f->caches.pages, &job->outcome.attr);
    bool adds = doubt.to > 0 || doubt.has_old_rights;
    if (adds)
        doubts_add(f->caches.doubts, job->ino, doubt, 0);
    bool is_doubted = has_forced_reply(c) && open_files_is_open(f->open_files, job->ino) &&
                      doubts_find(f->caches.doubts, job->ino, nullptr);
    if (pins(c) || !(adds || is_doubted))
        return false;
    hold(job);
    return settle_holds(job, continue_stages);
}

/* The notification can wait for a page that waits for the truncation, but has raised the size by
 * then. */
static void outlast_raise(struct job *job)
{
    struct caches *caches = &job->call->frontend->caches;
    uint64_t until_ns = clock_now_ns() + DOUBTS_APPLY_NS;
    while (doubts_is_raising(caches->doubts, job->ino) &&
           (clock_now_ns() < until_ns || !pages_exist(caches->pages, job->ino)))
        dropper_sleep(POLL_NS);
}

/* A round that has read the size before this truncation must not raise the kernel's after it. */
static bool await_raise(struct job *job)
{
    const struct call *c = job->call;
    if (c->u.change.pages != CHANGE_TRUNCATES ||
        !doubts_is_raising(c->frontend->caches.doubts, job->ino))
        return false;
    hold(job);
    job_drop(job, key_of_truncation(job->ino), outlast_raise, continue_stages);
    return true;
}

/* The size to which the kernel raises its own when it gets the reply. */
static uint64_t end_of(const struct job *job)
{
    const struct call *c = job->call;
    if (is_write(c))
        return c->u.change.offset + c->u.change.size;
    if (c->op == FS_FALLOCATE)
        return c->u.change.allocated_end;
    bool is_copy = c->u.change.question == EXCHANGE_DATA && c->u.change.pages == CHANGE_KEEPS_PAGES;
    return is_copy && job->outcome.offset > 0 ? c->u.change.offset + job->outcome.offset : 0;
}

/* The thread that has an outcome may hold the write buffer's lock, so another one reads. */
static void read_again(struct job *job)
{
    const struct frontend_config *config = &job->call->frontend->config;
    struct fs_attr attr;
    uint64_t size = job->outcome.attr.size;
    if (look_read_attr(config->store, config->layer, job->ino, &attr, &job->slot) == 0)
        job->outcome.attr = attr;
    else
        job->slot = UINT64_MAX;
    /* The kernel removes truncated pages only beyond the size in the reply. A round raises it. */
    if (job->call->u.change.pages == CHANGE_TRUNCATES && job->outcome.attr.size > size &&
        pages_exist(job->call->frontend->caches.pages, job->ino)) {
        job->outcome.attr.size = size;
        job->is_outdated = true;
    }
    job->stage--;
    continue_stages(job);
}

/* The kernel applies the reply whatever it has learned meanwhile. Attributes are therefore brought
 * up to date, and a size beyond another host's truncation is lowered again afterwards. */
static bool make_current(struct job *job)
{
    struct call *c = job->call;
    struct frontend *f = c->frontend;
    const struct fs_attr *attr = &job->outcome.attr;
    struct forced_reply reply = {job->ino, c->caller, .until_ns = clock_now_ns() + DOUBTS_APPLY_NS};
    bool is_forced = has_forced_reply(c) && inode_refs_holds(f->config.inodes, job->ino);
    reply.ctime_ns = is_forced ? attr->ctime_ns : 0;
    reply.end = end_of(job);
    if (!has_forced_reply(c) && reply.end == 0)
        return false;
    if (is_forced || reply.end ? !doubts_on_forced(f->caches.doubts, reply, job->slot)
                               : doubts_is_overtaken(f->caches.doubts, job->ino, job->slot)) {
        hold(job);
        job_continue(job, read_again);
        return true;
    }
    c->u.change.is_forced = is_forced;
    if (is_forced)
        pages_on_attributes(f->caches.pages, attr);
    if (is_forced && (c->u.change.is_resent || job->is_outdated))
        doubts_add(f->caches.doubts, job->ino, DOUBT_ALL, 0);
    if (reply.end > attr->size)
        doubts_add(f->caches.doubts, job->ino, (struct doubt){.may_be_large = true}, 0);
    return false;
}

/* ---- the stages ---- */

/* Each returns true if it has passed the job on, and continue_stages() will be called. */
static bool (*const stages[])(struct job *job) = {drop_own_pages, await_hosts, await_opening,
                                                  await_round,    await_raise, make_current};

/* Only the first stage matters without a caller. */
static bool run_stages(struct job *job)
{
    while (job->stage < ARRAY_COUNT(stages) && (job->stage == 0 || job->call->is_claimable))
        if (stages[job->stage++](job))
            return true;
    return false;
}

static void continue_stages(struct job *job)
{
    if (!run_stages(job))
        job_finish(job);
}

/* Write-behind gives its inodes numbers in ascending order. A CREATE can also find an existing one,
 * which is older than the store. */
static void note_names(const struct call *c, const struct fs_attr *attr)
{
    const struct frontend_config *config = &c->frontend->config;
    bool makes = c->op == FS_MKDIR || c->op == FS_MKNOD || c->op == FS_SYMLINK ||
                 (c->op == FS_CREATE && attr->btime_ns > store_time_ns(config->store));
    if (c->request.was_ahead && makes)
        exchange_on_made(config->exchange, c->request.passing.barrier.generation, attr->ino);
    else if (!c->request.was_ahead && (c->op == FS_RENAME || c->op == FS_LINK))
        exchange_on_moved(config->exchange);
}

bool hold_change(struct call *c, const struct fs_outcome *outcome, resume_fn *resume)
{
    note_names(c, &outcome->attr);
    if (c->u.change.question == EXCHANGE_NOTHING && !has_forced_reply(c))
        return false;
    if (c->u.change.pages == CHANGE_WRITES_BACK)
        pages_on_written_back(c->frontend->caches.pages, c->u.change.ino);
    struct job *job = job_new(c, c->op == FS_CREATE ? outcome->attr.ino : c->u.change.ino, resume);
    job->outcome = *outcome;
    job->slot = MAX(MAX(c->request.result_slot, c->u.change.known_slot),
                    inherited_slot(&c->frontend->config));
    if (run_stages(job))
        return true;
    if (!job->is_held) {
        free(job);
        return false;
    }
    job_finish(job);
    return true;
}

bool hold_fsync(struct call *c, resume_fn *resume)
{
    const struct exchange_wait wait = {.question = EXCHANGE_DATA, .ino = c->u.read.ino};
    if (exchange_is_clear(c->frontend->config.exchange, &wait, clock_now_ns()))
        return false;
    struct job *job = job_new(c, wait.ino, resume);
    job->stage = ARRAY_COUNT(stages);
    call_leave_open(c);
    await_slot(job, 0);
    return true;
}
