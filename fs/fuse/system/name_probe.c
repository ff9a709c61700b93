#include "fs/fuse/system/name_probe.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <time.h>

#include <linux/fuse.h>

#include "base/clock.h"
#include "base/libc.h"
#include "base/limits.h"
#include "fs/fuse/system/caller.h"
#include "fs/fuse/system/process.h"

#define PATIENCE_NS (5 * NS_PER_S)
#define BLOCKED_NS  (100 * NS_PER_MS)

enum { POLL_NS = 100000, NEGATIVE_ENTRY_S = 3600, PROTOCOL_MINOR = 31 };

static const char probed_name[] = "probe";

struct probe {
    int device, root;
    uint64_t deadline_ns;
};

struct request {
    struct fuse_in_header header;
    union {
        struct fuse_init_in init;
        char bytes[2 * FUSE_MIN_READ_BUFFER];
    };
};

/* ---- the connection ---- */

static bool set_number(int context, const char *key, unsigned value)
{
    char text[16];
    (void)snprintf(text, sizeof text, "%u", value);
    return fsconfig(context, CONFIG_SET_STRING, key, text, 0) == 0;
}

/* Returns a descriptor of the root directory, or -1. */
static int mount_detached(int device)
{
    int context = fsopen("fuse", MOUNT_API_CLOEXEC);
    if (context < 0)
        return -1;
    bool is_created = set_number(context, "fd", (unsigned)device) &&
                      set_number(context, "user_id", geteuid()) &&
                      set_number(context, "group_id", getegid()) &&
                      fsconfig(context, CONFIG_SET_STRING, "rootmode", "40000", 0) == 0 &&
                      fsconfig(context, CONFIG_CREATE, NULL, NULL, 0) == 0;
    int root = is_created ? fsmount(context, MOUNT_API_CLOEXEC, 0) : -1;
    close(context);
    return root;
}

static bool open_connection(struct probe *p)
{
    p->deadline_ns = clock_now_ns() + PATIENCE_NS;
    p->device = open("/dev/fuse", O_RDWR | O_CLOEXEC);
    if (p->device < 0)
        return false;
    p->root = mount_detached(p->device);
    if (p->root < 0)
        close(p->device);
    return p->root >= 0;
}

/* Waits for a moment. */
static bool has_request(const struct probe *p)
{
    struct pollfd device = {.fd = p->device, .events = POLLIN};
    return ppoll(&device, 1, &(struct timespec){.tv_nsec = POLL_NS}, NULL) > 0;
}

static bool has_time(const struct probe *p)
{
    return clock_now_ns() < p->deadline_ns;
}

static bool receive(const struct probe *p, uint32_t opcode, struct request *request)
{
    while (!has_request(p))
        if (!has_time(p))
            return false;
    return read(p->device, request, sizeof *request) >= (ssize_t)sizeof request->header &&
           request->header.opcode == opcode;
}

/* Waits for a request with @opcode, and sends it @reply. */
static bool serve(const struct probe *p, uint32_t opcode, void *reply, size_t size)
{
    struct request request;
    if (!receive(p, opcode, &request))
        return false;
    struct fuse_out_header header = {.len = (uint32_t)(sizeof header + size),
                                     .unique = request.header.unique};
    const struct iovec parts[] = {{&header, sizeof header}, {reply, size}};
    return writev(p->device, parts, ARRAY_COUNT(parts)) > 0;
}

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

/* Runs @step in a process that ends with this one. Returns its ID, or -1. */
static pid_t start(const struct probe *p, void (*step)(const struct probe *p))
{
    pid_t parent = getpid(), child = fork();
    if (child != 0)
        return child;
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent)
        step(p);
    _exit(0);
}

static bool has_exited(pid_t child)
{
    siginfo_t info = {0};
    return waitid(P_PID, (id_t)child, &info, WEXITED | WNOHANG | WNOWAIT) < 0 || info.si_pid != 0;
}

/* Yama can deny `syscall` even to root. The state of a process is always readable, but is the same
 * during a page fault, so it must last. */
static bool is_waiting_for_lock(pid_t child)
{
    char *call = caller_read_file(child, "syscall");
    if (call) {
        free(call);
        return caller_io_kind(child) == CALLER_IO_ORDINARY;
    }
    uint64_t until_ns = clock_now_ns() + BLOCKED_NS;
    while (clock_now_ns() < until_ns) {
        if (!process_is_blocked(child))
            return false;
        nanosleep(&(struct timespec){.tv_nsec = POLL_NS}, NULL);
    }
    return process_is_blocked(child);
}

static void reap(pid_t child)
{
    while (child > 0 && waitpid(child, NULL, 0) < 0 && errno == EINTR) {
    }
}

/* ---- the tests ---- */

enum { FIRST_LOOKUP, SECOND_LOOKUP, INVALIDATION, CHILDREN };

/* The second lookup stays unread, so that it holds the directory's lock and can be killed. */
static enum name_probe test_negative_entry(const struct probe *p, pid_t children[CHILDREN])
{
    struct fuse_entry_out negative = {.entry_valid = NEGATIVE_ENTRY_S};
    children[FIRST_LOOKUP] = start(p, look_up);
    if (children[FIRST_LOOKUP] < 0 || !serve(p, FUSE_LOOKUP, &negative, sizeof negative))
        return NAME_PROBE_UNKNOWN;
    while (!has_exited(children[FIRST_LOOKUP]))
        if (has_request(p) || !has_time(p))
            return NAME_PROBE_UNKNOWN;
    invalidate(p);
    children[SECOND_LOOKUP] = start(p, look_up);
    while (children[SECOND_LOOKUP] > 0 && has_time(p)) {
        if (has_request(p))
            return NAME_PROBE_PASSED;
        if (has_exited(children[SECOND_LOOKUP]))
            return NAME_PROBE_FAILED;
    }
    return NAME_PROBE_UNKNOWN;
}

static enum name_probe test_lookup_in_progress(const struct probe *p, pid_t children[CHILDREN])
{
    children[INVALIDATION] = start(p, invalidate);
    while (children[INVALIDATION] > 0 && has_time(p)) {
        nanosleep(&(struct timespec){.tv_nsec = POLL_NS}, NULL);
        if (has_exited(children[INVALIDATION]))
            return has_exited(children[SECOND_LOOKUP]) ? NAME_PROBE_UNKNOWN : NAME_PROBE_FAILED;
        if (is_waiting_for_lock(children[INVALIDATION]))
            return NAME_PROBE_PASSED;
    }
    return NAME_PROBE_UNKNOWN;
}

enum name_probe name_probe_run(void)
{
    struct probe p;
    if (!open_connection(&p))
        return NAME_PROBE_UNKNOWN;
    pid_t children[CHILDREN] = {0};
    enum name_probe result = NAME_PROBE_UNKNOWN;
    struct fuse_init_out init = {.major = FUSE_KERNEL_VERSION, .minor = PROTOCOL_MINOR};
    if (serve(&p, FUSE_INIT, &init, sizeof init))
        result = test_negative_entry(&p, children);
    if (result == NAME_PROBE_PASSED)
        result = test_lookup_in_progress(&p, children);
    close(p.device);
    for (size_t i = 0; i < CHILDREN; i++) {
        if (children[i] > 0)
            kill(children[i], SIGKILL);
        reap(children[i]);
    }
    close(p.root);
    return result;
}

uint64_t name_probe_init_flags(void)
{
    struct probe p;
    struct request request = {0}; /* an old kernel sends no flags2 */
    if (!open_connection(&p))
        return 0;
    bool is_received = receive(&p, FUSE_INIT, &request);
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
