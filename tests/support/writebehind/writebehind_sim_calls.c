/* The calls of the simulated host, and the checks of their replies against the reference. */
#include "tests/support/writebehind/writebehind_sim.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "fs/fuse/look.h"
#include "fs/store/claims.h"
#include "fs/store/reader.h"
#include "tests/support/fetched_span.h"

enum { CALLS_PER_NAME = 8, COMMAND_ROOM = 128 };

static bool is_stopped(void)
{
    return writebehind_is_stopped(sim.writebehind);
}

static bool has_succeeded(const struct sim_call *c)
{
    return c->ended && c->error == 0 && c->kind <= SIM_LINK;
}

/* A change that was forgotten may have been confirmed, and may then be visible although the
 * reference lacks it. */
static bool is_in_doubt(const struct sim_call *reader)
{
    for (uint64_t id = 1; id <= sim.call_count; id++) {
        const struct sim_call *c = &sim.calls[id];
        if (c->was_forgotten && c->dir == reader->dir && c->id + 64 > reader->id)
            return true;
    }
    return false;
}

/* Every change of the mount that returned before @later began is in a slot up to @slot. */
static bool has_earlier_changes(const struct sim_call *later, uint64_t slot)
{
    for (uint64_t id = 1; id < later->id; id++) {
        const struct sim_call *c = &sim.calls[id];
        if (c->mount == later->mount && has_succeeded(c) && c->ended < later->began &&
            (c->slot == 0 || c->slot > slot))
            return false;
    }
    return true;
}

/* ---- the reference ---- */

static uint64_t size_in_reference(const struct sim_call *c)
{
    return store_fixture_attr(&sim.reference, sim.files[c->dir]).size;
}

static uint64_t link_in_reference(const struct sim_call *c)
{
    char path[32];
    snprintf(path, sizeof path, "%s/%s", c->dir ? "b" : "a", c->name);
    return store_fixture_find(&sim.reference, path);
}

static uint64_t id_in(const struct fs_command *c)
{
    char text[9] = "";
    memcpy(text, c->data, 8);
    return strtoull(text, NULL, 10);
}

struct sim_call *sim_call_of(const struct fs_command *c)
{
    return &sim.calls[c->data_size ? id_in(c) : c->uid];
}

/* Further appends may have shared its slot. */
static uint64_t offset_in_reference(const struct sim_call *c)
{
    static uint8_t bytes[SIM_CALLS_MAX * SIM_ID_SIZE];
    uint64_t end = store_fixture_read(&sim.reference, sim.files[c->dir], bytes, sizeof bytes);
    while (end > 0 && id_in(&(struct fs_command){.data = bytes + end - SIM_ID_SIZE}) != c->id)
        end -= SIM_ID_SIZE;
    sim_check(end > 0, "a file lacks an append that was applied");
    return end - SIM_ID_SIZE;
}

static uint64_t result_in_reference(const struct sim_call *c)
{
    if (c->kind == SIM_LINK)
        return link_in_reference(c);
    return c->kind <= SIM_DURABLE ? offset_in_reference(c) : 0;
}

void sim_calls_on_applied(const struct fs_command *command, uint64_t generation)
{
    if (sim_streams_on_applied(command))
        return;
    struct sim_call *c = sim_call_of(command);
    sim_streams_check(c->streamed);
    sim_check(c->slot == 0, "a change is applied twice");
    sim_check(!c->is_lost, "a change is applied although it was reported lost");
    sim_check(!c->ended || c->error == 0 || c->error == ENOTCONN || c->was_forgotten,
              "a change is applied although its call failed");
    sim_check(!c->mount || has_earlier_changes(c, UINT64_MAX), "a change is applied over a gap");
    c->slot = sim.reference.slot;
    c->generation = generation;
    c->result = result_in_reference(c);
    if (sim_is_relaxed)
        sim_early_on_applied(c, command);
    sim_check(!has_succeeded(c) || c->result == c->returned,
              "a change is applied with a different result than it returned");
    sim.seen.buffered += generation != 0;
}

void sim_calls_on_loss(void *context, uint64_t generation, uint64_t changes)
{
    uint64_t forgotten = 0, returned = 0;
    (void)context;
    sim.is_buffer_full = false; /* otherwise the daemon would abort, and leave it to the next one */
    if (sim_dies())
        return;
    for (uint64_t id = 1; id <= sim.call_count; id++) {
        struct sim_call *c = &sim.calls[id];
        if (c->generation != generation || c->slot != 0)
            continue;
        forgotten++;
        returned += has_succeeded(c);
        c->is_lost |= has_succeeded(c);
    }
    if (sim_is_relaxed) {
        uint64_t early = sim_early_on_loss(generation);
        returned += early;
        forgotten += sim.drops_early ? early : 0;
    }
    sim_check(forgotten > 0, "a loss is recorded although no slot was forgotten");
    sim_check(changes >= returned, "the recorded loss is too small");
    sim.seen.losses++;
}

