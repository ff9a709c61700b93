#include "base/privileges.h"

#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

struct sets {
    uint64_t effective, permitted;
};

/* The kernel takes each set in two halves. */
static int get(struct sets *s)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct data[2];
    if (syscall(SYS_capget, &header, data) < 0)
        return -errno;
    s->effective = data[0].effective | (uint64_t)data[1].effective << 32;
    s->permitted = data[0].permitted | (uint64_t)data[1].permitted << 32;
    return 0;
}

/* Nothing is ever inheritable. */
static int set(const struct sets *s)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    const struct __user_cap_data_struct data[2] = {
        {.effective = (uint32_t)s->effective, .permitted = (uint32_t)s->permitted},
        {.effective = (uint32_t)(s->effective >> 32), .permitted = (uint32_t)(s->permitted >> 32)},
    };
    return syscall(SYS_capset, &header, data) < 0 ? -errno : 0;
}

/* Bounds the privileges that an executed program could get back. */
static int bound(uint64_t held)
{
    for (unsigned c = 0; prctl(PR_CAPBSET_READ, c, 0, 0, 0) >= 0; c++) {
        bool is_there = prctl(PR_CAPBSET_READ, c, 0, 0, 0) == 1;
        if (is_there && !(held & PRIVILEGE(c)) && prctl(PR_CAPBSET_DROP, c, 0, 0, 0) < 0)
            return -errno;
    }
    return 0;
}

int privileges_restrict(uint64_t held, uint64_t used)
{
    struct sets s;
    int rc = get(&s);
    if (rc == 0 && s.effective & PRIVILEGE(CAP_SETPCAP)) /* else it is bound already, or no root */
        rc = bound(held);
    if (rc < 0)
        return rc;
    s.permitted &= held;
    s.effective = s.permitted & used;
    return set(&s);
}

uint64_t privileges_raise(uint64_t wanted)
{
    struct sets s;
    if (get(&s) < 0)
        return 0;
    uint64_t before = s.effective;
    s.effective |= wanted & s.permitted;
    if (s.effective != before)
        (void)set(&s);
    return before;
}

void privileges_restore(uint64_t before)
{
    struct sets s;
    if (get(&s) < 0 || s.effective == before)
        return;
    s.effective = before;
    (void)set(&s);
}

/* The inode number of the initial user namespace: PROC_USER_INIT_INO in the kernel. */
#define INITIAL_USER_NAMESPACE 0xEFFFFFFDU

bool privileges_are_nested(pid_t thread)
{
    char path[32] = "/proc/self/ns/user";
    struct stat st;
    if (thread)
        snprintf(path, sizeof path, "/proc/%d/ns/user", (int)thread);
    return stat(path, &st) == 0 && st.st_ino != INITIAL_USER_NAMESPACE;
}
