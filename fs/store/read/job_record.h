/* fs/store/read/job_record.h: the replicated record of jobs (fs/job.h) and of the snapshots that
 * each host is using. It is one record of DB_META, and is not charged, so that it can change on a
 * full filesystem. */
#ifndef FS_STORE_JOB_RECORD_H
#define FS_STORE_JOB_RECORD_H

#include "fs/job.h"
#include "fs/pin_set.h"
#include "fs/store/records/state.h"

/* A host's pins end after this time without a renewal. It is long so that they outlast an outage.
 */
#define HOST_PINS_NS (NS_PER_S * 24 * 3600)

struct host_pins {
    uint64_t time_ns;
    struct pin_set set;
};

struct job_record {
    struct host_pins pins[MEMBERS_MAX]; /* by member index */
    struct job_list list;
};

/* These return 0 or -errno. @record is empty if there is none, and after an error. */
int job_record_read(const struct store *s, MDB_txn *txn, struct job_record *record);
int job_record_read_local(struct store *s, struct job_record *record); /* any thread */

/* These change the open batch, and return 0 or -errno. */
int job_record_write(struct store *s, const struct job_record *record);
/* For a new cluster: keeps only the incomplete restores, which describe the files. */
int job_record_rebase(struct store *s);

/* Returns true if nothing automatic may delete the snapshot @slot at @now_ns. */
bool job_record_pins(const struct job_record *record, uint64_t slot, uint64_t now_ns);

#endif
