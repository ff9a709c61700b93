/* state/wal/wal_summary.h: summaries of full log segments, which let a restart skip reading them.
 *
 * While a member is down the log grows to over 1 GiB, but a start needs only the slots above the
 * store's checkpoint. The slot range of a segment is not on disk, so the log keeps it in memory
 * that outlives the daemon (node/host/takeover_state.h). A full segment never changes, so its
 * summary stays true until the segment is recycled. A segment without a valid summary is read in
 * full. */
#ifndef STATE_WAL_WAL_SUMMARY_H
#define STATE_WAL_WAL_SUMMARY_H

#include <stdint.h>

enum { WAL_SUMMARIES_MAX = 8192 };

struct wal_summary {
    uint64_t use;                 /* the segment's use number */
    uint64_t number, number_next; /* of its first batch, and of the next segment's first batch */
    uint64_t slot_min, slot_max;  /* 0: it has no records */
};

/* All zeros is the initial state. An entry that was half written, or that belongs to a different
 * log, fails its checksum. */
struct wal_summaries {
    struct wal_summary_entry {
        struct wal_summary summary;
        uint64_t checksum;
    } entries[WAL_SUMMARIES_MAX];
};

/* In these functions @all may be NULL, and @salt identifies the log. */
void wal_summary_save(struct wal_summaries *all, uint64_t salt, const struct wal_summary *summary);
/* Returns the summary of the segment with use number @use and first batch @number, or NULL. */
const struct wal_summary *wal_summary_find(const struct wal_summaries *all, uint64_t salt,
                                           uint64_t use, uint64_t number);
void wal_summary_forget(struct wal_summaries *all, uint64_t use);

#endif
