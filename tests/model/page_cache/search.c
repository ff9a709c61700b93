/* A depth-first search, repeated with one more event each time. States are compared by hash. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/assert.h"
#include "tests/model/page_cache/model_internal.h"
#include "tests/support/random/reached.h"

const struct scenario *scenario;

/* The moves below EVENTS begin that event. */
enum {
    MOVE_THREAD = EVENTS,
    MOVE_SPLIT = MOVE_THREAD + THREADS,
    MOVE_FILL = MOVE_SPLIT + THREADS,
    MOVE_STORE = MOVE_FILL + PAGES,
    MOVE_DROPPER,
    MOVE_SWEEP,
    MOVES,
};
enum { STEPS_MAX = 400 };

static const char *const names[] = {"",
                                    "read page 0",
                                    "read page 1",
                                    "SEEK_END",
                                    "fstat",
                                    "reopen",
                                    "stat, reopen",
                                    "lock",
                                    "load",
                                    "store",
                                    "own append",
                                    "own pwrite",
                                    "own truncate",
                                    "own chmod",
                                    "overwrite",
                                    "overwrite, utimes",
                                    "append",
                                    "truncate",
                                    "chmod",
                                    "install longer",
                                    "install shorter",
                                    "install overwritten",
                                    "takeover",
                                    "lose record",
                                    "thread 0",
                                    "thread 1",
                                    "thread 0",
                                    "thread 1",
                                    "READ 0",
                                    "READ 1",
                                    "store thread",
                                    "dropper",
                                    "sweep"};
static_assert(sizeof names / sizeof *names == MOVES, "one name for each move");

struct frame {
    struct world world;
    const char *what; /* the step that led here */
    unsigned move;    /* the last one that was tried from here */
    unsigned events_left;
};

/* ---- visited states ---- */

#define EVENTS_MASK UINT64_C(15) /* these bits of an entry hold the most events that were left */

struct visited {
    uint64_t *entries;
    size_t room, count;
};

static uint64_t *entry_of(const struct visited *v, uint64_t hash)
{
    size_t i = (hash >> 4) & (v->room - 1);
    while (v->entries[i] && (v->entries[i] ^ hash) > EVENTS_MASK)
        i = (i + 1) & (v->room - 1);
    return &v->entries[i];
}

static void grow(struct visited *v)
{
    const struct visited old = *v;
    v->room = old.room ? 2 * old.room : 1024;
    v->entries = calloc(v->room, sizeof *v->entries);
    ASSERT(v->entries);
    for (size_t i = 0; i < old.room; i++)
        if (old.entries[i])
            *entry_of(v, old.entries[i]) = old.entries[i];
    free(old.entries);
}

static bool is_new(struct visited *v, const struct frame *f)
{
    if (v->count >= v->room / 4 * 3)
        grow(v);
    uint64_t hash = (XXH3_64bits(&f->world, sizeof f->world) & ~EVENTS_MASK) | f->events_left;
    uint64_t *entry = entry_of(v, hash);
    if (*entry >= hash)
        return false;
    v->count += *entry == 0;
    *entry = hash;
    return true;
}

/* ---- moves ---- */

static bool has_move(const struct frame *f, unsigned move)
{
    const struct world *w = &f->world;
    if (move < EVENTS)
        return f->events_left > 0 && (scenario->events & ~w->used & BIT(move));
    if (move < MOVE_SPLIT)
        return w->threads[move - MOVE_THREAD].call;
    if (move < MOVE_FILL)
        return w->threads[move - MOVE_SPLIT].request.stage == FINDING && w->pages[0] == ABSENT;
    if (move < MOVE_STORE)
        return w->fills[move - MOVE_FILL].count > 0;
    if (move == MOVE_STORE)
        return w->announcement != ANNOUNCED;
    return move == MOVE_DROPPER ? w->job || w->is_polled : w->sweep != SETTLED;
}

