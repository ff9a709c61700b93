#include "mount-helper/mounting.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>
#include <sys/utsname.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/escape.h"
#include "base/limits.h"
#include "base/linux/fusermount.h"
#include "base/text/complain.h"
#include "base/linux/mountinfo.h"
#include "fs/fuse/frontend_init.h"
#include "fs/fuse/system/name_probe.h"
#include "fs/fuse/system/uring_probe.h"
#include "mount-helper/holder/displaced.h"
#include "mount-helper/holder/holder_lock.h"
#include "mount-helper/kept_options.h"
#include "mount-helper/mountpoint.h"
#include "mount-helper/user_mount.h"
#include "base/text/advice.h"
#include "state/config.h"
#include "state/full_members.h"
#include "rpc/admin.h"

#define READ_AHEAD_KIB    4096 /* 1 MiB READs; the kernel's default makes them 128 KiB */
#define READ_AHEAD_MARK   8192
#define HAND_OVER_MS      30000
#define DETACH_ROUNDS_MAX 16              /* mounts stacked on one directory */
#define INIT_WAIT_NS      (10 * NS_PER_S) /* a busy host */
#define POLL_US           2000
#define PROBE_MS          2000

static volatile sig_atomic_t interrupted;

static void on_interrupt(int signal_number)
{
    interrupted = signal_number;
}

/* ---- what is there ---- */

/* Does the daemon say that it serves this very mount? By the device: a bind mount of it and one
 * that was moved have other directories. */
static bool is_the_daemons(const struct mountinfo *mount, const struct admin_response *status)
{
    char dir[PATH_MAX];
    struct mountinfo named;
    admin_get_text(admin_get(&status->result, "mount"), "dir", dir, sizeof(dir), "");
    return dir[0] && mountinfo_at(dir, &named) == 0 && named.major == mount->major &&
           named.minor == mount->minor;
}

/* Has the kernel ended the mount's connection? The one look into a mount here, by a child that is
 * given up where it has to wait. */
static bool is_disconnected(const struct mountinfo *mount)
{
    int rc = mounting_await_usable(mount->dir, PROBE_MS);
    return rc == -ENOTCONN || rc == -ECONNABORTED;
}

/* No daemon listens, but a holder may be keeping the mount for the next one. The daemon's lock
 * reveals a holder that could not take its own. The probe comes first, which gives systemd the
 * time to replace a holder. A holder mounts again only after it has released the mount. */
static bool is_in_takeover(const struct mountinfo *mount)
{
    char lock[PATH_MAX + sizeof "/lock"];
    snprintf(lock, sizeof lock, "%s/lock", mount->source);
    return !daemon_holder(getpid()) && !is_disconnected(mount) &&
           (holder_lock_owner(mount->source) != 0 || disk_is_locked(lock));
}

/* True unless it is known that no daemon serves this mount: one taken for dead is aborted, and its
 * users would lose what they have open. A daemon may have no mount to name yet (its helper is
 * between mount(2) and the hand-over), or its state directory may have been renamed: then the
 * connection tells. */
static bool is_served(const struct mountinfo *mount)
{
    struct admin_response response;
    int rc = daemon_status(mount->source, &response);
    if (rc == -ECONNREFUSED)
        return is_in_takeover(mount);
    if (rc == -ENOENT || rc == -ENOTDIR)
        return !is_disconnected(mount);
    if (rc < 0)
        return true;
    bool served = is_the_daemons(mount, &response);
    admin_response_deinit(&response);
    return served || !is_disconnected(mount);
}

enum mount_state mounting_state(const char *dir, const char *state_dir)
{
    struct mountinfo mount;
    if (mountinfo_at(dir, &mount) < 0 || strcmp(mount.type, PAXFS_MOUNT_TYPE) != 0)
        return MOUNT_NONE;
    if (!is_served(&mount))
        return MOUNT_DEAD;
    return strcmp(mount.source, state_dir) == 0 ? MOUNT_OURS : MOUNT_OTHER;
}

