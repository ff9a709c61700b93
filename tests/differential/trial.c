#include "differential/trial.h"

#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/limits.h"

enum { LOOKS_MAX = 1000 };            /* at a size that is wrong, before the next steps tell */
enum { REPEATS = 8 }; /* of a sequence that differed once, before it is called a matter of chance */

void sequence_make(uint64_t seed, uint32_t hosts, struct sequence *q)
{
    struct prng p = {.state = seed};
    /* Short ones too: they begin with a fresh directory. */
    q->count = 20 + (uint32_t)prng_below(&p, STEPS_MAX - 20 + 1);
    bool takes_turns = prng_below(&p, 2); /* so a host claims directories, before others want them */
    for (uint32_t i = 0; i < q->count; i++) {
        step_make(&p, i, hosts, &q->steps[i]);
        if (takes_turns && i > 0 && prng_below(&p, 16))
            q->steps[i].host = q->steps[i - 1].host;
    }
}

/* Where a descriptor that appends stands afterwards is the kernel's guess, made before the cluster
 * chose the place, and so is the size that reads on this host go by, for a moment (consistency.md):
 * it goes on from the right place, once its kernel knows the size. */
static void put_position_right(struct world *w, const struct step *s)
{
    const struct handle *h = &w->handles[s->handle];
    bool writes = s->op == OP_WRITE || s->op == OP_PWRITE;
    if (!writes || h->fd[0] < 0 || !(fcntl(h->fd[0], F_GETFL) & O_APPEND))
        return;
    int local = h->fd[SIDE_LOCAL], cluster = h->fd[SIDE_CLUSTER];
    off_t position = lseek(local, 0, SEEK_CUR), end = lseek(local, 0, SEEK_END);
    for (int i = 0; i < LOOKS_MAX && lseek(cluster, 0, SEEK_END) != end; i++) {
    }
    lseek(local, position, SEEK_SET);
    lseek(cluster, position, SEEK_SET);
}

static bool step_is_same(struct world *w, const struct step *s, struct outcome out[SIDES_COUNT],
                         struct verdict *v)
{
    if (s->op == OP_TREE)
        return tree_is_same(w, s->host, v->why, sizeof v->why);
    world_become(w, s->user);
    world_do(w, s, SIDE_LOCAL, &out[SIDE_LOCAL]);
    world_do(w, s, SIDE_CLUSTER, &out[SIDE_CLUSTER]);
    put_position_right(w, s);
    if (outcomes_agree(&out[SIDE_LOCAL], &out[SIDE_CLUSTER]))
        return true;
    snprintf(v->why, sizeof v->why, "the last step's outcome");
    return false;
}

void trial_run(struct world *w, const struct sequence *q, struct verdict *v, atomic_ulong *progress)
{
    *v = (struct verdict){.is_same = true};
    world_reset(w);
    for (; v->is_same && v->done < q->count; v->done++) {
        v->is_same = step_is_same(w, &q->steps[v->done], v->outcomes[v->done], v);
        atomic_fetch_add_explicit(progress, 1, memory_order_relaxed);
    }
    if (v->is_same && q->count > 0)
        v->is_same = tree_is_same(w, q->steps[0].host, v->why, sizeof v->why);
}

/* ---- shrinking ---- */

static void leave_out(const struct sequence *q, uint32_t from, uint32_t count,
                      struct sequence *less)
{
    uint32_t to = from + count < q->count ? from + count : q->count;
    memcpy(less->steps, q->steps, from * sizeof q->steps[0]);
    memcpy(less->steps + from, q->steps + to, (q->count - to) * sizeof q->steps[0]);
    less->count = q->count - (to - from);
}

static bool differs_again(struct world *w, struct sequence *q, struct verdict *v,
                          atomic_ulong *progress)
{
    for (int i = 0; i < REPEATS; i++) {
        trial_run(w, q, v, progress);
        if (!v->is_same)
            return true;
    }
    return false;
}

/* One simpler step in place of step @i. */
static bool simplify(const struct step *s, int way, struct step *out)
{
    *out = *s;
    out->user = way == 0 ? 0 : s->user;
    out->host = way == 1 ? 0 : s->host;
    return out->user != s->user || out->host != s->host;
}

static void simplify_all(struct world *w, struct sequence *q, struct verdict *v,
                         atomic_ulong *progress)
{
    static struct verdict trial;
    for (uint32_t i = 0; i < 2 * q->count; i++) {
        struct step *at = &q->steps[i / 2], before = *at;
        if (!simplify(&before, i % 2, at))
            continue;
        trial_run(w, q, &trial, progress);
        if (trial.is_same || trial.done < q->count)
            *at = before;
        else
            *v = trial;
    }
}

bool trial_shrink(struct world *w, struct sequence *q, struct verdict *v, atomic_ulong *progress,
                  double seconds)
{
    static struct sequence less;
    static struct verdict trial;
    uint64_t deadline = clock_now_ns() + (uint64_t)(seconds * 1e9);
    q->count = v->done;
    if (!differs_again(w, q, v, progress))
        return false;
    q->count = v->done;
    uint32_t piece = (q->count + 1) / 2;
    bool removed = false;
    while (piece > 0 && clock_now_ns() < deadline) {
        removed = false;
        for (uint32_t at = 0; at < q->count && clock_now_ns() < deadline;) {
            leave_out(q, at, piece, &less);
            trial_run(w, &less, &trial, progress);
            if (trial.is_same) {
                at += piece;
                continue;
            }
            less.count = trial.done;
            *q = less;
            *v = trial;
            removed = true;
        }
        if (piece > 1 || !removed)
            piece /= 2;
    }
    simplify_all(w, q, v, progress);
    return true;
}

/* ---- for people ---- */

static void print_outcome(const struct outcome *o)
{
    printf("%lld", (long long)o->result);
    if (o->error)
        printf(" %s", strerrorname_np(o->error));
    int last = 7;
    while (last >= 0 && o->facts[last] == 0)
        last--;
    for (int i = 0; i <= last; i++)
        printf("%s%llx", i ? " " : " [", (unsigned long long)o->facts[i]);
    if (last >= 0)
        putchar(']');
}

void trial_print(const struct sequence *q, const struct verdict *v)
{
    for (uint32_t i = 0; i < q->count && i < v->done; i++) {
        const struct outcome *o = v->outcomes[i];
        step_print(stdout, &q->steps[i]);
        printf("  # ");
        print_outcome(&o[SIDE_LOCAL]);
        if (memcmp(&o[SIDE_LOCAL], &o[SIDE_CLUSTER], sizeof o[0]) != 0) {
            printf(" BUT THE CLUSTER: ");
            print_outcome(&o[SIDE_CLUSTER]);
        }
        putchar('\n');
    }
    printf("difference: %s\n", v->why);
}
