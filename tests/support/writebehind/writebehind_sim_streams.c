/* The streams of the simulated host. Each writes one byte per call, which is its offset. */
#include "tests/support/writebehind/writebehind_sim.h"

#include <stdlib.h>

#include "base/assert.h"

void sim_streams_on_stopped(void)
{
    for (struct sim_stream *s = sim.streams; s < sim.streams + SIM_STREAMS; s++) {
        free(request_bytes_take(&s->request));
        s->is_resent = s->is_busy;
    }
}

bool sim_streams_on_applied(const struct fs_command *c)
{
    for (struct sim_stream *s = sim.streams; s < sim.streams + SIM_STREAMS; s++) {
        if (c->op != FS_WRITE || c->ino != s->ino)
            continue;
        sim_check(c->offset >= s->passed, "buffered data is applied twice");
        sim_check(c->offset == s->passed, "buffered data leaves a hole");
        sim_check(*(const uint8_t *)c->data == (uint8_t)s->passed++, "buffered data is wrong");
        sim.seen.late_streamed += c->late.generation != 0;
        return true;
    }
    return false;
}

void sim_streams_on_yield(void)
{
    for (const struct sim_stream *s = sim.streams; s < sim.streams + SIM_STREAMS; s++)
        sim_check(s->passed >= s->returned, "a yield precedes a returned write");
}

void sim_streams_note(uint64_t sizes[SIM_STREAMS])
{
    for (size_t i = 0; i < SIM_STREAMS; i++)
        sizes[i] = sim.streams[i].returned;
}

void sim_streams_check(const uint64_t sizes[SIM_STREAMS])
{
    for (size_t i = 0; i < SIM_STREAMS; i++)
        sim_check(sim.streams[i].passed >= sizes[i], "a call overtakes a buffered write");
}

static void on_complete(struct request *r, int error, const struct fs_outcome *outcome)
{
    struct sim_stream *s = container_of(r, struct sim_stream, request);
    free(request_bytes_take(r));
    if (sim_dies())
        return;
    s->error = error ? -error : outcome->error;
    s->is_busy = false;
    s->returned += !s->closes && !s->error;
    if (s->closes && !s->error)
        sim_streams_check(s->earlier);
}

static void submit(struct sim_stream *s, enum early_role role)
{
    uint8_t byte = (uint8_t)s->returned;
    const struct fs_command c = {
        .op = FS_WRITE, .ino = s->ino, .offset = s->returned, .data = &byte, .data_size = 1};
    s->request = (struct request){.complete = on_complete, .patient = true};
    s->request.early = (struct request_early){
        .role = s->closes ? EARLY_CLOSE : role, .is_buffered = true, .handle = 1, .ino = s->ino};
    if (!s->closes) {
        s->request.call = s->call;
        int rc = request_encode(&s->request, &c);
        ASSERT(rc == 0);
    }
    writebehind_submit(sim.writebehind, &s->request);
}

struct sim_stream *sim_stream_call(size_t index, bool closes)
{
    struct sim_stream *s = &sim.streams[index];
    if (s->is_busy)
        return s;
    s->is_busy = true;
    s->closes = closes;
    s->call = 2 * (SIM_CALLS_MAX + ++sim.events);
    sim_streams_note(s->earlier);
    submit(s, EARLY_ALLOWED);
    return s;
}

void sim_streams_resend(void)
{
    for (struct sim_stream *s = sim.streams; s < sim.streams + SIM_STREAMS; s++) {
        if (!s->is_resent)
            continue;
        s->is_resent = false;
        submit(s, EARLY_NEVER);
    }
}
