/* Claims directories ahead of a program that walks a tree (fs/writebehind/tree_walk.h). */
#include "node/writebehind/writebehind_internal.h"

#include "base/clock.h"

void writebehind_follow_walk(struct writebehind *w, uint64_t dir, bool is_synchronous)
{
    if (dir == 0 || !atomic_load(&w->is_allowed) || w->is_removal_due)
        return;
    struct store_reader *reader;
    uint64_t now_ns = clock_now_ns();
    if (!tree_walk_on_change(&w->walk, dir, is_synchronous, now_ns) ||
        store_look(w->edges.store, &reader) < 0)
        return;
    struct claimer *c = &w->claimer;
    uint64_t dirs[CLAIMER_SPECULATIVE_MAX];
    uint64_t generation = claimer_has_generation(c) ? c->generation.number : 0;
    uint32_t count =
        tree_walk_plan(&w->walk, reader, generation, dirs, claimer_speculation_room(c, now_ns));
    store_look_end(reader);
    for (uint32_t i = 0; i < count; i++) {
        struct claimer_effects out = {.count = 0};
        claimer_speculate(c, dirs[i], now_ns, &out);
        writebehind_perform(w, &out);
    }
}