enum daemon_mount mounting_of_daemon(const char *state_dir, char *dir)
{
    struct admin_response status;
    struct mountinfo mount;
    dir[0] = '\0';
    if (daemon_status(state_dir, &status) < 0)
        return DAEMON_UNMOUNTED;
    admin_get_text(admin_get(&status.result, "mount"), "dir", dir, PATH_MAX, "");
    admin_response_deinit(&status);
    if (!dir[0])
        return DAEMON_UNMOUNTED;
    bool is_there = mountinfo_at(dir, &mount) == 0 && strcmp(mount.source, state_dir) == 0;
    return is_there ? DAEMON_MOUNTED : DAEMON_DETACHED;
}

/* MNT_FORCE aborts the connection first. The descriptor then makes the unmount fail with EBUSY. */
static void abort_without_fusectl(const struct mountinfo *mount)
{
    struct statx st;
    int fd = open(mount->dir, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return;
    if (statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &st) == 0 &&
        st.stx_dev_major == mount->major && st.stx_dev_minor == mount->minor)
        (void)umount2(mount->dir, MNT_FORCE | UMOUNT_NOFOLLOW);
    close(fd);
}

/* End what still waits inside a mount whose daemon is gone but, held by the kernel, not its
 * descriptor. Best effort: without fusectl, it needs privileges. */
static void abort_connection(const struct mountinfo *mount)
{
    char path[96];
    snprintf(path, sizeof(path), "/sys/fs/fuse/connections/%u/abort", mount->minor);
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    if (fd < 0) {
        abort_without_fusectl(mount);
        return;
    }
    if (write(fd, "1", 1) != 1)
        complain("warning: cannot abort the dead mount at %s: %s", mount->dir, strerror(errno));
    close(fd);
}

void mounting_abort(const char *dir)
{
    struct mountinfo mount;
    if (mountinfo_at(dir, &mount) == 0 && strcmp(mount.type, PAXFS_MOUNT_TYPE) == 0)
        abort_connection(&mount);
}

/* An ordinary user's mount is taken away by fusermount3, which says itself why it does not. */
static int take_away(const char *dir, bool lazily)
{
    if (umount2(dir, lazily ? MNT_DETACH : UMOUNT_NOFOLLOW) == 0)
        return 0;
    int rc = -errno;
    return rc == -EPERM && geteuid() != 0 ? fusermount_unmount(dir, lazily) : rc;
}

int mounting_detach_dead(const char *dir)
{
    for (unsigned round = 0; round < DETACH_ROUNDS_MAX; round++) {
        struct mountinfo mount;
        if (mountinfo_at(dir, &mount) < 0 || strcmp(mount.type, PAXFS_MOUNT_TYPE) != 0 ||
            is_served(&mount))
            return 0;
        abort_connection(&mount);
        int rc = take_away(dir, true);
        if (rc < 0)
            return rc;
    }
    return -ELOOP;
}

int mounting_unmount(const char *dir, bool lazily)
{
    struct mountinfo mount;
    int rc = mountinfo_at(dir, &mount);
    if (rc == -ENOENT || (rc == 0 && strcmp(mount.type, PAXFS_MOUNT_TYPE) != 0))
        return -EINVAL;
    if (rc < 0)
        return rc;
    if (!is_served(&mount)) {
        abort_connection(&mount);
        lazily = true;
    }
    return take_away(dir, lazily);
}

/* ---- mount ---- */

static int read_ahead_path(const char *dir, char *path, size_t room)
{
    struct mountinfo mount;
    int rc = mountinfo_at(dir, &mount);
    if (rc == 0)
        snprintf(path, room, "/sys/class/bdi/%u:%u/read_ahead_kb", mount.major, mount.minor);
    return rc;
}

static void write_read_ahead(const char *path, unsigned kib)
{
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    if (fd < 0)
        return; /* slower reads are no reason to fail */
    dprintf(fd, "%u\n", kib);
    close(fd);
}

static unsigned read_read_ahead(const char *path)
{
    char text[32] = "";
    size_t size;
    (void)disk_read_all(path, text, sizeof(text) - 1, &size);
    return (unsigned)strtoul(text, NULL, 10);
}