/* ---- replies ---- */

static void end(struct sim_call *c, int error)
{
    sim_check(!c->ended, "a call ends twice");
    sim_check(error != EIO || is_stopped(), "a call fails although the mount is not stopped");
    sim_check(error || !c->began_stopped, "a call succeeds on a stopped mount");
    sim_check(error != ECANCELED || c->is_cancelled, "a call is cancelled without a cause");
    c->error = error;
    c->ended = ++sim.events;
    while (sim.first_open <= sim.call_count &&
           (sim.calls[sim.first_open].ended || !sim.calls[sim.first_open].mount))
        sim.first_open++;
}

static void check_change(struct sim_call *c, const struct fs_outcome *outcome)
{
    if (outcome->error) {
        sim_check(outcome->error == EEXIST && c->slot == 0, "a change returns a wrong error");
        sim_check(link_in_reference(c) || is_in_doubt(c), "an error shows an unconfirmed change");
        sim.seen.errors += c->request.was_ahead;
        return;
    }
    c->returned = c->kind == SIM_LINK ? outcome->attr.ino : outcome->offset;
    sim_check(c->slot || c->was_forgotten, "a change returns before its slot has passed");
    sim_check(c->returned == c->result,
              "a change returns a different result than it had when applied");
    sim_check(c->kind != SIM_DURABLE || c->slot <= sim.decided,
              "O_SYNC returns before the decision");
    sim.seen.early += c->slot > sim.decided;
}

static void on_complete(struct request *r, int error, const struct fs_outcome *outcome)
{
    struct sim_call *c = container_of(r, struct sim_call, request);
    free(request_bytes_take(r));
    if (sim_dies())
        return;
    if (error == 0 && sim_is_relaxed && sim_early_on_reply(c, outcome)) {
        end(c, outcome->error);
        return;
    }
    if (error == 0)
        sim_streams_check(c->streamed);
    sim.seen.early_syncs +=
        error == 0 && c->kind == SIM_FSYNC && !has_earlier_changes(c, sim.own.slot);
    if (error == 0 && c->kind == SIM_FSYNC)
        sim_check(has_earlier_changes(c, sim.decided), "fsync returns before the decision");
    else if (error == 0)
        check_change(c, outcome);
    else
        sim_check(c->slot == 0, "a call fails although its change was applied");
    end(c, error ? -error : outcome->error);
}

/* ---- reads ---- */

static void on_read_again(struct request *r, int error, struct store_reader *reader)
{
    (void)error, (void)reader;
    sim_await_turn();
    atomic_store(&container_of(r, struct sim_call, request)->is_held, false);
}

static uint64_t id_before(struct store_reader *reader, const struct sim_call *c, uint64_t size)
{
    struct iovec iov[STORE_IOV_MAX];
    int count = STORE_IOV_MAX;
    if (size == 0 || store_read(reader, sim.files[c->dir], size - 8, 8, iov, &count, NULL) != 8)
        return 0;
    return id_in(&(struct fs_command){.data = iov[0].iov_base});
}

/* The same on a light member. Returns false if the reference has overwritten the missing chunk. */
static bool cached_id_before(struct store_reader *reader, uint64_t ino, uint64_t size, uint64_t *id)
{
    struct cached_read got;
    int rc = store_read_cached(reader, ino, size - 8, 8, &got);
    if (rc == -EREMOTE) {
        fetched_span_enter(fetched_span_read(&sim.reference, got.spans.missing), sim.cache);
        rc = store_read_cached(reader, ino, size - 8, 8, &got);
    }
    if (rc == -EREMOTE)
        return false;
    sim_check(rc == 0 && got.size == 8, "a read through the cache fails");
    *id = id_in(&(struct fs_command){.data = got.bytes});
    free(got.bytes);
    return true;
}

static void check_read(const struct sim_call *c, uint64_t size, uint64_t id)
{
    const struct sim_call *writer = &sim.calls[id];
    sim_check(size == 0 || writer->was_forgotten || (writer->slot && writer->result == size - 8),
              "a read shows an unconfirmed change");
    sim_check(size >= c->size_before || is_in_doubt(c), "a read is stale");
}

static bool read_first_id(struct store_reader *reader, const struct sim_call *c, uint64_t *id)
{
    *id = sim.cache ? 0 : id_before(reader, c, 8);
    return !sim.cache || cached_id_before(reader, sim.files[c->dir], 8, id);
}

