/* fs/pin_set.h: the snapshots that are in use on one host, by their slots. Pure. */
#ifndef FS_PIN_SET_H
#define FS_PIN_SET_H

#include "base/cursor.h"

enum { PINS_MAX = 32, PIN_SET_SIZE_MAX = 1 + 8 * PINS_MAX };

/* In a set that would be too large, a slot with this bit also stands for all older snapshots. */
#define PIN_OLDER (UINT64_C(1) << 63)
#define PIN_ALL   UINT64_MAX

struct pin_set {
    uint32_t count;
    uint64_t slots[PINS_MAX];
};

/* Ignores the slot 0. */
void pin_set_add(struct pin_set *set, uint64_t slot);
bool pin_set_has(const struct pin_set *set, uint64_t slot);
bool pin_set_includes(const struct pin_set *set, const struct pin_set *subset);
void pin_set_encode(struct writer *w, const struct pin_set *set);
bool pin_set_decode(struct cursor *c, struct pin_set *set);

#endif
