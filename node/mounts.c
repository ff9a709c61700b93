#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/escape.h"
#include "base/linux/mount_table.h"
#include "base/log.h"
#include "mount-helper/holder/holding.h"
#include "node/node.h"
#include "node/report/mounted.h"
#include "node/takeover_floor.h"
#include "node/writebehind/writebehind.h"

#define MOUNTS "/proc/self/mounts"

#define REQUEST_TIMEOUT_NS_MIN (15 * NS_PER_S) /* the kernel's FUSE_TIMEOUT_TIMER_FREQ */

/* Fewer workers make stat slower. */
enum { FUSE_WORKERS = 4, MOUNT_OPTIONS_SIZE = 1024 };

/* A request to mount. */
struct mounting {
    struct admin_request *request; /* NULL: the mount of a former daemon goes on */
    int fd;
    char dir[MOUNT_DIR_SIZE];
    bool read_only, keeps_atimes, is_direct, caches_pages, is_buffered, is_relaxed, is_parallel;
    uint64_t timeo_ns, fallback_ns;
    enum name_probe name_probe;
    enum uring_probe uring_probe;
    char options[MOUNT_OPTIONS_SIZE]; /* as text, to mount as now */
};

static void refuse(struct mounting *m, const char *error)
{
    close(m->fd);
    admin_reply_error(m->request, error);
    free(m);
}

/* Leaves the mount to the next daemon, should this one end unasked. */
static void leave_mount(const struct host *h, const struct mounting *m)
{
    struct takeover_state *e = h->takeover;
    if (!e || !m->request)
        return;
    memcpy(e->mount.dir, m->dir, sizeof e->mount.dir);
    e->mount.read_only = m->read_only;
    e->mount.keeps_atimes = m->keeps_atimes;
    e->mount.is_direct = m->is_direct;
    e->mount.timeo_ns = m->timeo_ns;
    e->name_probe = m->name_probe;
    e->uring_probe = m->uring_probe;
    e->caches_pages = m->caches_pages;
    e->knows_cache_pages = true;
    e->is_relaxed = m->is_relaxed;
    e->is_parallel = m->is_parallel;
    e->layout = TAKEOVER_LAYOUT | (m->is_buffered ? TAKEOVER_IS_BUFFERED : 0);
    takeover_floor_mark(e);
    memset(e->cores, 0, sizeof e->cores);
    e->fallback = (struct takeover_fallback){.after_ns = m->fallback_ns};
    if (m->is_relaxed || m->is_buffered) /* its early changes can outlast the mount */
        holding_stay();
    holding_keep(m->fd, h->state_dir, m->dir, m->options);
}

/* The helper mounts, and the daemon is not told of a remount. */
static void look_at_options(struct node *n)
{
    struct host *h = &n->host;
    struct mountinfo mount;
    h->mount.is_sync = mountinfo_find(mounted_has_sync_option, h->state_dir, &mount) == 0;
    permit_update(&n->permit);
}

void mounts_tick(void *node)
{
    struct node *n = node;
    host_note_quorum(&n->host);
    bool is_first = n->mounts <= 0; /* poll() reports only the changes after open() */
    if (is_first)
        n->mounts = open(MOUNTS, O_RDONLY | O_CLOEXEC);
    struct pollfd changed = {.fd = n->mounts, .events = POLLPRI};
    if (is_first || poll(&changed, 1, 0) > 0)
        look_at_options(n);
}

static const char *cache_mode_of(const struct mounting *m)
{
    if (m->is_direct)
        return "none";
    return m->caches_pages ? "pages" : "default";
}

/* For a mount of the last release. */
static bool lists_cache_pages(const struct node *n, const struct mounting *m)
{
    return !m->is_direct && fstab_names_cache_pages("/etc/fstab", n->host.state_dir, m->dir);
}

