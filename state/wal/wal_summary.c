#include "state/wal/wal_summary.h"

#include <xxhash.h>

static uint64_t checksum(const struct wal_summary *summary, uint64_t salt)
{
    return XXH3_64bits_withSeed(summary, sizeof *summary, salt);
}

void wal_summary_save(struct wal_summaries *all, uint64_t salt, const struct wal_summary *summary)
{
    if (all)
        all->entries[summary->use % WAL_SUMMARIES_MAX] =
            (struct wal_summary_entry){*summary, checksum(summary, salt)};
}

const struct wal_summary *wal_summary_find(const struct wal_summaries *all, uint64_t salt,
                                           uint64_t use, uint64_t number)
{
    if (!all)
        return NULL;
    const struct wal_summary_entry *e = &all->entries[use % WAL_SUMMARIES_MAX];
    bool is_valid = e->summary.use == use && e->summary.number == number &&
                    e->checksum == checksum(&e->summary, salt);
    return is_valid ? &e->summary : NULL;
}

void wal_summary_forget(struct wal_summaries *all, uint64_t use)
{
    if (all && all->entries[use % WAL_SUMMARIES_MAX].summary.use == use)
        all->entries[use % WAL_SUMMARIES_MAX] = (struct wal_summary_entry){0};
}
