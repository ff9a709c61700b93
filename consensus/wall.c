#include "consensus/wall.h"

#include "base/assert.h"
#include "consensus/configuration.h"

void wall_init(struct wall *w)
{
    *w = (struct wall){0};
}

void wall_heard(struct wall *w, uint32_t member, uint64_t wall_ns, uint64_t now_ns)
{
    w->offset[member] = (int64_t)(wall_ns - now_ns);
    w->known |= UINT32_C(1) << member;
}

void wall_forget(struct wall *w, uint32_t member)
{
    w->known &= ~(UINT32_C(1) << member);
}

bool wall_is_known(const struct wall *w, uint32_t voters)
{
    return configuration_is_majority(w->known, voters);
}

static uint64_t distance(uint64_t a, uint64_t b)
{
    return a < b ? b - a : a - b;
}

/* What the known clocks of @voters say, ascending. Returns how many there are. */
static uint32_t sort_clocks(const struct wall *w, uint32_t voters, int64_t sorted[MEMBERS_MAX])
{
    uint32_t count = 0;
    for (uint32_t left = w->known & voters; left != 0; left &= left - 1) {
        uint32_t i = (uint32_t)__builtin_ctz(left);
        uint32_t at = count++;
        for (; at > 0 && sorted[at - 1] > w->offset[i]; at--)
            sorted[at] = sorted[at - 1];
        sorted[at] = w->offset[i];
    }
    return count;
}

/* Of an even number of clocks the one in the middle that is nearer to @expected_ns. */
static uint64_t median(const struct wall *w, uint32_t voters, uint64_t now_ns, uint64_t expected_ns)
{
    int64_t sorted[MEMBERS_MAX];
    uint32_t count = sort_clocks(w, voters, sorted);
    uint64_t low_ns = now_ns + (uint64_t)sorted[(count - 1) / 2];
    uint64_t high_ns = now_ns + (uint64_t)sorted[count / 2];
    return distance(low_ns, expected_ns) <= distance(high_ns, expected_ns) ? low_ns : high_ns;
}

uint64_t wall_give(struct wall *w, uint32_t voters, uint64_t wall_ns, uint64_t now_ns,
                   uint64_t last_ns)
{
    ASSERT(wall_is_known(w, voters));
    uint64_t passed_ns = w->given_ns ? now_ns - w->given_ns : 0;
    w->given_ns = now_ns;
    uint64_t median_ns = median(w, voters, now_ns, last_ns + passed_ns);
    uint64_t time_ns = distance(wall_ns, median_ns) <= WALL_NEAR_NS ? wall_ns : median_ns;
    uint64_t earliest_ns = last_ns + 1 + passed_ns / 2;
    return time_ns > earliest_ns ? time_ns : earliest_ns;
}

uint64_t wall_median_ns(const struct wall *w, uint32_t voters, uint64_t now_ns, uint64_t last_ns)
{
    uint64_t passed_ns = w->given_ns ? now_ns - w->given_ns : 0;
    return wall_is_known(w, voters) ? median(w, voters, now_ns, last_ns + passed_ns) : 0;
}

uint64_t wall_lag_ns(const struct wall *w, uint32_t voters, uint64_t now_ns, uint64_t time_ns)
{
    int64_t sorted[MEMBERS_MAX];
    uint32_t majority = configuration_count(voters) / 2 + 1;
    if (sort_clocks(w, voters, sorted) < majority)
        return 0;
    uint64_t clock_ns = now_ns + (uint64_t)sorted[majority - 1]; /* so many say this, or less */
    return time_ns > clock_ns ? time_ns - clock_ns : 0;
}

int64_t wall_ahead_ns(const struct wall *w, uint32_t member, uint64_t wall_ns, uint64_t now_ns)
{
    ASSERT(w->known >> member & 1);
    uint64_t member_ns = now_ns + (uint64_t)w->offset[member];
    return (int64_t)(member_ns - median(w, w->known, now_ns, wall_ns));
}
