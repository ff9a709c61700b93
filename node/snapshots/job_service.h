/* node/snapshots/job_service.h: keeps this host's part of fs/store/read/job_record.h true.
 *
 * The host pins the snapshots that its mount and its backups are reading. It also ends the jobs of
 * commands that have died. A running command holds a read lock on the state directory, at the
 * offset of its token, so a restart of the daemon loses no knowledge. Loop thread. */
#ifndef NODE_SNAPSHOTS_JOB_SERVICE_H
#define NODE_SNAPSHOTS_JOB_SERVICE_H

#include "fs/store/read/job_record.h"
#include "node/backup/tree_streams.h"

struct job_service {
    struct host *host;
    const struct tree_streams *streams;
    bool is_pinning, is_ending; /* such a command is in flight */
    bool has_read;              /* the record, since the daemon started */
    bool needs_renewal;
    uint64_t period;          /* the hour of the last check */
    struct pin_set pinned;    /* as last read or submitted */
    struct pin_set inherited; /* the previous daemon's pins, whose open files are unknown */
};

/* @service: a struct job_service. */
void job_service_pin(void *service);   /* every tick */
void job_service_check(void *service); /* twice a second */

#endif
