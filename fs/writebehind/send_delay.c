#include "fs/writebehind/send_delay.h"

#include "fs/writebehind/sync_delay.h"

#define EVERYONE UINT32_MAX

static uint32_t bit(uint32_t member)
{
    return UINT32_C(1) << member;
}

void send_delay_on_report(struct send_delay *d, const struct configuration *c, uint32_t self,
                          uint32_t from, uint64_t through, bool is_synced)
{
    struct report_race *race = is_synced ? &d->synced : &d->held;
    if (through < race->through || from == self || !(c->voters & bit(from)))
        return;
    if (through > race->through)
        *race = (struct report_race){.through = through, .quickest = race->quickest};
    if (configuration_is_majority(race->reported | bit(self), c->voters))
        return;
    race->reported |= bit(from);
    if (configuration_is_majority(race->reported | bit(self), c->voters))
        race->quickest = race->reported;
}

/* The leader knows which voters are quick only for its own changes. */
static uint32_t needed_for(const struct send_delay *d, const struct configuration *c, uint32_t self,
                           const struct pvalue *proposal)
{
    if (!sync_delay_applies(proposal->command))
        return EVERYONE;
    uint32_t author = configuration_seat(c, proposal->command->node);
    if (author == MEMBERS_MAX)
        return EVERYONE;
    uint32_t voters = configuration_voters(c, proposal->slot);
    const struct report_race *race =
        sync_delay_is_ended_by(proposal->command) ? &d->synced : &d->held;
    uint32_t first = bit(self) | (author == self ? race->quickest : bit(author));
    return configuration_is_majority(first, voters) ? first : first | voters;
}

uint32_t send_delay_needed(const struct send_delay *d, const struct configuration *c, uint32_t self,
                           const struct message *p2a)
{
    uint32_t needed = 0;
    for (uint32_t i = 0; i < p2a->p2a.count && needed != EVERYONE; i++)
        needed |= needed_for(d, c, self, &p2a->p2a.pvalues[i]);
    return needed;
}
