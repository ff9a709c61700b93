/* node/integrity/disk_test.h: regularly proves that this host can sync a log which a restart would
 * find, and passes the result to the transport. See rpc/proof/README.md. Loop thread.
 *
 * Times are counted in ticks, so that a pause of the process does not look like a hung disk. */
#ifndef NODE_INTEGRITY_DISK_TEST_H
#define NODE_INTEGRITY_DISK_TEST_H

#include "node/host/host.h"

struct disk_test {
    struct host *host;
    struct wal_probe *probe;
    enum disk_proof proof;     /* as last reported */
    int error;                 /* of the last completed probe */
    bool log_works;            /* the log has synced a batch since that error began */
    uint32_t segment;          /* that the last probe looked for */
    uint64_t batches, busy_ns; /* of the log, at the previous tick */
    uint32_t idle_ticks;       /* since the log or the probe last wrote */
    uint32_t error_ticks;      /* for which the result has been an I/O error */
    uint32_t log_ticks;        /* for which the log thread has been in one operation */
    uint32_t probe_ticks;      /* for which the probe has run while the log synced nothing */
};

/* Call once the log and the transport are open. Returns 0 or -errno. */
int disk_test_open(struct disk_test *d, struct host *h);
/* Twice a second. @disk_test: a struct disk_test. */
void disk_test_tick(void *disk_test);
void disk_test_close(struct disk_test *d);

#endif
