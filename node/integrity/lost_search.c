#include "node/integrity/lost_search.h"

#include <stdlib.h>

#include "base/clock.h"
#include "fs/store/records/damage.h"

#define PAUSE_NS (500 * NS_PER_MS)

enum { PAUSE_FACTOR = 20 }; /* searches take at most this part of the time */

static void *search_main(void *context)
{
    struct lost_search *s = context;
    s->result = damaged_files_find(s->store, &s->is_cancelled, s->finding);
    atomic_store(&s->has_ended, true);
    return nullptr;
}

static void begin(struct lost_search *s)
{
    s->began_ns = clock_now_ns();
    s->next_ns = s->began_ns + PAUSE_NS;
    atomic_store(&s->has_ended, false);
    s->finding = malloc(sizeof *s->finding);
    if (s->finding && pthread_create(&s->thread, nullptr, search_main, s) == 0) {
        (void)pthread_setname_np(s->thread, "lost-files");
        return;
    }
    free(s->finding);
    s->finding = nullptr;
}

static void join(struct lost_search *s)
{
    pthread_join(s->thread, nullptr);
    free(s->files);
    s->files = s->finding;
    s->finding = nullptr;
    s->next_ns += PAUSE_FACTOR * (clock_now_ns() - s->began_ns);
}

void lost_search_tick(struct lost_search *s, struct store *store)
{
    s->store = store;
    bool has_lost = lost_set_totals(damage_lost_chunks(store)).count > 0;
    if (s->finding && atomic_load(&s->has_ended)) {
        join(s);
        s->is_settled &= s->result == 0;
    }
    if (has_lost)
        s->is_settled = false;
    if (s->is_settled || s->finding || clock_now_ns() < s->next_ns)
        return;
    s->is_settled = !has_lost;
    begin(s);
}

void lost_search_stop(struct lost_search *s)
{
    atomic_store(&s->is_cancelled, true);
    if (s->finding)
        join(s);
    free(s->files);
    s->files = nullptr;
}
