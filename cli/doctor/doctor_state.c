#include "cli/doctor/doctor.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/clock.h"
#include "base/limits.h"
#include "cli/common/bounded.h"
#include "cli/common/endpoint.h"
#include "cli/common/host.h"
#include "base/linux/mountinfo.h"
#include "base/text/advice.h"
#include "state/fitness.h"
#include "rpc/address.h"
#include "rpc/blocking.h"
#include "rpc/transport.h"

#define SYNCS_MAX 200
#define SYNCS_NS  (NS_PER_S / 2) /* for all of them */
#define SYNC_SLOW (20 * NS_PER_MS)
#define DISK_S    10 /* for all checks of the disk */
#define REACH_NS  NS_PER_S

/* ---- the directory ---- */

static void look_at_owner(struct findings *f, const char *dir, const struct stat *st)
{
    if (st->st_mode & 077)
        findings_add(f, FINDING_FAIL, "state", "restrict access: chmod 700 STATE_DIR",
                     "other users can access %s, which contains this host's key", dir);
    else if (st->st_uid != geteuid())
        findings_add(
            f, FINDING_WARN, "state",
            "run all commands as that user, or stop the daemon and change the owner with chown -R",
            "%s belongs to user %u, not to the current user", dir, st->st_uid);
}

/* Tells if @dir is on an unfit filesystem: one that forgets, or one that others write to. */
static void look_at_filesystem(struct findings *f, const char *dir)
{
    static const struct {
        const char *type;
        enum finding_level level;
        const char *why;
    } unfit[] = {
        {"tmpfs", FINDING_WARN, "is erased when this host reboots"},
        {"ramfs", FINDING_WARN, "is erased when this host reboots"},
        {"overlay", FINDING_WARN, "is deleted with its container and may not honor fsync"},
        {"nfs", FINDING_FAIL, "depends on another host and is unsafe for memory-mapped files"},
        {"nfs4", FINDING_FAIL, "depends on another host and is unsafe for memory-mapped files"},
        {"cifs", FINDING_FAIL, "depends on another host and is unsafe for memory-mapped files"},
        {"fuse", FINDING_FAIL, "may not honor fsync and may be unsafe for memory-mapped files"},
    };
    struct mountinfo mount;
    if (ANCHORED(dir) != dir || mountinfo_of(dir, &mount) < 0) /* it may be another mount */
        return;
    for (size_t i = 0; i < ARRAY_COUNT(unfit); i++) {
        if (strncmp(mount.type, unfit[i].type, strlen(unfit[i].type)) != 0 ||
            strncmp(mount.type, "fuseblk", 7) == 0 || strcmp(mount.type, "fusectl") == 0)
            continue;
        findings_add(f, unfit[i].level, "state", "move the state directory to a local disk",
                     "%s is on %s, which %s", dir, mount.type, unfit[i].why);
        return;
    }
    findings_add(f, FINDING_OK, "state", NULL, "%s is on %s", dir, mount.type);
}

/* ---- its disk ---- */

static void look_at_space(struct findings *f, const char *dir)
{
    struct fitness_space space;
    int rc = fitness_measure(dir, &space);
    if (rc < 0) {
        findings_add(f, FINDING_FAIL, "disk", "check the disk and dmesg", "%s: %s", dir,
                     strerror(-rc));
        return;
    }
    bool is_short = space.disk.available < 2 * space.floor;
    findings_add(f,
                 !is_short                            ? FINDING_OK
                 : space.disk.available < space.floor ? FINDING_FAIL
                                                      : FINDING_WARN,
                 "disk",
                 is_short ? FORMATTED("free some space%s: below the minimum, this host stops "
                                      "participating",
                                      fitness_other_remedy(space.disk.has_quota_group))
                          : NULL,
                 "%" PRIu64 " of %" PRIu64 " MiB are free%s; the minimum is %" PRIu64 " MiB",
                 space.disk.available / MIB, space.disk.total / MIB,
                 space.disk.has_quota_group ? " in its Btrfs quota group" : "", space.floor / MIB);
}

