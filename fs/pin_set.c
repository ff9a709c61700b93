#include "fs/pin_set.h"

#include <sys/param.h>

void pin_set_add(struct pin_set *set, uint64_t slot)
{
    if (slot == 0 || pin_set_has(set, slot))
        return;
    if (set->count == PINS_MAX)
        for (slot |= PIN_OLDER; set->count > 0; set->count--)
            slot = MAX(slot, set->slots[set->count - 1] | PIN_OLDER);
    set->slots[set->count++] = slot;
}

bool pin_set_has(const struct pin_set *set, uint64_t slot)
{
    for (uint32_t i = 0; i < set->count; i++)
        if (set->slots[i] == slot || set->slots[i] >= (slot | PIN_OLDER))
            return true;
    return false;
}

bool pin_set_includes(const struct pin_set *set, const struct pin_set *subset)
{
    for (uint32_t i = 0; i < subset->count; i++)
        if (!pin_set_has(set, subset->slots[i]))
            return false;
    return true;
}

void pin_set_encode(struct writer *w, const struct pin_set *set)
{
    write_u8(w, (uint8_t)set->count);
    for (uint32_t i = 0; i < set->count; i++)
        write_u64(w, set->slots[i]);
}

bool pin_set_decode(struct cursor *c, struct pin_set *set)
{
    set->count = cursor_u8(c);
    if (set->count > PINS_MAX)
        return false;
    for (uint32_t i = 0; i < set->count; i++)
        set->slots[i] = cursor_u64(c);
    return !c->failed;
}