/* The kernel cuts the window to what the INIT answer says, which may come after the daemon took the
 * mount over. So the window was marked before with a size no answer has: once the mark is gone,
 * INIT is over and the window stays as we set it. */
static void raise_read_ahead(const char *path)
{
    uint64_t deadline = clock_now_ns() + INIT_WAIT_NS;
    while (read_read_ahead(path) == READ_AHEAD_MARK && clock_now_ns() < deadline)
        usleep(POLL_US);
    write_read_ahead(path, READ_AHEAD_KIB);
}

/* Give the daemon the mounted descriptor. 0, or -errno with @error. */
static int hand_over(const struct mounting *m, int fuse_fd, enum name_probe name_probe,
                     enum uring_probe uring_probe, char *error, size_t error_size)
{
    struct buffer params = {0};
    char options[1024];
    options_print(&m->options, options, sizeof options);
    pack_map(&params, 13);
    pack_key_text(&params, "dir", m->dir);
    pack_key_bool(&params, "read_only", (m->options.flags & MS_RDONLY) != 0);
    pack_key_bool(&params, "keeps_atimes", (m->options.flags & (MS_RDONLY | MS_NOATIME)) != 0);
    pack_key_u64(&params, "timeo_ns", m->options.timeo_ns);
    pack_key_u64(&params, "fallback_ns", m->options.fallback_ns);
    pack_key_bool(&params, "cache_none", m->options.cache_none);
    pack_key_bool(&params, "cache_pages", m->options.cache_pages);
    pack_key_bool(&params, "buffered", m->options.is_buffered);
    pack_key_bool(&params, "relaxed", m->options.is_relaxed);
    pack_key_bool(&params, "parallel", m->options.is_parallel);
    pack_key_text(&params, "options", options);
    pack_key_u64(&params, "name_probe", name_probe);
    pack_key_u64(&params, "uring_probe", uring_probe);

    struct admin_response response;
    int rc = admin_call(m->launch.state_dir, "mount", &params, fuse_fd, HAND_OVER_MS, &response);
    buffer_deinit(&params);
    if (rc < 0) {
        snprintf(error, error_size, "cannot pass the mount to the daemon: %s; see its log",
                 strerror(-rc));
        return rc;
    }
    if (response.error[0]) {
        snprintf(error, error_size, "%s", response.error);
        rc = -EIO;
    }
    admin_response_deinit(&response);
    return rc;
}

static int mount_failed(const struct mounting *m, int error)
{
    complain("cannot mount %s on %s: mount: %s; %s", m->launch.state_dir, m->dir, strerror(error),
             error == EPERM ? "if this is a container, allow it to mount, or run outside it"
                            : "see dmesg for the kernel's reason");
    if (error == EPERM)
        return MOUNT_USAGE;
    return error == ENODEV ? MOUNT_SYSTEM : MOUNT_FAILED;
}

/* The SELinux options for the kernel. As in mount(8), there are none if SELinux is disabled. */
static const char *contexts_of(const struct mounting *m)
{
    return access("/sys/fs/selinux/enforce", F_OK) == 0 ? m->options.contexts : "";
}

/* As root. Returns a mount_exit. */
static int mount_by_kernel(const struct mounting *m, int *fuse_fd)
{
    char data[160 + sizeof m->options.contexts];
    *fuse_fd = open("/dev/fuse", O_RDWR | O_CLOEXEC);
    if (*fuse_fd < 0) {
        complain("cannot open /dev/fuse: %s; load the module: modprobe fuse", strerror(errno));
        return MOUNT_SYSTEM;
    }
    snprintf(data, sizeof(data),
             "fd=%d,rootmode=40000,user_id=0,group_id=0,default_permissions,allow_other%s",
             *fuse_fd, contexts_of(m));
    if (mount(m->launch.state_dir, m->dir, PAXFS_MOUNT_TYPE, m->options.flags, data) == 0)
        return MOUNT_OK;
    int status = mount_failed(m, errno);
    close(*fuse_fd);
    return status;
}

