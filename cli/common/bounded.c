#include "cli/common/bounded.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/libc.h"
#include "base/limits.h"

#define POLL_US 1000

static pid_t abandoned; /* killed, but not yet reaped; 0: none */

[[noreturn]] static void run_child(const struct bounded *b, void *shared, int out, int errors)
{
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    dup2(errors, STDERR_FILENO);
    dup2(out, STDOUT_FILENO);
    close_range(STDERR_FILENO + 1, ~0U, 0);
    (void)!freopen("/dev/null", "r", stdin);
    int result = b->run(shared);
    fflush(stdout);
    _exit(result);
}

static int await_child(pid_t child, int timeout_s)
{
    uint64_t deadline = clock_now_ns() + (uint64_t)timeout_s * NS_PER_S;
    int status = 0;
    while (waitpid(child, &status, WNOHANG) != child) {
        if (clock_now_ns() >= deadline) {
            kill(child, SIGKILL);
            abandoned = child;
            return -ETIMEDOUT;
        }
        usleep(POLL_US);
    }
    return WIFEXITED(status) ? WEXITSTATUS(status) : -EINTR;
}

static void copy_output(int fd, FILE *to)
{
    char bytes[4096];
    ssize_t size;
    for (off_t offset = 0; (size = pread(fd, bytes, sizeof bytes, offset)) > 0; offset += size)
        fwrite(bytes, 1, (size_t)size, to);
    fflush(to);
}

static int run_with_output(const struct bounded *b, int out, int errors)
{
    void *shared = mmap(NULL, b->size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (shared == MAP_FAILED)
        return -errno;
    memcpy(shared, b->data, b->size);
    fflush(NULL);
    signal(SIGCHLD, SIG_DFL); /* an inherited SIG_IGN would discard the result */
    pid_t child = fork();
    if (child == 0)
        run_child(b, shared, out, errors);
    int rc = child < 0 ? -errno : await_child(child, b->timeout_s);
    memcpy(b->data, shared, b->size);
    munmap(shared, b->size);
    copy_output(out, b->out ? b->out : stdout);
    copy_output(errors, b->out ? b->out : stderr);
    return rc;
}

/* The number is above 2 even if a standard descriptor is closed. Returns it, or -errno. */
static int create_output(void)
{
    int first = memfd_create("output", MFD_CLOEXEC);
    if (first < 0)
        return -errno;
    int fd = fcntl(first, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    int rc = fd < 0 ? -errno : fd;
    close(first);
    return rc;
}

int bounded_run(const struct bounded *b)
{
    /* Otherwise a repeating caller would accumulate processes that cannot end. */
    if (abandoned && waitpid(abandoned, NULL, WNOHANG) == 0)
        return -ETIMEDOUT;
    abandoned = 0;
    int out = create_output();
    if (out < 0)
        return out;
    int errors = create_output();
    int rc = errors < 0 ? errors : run_with_output(b, out, errors);
    if (errors >= 0)
        close(errors);
    close(out);
    return rc;
}
