/* The orderly end, within 9 s whether or not there is a quorum:
 *   draining    the read lease, leadership and claims are given up; waiting calls may still finish
 *   unmounting  what still waits fails with EIO, the mount is detached
 *   sending     the log gets what was answered ahead of it
 *   closing     the store writes a last checkpoint, the log is synced, sockets close; the loop ends
 */
#include <errno.h>

#include "base/clock.h"
#include "node/integrity/scrubber.h"
#include "node/host/operator.h"
#include "node/host/succession.h"
#include "node/node.h"
#include "node/report/http.h"
#include "node/writebehind/writebehind.h"

#define STOP_DRAIN_NS (2 * NS_PER_S) /* for calls that wait, while new ones still come */
#define STOP_SEND_NS  (3 * NS_PER_S)

static bool has_waiting(const struct host *h)
{
    if (!h->mount.frontend)
        return false;
    struct frontend_view view;
    frontend_view(h->mount.frontend, &view);
    return view.waiting > 0;
}

static void close_handle(uv_handle_t *handle, void *context)
{
    (void)context;
    if (!uv_is_closing(handle))
        uv_close(handle, NULL);
}

static void on_module_closed(void *context)
{
    struct node *n = context;
    if (--n->closing == 0)
        uv_walk(&n->host.loop, close_handle, NULL);
}

static void on_unmounted(struct node *n)
{
    n->host.stop_phase = STOP_SENDING;
    n->host.stop_ns = clock_now_ns();
    cover_guard_stop(n->cover_guard);
}

static void finish(struct node *n)
{
    struct host *h = &n->host;
    h->stop_phase = STOP_CLOSING;
    pseudo_drain(&n->pseudo);
    if (h->driver)
        driver_flush(h->driver); /* the log gets all records that a last checkpoint waits for */
    wal_thread_commit(h->wal_thread); /* also the votes whose sync is delayed */
    settling_stop(&n->settling);
    light_stop(&n->light);
    chunk_server_stop(&n->chunk_server);
    reads_stop(&h->reads, -EIO);
    catch_up_drain(&n->catch_ups);
    watchers_stop(&n->watchers);
    backups_stop(&n->backups);
    tree_streams_stop(&n->tree_streams);
    compactions_stop(&n->compactions);
    disk_test_close(&n->disk_test);
    page_check_stop(&n->page_check);
    lost_search_stop(&n->repair.search);
    scrubber_stop(h->scrubber);
    h->scrubber = NULL;
    snapshots_stop(&n->snapshots); /* completes an install that has begun */
    store_thread_stop(h->store_thread);
    clients_fail(&h->clients, -EIO);
    waiting_room_stop(&n->waiting_room);
    writebehind_close(h->writebehind);
    host_drain_submitted(h);
    tree_snapshot_requests_drain(&n->tree_snapshot_requests);
    operator_tick(h);
    changes_stop(&n->changes);
    admission_stop(&n->admissions);
    keys_stop(&n->keys);
    trace_stop(&n->traces);
    reports_stop(&n->reports);
    wal_thread_stop(h->wal_thread);
    digests_stop(&n->digests);
    http_close(n->sources.http);
    n->sources.http = NULL;
    n->closing = 2;
    transport_close(h->transport, on_module_closed, n);
    admin_server_close(n->admin, on_module_closed, n);
}

void stop_tick(void *node)
{
    struct node *n = node;
    struct host *h = &n->host;
    if (h->stop_phase == STOP_NOT)
        return;
    if (h->defers_departure) {
        if (succession_must_wait(h, h->stop_ns))
            return;
        h->defers_departure = false;
        h->stop_ns = clock_now_ns();
        host_depart(h);
    }
    uint64_t since = clock_now_ns() - h->stop_ns;
    if (h->stop_phase == STOP_SENDING &&
        (cover_guard_has_stopped(n->cover_guard) || since > STOP_SEND_NS) &&
        ((writebehind_has_left(h->writebehind) && !close_reports_are_pending(h)) || h->has_left ||
         h->is_copy || atomic_load(&h->failure) ||
         since > STOP_SEND_NS)) /* nobody hears a host that has left */
        finish(n);
    if (h->stop_phase != STOP_DRAINING)
        return;
    if (atomic_load(&h->failure) || since > STOP_DRAIN_NS ||
        (since > NS_PER_S / 4 && !has_waiting(h))) {
        copies_send(h);
        h->stop_phase = STOP_UNMOUNTING;
        mounts_release(n, on_unmounted);
    }
}