static int mount_on(const struct mounting *m)
{
    char path[96] = "", error[ADMIN_ERROR_SIZE];
    int fuse_fd;
    enum name_probe name_probe = name_probe_run();
    enum uring_probe uring_probe = uring_probe_run();
    int status =
        geteuid() == 0 ? mount_by_kernel(m, &fuse_fd) : user_mount(m, contexts_of(m), &fuse_fd);
    if (status != MOUNT_OK)
        return status;
    if (read_ahead_path(m->dir, path, sizeof(path)) == 0)
        write_read_ahead(path, READ_AHEAD_MARK);
    int rc = hand_over(m, fuse_fd, name_probe, uring_probe, error, sizeof(error));
    close(fuse_fd);
    if (rc < 0) {
        (void)take_away(m->dir, true);
        complain("cannot mount %s on %s: %s", m->launch.state_dir, m->dir, error);
        return MOUNT_FAILED;
    }
    raise_read_ahead(path);
    kept_options_save(m->launch.state_dir, m->dir, &m->options);
    if (m->verbose)
        printf("%s mounted on %s\n", ESCAPED(m->launch.state_dir), ESCAPED(m->dir));
    return MOUNT_OK;
}

/* Is the directory free for a mount, but for a dead one? Changes nothing. */
static int check_dir(const struct mounting *m)
{
    struct stat st;
    /* A daemon whose state is below its mount waits for itself, as do all who use the mount. */
    if (mountinfo_is_below(m->launch.state_dir, m->dir)) {
        complain("cannot mount on %s: it contains the state directory %s, which the mount would "
                 "hide; choose another mount point",
                 m->dir, m->launch.state_dir);
        return MOUNT_FAILED;
    }
    switch (mounting_state(m->dir, m->launch.state_dir)) {
    case MOUNT_OURS:
        complain("%s is already mounted on %s", m->launch.state_dir, m->dir);
        return MOUNT_FAILED;
    case MOUNT_OTHER:
        complain("another paxfs filesystem is mounted on %s; unmount it first: umount %s", m->dir,
                 SHELL_WORD(m->dir));
        return MOUNT_FAILED;
    case MOUNT_DEAD:
        return MOUNT_OK;
    case MOUNT_NONE:
        break;
    }
    if (stat(m->dir, &st) < 0 || !S_ISDIR(st.st_mode)) {
        complain("cannot mount on %s: not a directory; create it first: mkdir -p %s", m->dir,
                 SHELL_WORD(m->dir));
        return MOUNT_FAILED;
    }
    return MOUNT_OK;
}

/* Make the directory free for a mount, or say why it is not. */
static int clear_dir(const struct mounting *m)
{
    int rc = mounting_detach_dead(m->dir);
    if (rc == 0)
        return check_dir(m);
    complain("cannot detach the dead mount at %s: %s; run as root: umount -l %s", m->dir,
             strerror(-rc), SHELL_WORD(m->dir));
    return rc == -EPERM ? MOUNT_USAGE : MOUNT_FAILED;
}

static int ensure_daemon(const struct mounting *m)
{
    char error[1024];
    int rc = daemon_ensure(&m->launch, &interrupted, error, sizeof(error));
    if (rc == 0)
        return MOUNT_OK;
    complain("cannot mount %s: %s", m->launch.state_dir, error);
    return rc == -EINTR ? MOUNT_INTERRUPTED : MOUNT_FAILED;
}

/* Guards the mount point. The mount works even if that fails. */
static void guard_dir(const struct mounting *m)
{
    /* fusermount3 mounts only where its user may write. */
    if (!m->guards_dir || geteuid() != 0)
        return;
    int rc = mountpoint_guard(m->launch.state_dir, m->dir);
    if (rc == 0)
        mountpoint_remember(m->launch.state_dir, m->dir, false);
    if (m->has_made_dir)
        mountpoint_remember(m->launch.state_dir, m->dir, true);
    if (rc == -ENOTEMPTY)
        complain("warning: %s is not empty: the mount hides its contents, and the directory is not "
                 "write-protected while paxfs is unmounted",
                 m->dir);
    else if (rc < 0 && m->verbose)
        printf("%s is not write-protected while paxfs is unmounted: %s\n", ESCAPED(m->dir),
               rc == -EPERM ? "it is a shared directory or is not owned by root" : strerror(-rc));
}