/* Starts to serve the mount. No other mount is there, or being released. 0 or -errno. */
static int start_frontend(struct node *n, const struct mounting *m)
{
    struct host *h = &n->host;
    struct frontend_config config = {
        .store = h->store,
        .layer = writebehind_buffer(h->writebehind),
        .inodes = h->mount.inodes,
        .atimes = m->keeps_atimes ? NULL : &n->inode_reports,
        .operations = &h->mount.operations,
        .fuse_fd = m->fd,
        .mountpoint = m->dir,
        .timeo_ns = m->timeo_ns,
        .fallback_ns = m->fallback_ns,
        .kept_fallback = h->takeover ? &h->takeover->fallback : NULL,
        .lock_policy = &h->mount.lock_policy,
        .name_probe = m->name_probe,
        .uring_probe = m->uring_probe,
        .workers = FUSE_WORKERS,
        .kept = h->takeover ? &h->takeover->kept : NULL,
        .held = h->takeover ? h->takeover->held : NULL,
        .more_held = h->takeover ? h->takeover->more_held : NULL,
        .sqlite = h->takeover ? &h->takeover->sqlite : NULL,
        .open_files = h->takeover ? &h->takeover->open_files : NULL,
        .current_pages = h->takeover ? h->takeover->current_pages : NULL,
        .cores = h->takeover ? h->takeover->cores : NULL,
        .lost_pages = h->takeover ? &h->takeover->lost_pages : NULL,
        .is_direct = m->is_direct,
        .caches_pages = m->caches_pages,
        .is_buffered = m->is_buffered,
        .is_relaxed = m->is_relaxed,
        .is_parallel = m->is_parallel,
        .refusals = writebehind_refusals(h->writebehind),
        .exchange = n->settling.exchange,
        .resumes = !m->request,
        .has_new_node_id = h->takeover && h->takeover->node_id != h->config.node_id,
        .vacated_ns = h->started_ns,
        .node_id = h->config.node_id,
        .backend = threads_backend(n)};
    struct frontend *f;
    root_owner_tick(&n->root_owner);
    settling_on_mount(&n->settling);
    if (m->request)
        writebehind_on_mount(h->writebehind);
    h->mount.awaits_first_quorum = m->request || h->takeover->awaits_first_quorum;
    host_note_quorum(h);
    leave_mount(h, m);
    look_at_options(n);
    int rc = frontend_start(&config, &f);
    if (rc < 0) {
        if (m->request) /* else it is to be mounted anew */
            holding_drop();
        return rc;
    }
    memcpy(h->mount.dir, m->dir, sizeof h->mount.dir);
    h->mount.read_only = m->read_only;
    h->mount.is_buffered = m->is_buffered;
    h->mount.is_relaxed = m->is_relaxed;
    h->mount.is_parallel = m->is_parallel;
    pthread_mutex_lock(&h->mount.lock);
    h->mount.frontend = f;
    pthread_mutex_unlock(&h->mount.lock);
    notifier_on_mount(&n->notifier, config.resumes);
    log_event(LOG_INFO, "event=mounted dir=\"%s\" read_only=%d cache=%s",
              ESCAPED_IN_QUOTES(h->mount.dir), h->mount.read_only, cache_mode_of(m));
    return 0;
}

/* Mounts as @m asks, answers it, and frees it. */
static void mount_and_answer(struct node *n, struct mounting *m)
{
    char error[256];
    int rc = start_frontend(n, m);
    snprintf(error, sizeof error, "mount: the FUSE session did not start: %s", strerror(-rc));
    struct buffer result = {0};
    /* The mount helper of the last release requires this confirmation of its options. */
    pack_map(&result, 5);
    pack_key_bool(&result, "buffered", m->is_buffered);
    pack_key_bool(&result, "relaxed", m->is_relaxed);
    pack_key_bool(&result, "parallel", m->is_parallel);
    pack_key_u64(&result, "fallback_ns", m->fallback_ns);
    pack_key_bool(&result, "cache_none", m->is_direct);
    if (rc < 0)
        admin_reply_error(m->request, error);
    else
        admin_reply(m->request, &result);
    buffer_deinit(&result);
    free(m);
}

