#include "node/report/trace/alignment.h"

#include <string.h>

void alignment_init(struct alignment *a)
{
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        for (uint32_t j = 0; j < MEMBERS_MAX; j++)
            a->ahead_max[i][j] = i == j ? 0 : ALIGNMENT_UNKNOWN;
}

static void lower(int64_t *bound, int64_t to)
{
    if (to < *bound)
        *bound = to;
}

void alignment_add(struct alignment *a, uint32_t from, uint64_t sent_ns, uint32_t to,
                   uint64_t received_ns, uint64_t slack_ns)
{
    lower(&a->ahead_max[from][to], (int64_t)(received_ns - sent_ns + slack_ns));
}

/* The bound that two bounds in a row give. Values far beyond any clock give none. */
static int64_t sum(int64_t x, int64_t y)
{
    const int64_t limit = ALIGNMENT_UNKNOWN / 4;
    bool is_bound = x < limit && x > -limit && y < limit && y > -limit;
    return is_bound ? x + y : ALIGNMENT_UNKNOWN;
}

/* Lowers each bound as far as all together allow (Floyd and Warshall). False: they contradict. */
static bool close_bounds(struct alignment *a)
{
    for (uint32_t k = 0; k < MEMBERS_MAX; k++)
        for (uint32_t i = 0; i < MEMBERS_MAX; i++)
            for (uint32_t j = 0; j < MEMBERS_MAX; j++)
                lower(&a->ahead_max[i][j], sum(a->ahead_max[i][k], a->ahead_max[k][j]));
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        if (a->ahead_max[i][i] < 0)
            return false;
    return true;
}

/* Chooses the middle of the interval that the clocks chosen before leave to @host. As the bounds
 * are closed, there always is one. */
static struct aligned choose(const struct alignment *a, const struct aligned chosen[MEMBERS_MAX],
                             uint32_t host)
{
    int64_t highest = ALIGNMENT_UNKNOWN, lowest = ALIGNMENT_UNKNOWN; /* lowest: negated */
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        if (!chosen[i].is_known)
            continue;
        lower(&highest, sum(chosen[i].ahead_ns, a->ahead_max[i][host]));
        lower(&lowest, sum(-chosen[i].ahead_ns, a->ahead_max[host][i]));
    }
    struct aligned c = {.is_known = true, .exact_ns = UINT64_MAX};
    if (highest == ALIGNMENT_UNKNOWN && lowest == ALIGNMENT_UNKNOWN)
        c.is_known = false;
    else if (highest == ALIGNMENT_UNKNOWN)
        c.ahead_ns = -lowest;
    else if (lowest == ALIGNMENT_UNKNOWN)
        c.ahead_ns = highest;
    else
        c.ahead_ns = -lowest + (highest + lowest) / 2;
    return c;
}

bool alignment_solve(const struct alignment *a, uint32_t self, struct aligned out[MEMBERS_MAX])
{
    struct alignment closed = *a;
    memset(out, 0, MEMBERS_MAX * sizeof *out);
    if (!close_bounds(&closed))
        return false;
    out[self].is_known = true;
    for (uint32_t host = 0; host < MEMBERS_MAX; host++) {
        if (host == self)
            continue;
        out[host] = choose(&closed, out, host);
        int64_t width = sum(closed.ahead_max[self][host], closed.ahead_max[host][self]);
        if (out[host].is_known && width != ALIGNMENT_UNKNOWN)
            out[host].exact_ns = (uint64_t)width; /* no clock in the interval is off by more */
    }
    return true;
}
