#include "node/engine/lease_hint.h"

bool lease_hint_load(const struct lease_hint *hint, uint64_t node, uint64_t life,
                     struct lease_memory *granted)
{
    if (hint->life == 0 || hint->life + 1 != life || hint->node != node)
        return false;
    *granted = (struct lease_memory){.ballot = {.round = hint->round, .leader = hint->leader},
                                     .until_ns = hint->until_ns};
    return true;
}

void lease_hint_save(struct lease_hint *hint, uint64_t node, uint64_t life,
                     const struct lease_memory *granted)
{
    if (hint->life == life && hint->node == node && hint->until_ns == granted->until_ns &&
        hint->round == granted->ballot.round && hint->leader == granted->ballot.leader)
        return;
    atomic_store(&hint->life, 0);
    atomic_store(&hint->node, node);
    atomic_store(&hint->round, granted->ballot.round);
    atomic_store(&hint->leader, granted->ballot.leader);
    atomic_store(&hint->until_ns, granted->until_ns);
    atomic_store(&hint->life, life);
}
