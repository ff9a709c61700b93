#include "node/engine/synced_votes.h"

static void update(const struct synced_votes *v)
{
    bool are_synced = !v->is_recovering && v->durable >= v->voted;
    if (v->flag && atomic_load(v->flag) != are_synced)
        atomic_store(v->flag, are_synced);
}

bool synced_votes_init(struct synced_votes *v, _Atomic bool *flag, bool may_have_reported)
{
    bool were_synced = flag && atomic_load(flag);
    *v = (struct synced_votes){.flag = flag, .is_recovering = may_have_reported && !were_synced};
    update(v);
    return v->is_recovering;
}

void synced_votes_on_step(struct synced_votes *v, enum event_kind kind,
                          const struct effects *effects)
{
    for (uint32_t i = 0; i < effects->count; i++) {
        const struct effect *e = &effects->list[i];
        if (e->kind == EFFECT_PERSIST && e->persist.kind == PERSIST_ACCEPT)
            v->voted = e->persist.number;
    }
    if (kind == EVENT_RECOVERED)
        v->is_recovering = false;
    update(v);
}

void synced_votes_on_durable(struct synced_votes *v, uint64_t number)
{
    v->durable = number;
    update(v);
}
