#include "node/integrity/disk_test.h"

#include <errno.h>
#include <string.h>

#include "base/escape.h"
#include "base/log.h"
#include "base/text/advice.h"
#include "state/wal/wal_probe.h"

enum {
    WRITE_TICKS = 60, /* 30 s: an idle host writes 2,880 blocks a day */
    HUNG_TICKS = 40,  /* 20 s, so that freezing a disk for a snapshot raises no alarm */
    RETRY_TICKS = 10, /* after an I/O error, which the kernel logs each time */
};

static void publish(const struct disk_test *d)
{
    const struct host *h = d->host;
    bool lacks_store = h->is_quarantined || (h->driver && driver_view(h->driver)->needs_snapshot);
    transport_set_proof(h->transport, d->proof, !lacks_store);
}

/* The start has just synced the state directory, which is the first proof. */
int disk_test_open(struct disk_test *d, struct host *h)
{
    *d = (struct disk_test){.host = h, .proof = DISK_PROVED};
    publish(d);
    return wal_probe_open(h->state_dir, &d->probe);
}

static void follow_log(struct disk_test *d, const struct wal_thread_view *log)
{
    d->idle_ticks++;
    d->probe_ticks++;
    d->log_ticks = log->busy_ns != 0 && log->busy_ns == d->busy_ns ? d->log_ticks + 1 : 0;
    if (log->wal.batches != d->batches)
        d->idle_ticks = d->probe_ticks = 0;
    d->log_works |= log->wal.batches != d->batches;
    d->batches = log->wal.batches;
    d->busy_ns = log->busy_ns;
}

static void run_probe(struct disk_test *d, uint32_t segment)
{
    int result = wal_probe_result(d->probe);
    if (result == -EINPROGRESS)
        return;
    bool is_current = result != -ENOENT || segment == d->segment; /* the log deletes old segments */
    if (is_current && result != d->error) {
        d->error = result;
        d->log_works = false;
    }
    d->probe_ticks = 0;
    if (d->error == -EIO && ++d->error_ticks % RETRY_TICKS != 0)
        return;
    bool writes = d->error != 0 || d->idle_ticks >= WRITE_TICKS;
    if (writes)
        d->idle_ticks = 0;
    d->segment = segment;
    wal_probe_begin(d->probe, segment, writes);
}

static enum disk_proof conclude(const struct disk_test *d)
{
    if (d->host->room.is_paused || (d->log_ticks >= HUNG_TICKS && d->error == -ENOSPC))
        return DISK_FULL;
    if (d->log_ticks >= HUNG_TICKS || d->probe_ticks >= HUNG_TICKS)
        return DISK_HUNG;
    switch (-d->error) {
    case 0:
        return DISK_PROVED;
    case ENOENT:
        return DISK_DISPLACED;
    case ENOSPC:
    case EACCES:
    case EPERM:
        return DISK_NO_FILES;
    case EROFS:
        return d->log_works ? DISK_NO_FILES : DISK_READ_ONLY;
    default:
        return d->log_works ? DISK_NO_FILES : DISK_FAILED;
    }
}

void disk_test_tick(void *disk_test)
{
    struct disk_test *d = disk_test;
    struct wal_thread_view log;
    wal_thread_view(d->host->wal_thread, &log);
    follow_log(d, &log);
    run_probe(d, log.wal.segment_last);
    enum disk_proof proof = conclude(d);
    if (proof != d->proof && proof == DISK_PROVED)
        log_event(LOG_INFO, "event=disk_test_passed");
    else if (proof != d->proof && !d->host->room.is_short)
        log_event(LOG_ERROR, "event=disk_test_failed error=\"%s\" what_to_do=\"see %s\"",
                  proof == DISK_HUNG ? "no response" : strerror(-d->error),
                  ESCAPED_IN_QUOTES(COMMAND("status")));
    d->proof = proof;
    publish(d);
}

void disk_test_close(struct disk_test *d)
{
    wal_probe_close(d->probe);
    d->probe = NULL;
}