/* As fs/fuse/read_op.c, except that a read without a lease only tries again later. */
static void read_from(struct sim_call *c, struct look *look)
{
    const struct read_set set = {.inos = {sim.files[c->dir]}, .has_them = true};
    struct fs_attr attr;
    struct claimed by;
    int rc = store_getattr(look->both, set.inos[0], &attr);
    ASSERT(rc == 0);
    uint64_t id = sim.cache ? 0 : id_before(look->both, c, attr.size);
    if (sim.cache && attr.size > 0 && !cached_id_before(look->both, attr.ino, attr.size, &id))
        return;
    struct sim_contents found = {.size = attr.size, .last_id = id, .atime_id = attr.atime_ns};
    if (sim_is_relaxed && !read_first_id(look->both, c, &found.first_id))
        return;
    if (reads_is_claimed(sim_reads(), look->both, &set, &by) ||
        reads_verdict(sim_reads(), look->store, &set) != PENDING_CLEAR)
        return;
    if (write_buffer_read_is_unconfirmed(look->both)) {
        atomic_store(&c->is_held, true);
        c->request = (struct request){.run = on_read_again};
        reads_enqueue(sim_reads(), &c->request, WAIT_CONFIRMATION);
        sim.seen.held_reads++;
        return;
    }
    if (!sim_is_relaxed)
        check_read(c, attr.size, id);
    else if (!is_in_doubt(c))
        sim_early_check_read(c, &found);
    end(c, 0);
}

static void try_read(struct sim_call *c)
{
    struct look look;
    if (sim.is_dead || atomic_load(&c->is_held))
        return;
    if (is_stopped()) {
        end(c, EIO);
        return;
    }
    if (!reads_may_begin(sim_reads()))
        return;
    int rc = look_init(&look, sim.own.store, writebehind_buffer(sim.writebehind));
    ASSERT(rc == 0);
    if (look_begin(&look) == 0) {
        read_from(c, &look);
        look_end(&look);
    }
    look_deinit(&look);
}

/* ---- fetches ---- */

void sim_calls_on_fetch(void *context, struct request *r)
{
    struct sim_call *c = container_of(r, struct sim_call, request);
    (void)context;
    sim_check(!c->is_fetching && r->fetch.purpose == FETCH_FOR_WRITE, "a fetch is wrong");
    c->is_fetching = true;
    sim.seen.fetches++;
}

void sim_end_fetch(struct sim_call *c, enum sim_fetch result)
{
    if (!c->is_fetching)
        return;
    if (result == SIM_FETCH_CACHED)
        fetched_span_enter(fetched_span_read(&sim.reference, c->request.fetch.span), sim.cache);
    c->is_fetching = false;
    c->request.fetch.error = result == SIM_FETCH_FAILED ? -EIO : 0;
    writebehind_on_fetched(sim.writebehind, &c->request);
}

/* ---- requests ---- */

static struct fs_command command_of(const struct sim_call *c)
{
    static char text[24];
    snprintf(text, sizeof text, "%08" PRIu64, c->id);
    struct fs_command command = {.data = text, .data_size = 8};
    if (c->kind == SIM_LINK) {
        command.op = FS_SYMLINK;
        command.parent = sim.dirs[c->dir];
        command.name = c->name;
        command.name_size = (uint32_t)strlen(c->name);
    } else if (c->kind == SIM_TOUCH) {
        command = (struct fs_command){.op = FS_SETATTR, .uid = (uint32_t)c->id};
        command.ino = sim.files[c->dir];
        command.set = FS_SET_ATIME;
        command.atime_ns = c->id;
    } else if (c->kind == SIM_RENAME) {
        command = (struct fs_command){.op = FS_RENAME, .uid = (uint32_t)c->id};
        command.parent = command.new_parent = sim_claims_files ? FS_ROOT_INO : sim.dirs[c->dir];
        command.name = command.new_name = c->dir ? "g" : "f";
        command.name_size = command.new_name_size = 1;
    } else {
        command.op = FS_WRITE;
        command.ino = sim.files[c->dir];
        command.offset = c->offset;
        command.flags = c->kind == SIM_OVERWRITE ? 0 : FS_WRITE_APPEND;
    }
    return command;
}

static void submit(struct sim_call *c)
{
    if (c->kind == SIM_READ) {
        try_read(c);
        return;
    }
    sim_end_fetch(c, SIM_FETCH_CACHED);
    if (c->is_submitted)
        return;
    c->is_submitted = true;
    struct request *r = &c->request;
    *r = (struct request){.complete = on_complete, .is_durable = c->kind == SIM_DURABLE};
    r->synced_ino = sim.files[c->dir];
    if (c->kind != SIM_FSYNC) {
        const struct fs_command command = command_of(c);
        r->call = c->id;
        r->patient = true;
        r->bytes = malloc(COMMAND_ROOM);
        r->size = (uint32_t)fs_command_encode(&command, r->bytes, COMMAND_ROOM);
    }
    if (sim_is_relaxed)
        sim_early_prepare(c);
    writebehind_submit(sim.writebehind, r);
}

