#include "node/report/health/late_events.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/text/advice.h"

enum { LATE_S = 60 };

static uint64_t waited_s(uint64_t since_ns)
{
    return since_ns ? (clock_now_ns() - since_ns) / NS_PER_S : 0;
}

static void add_inactive(uint64_t seconds, struct health *health)
{
    struct reason *r = health_add_reason(health, IMPACT_NONE, "notify_waits",
                                         "for the cause and its remedy, run %s; or run %s",
                                         COMMAND("notify"), COMMAND("notify off"));
    (void)snprintf(r->text, sizeof r->text,
                   "no inotify events have been raised for %" PRIu64
                   " s, because the process paxfs-notify is not running",
                   seconds);
}

static void add_oldest(const struct notify_thread *t, uint64_t seconds, struct health *health)
{
    uint64_t ino = atomic_load(&t->oldest_ino);
    bool is_in_use = atomic_load(&t->is_oldest_in_use);
    struct reason *r = health_add_reason(
        health, IMPACT_NONE, "notify_waits", "%s. To see the name, run: find %s -inum %" PRIu64,
        is_in_use
            ? "close all files, mounts and working directories at or below that name"
            : FORMATTED("end the blocked call that %s shows, or resume the process paxfs-notify",
                        STORE_COMMAND("ps")),
        SHELL_WORD(t->host->mount.dir), ino);
    (void)snprintf(r->text, sizeof r->text,
                   "the inotify events for inode %" PRIu64 " have waited for %" PRIu64
                   " s, because %s; waiting changes: %" PRIu64,
                   ino, seconds,
                   is_in_use ? "this host uses its new name"
                             : "it or its directory is locked, or paxfs-notify is suspended",
                   atomic_load(&t->queued) + atomic_load(&t->in_use));
}

void late_events_add_reason(const struct notifier *n, struct health *health)
{
    uint64_t inactive_s = waited_s(n->inactive_ns);
    uint64_t oldest_s = waited_s(atomic_load(&n->thread.oldest_ns));
    if (inactive_s >= LATE_S)
        add_inactive(inactive_s, health);
    else if (oldest_s >= LATE_S && n->thread.host->mount.frontend)
        add_oldest(&n->thread, oldest_s, health);
}
