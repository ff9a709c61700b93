#include "volumes/confinement.h"

#include <errno.h>
#include <seccomp.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/privileges.h"

/* Copying a volume preserves owners, modes, devices and attributes. CAP_SYS_PTRACE finds the
 * containers that have mounted a volume. */
#define CAPABILITIES                                                                               \
    (PRIVILEGE(CAP_CHOWN) | PRIVILEGE(CAP_DAC_OVERRIDE) | PRIVILEGE(CAP_DAC_READ_SEARCH) |         \
     PRIVILEGE(CAP_FOWNER) | PRIVILEGE(CAP_FSETID) | PRIVILEGE(CAP_MKNOD) |                        \
     PRIVILEGE(CAP_SETFCAP) | PRIVILEGE(CAP_SYS_ADMIN) | PRIVILEGE(CAP_SYS_PTRACE))

/* Powerful calls that these capabilities still permit. An allow list would also deny statmount,
 * which older versions of libseccomp cannot name. */
static const char *const denied_calls[] = {
    "add_key",         "bpf",         "fanotify_init", "fsconfig",
    "fsmount",         "fsopen",      "fspick",        "ioprio_set",
    "keyctl",          "modify_ldt",  "mount",         "open_by_handle_at",
    "perf_event_open", "pidfd_getfd", "pivot_root",    "quotactl",
    "quotactl_fd",     "request_key", "setdomainname", "sethostname",
    "swapoff",         "swapon",
#ifndef __SANITIZE_ADDRESS__ /* the leak check traces the threads */
    "ptrace",
#endif
};
static const char *const bind_mount_calls[] = {"mount_setattr", "move_mount", "open_tree",
                                               "umount2"};

static int deny(scmp_filter_ctx filter, const char *const *names, size_t count)
{
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < count; i++) {
        int call = seccomp_syscall_resolve_name(names[i]);
        if (call >= 0) /* otherwise the architecture or the library lacks it */
            rc = seccomp_rule_add(filter, SCMP_ACT_ERRNO(EPERM), call, 0);
    }
    return rc;
}

static int filter_calls(enum confinement kind)
{
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ALLOW);
    if (!filter)
        return -ENOMEM;
    int rc = seccomp_attr_set(filter, SCMP_FLTATR_API_SYSRAWRC, 1);
    if (rc == 0)
        rc = deny(filter, denied_calls, ARRAY_COUNT(denied_calls));
    if (rc == 0 && kind == CONFINEMENT_NO_MOUNTS)
        rc = deny(filter, bind_mount_calls, ARRAY_COUNT(bind_mount_calls));
    if (rc == 0)
        rc = seccomp_load(filter);
    seccomp_release(filter);
    return rc;
}

static int drop_capabilities(enum confinement kind)
{
    (void)kind;
    return privileges_restrict(CAPABILITIES, CAPABILITIES);
}

/* By default, an administrator's SystemCallFilter= kills a process that makes a denied call, and
 * the usual lists deny capset or seccomp. A child therefore tries @step first. */
static int attempt(int (*step)(enum confinement), enum confinement kind)
{
    int status = 0;
    pid_t child = fork();
    if (child < 0)
        return -errno;
    if (child == 0) {
        (void)prctl(PR_SET_DUMPABLE, 0, 0, 0, 0);
        (void)step(kind);
        _exit(0);
    }
    return waitpid(child, &status, 0) == child && WIFSIGNALED(status) ? -EPERM : step(kind);
}

static void warn_if_failed(const char *program, int rc, const char *action, const char *call)
{
    if (rc < 0)
        fprintf(stderr,
                "%s: warning: cannot %s: %s; continuing. If the unit has a SystemCallFilter, allow "
                "%s\n",
                program, action, strerror(-rc), call);
}

void confinement_enter(const char *program, enum confinement kind)
{
    warn_if_failed(program, attempt(drop_capabilities, kind), "drop capabilities", "capset");
    warn_if_failed(program, attempt(filter_calls, kind), "filter system calls", "seccomp");
}
