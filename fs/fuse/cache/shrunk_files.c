#include "fs/fuse/cache/shrunk_files.h"

#include "base/limits.h"

/* An entry is an inode number, which has 48 bits, and the hour of its last truncation. */
enum { HOUR_BITS = 16 };

static uint16_t hour_of(uint64_t now_ns)
{
    return (uint16_t)(now_ns / (3600 * NS_PER_S));
}

/* Inode numbers are assigned in runs, which the multiplication spreads over the sets. */
static uint64_t set_of(uint64_t ino)
{
    return (ino * UINT64_C(0x9e3779b97f4a7c15) >> 32) % SHRUNK_FILES_SETS;
}

/* Another thread may have read the clock later than the caller, so the age can be negative. */
static int age_of(uint64_t entry, uint64_t now_ns)
{
    int age = (int16_t)(uint16_t)(hour_of(now_ns) - (uint16_t)entry);
    return entry == 0 || age < -1 ? INT16_MAX : age;
}

/* Enters @ino as if it had shrunk @age hours ago, unless that would replace a younger entry. */
static void add(struct shrunk_files *t, uint64_t ino, uint64_t now_ns, int age)
{
    uint64_t added = ino << HOUR_BITS | (uint16_t)(hour_of(now_ns) - age);
    _Atomic uint64_t *set = t->entries[set_of(ino)], *place;
    uint64_t replaced;
    do {
        place = set;
        replaced = atomic_load(place);
        for (int way = 1; way < SHRUNK_FILES_WAYS && replaced >> HOUR_BITS != ino; way++) {
            uint64_t entry = atomic_load(&set[way]);
            if (entry >> HOUR_BITS == ino || age_of(entry, now_ns) > age_of(replaced, now_ns)) {
                place = &set[way];
                replaced = entry;
            }
        }
    } while (replaced != added && (age == 0 || age_of(replaced, now_ns) >= age) &&
             !atomic_compare_exchange_weak(place, &replaced, added));
}

void shrunk_files_add(struct shrunk_files *t, uint64_t ino, uint64_t now_ns)
{
    add(t, ino, now_ns, 0);
}

void shrunk_files_add_log(struct shrunk_files *t, uint64_t ino, uint64_t now_ns)
{
    add(t, ino, now_ns, SHRUNK_FILES_HOURS - SHRUNK_FILES_LOG_HOURS);
}

static int age_of_file(const struct shrunk_files *t, uint64_t ino, uint64_t now_ns)
{
    int age = INT16_MAX;
    for (int way = 0; way < SHRUNK_FILES_WAYS; way++) {
        uint64_t entry = atomic_load(&t->entries[set_of(ino)][way]);
        if (entry >> HOUR_BITS == ino && age_of(entry, now_ns) < age)
            age = age_of(entry, now_ns);
    }
    return age;
}

bool shrunk_files_has(const struct shrunk_files *t, uint64_t ino, uint64_t now_ns)
{
    return age_of_file(t, ino, now_ns) <= SHRUNK_FILES_HOURS;
}

bool shrunk_files_is_log(const struct shrunk_files *t, uint64_t ino, uint64_t now_ns)
{
    return age_of_file(t, ino, now_ns) >= SHRUNK_FILES_HOURS - SHRUNK_FILES_LOG_HOURS;
}
