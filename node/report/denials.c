#include "node/report/denials.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "fs/fuse/frontend_device.h"
#include "fs/fuse/system/caller.h"
#include "fs/store/lmdb/cold_pages.h"

/* The kernel checks the access to some files only in read(). `mem` returns EIO at address 0. */
static bool can_read(pid_t pid, const char *file)
{
    char path[48], byte;
    snprintf(path, sizeof path, "/proc/%d/%s", (int)pid, file);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool is_readable = read(fd, &byte, 1) >= 0 || errno == EIO;
    close(fd);
    return is_readable;
}

/* `cwd` has the same access check as the links in `fd`, and always exists. */
static bool can_read_links(pid_t pid)
{
    char path[48], byte;
    snprintf(path, sizeof path, "/proc/%d/cwd", (int)pid);
    return readlink(path, &byte, 1) >= 0 || errno == ENAMETOOLONG;
}

/* The command normally runs as the daemon's user, so the capabilities decide for other users. */
static bool can_examine_other_users(uint64_t capabilities)
{
    return (capabilities & PRIVILEGE(CAP_SYS_PTRACE)) &&
           (capabilities & (PRIVILEGE(CAP_DAC_READ_SEARCH) | PRIVILEGE(CAP_DAC_OVERRIDE)));
}

/* @pid is 0 for a process outside the daemon's PID namespace. */
static void pack_denials(struct buffer *b, const struct host *h, pid_t pid)
{
    uint32_t device = 0;
    bool is_mounted = h->mount.frontend && frontend_is_mounted(h->mount.frontend) &&
                      device_minor(h->mount.dir, &device) == 0;
    uint64_t before = privileges_raise(CALLER_PRIVILEGES | PRIVILEGE(CAP_SYS_ADMIN));
    uint64_t capabilities = privileges_raise(0);
    bool is_visible = can_read(pid, "status");
    bool can_force_unmount = capabilities & PRIVILEGE(CAP_SYS_ADMIN);
    pack_map(b, 8);
    pack_key_bool(b, "process", !is_visible);
    pack_key_bool(b, "other_users", !can_examine_other_users(capabilities));
    pack_key_bool(b, "descriptors", is_visible && !can_read_links(pid));
    pack_key_bool(b, "syscall", is_visible && !(can_read(pid, "syscall") && can_read(pid, "mem")));
    pack_key_bool(b, "stack", is_visible && !can_read(pid, "stack"));
    privileges_restore(before);
    pack_key_bool(b, "abort", is_mounted && !can_force_unmount && !device_can_abort(device));
    pack_key_bool(b, "read_ahead", is_mounted && device_has_small_readahead(device));
    pack_key_bool(b, "mincore", !cold_pages_is_permitted());
}

void denials_on_request(const struct host *h, struct admin_request *r, int socket)
{
    struct ucred peer;
    int rc = getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof peer});
    if (socket >= 0)
        close(socket);
    if (rc < 0) {
        admin_reply_error(r, "denials: the request has no socket; use paxfs doctor");
        return;
    }
    struct buffer b = {0};
    pack_denials(&b, h, peer.pid);
    admin_reply(r, &b);
    buffer_deinit(&b);
}