static struct sim_call *new_call(enum sim_kind kind, int dir)
{
    ASSERT(sim.call_count + 1 < SIM_CALLS_MAX);
    struct sim_call *c = &sim.calls[++sim.call_count];
    *c = (struct sim_call){.id = sim.call_count, .kind = kind, .dir = dir, .began = ++sim.events};
    snprintf(c->name, sizeof c->name, "%" PRIu64, c->id / CALLS_PER_NAME);
    return c;
}

struct sim_call *sim_call(enum sim_kind kind, int dir)
{
    struct sim_call *c = new_call(kind, dir);
    c->mount = sim.mount;
    c->began_stopped = is_stopped();
    c->size_before = size_in_reference(c);
    if (kind <= SIM_DURABLE) {
        c->offset = sim.appended[dir];
        sim.appended[dir] += SIM_ID_SIZE;
    }
    sim_streams_note(c->streamed);
    submit(c);
    return c;
}

/* Returns the open generation in which the other host has claimed @ino, or NULL. */
static const struct host_term *claim_of_other(uint64_t ino)
{
    struct store_reader *reader = sim.reference.reader;
    struct claim_place place;
    const struct host_term *t = claims_find_host(sim.reference.store->claims, SIM_OTHER);
    if (!t)
        return NULL;
    int rc = store_read_begin(reader);
    if (rc == 0)
        rc = claims_place(reader->s, reader->txn, ino, &place);
    ASSERT(rc == 0);
    store_read_end(reader);
    return place.term == t->number ? t : NULL;
}

void sim_call_other(enum sim_kind kind, int dir)
{
    uint8_t change[COMMAND_ROOM];
    struct fs_command command = command_of(new_call(kind, dir));
    const struct host_term *t = kind == SIM_LINK ? NULL : claim_of_other(sim.files[dir]);
    if (t) {
        uint64_t time_ns = store_fixture_time(sim.proposed);
        size_t size = fs_ahead_encode(change, sizeof change, time_ns, &command);
        command = (struct fs_command){.op = FS_AHEAD, .term = t->number, .number = t->ahead + 1};
        command.data = change;
        command.data_size = (uint32_t)size;
    }
    sim_propose_other(&command);
}

static bool is_open(const struct sim_call *c)
{
    return c->mount && !c->ended;
}

void sim_cancel(struct sim_call *c)
{
    /* An inherited command may be applied even though the resent request is cancelled. */
    if (!is_open(c) || !c->is_submitted || sim_is_inherited(c))
        return;
    c->is_cancelled = true;
    writebehind_cancel(sim.writebehind, &c->request);
}

void sim_resend(void)
{
    for (uint64_t id = sim.first_open; id <= sim.call_count; id++)
        if (is_open(&sim.calls[id]))
            submit(&sim.calls[id]);
    sim_streams_resend();
    sim_on_resent();
}

uint32_t sim_open_calls(void)
{
    uint32_t count = 0;
    for (uint64_t id = sim.first_open; id <= sim.call_count; id++)
        count += is_open(&sim.calls[id]);
    return count;
}

void sim_remount(void)
{
    if (!is_stopped() || sim_open_calls() > 0)
        return;
    writebehind_on_mount(sim.writebehind);
    sim.mount++;
}

void sim_calls_on_restart(enum sim_restart how)
{
    for (uint64_t id = 1; id <= sim.call_count; id++) {
        struct sim_call *c = &sim.calls[id];
        /* After a power cut, no memory is left from which to detect a loss. */
        c->is_excused |= how == SIM_POWER_CUT;
        if (!is_open(c))
            continue;
        free(request_bytes_take(&c->request));
        sim.seen.resent += c->is_submitted && how == SIM_KILL;
        c->is_resent |= c->is_submitted;
        c->is_submitted = c->is_fetching = false;
        if (how != SIM_KILL)
            end(c, ENOTCONN);
    }
}

void sim_calls_check_end(void)
{
    for (uint64_t id = 1; id <= sim.call_count; id++) {
        const struct sim_call *c = &sim.calls[id];
        sim_check(!is_open(c), "a call never ends");
        sim_check(!has_succeeded(c) || c->slot || c->is_lost || c->is_excused,
                  "a returned change is missing, and no loss is recorded");
    }
}
