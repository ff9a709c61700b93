#include "cli/doctor/doctor.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define FILES_WANTED 512 /* connections, files of the log, snapshots, people who ask */
#define PAGES_WANTED 256 /* 1 MiB in one request */

/* The number in a file; @fallback if there is none. */
static uint64_t number_in(const char *path, uint64_t fallback)
{
    FILE *f = fopen(path, "re");
    uint64_t number;
    if (f && fscanf(f, "%" SCNu64, &number) != 1)
        number = fallback;
    if (!f)
        return fallback;
    fclose(f);
    return number;
}

static bool has_program(const char *name)
{
    char path[PATH_MAX];
    const char *place = getenv("PATH");
    while (place && *place) {
        size_t size = strcspn(place, ":");
        snprintf(path, sizeof path, "%.*s/%s", (int)size, place, name);
        if (access(path, X_OK) == 0)
            return true;
        place += size + (place[size] == ':');
    }
    return false;
}

/* The mode of the device matters only to a user who mounts a filesystem of their own. */
static const char *advise_on_device(int error, const char *state_dir)
{
    struct stat state;
    if (error != EACCES || geteuid() == 0)
        return "allow the device in the container's configuration, or in the security policy";
    if (stat(state_dir, &state) == 0 ? state.st_uid != geteuid() : errno == EACCES)
        return "only the owner of the state directory needs it; run this as that user, or as root";
    return "use paxfs as root; or, to let every user mount, run as root: chmod 666 /dev/fuse";
}

static void look_at_fuse(struct findings *f, const char *state_dir)
{
    bool needs_helper = geteuid() != 0;
    bool has_helper = has_program("fusermount3");
    if (access("/dev/fuse", F_OK) < 0)
        findings_add(f, FINDING_FAIL, "fuse",
                     "load the module: modprobe fuse; in a container, pass the device through",
                     "/dev/fuse does not exist");
    else if (access("/dev/fuse", R_OK | W_OK) < 0)
        findings_add(f, FINDING_FAIL, "fuse", advise_on_device(errno, state_dir),
                     "this user cannot open /dev/fuse");
    else if (!has_helper)
        findings_add(f, needs_helper ? FINDING_FAIL : FINDING_OK, "fuse",
                     needs_helper ? "install it (package fuse3), or use paxfs as root" : NULL,
                     "/dev/fuse is available; without fusermount3 only root can mount");
    else
        findings_add(f, FINDING_OK, "fuse", NULL, "/dev/fuse and fusermount3 are available");

    const char *const timeouts[] = {"default_request_timeout", "max_request_timeout"};
    for (size_t i = 0; i < ARRAY_COUNT(timeouts); i++) {
        char path[96], todo[96];
        snprintf(path, sizeof path, "/proc/sys/fs/fuse/%s", timeouts[i]);
        snprintf(todo, sizeof todo, "disable the timeout: sysctl fs.fuse.%s=0", timeouts[i]);
        uint64_t seconds = number_in(path, 0);
        if (seconds)
            findings_add(f, FINDING_WARN, "fuse", todo,
                         "the kernel aborts the mount if a call waits for more than %" PRIu64
                         " s, as it can without a quorum",
                         seconds);
    }
    uint64_t pages = number_in("/proc/sys/fs/fuse/max_pages_limit", PAGES_WANTED);
    if (pages < PAGES_WANTED)
        findings_add(f, FINDING_WARN, "fuse", "raise the limit: sysctl fs.fuse.max_pages_limit=256",
                     "the kernel splits writes at %" PRIu64
                     " pages, and each part is replicated as a separate change",
                     pages);
}

/* The soft limit in the line of /proc/PID/limits that begins with @name. */
static uint64_t limit_of(pid_t process, const char *name)
{
    char path[48], line[256];
    uint64_t limit = UINT64_MAX;
    snprintf(path, sizeof path, "/proc/%d/limits", (int)process);
    FILE *f = fopen(path, "re");
    while (f && fgets(line, sizeof line, f))
        if (strncmp(line, name, strlen(name)) == 0 &&
            sscanf(line + strlen(name), " %" SCNu64, &limit) != 1)
            limit = UINT64_MAX; /* "unlimited" */
    if (f)
        fclose(f);
    return limit;
}

static void look_at_limits(struct findings *f, pid_t process)
{
    uint64_t files = limit_of(process, "Max open files");
    uint64_t addresses = limit_of(process, "Max address space");
    if (files < FILES_WANTED)
        findings_add(f, FINDING_WARN, "limits",
                     "raise the limit: ulimit -n 1024, or LimitNOFILE= in the systemd unit",
                     "the daemon is limited to %" PRIu64 " open files", files);
    if (addresses != UINT64_MAX)
        findings_add(
            f, FINDING_WARN, "limits",
            "remove the limit: ulimit -v unlimited, or LimitAS=infinity in the systemd unit",
            "the daemon is limited to %" PRIu64
            " MiB of address space, which also limits the size of its store",
            addresses / MIB);
    if (files >= FILES_WANTED && addresses == UINT64_MAX)
        findings_add(f, FINDING_OK, "limits", NULL,
                     "the limits on open files and address space are sufficient");
}

void doctor_look_at_host(struct findings *f, const char *state_dir, pid_t daemon)
{
    look_at_fuse(f, state_dir);
    look_at_limits(f, daemon ? daemon : getpid());
}
