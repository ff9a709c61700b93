/* FUSE_SYNCFS, which few kernels offer, and the FUSE_INIT reply in a takeover. The test plays the
 * kernel over a socket pair. */
#include <criterion/criterion.h>

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <linux/fuse.h>
#include <sys/socket.h>

#include "base/assert.h"
#include "fs/fuse/frontend_translate.h"
#include "tests/support/local_backend.h"

enum { REPLY_MS = 60000 };

/* The numbers of Linux 7.4. The frontend's own constants would hide a wrong one. */
static constexpr uint64_t HAS_IO_URING_BUFPOOL = UINT64_C(1) << 43;
static constexpr uint64_t HAS_SYNCFS = UINT64_C(1) << 44;

static struct local_backend *backend;
static struct frontend *frontend;
static struct takeover_mount kept;
static int kernel = -1;
static struct request *_Atomic barrier;

static void on_sync(void *context, struct request *r)
{
    (void)context;
    barrier = r;
}

static void setup(void)
{
    backend = local_backend_start(&(struct local_backend_config){0});
    local_backend_unmount(backend);
}

static void stop_frontend(void)
{
    if (frontend)
        frontend_stop(frontend);
    frontend = NULL;
    close(kernel);
}

static void teardown(void)
{
    stop_frontend();
    local_backend_stop(backend);
}

TestSuite(frontend_syncfs, .init = setup, .fini = teardown, .timeout = 300);

static int start_frontend(bool resumes)
{
    int ends[2];
    cr_assert_eq(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends), 0);
    close(local_backend_mount_fuse(backend)); /* frontend_stop() needs a mount to detach */
    kernel = ends[0];
    struct frontend_config config = local_backend_frontend_config(backend, ends[1]);
    config.kept = &kept;
    config.resumes = resumes;
    config.backend.sync = on_sync;
    return frontend_start(&config, &frontend);
}

static void send_request(uint32_t opcode, const void *arguments, size_t size)
{
    static uint64_t unique;
    uint8_t bytes[256];
    struct fuse_in_header header = {.len = (uint32_t)(sizeof header + size),
                                    .opcode = opcode,
                                    .unique = unique += 2,
                                    .nodeid = FUSE_ROOT_ID};
    memcpy(bytes, &header, sizeof header);
    memcpy(bytes + sizeof header, arguments, size);
    cr_assert_eq(write(kernel, bytes, header.len), (ssize_t)header.len);
}

static bool has_reply(int timeout_ms)
{
    return poll(&(struct pollfd){.fd = kernel, .events = POLLIN}, 1, timeout_ms) == 1;
}

/* Returns the error of the next reply, which must have a body of @size bytes. */
static int receive_reply(void *body, size_t size)
{
    uint8_t bytes[256];
    struct fuse_out_header header;
    cr_assert(has_reply(REPLY_MS));
    cr_assert_eq(read(kernel, bytes, sizeof bytes), (ssize_t)(sizeof header + size));
    memcpy(&header, bytes, sizeof header);
    if (size)
        memcpy(body, bytes + sizeof header, size);
    return header.error;
}

/* Starts a new mount. Returns those of the flags 32 to 63 in @offered that the frontend accepts. */
static uint64_t negotiate(uint64_t offered)
{
    struct fuse_init_in in = {
        .major = 7, .minor = 47, .flags = FUSE_INIT_EXT, .flags2 = (uint32_t)(offered >> 32)};
    struct fuse_init_out out;
    in.flags |= (uint32_t)INT32_MAX & ~(uint32_t)(FUSE_SPLICE_READ | FUSE_SPLICE_WRITE);
    cr_assert_eq(start_frontend(false), 0);
    send_request(FUSE_INIT, &in, sizeof in);
    cr_assert_eq(receive_reply(&out, sizeof out), 0);
    return ((uint64_t)out.flags2 << 32) & offered;
}

