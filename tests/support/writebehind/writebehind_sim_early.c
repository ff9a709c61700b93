/* The mount option `relaxed` on the simulated host (docs/internals/write-behind.md). Writes and
 * changes of attributes may return before their slots pass, and a skipped change counts as having a
 * slot. In addition to the checks of the other files:
 *
 *   - A late change names its caller's service, and never replaces what the other host has written.
 *   - It is refused only if it is overtaken or fenced, or if a lock may have ended with its mount.
 *   - A refusal is recorded before its FS_SKIP, and fails rename, and fsync in the same mount.
 * After a write, the later changes of that file are skipped too.
 *   - A read shows every change that has returned, and none that has neither returned nor passed.
 */
#include "tests/support/writebehind/writebehind_sim.h"

#include <errno.h>

#include "fs/store/records/state.h"
#include "fs/writebehind/refusals.h"

#define FOR_EACH_CALL(c)                                                                           \
    for (struct sim_call * (c) = sim.calls + 1; (c) <= sim.calls + sim.call_count; (c)++)

static int dir_of(uint64_t ino)
{
    return ino == sim.files[1];
}

static uint64_t handle_of(int dir)
{
    return 1 + sim.file_events[dir].reopened;
}

/* Only the writes of one service are joined. */
static uint16_t service_of(const struct sim_call *c)
{
    return (uint16_t)(1 + c->id / 8 % 100);
}

static bool is_skipped(const struct sim_call *c)
{
    return c->slot && c->is_skipped;
}

static bool has_returned(const struct sim_call *c)
{
    return c->ended && c->error == 0;
}

static bool has_returned_before(const struct sim_call *c, const struct sim_call *later)
{
    return has_returned(c) && c->ended < later->began;
}

/* ---- requests ---- */

static void on_executed(struct request *r, const struct touched *touched)
{
    struct sim_call *c = container_of(r, struct sim_call, request);
    const struct write_buffer_extent e = write_buffer_extent(writebehind_buffer(sim.writebehind));
    (void)touched;
    if (sim.is_dead)
        return;
    c->is_marked = r->early.role == EARLY_ALLOWED;
    c->executed_slot = sim.own.slot;
    c->queued_in = e.generation;
    sim.queue[(e.last + 1) % CLAIMER_QUEUE_MAX] = c->id;
}

void sim_early_prepare(struct sim_call *c)
{
    struct request *r = &c->request;
    r->precede = on_executed;
    if (c->kind == SIM_LINK || c->kind == SIM_RENAME)
        return;
    bool may_be_early = c->kind != SIM_DURABLE && c->kind != SIM_FSYNC && !c->is_resent;
    r->early = (struct request_early){.role = may_be_early ? EARLY_ALLOWED : EARLY_NEVER,
                                      .handle = handle_of(c->dir),
                                      .ino = sim.files[c->dir],
                                      .service = service_of(c)};
}

/* ---- refusals ---- */

struct refused_descriptors sim_early_on_refused(void *context, uint64_t ino)
{
    (void)context;
    if (!sim_dies())
        sim.file_events[dir_of(ino)].refused = ++sim.events;
    return (struct refused_descriptors){.last_handle = handle_of(dir_of(ino)),
                                        .has_writable = true};
}

bool sim_early_is_database(void *context, uint64_t ino)
{
    (void)context;
    (void)sim_dies();
    return dir_of(ino) == SIM_DATABASE_DIR;
}

void sim_early_reopen(int dir, bool acknowledges)
{
    struct refusals *refusals = writebehind_refusals(sim.writebehind);
    struct writebehind_view view;
    writebehind_view(sim.writebehind, &view);
    if (view.returned > 0 || !refusals_file_error(refusals, sim.files[dir]))
        return;
    refusals_on_file_closed(refusals, sim.files[dir]);
    sim.file_events[dir].reopened = ++sim.events;
    if (acknowledges && refusals_acknowledge(refusals, sim.files[dir], UINT64_MAX))
        sim.file_events[dir].acknowledged = sim.events;
}

/* A change that returned before @later began was skipped, and nobody has acknowledged that. */
static bool lacks_earlier_change(const struct sim_call *later)
{
    FOR_EACH_CALL(c)
    {
        if (later->kind == SIM_FSYNC && c->mount != later->mount)
            continue;
        if (c->dir == later->dir && is_skipped(c) && has_returned_before(c, later) &&
            c->began > sim.file_events[c->dir].acknowledged)
            return true;
    }
    return false;
}

/* ---- the reference ---- */

static bool is_overtaken(const struct sim_call *late)
{
    FOR_EACH_CALL(c)
    {
        if (late->kind != SIM_APPEND && !c->mount && c->dir == late->dir && c->kind != SIM_LINK &&
            c->slot > late->executed_slot && (c->kind != SIM_TOUCH || late->kind == SIM_TOUCH))
            return true;
    }
    return false;
}

static bool follows_skip(const struct sim_call *late)
{
    FOR_EACH_CALL(c)
    {
        if (c != late && c->dir == late->dir && c->queued_in == late->queued_in && is_skipped(c) &&
            c->kind != SIM_TOUCH)
            return true;
    }
    return false;
}

void sim_early_on_applied(struct sim_call *c, const struct fs_command *command)
{
    c->passed = ++sim.events;
    c->is_late = command->late.generation != 0;
    c->is_skipped = false;
    sim_check(c->kind != SIM_RENAME || !lacks_earlier_change(c),
              "a rename publishes a file that lacks a change");
    if (!c->is_late)
        return;
    sim_check(c->is_marked, "a change is late although it could not be early");
    sim_check(command->service == service_of(c), "a late change has a wrong service");
    sim_check(!is_overtaken(c), "a late change undoes the change of another host");
    sim_check(!follows_skip(c), "a late change follows a refused one");
    sim.seen.late++;
    sim.seen.late_after_mount += c->mount != sim.mount;
    sim.seen.moved_appends += has_returned(c) && c->returned != c->result;
    c->returned = c->result;
}

