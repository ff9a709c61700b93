#include "node/full_disk.h"

#include <unistd.h>

#include "base/escape.h"
#include "base/log.h"
#include "base/note.h"
#include "node/holder/holding.h"
#include "node/host/room.h"

#define PROBE   "space-probe"
#define POLL_US 500000

/* The probe also detects a lack of inodes. */
static bool has_space(struct host *h)
{
    bool is_written = room_measure(h) && h->room.available >= h->room.shares.floor &&
                      note_write(h->state_dir, PROBE, "") == 0;
    return is_written && note_remove(h->state_dir, PROBE) == 0;
}

void full_disk_wait(struct host *h, const char *error)
{
    log_event(LOG_ERROR,
              "event=start_waits why=\"%s\" what_to_do=\"free space on the disk of %s; the daemon "
              "then starts, and calls on its mount continue\"",
              ESCAPED_IN_QUOTES(error), ESCAPED_IN_QUOTES(h->state_dir));
    /* The boot waits for this service, and an administrator must be able to log in. */
    holding_notify("READY=1\nSTATUS=waiting for disk space");
    do
        usleep(POLL_US);
    while (!has_space(h));
}