int mounts_resume(struct node *n, int fd)
{
    struct takeover_state *e = n->host.takeover;
    if (e->announced > e->fallback.min_slot)
        e->fallback.min_slot = e->announced;
    /* The kernel's pages have that state, so later changes need it (fs/fuse/ops/changed_bytes.h). */
    store_thread_end_batch_at(n->host.store_thread, e->fallback.min_slot);
    struct mounting m = {.fd = fd,
                         .read_only = e->mount.read_only,
                         .keeps_atimes = e->mount.keeps_atimes,
                         .is_direct = e->mount.is_direct,
                         .is_buffered = e->layout & TAKEOVER_IS_BUFFERED,
                         .is_relaxed = e->is_relaxed,
                         .is_parallel = e->is_parallel,
                         .fallback_ns = e->fallback.after_ns,
                         .name_probe = e->name_probe,
                         .uring_probe = e->uring_probe,
                         .timeo_ns = e->mount.timeo_ns};
    memcpy(m.dir, e->mount.dir, sizeof m.dir);
    if (!e->knows_cache_pages)
        e->caches_pages = lists_cache_pages(n, &m);
    e->knows_cache_pages = true;
    m.caches_pages = e->caches_pages;
    return start_frontend(n, &m);
}

/* The end of a mount. frontend_stop() takes up to a second, so it runs outside the loop thread.
 * The next mount and the daemon's stop wait for it. */
struct unmounting {
    uv_work_t work;
    struct node *node;
    struct frontend *frontend;
    bool all_ended;
    bool has_timed_out;           /* the kernel may have aborted it because a call waited */
    void (*done)(struct node *n); /* or NULL */
    struct mounting *next;        /* the mount to make afterwards, or NULL */
};

static void try_mount(struct node *n, struct mounting *m);

static void stop_frontend(uv_work_t *work)
{
    struct unmounting *u = work->data;
    u->all_ended = !u->frontend || frontend_stop(u->frontend);
}

static void frontend_stopped(uv_work_t *work, int status)
{
    struct unmounting *u = work->data;
    (void)status;
    const struct host *h = &u->node->host;
    u->node->unmounting = NULL;
    if (u->has_timed_out && h->stop_phase == STOP_NOT && !u->next && holding_is_there() &&
        mounted_is_listed(h)) {
        log_event(LOG_WARN,
                  "event=mount_aborted what_to_do=\"disable fs.fuse.default_request_timeout "
                  "and fs.fuse.max_request_timeout with sysctl\"");
        holding_remount();
    } else if (u->frontend) {
        holding_drop();
    }
    if (u->frontend)
        log_event(LOG_INFO, "event=unmounted dir=\"%s\"",
                  ESCAPED_IN_QUOTES(u->node->host.mount.dir));
    if (!u->all_ended)
        u->node->threads_left = true;
    if (u->next)
        try_mount(u->node, u->next);
    if (u->done)
        u->done(u->node);
    free(u);
}

/* Whether a call has waited long enough for the kernel's request timeout to abort the mount. */
static bool has_long_wait(struct frontend *f)
{
    struct frontend_wait first;
    uint32_t room = frontend_waits(f, &first, 1);
    struct frontend_wait *waits = room ? calloc(room, sizeof *waits) : NULL;
    uint32_t count = waits ? frontend_waits(f, waits, room) : 0;
    bool is_long = false;
    for (uint32_t i = 0; i < count && i < room; i++)
        is_long |= clock_now_ns() - waits[i].since_ns >= REQUEST_TIMEOUT_NS_MIN - NS_PER_S;
    free(waits);
    return is_long;
}