Test(frontend_syncfs, is_declined_unless_the_kernel_offers_it)
{
    struct fuse_init_out reply;
    (void)negotiate(0);
    memcpy(&reply, kept.init.told, sizeof reply);
    cr_expect_eq(reply.flags2 & HAS_SYNCFS >> 32, 0);
}

Test(frontend_syncfs, is_accepted_without_the_buffer_pools_of_io_uring)
{
    cr_expect_eq(negotiate(HAS_SYNCFS | HAS_IO_URING_BUFPOOL), HAS_SYNCFS);
}

Test(frontend_syncfs, waits_for_the_barrier_and_reports_its_result)
{
    static const int errors[] = {0, -EIO};
    cr_assert(negotiate(HAS_SYNCFS));
    for (size_t i = 0; i < ARRAY_COUNT(errors); i++) {
        barrier = NULL;
        send_request(FUSE_SYNCFS, &(struct fuse_syncfs_in){0}, sizeof(struct fuse_syncfs_in));
        do
            cr_assert_not(has_reply(10), "the reply did not wait for the barrier");
        while (!barrier);
        barrier->complete(barrier, errors[i], NULL);
        cr_expect_eq(receive_reply(NULL, 0), errors[i]);
    }
}

static int take_over(void)
{
    stop_frontend();
    kept.is_quiet = true;
    return start_frontend(true);
}

Test(frontend_syncfs, a_mount_that_accepted_it_is_taken_over)
{
    cr_assert(negotiate(HAS_SYNCFS));
    cr_expect_eq(take_over(), 0);
}

Test(frontend_syncfs, a_mount_of_a_version_that_declined_it_is_taken_over)
{
    struct fuse_init_out reply;
    cr_assert(negotiate(HAS_SYNCFS));
    memcpy(&reply, kept.init.told, sizeof reply);
    reply.flags2 &= ~(uint32_t)(HAS_SYNCFS >> 32);
    memcpy(kept.init.told, &reply, sizeof reply);
    cr_expect_eq(take_over(), 0);
}

Test(frontend_syncfs, a_mount_of_a_version_that_took_buffer_pools_for_it_is_taken_over)
{
    struct fuse_init_out reply;
    cr_assert(negotiate(HAS_SYNCFS | HAS_IO_URING_BUFPOOL));
    memcpy(&reply, kept.init.told, sizeof reply);
    reply.flags2 &= ~(uint32_t)(HAS_SYNCFS >> 32);
    reply.flags2 |= (uint32_t)(HAS_IO_URING_BUFPOOL >> 32);
    memcpy(kept.init.told, &reply, sizeof reply);
    cr_expect_eq(take_over(), 0);
}

/* Takes over a new mount whose first reply had the changes of @edit. */
static int take_over_edited(void (*edit)(struct fuse_init_out *reply))
{
    struct fuse_init_out reply;
    (void)negotiate(0);
    memcpy(&reply, kept.init.told, sizeof reply);
    edit(&reply);
    memcpy(kept.init.told, &reply, sizeof reply);
    return take_over();
}

static void as_other_libfuse(struct fuse_init_out *reply)
{
    const uint32_t request_timeout = 1 << (42 - 32);
    reply->minor += 5;
    reply->flags2 ^= request_timeout;
    reply->unused[0] = 1;
}

static void with_writeback_cache(struct fuse_init_out *reply)
{
    reply->flags |= FUSE_WRITEBACK_CACHE;
}

static void with_larger_writes(struct fuse_init_out *reply)
{
    reply->max_write *= 2;
}

Test(frontend_syncfs, a_mount_of_another_version_of_libfuse_is_taken_over)
{
    cr_expect_eq(take_over_edited(as_other_libfuse), 0);
}

Test(frontend_syncfs, a_mount_with_other_caching_is_not_taken_over)
{
    cr_expect_eq(take_over_edited(with_writeback_cache), -EPROTO);
}

Test(frontend_syncfs, a_mount_with_larger_requests_is_not_taken_over)
{
    cr_expect_eq(take_over_edited(with_larger_writes), -EPROTO);
}
