#include "fs/fuse/system/probe.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/uio.h>
#include <sys/wait.h>

#include "base/clock.h"
#include "base/libc.h"
#include "base/limits.h"

#define PATIENCE_NS (5 * NS_PER_S)

enum { PROTOCOL_MINOR = 31 };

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

bool probe_open(struct probe *p)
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

bool probe_has_request(const struct probe *p)
{
    struct pollfd device = {.fd = p->device, .events = POLLIN};
    return ppoll(&device, 1, &(struct timespec){.tv_nsec = PROBE_POLL_NS}, NULL) > 0;
}

bool probe_has_time(const struct probe *p)
{
    return clock_now_ns() < p->deadline_ns;
}

bool probe_receive(const struct probe *p, struct probe_request *request)
{
    while (!probe_has_request(p))
        if (!probe_has_time(p))
            return false;
    return read(p->device, request, sizeof *request) >= (ssize_t)sizeof request->header;
}

bool probe_reply(const struct probe *p, const struct probe_request *request, void *reply,
                 int result)
{
    size_t size = result < 0 ? 0 : (size_t)result;
    struct fuse_out_header header = {.len = (uint32_t)(sizeof header + size),
                                     .error = result < 0 ? result : 0,
                                     .unique = request->header.unique};
    const struct iovec parts[] = {{&header, sizeof header}, {reply, size}};
    return writev(p->device, parts, ARRAY_COUNT(parts)) > 0;
}

bool probe_serve(const struct probe *p, uint32_t opcode, void *reply, int size)
{
    struct probe_request request;
    return probe_receive(p, &request) && request.header.opcode == opcode &&
           probe_reply(p, &request, reply, size);
}

bool probe_serve_init(const struct probe *p)
{
    struct fuse_init_out init = {.major = FUSE_KERNEL_VERSION, .minor = PROTOCOL_MINOR};
    return probe_serve(p, FUSE_INIT, &init, sizeof init);
}

pid_t probe_start(const struct probe *p, void (*step)(const struct probe *p))
{
    pid_t parent = getpid(), child = fork();
    if (child != 0)
        return child;
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent)
        step(p);
    _exit(0);
}

bool probe_has_exited(pid_t child)
{
    siginfo_t info = {0};
    return waitid(P_PID, (id_t)child, &info, WEXITED | WNOHANG | WNOWAIT) < 0 || info.si_pid != 0;
}

int probe_end(pid_t child)
{
    int status = 0;
    if (child <= 0)
        return 0;
    kill(child, SIGKILL);
    while (waitpid(child, &status, 0) < 0 && errno == EINTR) {
    }
    return WIFEXITED(status) ? WEXITSTATUS(status) : 0;
}
