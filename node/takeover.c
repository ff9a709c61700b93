#include "node/takeover.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/escape.h"
#include "base/log.h"
#include "base/text/advice.h"
#include "fs/fuse/frontend_device.h"
#include "mount-helper/holder/holder_lock.h"
#include "node/host/takeover_progress.h"
#include "node/takeover_floor.h"
#include "node/writebehind/writebehind.h"

/* A change for which the kernel must be notified once the mount is served. */
struct missed {
    struct missed *next;
    struct fs_change change;
    char name[];
};

/* The hints about the log and the store stay valid when there is no mount to take over. */
static void open_hints(struct takeover_hints *hints)
{
    if (hints->layout == TAKEOVER_HINTS_LAYOUT)
        return;
    atomic_store(&hints->is_store_checked, false);
    atomic_store(&hints->are_votes_synced, false);
    atomic_store(&hints->inodes.is_complete, false);
    atomic_store(&hints->layout, TAKEOVER_HINTS_LAYOUT);
}

/* Commands overlook such a holder between two daemons, and may then abort its mount. */
static void check_holder_lock(const char *state_dir)
{
    if (holding_is_there() && holder_lock_owner(state_dir) == 0)
        log_event(LOG_WARN, "event=holder_without_lock what_to_do=\"run %s, then %s\"",
                  ESCAPED_IN_QUOTES(COMMAND("stop")), ESCAPED_IN_QUOTES(COMMAND("start")));
}

void takeover_open(struct node *n, const struct held *held)
{
    struct takeover_state *e = n->host.takeover;
    int device = held->device;
    n->heritage.ahead = e ? held->ahead : -1;
    n->heritage.device = -1;
    if (!e)
        return;
    check_holder_lock(n->host.state_dir);
    old_buffers_refuse(&e->old_buffers, &e->refusals, e->announced);
    if (device >= 0 && !device_is_connected(device)) { /* unmounted while no daemon was running */
        close(device);
        holding_drop();
        device = -1;
    }
    bool is_known = (e->layout & ~TAKEOVER_FLAGS) == TAKEOVER_LAYOUT;
    bool is_ours = is_known && e->node_id == n->host.config.node_id;
    if (device >= 0 && !is_ours) {
        close(device);
        holding_remount();
        device = -1;
    }
    if (device < 0) {
        memset(e, 0, offsetof(struct takeover_state, hints));
        memset(e->more_held, 0, sizeof e->more_held);
        e->node_id = n->host.config.node_id;
        atomic_store(&e->layout, TAKEOVER_LAYOUT);
    }
    open_hints(&e->hints);
    n->heritage.device = device;
    n->heritage.missed_tail = &n->heritage.missed;
}

static void wait_for_space(void)
{
    static bool is_logged;
    if (!is_logged)
        log_event(LOG_ERROR, "event=log_waits why=\"no disk space for the next log segment\"");
    is_logged = true;
    nanosleep(&(struct timespec){.tv_nsec = 100 * NS_PER_MS}, NULL);
}

int takeover_restore_votes(struct node *n, struct wal *wal, char *error, size_t error_size)
{
    const struct host *h = &n->host;
    if (!h->takeover)
        return 0;
    const struct wal_mirror_restore from = {.memory = &h->takeover->mirror,
                                            .node = h->config.node_id,
                                            .life = h->life,
                                            .wait_for_space = wait_for_space};
    int count = wal_mirror_restore(&from, wal, &n->recovered);
    if (count < 0) {
        snprintf(error, error_size,
                 "cannot write the previous daemon's votes to the log: %s; check the disk",
                 strerror(-count));
        return count;
    }
    if (count > 0)
        log_event(LOG_INFO, "event=votes_restored records=%d", count);
    return 0;
}

void takeover_check_holder(void *node)
{
    struct host *h = &((struct node *)node)->host;
    h->mirror.is_preserved = holding_preserves_memory();
}

void takeover_on_replayed(void *node, const struct fs_change *change)
{
    struct heritage *h = &((struct node *)node)->heritage;
    struct missed *m = malloc(sizeof *m + change->name_size + 1);
    ASSERT(m);
    *m = (struct missed){.change = *change};
    if (change->name_size)
        memcpy(m->name, change->name, change->name_size);
    m->name[change->name_size] = '\0';
    m->change.name = m->name;
    *h->missed_tail = m;
    h->missed_tail = &m->next;
}

static void notify_missed(struct node *n)
{
    struct missed *m;
    while ((m = n->heritage.missed)) {
        n->heritage.missed = m->next;
        threads_on_change(n, &m->change);
        free(m);
    }
}

void takeover_resume(struct node *n)
{
    struct host *h = &n->host;
    struct takeover_state *e = h->takeover;
    if (!e)
        return;
    page_check_tick(&n->page_check);
    if (n->heritage.device >= 0 && !takeover_floor_admit(e, h->membership.level))
        takeover_progress_abandon(h, -EPROTONOSUPPORT);
    /* A host that lost its log rejoins under a new node ID, which owns none of the locks. A mount
     * keeps the previous ID until its resent changes have failed, so no later daemon runs them. */
    bool is_same = n->heritage.device >= 0 && e->node_id == h->config.node_id;
    if (n->heritage.device < 0)
        e->node_id = h->config.node_id;
    h->has_session = clients_keep(&h->clients, &e->session, is_same);
    if (n->heritage.device < 0)
        return;
    int rc = snapshots_find_orphans(h);
    if (rc < 0) /* for example, when a snapshot is about to replace the store */
        log_event(LOG_WARN, "event=orphans_kept error=\"%s\"", strerror(-rc));
    rc = mounts_resume(n, n->heritage.device);
    if (rc < 0)
        takeover_progress_abandon(h, rc);
    atomic_store(&e->announced, store_applied(h->store));
    /* The store may have applied slots for which the kernel was not notified. */
    if (n->heritage.applied > e->told)
        frontend_on_installed(h->mount.frontend);
    notify_missed(n);
}

void takeover_tick(void *node)
{
    struct node *n = node;
    takeover_progress_update(&n->host);
    page_check_tick(&n->page_check);
    if (!n->host.takeover || n->heritage.is_settled || clients_has_heirs(&n->host.clients))
        return;
    n->heritage.is_settled = true;
    holding_report_healthy();
}