/* mount(8) repeats the options of /etc/fstab, so only a different value is an error. */
static const char *changed_fixed_option(const struct mounting *m)
{
    const struct mount_options *o = &m->options;
    struct mount_options now = {0};
    bool is_unknown = !kept_options_of_last(m->launch.state_dir, m->dir, &now);
    if (o->cache_given && (is_unknown || o->cache_none != now.cache_none || o->cache_pages != now.cache_pages))
        return "cache=";
    if (o->timeo_given && (is_unknown || o->timeo_ns != now.timeo_ns))
        return "timeo=";
    if (o->fallback_given && (is_unknown || o->fallback_ns != now.fallback_ns))
        return "fallback=";
    if (o->is_relaxed && !now.is_relaxed)
        return "relaxed";
    if (o->is_parallel && !now.is_parallel)
        return "parallel";
    return o->is_buffered && !now.is_buffered ? "buffered" : NULL;
}

static int remount(const struct mounting *m)
{
    if (mounting_state(m->dir, m->launch.state_dir) != MOUNT_OURS) {
        complain("cannot remount %s: %s is not mounted there; mount it first", m->dir,
                 m->launch.state_dir);
        return MOUNT_FAILED;
    }
    if (geteuid() != 0) {
        complain("only root may remount; unmount and mount again instead");
        return MOUNT_USAGE;
    }
    const char *fixed = changed_fixed_option(m);
    if (fixed) {
        complain("cannot remount %s: %s cannot be changed by a remount; omit it (name both "
                 "STATE_DIR and DIR, so that mount(8) adds no options from /etc/fstab), or unmount "
                 "and mount again",
                 m->dir, fixed);
        return MOUNT_FAILED;
    }
    if (!m->fake && mount(NULL, m->dir, NULL, m->options.flags, NULL) < 0)
        return mount_failed(m, errno);
    if (!m->fake)
        kept_options_save(m->launch.state_dir, m->dir, &m->options);
    return MOUNT_OK;
}

/* A user's state is not for root's daemon: the user could not read the files that it writes. */
static bool is_of_a_user(const char *state_dir)
{
    char path[PATH_MAX + 8];
    struct stat st;
    snprintf(path, sizeof(path), "%s/config", state_dir);
    return geteuid() == 0 && stat(ANCHORED(path), &st) == 0 && st.st_uid != 0;
}

void mounting_complain_of_source(const char *source, int rc)
{
    char cover[COVER_TEXT_SIZE];
    if (rc == -ENOENT && cover_hides_state(source, cover))
        complain("%s", cover);
    else if (rc == -ENOENT && source[strcspn(source, ":/")] == ':')
        complain("cannot mount %s: paxfs has no network client, and the source must be a local "
                 "state directory. Add this host with paxfs join, or export a member's mount over "
                 "NFS (see docs/OPERATING.md, \"Clients without a copy\")",
                 source);
    else
        complain("state directory %s: %s; check the path", source, strerror(-rc));
}

int mounting_check_state(const char *state_dir)
{
    struct config config;
    char error[1024];
    advice_set_state(state_dir);
    displaced_warn(state_dir);
    int rc = config_load(state_dir, &config, error, sizeof(error));
    if (rc == 0 && is_of_a_user(state_dir)) {
        complain("%s belongs to an unprivileged user; run paxfs mount as that user, or stop the "
                 "daemon and change the owner: chown -R root %s",
                 state_dir, SHELL_WORD(state_dir));
        return MOUNT_USAGE;
    }
    if (rc == -EACCES && geteuid() != 0) {
        complain("%s belongs to root or another user; run the command as its owner", state_dir);
        return MOUNT_USAGE;
    }
    if (rc < 0)
        complain("%s", error);
    return rc < 0 ? MOUNT_FAILED : MOUNT_OK;
}

