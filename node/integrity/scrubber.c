#include "node/integrity/scrubber.h"

#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/limits.h"
#include "base/wait.h"
#include "fs/store/maintenance/audit.h"
#include "fs/store/records/damage.h"
#include "node/integrity/scrub_position.h"
#include "node/integrity/scrub_schedule.h"

struct scrubber {
    struct store *store;
    const char *state_dir;
    bool has_resumed; /* the first pass began in a previous daemon */
    bool has_file;
    bool has_audited;
    uint32_t save_steps, unsaved_steps;
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t stopped;
    _Atomic bool stopping;
    struct scrub shown; /* under lock */
    uint64_t ended_ns;  /* of the last pass, by scrub_schedule_now_ns(); under lock */
    uint64_t ended_wall_ns;
};

/* Wait; false: it is to stop. */
static bool rest(struct scrubber *s, uint64_t ns)
{
    struct timespec until = wait_deadline(ns);
    pthread_mutex_lock(&s->lock);
    int rc = 0;
    while (!s->stopping && rc == 0)
        rc = wait_until(&s->stopped, &s->lock, &until);
    bool goes_on = !s->stopping;
    pthread_mutex_unlock(&s->lock);
    return goes_on;
}

/* The position does not pass a corrupt record, so that the next daemon finds it again. A failure
 * only makes the next daemon repeat some work. */
static void save(struct scrubber *s, const struct scrub *scrub)
{
    struct store_damage damage;
    if (s->unsaved_steps > 0 && !store_damage(s->store, &damage))
        s->has_file |= scrub_position_save(s->state_dir, scrub) == 0;
    s->unsaved_steps = 0;
}

static void record_step(struct scrubber *s, const struct scrub *scrub, bool is_end)
{
    s->unsaved_steps = is_end ? 0 : s->unsaved_steps + 1;
    if (is_end && s->has_file)
        s->has_file = scrub_position_remove(s->state_dir) < 0;
    if (s->unsaved_steps >= s->save_steps)
        save(s, scrub);
}

/* One success is enough: from then on, the checksums of the pages reveal every lost write. */
static void audit_once(struct scrubber *s)
{
    if (!s->has_audited && !store_is_unsound(s->store))
        s->has_audited = store_audit(s->store, &s->stopping) == 0;
}

static bool step(struct scrubber *s, struct store_reader *reader, struct scrub *scrub)
{
    if (store_read_begin(reader))
        return false; /* there is nothing to check: later */
    bool is_end = store_scrub(reader, scrub, SCRUB_STEP_BYTES);
    store_read_end(reader);
    record_step(s, scrub, is_end);
    if (is_end)
        audit_once(s);
    uint64_t now_ns = scrub_schedule_now_ns();
    pthread_mutex_lock(&s->lock);
    s->shown = *scrub;
    if (is_end) {
        s->ended_ns = now_ns;
        s->ended_wall_ns = clock_wall_ns();
    }
    pthread_mutex_unlock(&s->lock);
    return is_end;
}

/* bench/large cannot wait for hours, so it names a file whose existence removes the pauses. */
static uint64_t step_pause_ns(void)
{
    const char *path = getenv("PAXFS_TEST_FAST_SCRUB");
    return path && access(path, F_OK) == 0 ? 0 : SCRUB_STEP_NS;
}

/* False: the scrubber is to stop. */
static bool rest_until(struct scrubber *s, uint64_t due_ns)
{
    for (uint64_t ns; (ns = scrub_schedule_sleep_ns(due_ns)) > 0;)
        if (!rest(s, ns))
            return false;
    return true;
}

/* An audit that was cancelled, or omitted during a repair, must not wait for a week. */
static void await_next_pass(struct scrubber *s, uint64_t began_ns)
{
    uint64_t due_ns = scrub_schedule_next_ns(began_ns, s->ended_ns, scrubber_has_read_all(s));
    uint64_t pause_ns = SCRUB_PAUSE_NS, retry_ns = s->ended_ns + pause_ns;
    while (!s->has_audited && retry_ns < due_ns && rest_until(s, retry_ns)) {
        audit_once(s);
        pause_ns *= 2; /* heavy writing can cancel every attempt */
        retry_ns = scrub_schedule_now_ns() + pause_ns;
    }
    (void)rest_until(s, due_ns);
}

static void *scrubber_main(void *argument)
{
    struct scrubber *s = argument;
    struct scrub scrub = s->shown;
    struct store_reader *reader = NULL;
    uint64_t began_ns = scrub_schedule_now_ns();
    for (uint64_t pause_ns = SCRUB_STEP_NS; rest(s, pause_ns); pause_ns = step_pause_ns()) {
        bool is_ready = reader || store_reader_new(s->store, &reader) == 0;
        if (is_ready && step(s, reader, &scrub)) {
            await_next_pass(s, began_ns);
            began_ns = scrub_schedule_now_ns();
        }
    }
    save(s, &scrub);
    store_reader_free(reader);
    return NULL;
}

struct scrubber *scrubber_start(struct store *store, const char *state_dir, uint32_t save_steps)
{
    struct scrubber *s = calloc(1, sizeof *s);
    if (!s)
        return NULL;
    s->store = store;
    s->state_dir = state_dir;
    s->save_steps = save_steps;
    s->has_file = s->has_resumed = scrub_position_load(state_dir, &s->shown);
    wait_init(&s->stopped);
    pthread_mutex_init(&s->lock, NULL);
    if (pthread_create(&s->thread, NULL, scrubber_main, s)) {
        free(s);
        return NULL;
    }
    pthread_setname_np(s->thread, "scrub");
    return s;
}

void scrubber_view(struct scrubber *s, struct scrub *view)
{
    *view = (struct scrub){0};
    if (!s)
        return;
    pthread_mutex_lock(&s->lock);
    *view = s->shown;
    pthread_mutex_unlock(&s->lock);
}

bool scrubber_last_end(struct scrubber *s, uint64_t *time_s, uint64_t *age_s)
{
    if (!s)
        return false;
    pthread_mutex_lock(&s->lock);
    uint64_t ended_ns = s->ended_ns;
    *time_s = s->ended_wall_ns / NS_PER_S;
    pthread_mutex_unlock(&s->lock);
    *age_s = (scrub_schedule_now_ns() - ended_ns) / NS_PER_S;
    return ended_ns > 0;
}

bool scrubber_has_read_all(struct scrubber *s)
{
    struct scrub view;
    scrubber_view(s, &view);
    return s && view.passes > (s->has_resumed ? 1 : 0);
}

void scrubber_stop(struct scrubber *s)
{
    if (!s)
        return;
    pthread_mutex_lock(&s->lock);
    s->stopping = true;
    pthread_mutex_unlock(&s->lock);
    pthread_cond_signal(&s->stopped);
    pthread_join(s->thread, NULL);
    pthread_cond_destroy(&s->stopped);
    pthread_mutex_destroy(&s->lock);
    free(s);
}
