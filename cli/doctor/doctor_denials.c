/* Reports what the host denies to the daemon (node/report/denials.h). A denial is not a warning,
 * because a hardened host or a daemon without root could then never pass. */
#include "cli/doctor/doctor.h"

#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/text/advice.h"

#define ABOUT "hardening"

enum { REPLY_MS = 2000 };

static const struct {
    const char *key, *denied, *cost, *remedy;
} denials[] = {
    {"process", "find this command in /proc",
     "for such processes, a lost lock fences the whole host, a PID file does not keep a second "
     "host from starting a database, writes with io_uring or RWF_NOAPPEND can go to a wrong "
     "offset, any signal fails a call that has waited for 10 s, and ls -l of the mount's parent "
     "directory waits for a quorum",
     "run it in the host's PID namespace, and with CAP_SYS_PTRACE if /proc has hidepid"},
    {"other_users", "examine the processes of other users in /proc",
     "their PID files may not keep a second host from starting a database, their writes with "
     "io_uring or RWF_NOAPPEND can go to a wrong offset, and their ls -l of the mount's parent "
     "directory waits for a quorum",
     "run it as root, with CAP_SYS_PTRACE and CAP_DAC_READ_SEARCH"},
    {"descriptors", "read /proc/PID/fd of this command",
     "for such processes, a PID file may not keep a second host from starting a database, and "
     "io_uring can use a wrong offset",
     "give it CAP_SYS_PTRACE, and allow ptrace in its AppArmor or SELinux policy"},
    {"syscall", "read /proc/PID/syscall or mem of this command",
     "for such processes, a write with RWF_NOAPPEND appends, one with RWF_APPEND can overwrite "
     "another host's data, a failed write can rarely truncate its file, and .paxfs and ls -l of "
     "the mount's parent directory wait for a quorum",
     "it needs the right to attach a debugger: CAP_SYS_PTRACE and kernel.yama.ptrace_scope below "
     "3, or 0 without root"},
    {"stack", "read /proc/PID/stack",
     "a failed write by io_uring or a 32-bit program can rarely truncate its file, and a linked "
     "io_uring operation can use a wrong offset",
     "it needs the right to attach a debugger, CAP_SYS_ADMIN outside a user namespace, and a "
     "kernel with CONFIG_STACKTRACE"},
    {"abort", "abort its FUSE connection", "calls can stay blocked after it stops",
     "run as root: mount -t fusectl none /sys/fs/fuse/connections"},
    {"read_ahead", "use its full read-ahead", "large files are read in smaller requests",
     "mount as root, with a writable /sys"},
    {"mincore", "call mincore", "a scrub displaces other data from the page cache",
     "allow that call in its system call filter"},
};

static int ask(const char *state_dir, struct admin_response *reply)
{
    int sockets[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, sockets) < 0)
        return -errno;
    int rc = admin_call(state_dir, "denials", NULL, sockets[0], REPLY_MS, reply);
    close(sockets[0]);
    close(sockets[1]);
    return rc;
}

static void report(struct findings *f, const msgpack_object *denied)
{
    uint32_t before = f->count;
    for (size_t i = 0; i < ARRAY_COUNT(denials); i++)
        if (admin_get_bool(denied, denials[i].key, false))
            findings_note(f, ABOUT,
                          FORMATTED("the daemon cannot %s, so %s; %s", denials[i].denied,
                                    denials[i].cost, denials[i].remedy));
    if (f->count == before)
        findings_add(f, FINDING_OK, ABOUT, NULL, "no restriction of the daemon was found");
}

void doctor_look_at_denials(struct doctor *d)
{
    struct admin_response reply = {0};
    bool has_reply = d->daemon && ask(d->state_dir, &reply) == 0;
    if (has_reply && !reply.error[0])
        report(&d->findings, &reply.result);
    else
        findings_add(&d->findings, FINDING_OK, ABOUT, NULL,
                     "the daemon's restrictions are shown once a daemon responds");
    if (has_reply)
        admin_response_deinit(&reply);
}
