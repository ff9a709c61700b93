#include "node/transfer/snapshot_pins.h"

#include <inttypes.h>
#include <stddef.h>

#include "base/assert.h"
#include "base/log.h"

static struct snapshot_pin *find(struct snapshot_pins *p, uint64_t node)
{
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        if (p->list[i].node == node)
            return &p->list[i];
    return NULL;
}

uint64_t snapshot_pins_slot(const struct snapshot_pins *p)
{
    uint64_t slot = 0;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        if (p->list[i].node && (slot == 0 || p->list[i].slot < slot))
            slot = p->list[i].slot;
    return slot;
}

/* There must be a pin. */
static struct snapshot_pin *find_lowest(struct snapshot_pins *p)
{
    uint64_t slot = snapshot_pins_slot(p);
    uint32_t i = 0;
    while (p->list[i].node == 0 || p->list[i].slot != slot)
        i++;
    return &p->list[i];
}

static void end(struct snapshot_pin *pin, const char *why)
{
    log_event(LOG_INFO, "event=log_let_go for_node=%" PRIx64 " slot=%" PRIu64 " why=%s", pin->node,
              pin->slot, why);
    *pin = (struct snapshot_pin){0};
}

void snapshot_pins_begin(struct snapshot_pins *p, uint64_t node, uint64_t slot, uint64_t now_ns)
{
    ASSERT(node != 0);
    struct snapshot_pin *pin = find(p, node);
    if (!pin)
        pin = find(p, 0);
    if (!pin) /* the list is full of replaced members: reuse the oldest pin */
        pin = find_lowest(p);
    *pin = (struct snapshot_pin){.node = node, .slot = slot, .heard_ns = now_ns};
}

void snapshot_pins_end(struct snapshot_pins *p, uint64_t node, const char *why)
{
    struct snapshot_pin *pin = node ? find(p, node) : NULL;
    if (pin)
        end(pin, why);
}

void snapshot_pins_on_progress(struct snapshot_pins *p, uint64_t node,
                               const struct pin_progress *progress)
{
    struct snapshot_pin *pin = node ? find(p, node) : NULL;
    if (!pin || progress->heard_ns <= pin->heard_ns)
        return; /* the report predates the snapshot request */
    pin->heard_ns = progress->heard_ns;
    if (progress->applied + 1 < pin->slot)
        return; /* the snapshot is not installed yet */
    /* After a crash, the member may ask again for slots that it applied and did not checkpoint. */
    if (progress->checkpointed >= pin->slot)
        pin->slot = progress->checkpointed + 1;
    if (progress->lag_slots <= PIN_LAG_SLOTS)
        end(pin, "caught_up");
}

void snapshot_pins_tick(struct snapshot_pins *p, uint64_t now_ns)
{
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        struct snapshot_pin *pin = &p->list[i];
        if (pin->node && now_ns - pin->heard_ns >= PIN_SILENT_NS)
            end(pin, "gone");
    }
}

void snapshot_pins_make_room(struct snapshot_pins *p)
{
    if (snapshot_pins_slot(p) == 0)
        return;
    struct snapshot_pin *lowest = find_lowest(p);
    log_event(LOG_WARN,
              "event=log_dropped for_node=%" PRIx64 " slot=%" PRIu64
              " why=\"too little disk space to keep the log until that host has caught up; it may "
              "need another state transfer\"",
              lowest->node, lowest->slot);
    *lowest = (struct snapshot_pin){0};
}