/* Begins to end the mount, unless that is in progress. */
static struct unmounting *release(struct node *n)
{
    if (n->unmounting)
        return n->unmounting;
    struct host *h = &n->host;
    struct unmounting *u = calloc(1, sizeof *u);
    ASSERT(u);
    pthread_mutex_lock(&h->mount.lock);
    u->frontend = h->mount.frontend;
    h->mount.frontend = NULL;
    pthread_mutex_unlock(&h->mount.lock);
    if (u->frontend) {
        struct frontend_view last;
        frontend_view(u->frontend, &last);
        h->mount.earlier_fence_refusals += last.fence_refusals;
    }
    u->has_timed_out = u->frontend && has_long_wait(u->frontend);
    u->node = n;
    u->work.data = u;
    int rc = uv_queue_work(&h->loop, &u->work, stop_frontend, frontend_stopped);
    ASSERT(rc == 0);
    n->unmounting = u;
    return u;
}

/* Mounts or refuses, and frees @m. A mount right after an umount, a lazy one perhaps, may be asked
 * for before the kernel has said that the former mount is gone. */
static void try_mount(struct node *n, struct mounting *m)
{
    const struct host *h = &n->host;
    char error[4200];
    if (h->stop_phase != STOP_NOT) {
        refuse(m, "mount: the daemon is stopping; start it again");
    } else if (n->unmounting && n->unmounting->next) {
        refuse(m, "mount: another command is mounting this filesystem; use or bind-mount that "
                  "mount, or unmount it first");
    } else if (!h->mount.frontend && !n->unmounting) {
        mount_and_answer(n, m);
    } else if (h->mount.frontend && frontend_is_mounted(h->mount.frontend)) {
        snprintf(error, sizeof error,
                 "mount: already mounted on %s; use or bind-mount the existing mount, or unmount "
                 "it first",
                 h->mount.dir);
        refuse(m, error);
    } else {
        release(n)->next = m;
    }
}

void mounts_on_request(struct node *n, struct admin_request *r, const msgpack_object *params,
                       int fd)
{
    if (fd < 0) {
        admin_reply_error(r, "mount: the request has no /dev/fuse descriptor; mount with paxfs "
                             "mount or mount -t paxfs");
        return;
    }
    struct mounting *m = calloc(1, sizeof *m);
    ASSERT(m);
    m->request = r;
    m->fd = fd;
    admin_get_text(params, "dir", m->dir, sizeof m->dir, "");
    m->read_only = admin_get_bool(params, "read_only", false);
    m->keeps_atimes = admin_get_bool(params, "keeps_atimes", false);
    m->is_direct = admin_get_bool(params, "cache_none", false);
    m->caches_pages = admin_get_bool(params, "cache_pages", lists_cache_pages(n, m));
    m->is_buffered = admin_get_bool(params, "buffered", false);
    m->is_relaxed = admin_get_bool(params, "relaxed", false);
    m->is_parallel = admin_get_bool(params, "parallel", false);
    m->timeo_ns = admin_get_u64(params, "timeo_ns", 0);
    m->fallback_ns = admin_get_u64(params, "fallback_ns", 0);
    m->name_probe = (enum name_probe)admin_get_u64(params, "name_probe", NAME_PROBE_UNKNOWN);
    m->uring_probe = (enum uring_probe)admin_get_u64(params, "uring_probe", URING_PROBE_UNKNOWN);
    admin_get_text(params, "options", m->options, sizeof m->options, "");
    try_mount(n, m);
}

void mounts_on_unmounted(struct node *n)
{
    const struct host *h = &n->host;
    /* The message may be about a former mount. */
    if (h->mount.frontend && frontend_has_ended(h->mount.frontend) && h->stop_phase == STOP_NOT)
        release(n);
}

void mounts_release(struct node *n, void (*done)(struct node *n))
{
    if (n->host.mount.frontend) /* later changes will not invalidate the cached dentries */
        frontend_on_ending(n->host.mount.frontend);
    release(n)->done = done;
}
