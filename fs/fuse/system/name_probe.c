#include "fs/fuse/system/name_probe.h"

#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <time.h>

#include "base/clock.h"
#include "base/libc.h"
#include "base/limits.h"
#include "fs/fuse/system/caller.h"
#include "fs/fuse/system/probe.h"
#include "fs/fuse/system/process.h"

#define BLOCKED_NS (100 * NS_PER_MS)

enum { NEGATIVE_ENTRY_S = 3600 };

static const char probed_name[] = "probe";

/* ---- the steps that can block ---- */

/* The process must not keep the connection open for which it waits. */
static void look_up(const struct probe *p)
{
    struct stat st;
    close(p->device);
    (void)fstatat(p->root, probed_name, &st, 0);
}

/* A faulty kernel shows in the effect, so the result of the call is ignored. */
static void invalidate(const struct probe *p)
{
    struct fuse_notify_inval_entry_out entry = {.parent = FUSE_ROOT_ID,
                                                .namelen = sizeof probed_name - 1};
    struct fuse_out_header header = {.len = sizeof header + sizeof entry + sizeof probed_name,
                                     .error = FUSE_NOTIFY_INVAL_ENTRY};
    const struct iovec parts[] = {{&header, sizeof header},
                                  {&entry, sizeof entry},
                                  {(char *)probed_name, sizeof probed_name}};
    ssize_t ignored = writev(p->device, parts, ARRAY_COUNT(parts));
    (void)ignored;
}

/* Yama can deny `syscall` even to root. The state of a process is always readable, but is the same
 * during a page fault, so it must last. */
static bool is_waiting_for_lock(pid_t child)
{
    char *call = caller_read_file(child, "syscall");
    if (call) {
        uint64_t offset;
        free(call);
        return caller_io_kind(child, &offset) == CALLER_IO_ORDINARY;
    }
    uint64_t until_ns = clock_now_ns() + BLOCKED_NS;
    while (clock_now_ns() < until_ns) {
        if (!process_is_blocked(child))
            return false;
        nanosleep(&(struct timespec){.tv_nsec = PROBE_POLL_NS}, NULL);
    }
    return process_is_blocked(child);
}

/* ---- the tests ---- */

enum { FIRST_LOOKUP, SECOND_LOOKUP, INVALIDATION, CHILDREN };

/* The second lookup stays unread, so that it holds the directory's lock and can be killed. */
static enum name_probe test_negative_entry(const struct probe *p, pid_t children[CHILDREN])
{
    struct fuse_entry_out negative = {.entry_valid = NEGATIVE_ENTRY_S};
    children[FIRST_LOOKUP] = probe_start(p, look_up);
    if (children[FIRST_LOOKUP] < 0 || !probe_serve(p, FUSE_LOOKUP, &negative, sizeof negative))
        return NAME_PROBE_UNKNOWN;
    while (!probe_has_exited(children[FIRST_LOOKUP]))
        if (probe_has_request(p) || !probe_has_time(p))
            return NAME_PROBE_UNKNOWN;
    invalidate(p);
    children[SECOND_LOOKUP] = probe_start(p, look_up);
    while (children[SECOND_LOOKUP] > 0 && probe_has_time(p)) {
        if (probe_has_request(p))
            return NAME_PROBE_PASSED;
        if (probe_has_exited(children[SECOND_LOOKUP]))
            return NAME_PROBE_FAILED;
    }
    return NAME_PROBE_UNKNOWN;
}

static enum name_probe test_lookup_in_progress(const struct probe *p, pid_t children[CHILDREN])
{
    children[INVALIDATION] = probe_start(p, invalidate);
    while (children[INVALIDATION] > 0 && probe_has_time(p)) {
        nanosleep(&(struct timespec){.tv_nsec = PROBE_POLL_NS}, NULL);
        if (probe_has_exited(children[INVALIDATION]))
            return probe_has_exited(children[SECOND_LOOKUP]) ? NAME_PROBE_UNKNOWN
                                                             : NAME_PROBE_FAILED;
        if (is_waiting_for_lock(children[INVALIDATION]))
            return NAME_PROBE_PASSED;
    }
    return NAME_PROBE_UNKNOWN;
}

enum name_probe name_probe_run(void)
{
    struct probe p;
    if (!probe_open(&p))
        return NAME_PROBE_UNKNOWN;
    pid_t children[CHILDREN] = {0};
    enum name_probe result = NAME_PROBE_UNKNOWN;
    if (probe_serve_init(&p))
        result = test_negative_entry(&p, children);
    if (result == NAME_PROBE_PASSED)
        result = test_lookup_in_progress(&p, children);
    close(p.device);
    for (size_t i = 0; i < CHILDREN; i++)
        (void)probe_end(children[i]);
    close(p.root);
    return result;
}

uint64_t name_probe_init_flags(void)
{
    struct probe p;
    struct probe_request request = {0}; /* an old kernel sends no flags2 */
    if (!probe_open(&p))
        return 0;
    bool is_received = probe_receive(&p, &request) && request.header.opcode == FUSE_INIT;
    close(p.device);
    close(p.root);
    return is_received ? request.init.flags | (uint64_t)request.init.flags2 << 32 : 0;
}

bool name_probe_allows_caching(enum name_probe result, const char *release)
{
    if (result != NAME_PROBE_UNKNOWN)
        return result == NAME_PROBE_PASSED;
    return strverscmp(release, "6.19") < 0 || strverscmp(release, "7.1.4") >= 0;
}