static int compare(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

/* Measures in what time half of the writes of 4 KiB are on the disk. 0 or -errno. */
static int measure_syncs(int fd, uint64_t *half_within)
{
    static const char bytes[4096];
    uint64_t samples[SYNCS_MAX], start = clock_now_ns(), before = start;
    unsigned count = 0;
    while (count < SYNCS_MAX && before - start < SYNCS_NS) {
        if (pwrite(fd, bytes, sizeof bytes, 0) != (ssize_t)sizeof bytes || fdatasync(fd) < 0)
            return -errno;
        uint64_t now = clock_now_ns();
        samples[count++] = now - before;
        before = now;
    }
    qsort(samples, count, sizeof samples[0], compare);
    *half_within = samples[count / 2];
    return 0;
}

static void look_at_syncs(struct findings *f, const char *dir)
{
    char path[PATH_MAX];
    uint64_t ns = 0;
    snprintf(path, sizeof path, "%s/doctor.XXXXXX", ANCHORED(dir));
    int fd = mkostemp(path, O_CLOEXEC);
    int rc = fd < 0 ? -errno : 0;
    if (rc == 0) {
        unlink(path);
        rc = measure_syncs(fd, &ns);
        close(fd);
    }
    if (rc < 0)
        findings_add(f, FINDING_FAIL, "disk", "check the disk, its free space and the permissions",
                     "cannot write to %s: %s", dir, strerror(-rc));
    else if (ns > SYNC_SLOW)
        findings_add(f, FINDING_WARN, "disk", "move the state directory to a faster disk",
                     "a synced write takes %.1f ms, and every durable change waits for the disks "
                     "of a majority",
                     (double)ns / NS_PER_MS);
    else
        findings_add(f, FINDING_OK, "disk", NULL, "a synced write takes %.2f ms",
                     (double)ns / NS_PER_MS);
}

/* ---- the address ---- */

/* Does not dial a translated address: many routers do not forward it from the inside. The other
 * members test it (doctor_members.c). */
static void look_at_running_address(struct findings *f, const struct config *c)
{
    uint64_t ns;
    char move[CONFIG_MOVE_SIZE], remedy[ADVICE_SIZE], text[ENDPOINT_TEXT_SIZE];
    struct endpoint e = endpoint_of(c);
    int rc = blocking_reach(e.local, "", REACH_NS, &ns);
    bool is_here = address_is_here(e.local);
    snprintf(remedy, sizeof remedy, "%s: %s",
             is_here
                 ? FORMATTED("see %s; if this host's address has changed, run", COMMAND("status"))
                 : "restore the address, or set the new address",
             config_advise_move(c, move));
    if (!is_here)
        findings_add(f, FINDING_FAIL, "address", remedy, "this host does not have its address %s",
                     e.local);
    else if (rc < 0)
        findings_add(f, FINDING_FAIL, "address", remedy, "the daemon cannot be reached at %s: %s",
                     e.local, strerror(-rc));
    else
        findings_add(f, FINDING_OK, "address", NULL, "the daemon listens on %s",
                     endpoint_text(&e, text));
}

void doctor_look_at_free_address(struct findings *f, const char *address)
{
    struct sockaddr_storage to;
    int fd = address_parse(address, &to) < 0 ? -EINVAL : address_listen(&to, 1);
    if (fd >= 0) {
        close(fd);
        findings_add(f, FINDING_OK, "address", NULL,
                     "%s belongs to this host, and the port is free", address);
    } else {
        findings_add(
            f, FINDING_FAIL, "address",
            fd == -EADDRINUSE
                ? "stop the program that uses the port (see ss -ltnp)"
                : FORMATTED("assign that address to this host, or set the new address with %s on "
                            "this host; behind address translation, add --advertise",
                            COMMAND("member set-addr NAME ADDR:PORT")),
            "the daemon cannot listen on %s: %s", address, strerror(-fd));
    }
}

/* Finds a loopback address of this host that other hosts are told to connect to. */
static void look_at_loopback(struct findings *f, const struct config *c)
{
    const char *own = address_is_loopback(c->listen) ? c->listen : config_local(c);
    for (uint32_t i = 0; address_is_loopback(own) && i < c->member_count; i++) {
        if (address_is_loopback(c->members[i].address))
            continue;
        findings_add(
            f, FINDING_FAIL, "address",
            FORMATTED(
                "run %s, and %s on this host, then paxfs member set-addr NAME ADDR:PORT on another",
                COMMAND("stop"), COMMAND("member set-addr NAME ADDR:PORT")),
            "%s is a loopback address, which %s cannot reach", own, c->members[i].name);
        return;
    }
}

struct disk_check {
    const char *dir;
    struct findings findings;
};

static int check_disk(void *data)
{
    struct disk_check *check = data;
    struct findings *f = &check->findings;
    const char *dir = check->dir;
    char why[512], note[FITNESS_NOTE_SIZE];
    look_at_filesystem(f, dir);
    if (fitness_check(dir, why, sizeof why) == -ENOSPC)
        findings_add(f, FINDING_FAIL, "disk", "move the state directory to a larger disk", "%s",
                     why);
    else
        look_at_space(f, dir);
    if (fitness_has_unread_limit(dir, note))
        findings_note(f, "disk", note);
    look_at_syncs(f, dir);
    return 0;
}

void doctor_look_at_disk(struct findings *f, const char *dir)
{
    struct disk_check check = {dir, *f};
    int rc = bounded_run(&(struct bounded){check_disk, &check, sizeof check, DISK_S, NULL});
    *f = check.findings;
    if (rc < 0)
        findings_add(f, FINDING_FAIL, "disk", "check whether it is frozen or broken; see dmesg",
                     "the disk of %s did not complete a write within %d s: %s", dir, DISK_S,
                     strerror(-rc));
}

void doctor_look_at_state(struct doctor *d)
{
    struct findings *f = &d->findings;
    struct stat st;
    if (stat(ANCHORED(d->state_dir), &st) == 0)
        look_at_owner(f, d->state_dir, &st);
    doctor_look_at_disk(f, d->state_dir);
    if (d->daemon)
        look_at_running_address(f, &d->config);
    else
        doctor_look_at_free_address(f, config_local(&d->config));
    look_at_loopback(f, &d->config);
}