/* Checks /dev/fuse before a daemon is started for nothing. */
static int check_device(void)
{
    if (access("/dev/fuse", R_OK | W_OK) == 0)
        return MOUNT_OK;
    bool is_forbidden = errno == EACCES;
    complain("cannot open /dev/fuse: %s; %s", strerror(errno),
             is_forbidden ? "use sudo, or run as root: chmod 666 /dev/fuse"
                          : "load the module: modprobe fuse");
    return is_forbidden ? MOUNT_USAGE : MOUNT_SYSTEM;
}

/* Distributions backport features, so the version decides only if the probe cannot run. */
static bool kernel_supports(const struct mount_options *options)
{
    char error[256];
    struct utsname kernel;
    uint64_t offered = options->cache_none ? name_probe_init_flags() : 0;
    if ((offered & INIT_DIRECT_IO_ALLOW_MMAP) || uname(&kernel) < 0)
        return true;
    int rc = offered ? options_refuse_cache_none(kernel.release, error, sizeof error)
                     : options_check_kernel(options, kernel.release, error, sizeof error);
    if (rc < 0)
        complain("%s", error);
    return rc == 0;
}

int mounting_mount(const struct mounting *m)
{
    /* Between mount(2) and the hand-over a signal must not leave a mount without a daemon. */
    struct sigaction action = {.sa_handler = on_interrupt};
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    interrupted = 0;

    if (config_is_arbiter(m->launch.state_dir)) {
        complain("cannot mount %s: " CONFIG_ARBITER_REFUSAL, m->launch.state_dir);
        return MOUNT_FAILED;
    }
    if (m->options.fallback_ns > 0 && config_is_light(m->launch.state_dir)) {
        complain("cannot mount %s with fallback=: " LIGHT_REFUSAL "%s, or omit that option",
                 m->launch.state_dir,
                 full_members_read(m->launch.state_dir, (char[FULL_MEMBERS_SIZE]){0}));
        return MOUNT_USAGE;
    }
    if (m->options.flags & MS_REMOUNT)
        return remount(m);
    if (!kernel_supports(&m->options))
        return MOUNT_USAGE;
    int status = m->fake ? check_dir(m) : clear_dir(m);
    if (status != MOUNT_OK || m->fake)
        return status;
    status = check_device();
    if (status != MOUNT_OK)
        return status;
    status = ensure_daemon(m);
    if (status == MOUNT_OK && interrupted) {
        complain("interrupted; nothing was mounted");
        status = MOUNT_INTERRUPTED;
    }
    if (status != MOUNT_OK)
        return status;
    guard_dir(m);
    return mount_on(m);
}

/* ---- use ---- */

/* A child asks, since the answer may take for ever. Its exit code is the errno. */
static _Noreturn void ask_mount(const char *dir)
{
    struct statvfs space;
    struct stat st;
    char inside[PATH_MAX + 2];
    /* A stat of the mount point itself also returns without a quorum. */
    snprintf(inside, sizeof inside, "%s/.", dir);
    if ((stat(inside, &st) < 0 && errno != EACCES) || statvfs(dir, &space) < 0)
        _exit(errno & 0xff);
    _exit(0);
}

static _Noreturn void sync_root(const char *dir)
{
    int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    _exit(fd < 0 || fsync(fd) < 0 ? errno & 0xff : 0);
}

static int run_in_child(void (*call)(const char *dir), const char *dir, int timeout_ms)
{
    fflush(NULL);
    pid_t child = fork();
    if (child < 0)
        return -errno;
    if (child == 0) {
        signal(SIGINT, SIG_DFL);
        signal(SIGTERM, SIG_DFL);
        call(dir);
    }
    int rc = daemon_wait_gone(child, timeout_ms);
    if (rc < 0)
        kill(child, SIGKILL);
    if (rc == 0 || daemon_wait_gone(child, 1000) == 0) {
        int status;
        waitpid(child, &status, 0);
        if (rc == 0 && WIFEXITED(status))
            rc = -WEXITSTATUS(status);
    }
    return rc;
}

int mounting_await_usable(const char *dir, int timeout_ms)
{
    return run_in_child(ask_mount, dir, timeout_ms);
}

int mounting_sync(const char *dir, int timeout_ms)
{
    return run_in_child(sync_root, dir, timeout_ms);
}
