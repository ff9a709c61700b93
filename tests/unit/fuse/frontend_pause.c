/* The pause before a planned restart. If it reports FRONTEND_QUIET too early, a kernel that cannot
 * resend requests leaves a caller waiting forever. */
#include <criterion/criterion.h>

#include <errno.h>
#include <unistd.h>

#include <linux/fuse.h>
#include <sys/socket.h>

#include "base/clock.h"
#include "fs/fuse/cache/kcache.h"
#include "fs/fuse/frontend_internal.h"
#include "tests/support/local_backend.h"

static struct local_backend *backend;
static struct frontend *frontend;
static struct takeover_mount kept;
static int kernel;
static uint64_t node = FUSE_ROOT_ID;
static _Atomic bool delays_reply, is_delayed;

/* A reader thread calls this after it has claimed a call, and before it replies. */
static bool is_stopped(void *context)
{
    (void)context;
    while (delays_reply) {
        is_delayed = true;
        usleep(1000);
    }
    return false;
}

static void send_request(uint32_t opcode, uint64_t unique, void *body, size_t size)
{
    struct fuse_in_header in = {
        .len = (uint32_t)(sizeof in + size), .opcode = opcode, .unique = unique, .nodeid = node};
    struct iovec parts[] = {{&in, sizeof in}, {body, size}};
    cr_assert_eq(writev(kernel, parts, 2), (ssize_t)in.len);
}

static void send_getattr(uint64_t unique)
{
    struct fuse_getattr_in in = {0};
    send_request(FUSE_GETATTR, unique, &in, sizeof in);
}

static void expect_reply(uint64_t unique, int error)
{
    struct fuse_out_header out;
    cr_assert_eq(read(kernel, &out, sizeof out), (ssize_t)sizeof out);
    cr_expect_eq(out.unique, unique);
    cr_expect_eq(out.error, error);
}

/* The test plays Linux 6.1 over a socket pair. One worker serves the requests in order. */
static void setup(void)
{
    int ends[2];
    cr_assert_eq(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends), 0);
    kernel = ends[0];
    backend = local_backend_start(&(struct local_backend_config){.reads_wait = true, .workers = 1});
    local_backend_unmount(backend);
    close(local_backend_mount_fuse(backend));
    struct frontend_config config = local_backend_frontend_config(backend, ends[1]);
    config.backend.is_stopped = is_stopped;
    config.kept = &kept;
    kept.is_quiet = true; /* as after a takeover that failed */
    cr_assert_eq(frontend_start(&config, &frontend), 0);
    struct fuse_init_in in = {.major = 7, .minor = 37, .flags = INT32_MAX};
    send_request(FUSE_INIT, 2, &in, sizeof in);
    expect_reply(2, 0);
    send_getattr(4); /* its reply follows the frontend's own first read */
    expect_reply(4, 0);
}

static void teardown(void)
{
    frontend_stop(frontend);
    close(kernel);
    local_backend_stop(backend);
}

TestSuite(frontend_pause, .init = setup, .fini = teardown, .timeout = 120);

static void await_quiet(void)
{
    while (frontend_pause(frontend, true) != FRONTEND_QUIET)
        usleep(1000);
    cr_expect(kept.is_quiet);
}

Test(frontend_pause, waits_for_the_reply_to_a_claimed_call)
{
    local_backend_hold(backend, true);
    send_getattr(6);
    local_backend_wait_held(backend, 1);
    for (; !workers_park(frontend); usleep(1000))
        cr_expect_eq(frontend_pause(frontend, true), FRONTEND_ANSWERS);
    delays_reply = true;
    local_backend_hold(backend, false);
    while (!is_delayed)
        usleep(1000);
    cr_expect_eq(frontend_pause(frontend, true), FRONTEND_ANSWERS);
    cr_expect_not(kept.is_quiet);
    delays_reply = false;
    expect_reply(6, 0);
    await_quiet();
}

Test(frontend_pause, ignores_requests_that_need_no_reply)
{
    uint64_t zeros[8] = {0};
    struct fuse_interrupt_in unknown = {.unique = 100};
    send_request(FUSE_FORGET, 6, zeros, sizeof(struct fuse_forget_in));
    send_request(FUSE_BATCH_FORGET, 8, zeros, sizeof(struct fuse_batch_forget_in));
    send_request(FUSE_INTERRUPT, 101, &unknown, sizeof unknown);
    send_getattr(10);
    expect_reply(101, -EAGAIN);
    expect_reply(10, 0);
    await_quiet();
}

Test(frontend_pause, does_not_wait_for_a_request_that_libfuse_has_refused)
{
    uint64_t zeros[8] = {0};
    send_request(FUSE_POLL, 6, zeros, sizeof(struct fuse_poll_in));
    expect_reply(6, -ENOSYS);
    send_request(4000, 8, zeros, sizeof zeros); /* of a future kernel */
    expect_reply(8, -ENOSYS);
    send_request(FUSE_RELEASEDIR, 10, zeros, sizeof(struct fuse_release_in));
    expect_reply(10, 0);
    await_quiet();
}

Test(frontend_pause, does_not_wait_for_a_queued_lock)
{
    struct fs_command create = {
        .op = FS_CREATE, .parent = FS_ROOT_INO, .name = "f", .name_size = 1, .mode = S_IFREG};
    node = local_backend_apply(backend, &create).attr.ino;
    struct fuse_lk_in lock = {.fh = 2, .owner = 2, .lk.type = F_WRLCK, .lk_flags = FUSE_LK_FLOCK};
    send_request(FUSE_SETLKW, 6, &lock, sizeof lock);
    expect_reply(6, 0);
    lock.fh = lock.owner = 4;
    send_request(FUSE_SETLKW, 8, &lock, sizeof lock);
    send_getattr(10);
    expect_reply(10, 0);
    while (frontend_pause(frontend, true) == FRONTEND_ANSWERS)
        usleep(1000);
    cr_expect_eq(frontend_pause(frontend, true), FRONTEND_WAITS);
    cr_expect_not(kept.is_quiet);
}

/* Pauses the frontend while the GETATTR with the ID 6 waits for the blocked root directory. */
static void pause_with_blocked_read(void)
{
    struct fs_command create = {
        .op = FS_CREATE, .parent = FS_ROOT_INO, .name = "f", .name_size = 1, .mode = S_IFREG};
    uint64_t file = local_backend_apply(backend, &create).attr.ino;
    kcache_block_all(frontend->caches.names, clock_now_ns() + 1000 * NS_PER_S);
    send_getattr(6);
    node = file;
    send_getattr(8);
    expect_reply(8, 0);
    local_backend_hold(backend, true); /* it would otherwise repeat the read continuously */
    for (; !workers_park(frontend); usleep(1000))
        frontend_pause(frontend, true);
}

Test(frontend_pause, leaves_a_blocked_read_to_the_next_daemon_only_if_the_kernel_resends)
{
    pause_with_blocked_read();
    frontend->kernel.can_repeat = true;
    enum frontend_pause pause = FRONTEND_ANSWERS;
    for (int i = 0; i < 10000 && pause == FRONTEND_ANSWERS; i++, usleep(1000))
        pause = frontend_pause(frontend, true);
    cr_expect_eq(pause, FRONTEND_WAITS);
    cr_expect_not(kept.is_quiet);
    frontend->kernel.can_repeat = false;
    cr_expect_eq(frontend_pause(frontend, true), FRONTEND_ANSWERS);
    local_backend_hold(backend, false);
}

Test(frontend_pause, a_new_mount_is_not_quiet)
{
    cr_expect_not(kept.is_quiet);
}