static bool begin(struct world *w, enum event e)
{
    w->used |= scenario->once & BIT(e);
    if (e >= OVERWRITE)
        return daemon_begin(w, e);
    struct thread *t = &w->threads[w->threads[0].call && !scenario->is_serial];
    return !t->call && kernel_begin(w, t, e);
}

static const char *make_move(struct world *w, unsigned move)
{
    if (move < EVENTS)
        return begin(w, move) ? "begins" : NULL;
    if (move < MOVE_FILL) {
        struct thread *t = &w->threads[(move - MOVE_THREAD) % THREADS];
        return t->request.stage < REPLIED ? daemon_serve(w, t)
                                          : kernel_continue(w, t, move >= MOVE_SPLIT);
    }
    if (move < MOVE_STORE) {
        unsigned page = move - MOVE_FILL;
        return w->fills[page].request.stage == SENT ? daemon_fill(w, page)
                                                    : kernel_end_fill(w, page);
    }
    if (move == MOVE_STORE)
        return daemon_announce(w);
    return move == MOVE_DROPPER ? daemon_drop(w) : daemon_sweep(w);
}

/* ---- the search ---- */

static void print_history(const struct frame *first, const struct frame *last)
{
    printf("%s: findings %#x\n", scenario->name, last->world.findings);
    for (const struct frame *f = first; f <= last; f++) {
        const struct world *w = &f->world;
        const struct version *v = &w->versions[w->now];
        printf("  file ");
        for (unsigned at = 0; at < BYTES; at++)
            putchar(at < v->size ? '0' + v->bytes[at] : ' ');
        printf(" cache ");
        for (unsigned at = 0; at < BYTES; at++)
            putchar(w->pages[at / PAGE_BYTES] == UPTODATE ? '0' + w->kernel.bytes[at] : '-');
        printf(" size %u  %s %s\n", w->kernel.size, f > first ? names[f[-1].move] : "", f->what);
    }
}

/* The file is open, and ends in the middle of its page @last. */
static void start(struct world *w, unsigned last, bool is_cached)
{
    *w = (struct world){.kernel = {.size = (uint8_t)(last * PAGE_BYTES + 1), .mtime = 1}};
    w->versions[0] = w->kernel;
    memset(w->versions[0].bytes, 1, w->kernel.size);
    if (is_cached) {
        w->kernel = w->versions[0];
        memset(w->pages, UPTODATE, last + 1);
    }
    daemon_start(w);
    table_save(w);
}

static unsigned search(struct frame *stack, struct visited *visited, unsigned expected)
{
    unsigned findings = 0;
    for (size_t count = 1; count > 0;) {
        struct frame *f = &stack[count - 1], *next = f + 1;
        while (++f->move < MOVES && !has_move(f, f->move)) {
        }
        if (f->move == MOVES) {
            count--;
            continue;
        }
        ASSERT(count < STEPS_MAX);
        next->world = f->world;
        next->move = NO_EVENT;
        next->events_left = f->events_left - (f->move < EVENTS);
        next->what = make_move(&next->world, f->move);
        table_save(&next->world);
        if (!next->what)
            continue;
        check_state(&next->world);
        findings |= next->world.findings;
        if (findings & ~expected) {
            print_history(stack, next);
            break;
        }
        next->world.findings = 0;
        count += is_new(visited, next);
    }
    return findings;
}

unsigned explore(const struct scenario *s, unsigned expected)
{
    static struct frame stack[STEPS_MAX];
    struct visited visited = {0};
    unsigned findings = 0;
    scenario = s;
    for (unsigned depth = 1; depth <= s->depth; depth++) {
        for (unsigned i = 0; i < 2 * PAGES && !(findings & ~expected); i++) {
            stack[0] = (struct frame){.what = "", .events_left = depth};
            start(&stack[0].world, i / 2, i % 2);
            findings |= search(stack, &visited, expected);
        }
    }
    printf("%s: %zu states with up to %u events\n", s->name, visited.count, s->depth);
    (void)fflush(stdout);
    expect_reached("states", visited.count, s->states_min);
    free(visited.entries);
    scenario = NULL;
    return findings;
}