static bool is_fenced(void)
{
    const struct membership *m = &sim.reference.store->membership;
    return fences_refuse(&m->members[membership_seat(m, sim.node)].fences, SERVICE_ANY);
}

static void on_refused(struct sim_call *c, int error)
{
    sim.seen.recalls_by_late += error == ERESTART;
    if (error == EALREADY || error == ERESTART)
        return;
    sim_check(error == ESTALE ? is_overtaken(c) : error == EIO && is_fenced(),
              "a late change is refused without a cause");
    c->refusal = error;
}

static void on_skipped(struct sim_call *c)
{
    const struct sim_file *file = &sim.file_events[c->dir];
    bool is_abandoned = c->mount <= sim.unguarded_mount;
    sim_check(c->is_marked && c->slot == 0, "a wrong change is skipped");
    sim_check(c->refusal || is_abandoned || follows_skip(c), "a change is skipped without a cause");
    sim_check(file->refused > c->began, "a change is skipped before its refusal is recorded");
    sim_check(c->dir != SIM_DATABASE_DIR || c->kind == SIM_TOUCH || file->locks_broken > c->began,
              "a database keeps its locks although a write is skipped");
    sim.seen.overtaken += c->refusal == ESTALE;
    sim.seen.abandoned += !c->refusal && is_abandoned;
    sim.seen.skipped_behind += !c->refusal && !is_abandoned;
    c->slot = sim.reference.slot;
    c->passed = ++sim.events;
    c->is_late = c->is_skipped = true;
}

void sim_early_on_command(const struct fs_command *c, int error)
{
    if (c->late.generation) {
        on_refused(sim_call_of(c), error);
    } else if (c->op == FS_SKIP && error == 0) {
        on_skipped(&sim.calls[sim.queue[c->number % CLAIMER_QUEUE_MAX]]);
    } else if (c->op == FS_LOCK_BREAK) {
        sim_check(dir_of(c->ino) == SIM_DATABASE_DIR, "the locks of a plain file are broken");
        sim.file_events[SIM_DATABASE_DIR].locks_broken = ++sim.events;
    }
}

uint64_t sim_early_on_loss(uint64_t generation)
{
    uint64_t count = 0;
    FOR_EACH_CALL(c)
    {
        if (c->queued_in != generation || c->slot || !has_returned(c) || c->is_lost ||
            c->is_excused)
            continue;
        c->is_lost = true;
        count++;
    }
    return count;
}

/* ---- replies ---- */

bool sim_early_on_reply(struct sim_call *c, const struct fs_outcome *outcome)
{
    const struct sim_file *file = &sim.file_events[c->dir];
    if (outcome->error && c->kind != SIM_LINK) {
        sim_check(file->refused > file->acknowledged, "a call fails although nothing was refused");
        sim_check(c->slot == 0, "a call fails although its change was applied");
        sim.seen.failed_calls++;
        return true;
    }
    sim_check(c->kind != SIM_FSYNC || !lacks_earlier_change(c), "fsync hides a refusal");
    if (c->slot && c->is_late) { /* the daemon has died between the mark and the reply */
        sim_check(c->is_resent, "a change is late although it has not returned");
        sim.seen.resent_late++;
        return true;
    }
    if (c->slot || c->request.early.role != EARLY_ALLOWED)
        return false;
    sim_check(sim.has_lease || c->was_forgotten, "a change returns early without a lease");
    c->returned = outcome->offset;
    sim.seen.early_returns++;
    return true;
}

/* ---- reads ---- */

static bool is_due(const struct sim_call *c, const struct sim_call *read)
{
    if (c->dir != read->dir || is_skipped(c))
        return false;
    return (c->slot && c->passed < read->began) ||
           (c->mount == read->mount && has_returned_before(c, read));
}

static bool precedes(const struct sim_call *a, const struct sim_call *b)
{
    return a->slot ? !b->slot || a->passed < b->passed : has_returned_before(a, b);
}

/* The file shows @id, where changes of @kind replace each other. */
static void check_latest(const struct sim_call *read, enum sim_kind kind, uint64_t id)
{
    FOR_EACH_CALL(c)
    {
        if (c->kind == kind && c->id != id && is_due(c, read))
            sim_check(id && !precedes(&sim.calls[id], c), "a read shows a replaced value");
    }
}

static void check_visible(uint64_t id)
{
    const struct sim_call *c = &sim.calls[id];
    bool may_have_returned = c->is_marked && (c->ended || c->is_resent);
    sim_check(id == 0 || c->was_forgotten || (c->slot ? !c->is_skipped : may_have_returned),
              "a read shows a change that has neither returned nor passed");
    sim.seen.early_reads += id && !c->slot;
}

void sim_early_check_read(const struct sim_call *read, const struct sim_contents *found)
{
    uint64_t appends = 0;
    FOR_EACH_CALL(c)
    {
        appends += c->kind <= SIM_DURABLE && is_due(c, read);
    }
    sim_check(found->size >= 8 * (1 + appends), "a read lacks an append");
    check_latest(read, SIM_OVERWRITE, found->first_id);
    check_latest(read, SIM_TOUCH, found->atime_id);
    check_visible(found->first_id);
    check_visible(found->last_id);
    check_visible(found->atime_id);
}
