/* volumes/mounts.c: finds the paxfs mount, and the bind mounts of a volume. A host can have
 * thousands of mounts, so each search first checks whether its previous result still holds. */
#include "volumes/volume_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/escape.h"
#include "base/hash.h"
#include "base/linux/mount_table.h"
#include "base/linux/mountinfo.h"
#include "base/linux/namespaces.h"
#include "base/text/advice.h"
#include "state/config.h"
#include "volumes/mount_query.h"

enum { HINTS = 1 << 16 };

/* ---- the paxfs mount ---- */

static pthread_mutex_t previous_mutex = PTHREAD_MUTEX_INITIALIZER;
static struct found_mount {
    char path[PATH_MAX]; /* that was searched for */
    struct mountinfo mount;
    uint64_t id;
} previous;

int layout_fail_not_mounted(struct volume_job *j, const char *place)
{
    return job_fail(j, VOLUME_NOT_MOUNTED,
                    "%s%spaxfs is not mounted; mount it with paxfs mount, as %s shows",
                    ESCAPED(place), place[0] ? ": " : "", COMMAND("status"));
}

static bool is_candidate(const struct mountinfo *m, const void *found)
{
    const char *path = ((const struct found_mount *)found)->path;
    return m->is_whole && (m->user == 0 || m->user == geteuid()) &&
           (!path[0] || strcmp(path, m->dir) == 0 || strcmp(path, m->source) == 0);
}

static bool is_other_candidate(const struct mountinfo *m, const void *found)
{
    return is_candidate(m, found) &&
           strcmp(m->source, ((const struct found_mount *)found)->mount.source) != 0;
}

/* Returns 0 if the ID is unknown. */
static uint64_t current_id(const struct mountinfo *m)
{
    struct mount_identity now;
    bool is_same =
        mount_query_identity(m->dir, &now) == 0 && now.device == makedev(m->major, m->minor);
    return is_same ? now.id : 0;
}

static void copy_found(struct found_mount *to, const struct found_mount *from)
{
    pthread_mutex_lock(&previous_mutex);
    *to = *from;
    pthread_mutex_unlock(&previous_mutex);
}

static int find(struct volume_job *j, const char *given, struct found_mount *found)
{
    char path[PATH_MAX] = "";
    struct mountinfo other;
    copy_found(found, &previous);
    if (given[0] && mountinfo_resolve(given, path) < 0)
        return layout_fail_not_mounted(j, given);
    if (found->id && strcmp(found->path, path) == 0 && current_id(&found->mount) == found->id)
        return 0;
    TEXT_COPY(found->path, path);
    if (mountinfo_find(is_candidate, found, &found->mount) < 0)
        return layout_fail_not_mounted(j, given);
    found->id = current_id(&found->mount);
    if (!path[0] && mountinfo_find(is_other_candidate, found, &other) == 0)
        return job_fail(j, VOLUME_FAILED,
                        "several paxfs filesystems are mounted on this host; select one with "
                        "--mount");
    copy_found(&previous, found);
    return 0;
}

int layout_find_mount(struct volume_job *j, const char *given)
{
    char problem[512];
    struct found_mount found;
    struct config config;
    if (find(j, given, &found) < 0)
        return -1;
    TEXT_COPY(j->host.mount, found.mount.dir);
    TEXT_COPY(j->host.state_dir, found.mount.source);
    j->device = makedev(found.mount.major, found.mount.minor);
    if (config_load(j->host.state_dir, &config, problem, sizeof problem) < 0)
        return job_fail(j, VOLUME_FAILED, "%s", problem);
    TEXT_COPY(j->host.name, config.name);
    return 0;
}

/* ---- bind mounts ---- */

struct bind_search {
    dev_t device;
    char root[PATH_MAX];
    bool needs_writable, needs_mark;
};

/* By the hash of a volume's name, a process that last had a mount of it, or 0. */
static _Atomic pid_t hints[HINTS];

static bool is_wanted(const struct mountinfo *m, const void *search)
{
    const struct bind_search *s = search;
    return makedev(m->major, m->minor) == s->device && mountinfo_is_below(m->root, s->root) &&
           (!s->needs_writable || strncmp(m->options, "rw", 2) == 0) &&
           (!s->needs_mark || mount_table_has_option(m->options, VOLUME_MOUNT_MARK));
}

static bool may_have_mount(pid_t pid, const struct bind_search *s)
{
    struct mountinfo m;
    int rc = mountinfo_find_of(pid, is_wanted, s, &m);
    return rc != -ENOENT && rc != -EINVAL && rc != -ESRCH; /* it may have exited */
}

bool layout_is_bound(const struct volume_job *j, const char *name, const struct volume_user *u)
{
    struct bind_search s = {.device = j->device,
                            .needs_writable = u->writes_at_target,
                            .needs_mark = u->writes_at_target && u->flags & USER_LINGERS};
    snprintf(s.root, sizeof s.root, "/" VOLUMES_DIR "/%s/" DATA_DIR, name);
    _Atomic pid_t *hint = &hints[XXH3_64bits(name, strlen(name)) % HINTS];
    pid_t pid = atomic_load(hint);
    if (pid && may_have_mount(pid, &s))
        return true;
    struct namespaces all;
    if (!namespaces_begin(&all))
        return true;
    do
        pid = namespaces_next(&all);
    while (pid && !may_have_mount(pid, &s));
    namespaces_end(&all);
    atomic_store(hint, pid);
    return pid != 0;
}

/* The kernel reports a peer outside the caller's PID namespace as process 0. */
bool layout_sees_host(const struct volume_job *j)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    struct ucred peer = {0};
    socklen_t size = sizeof peer;
    int dir = open(j->host.state_dir, O_PATH | O_CLOEXEC);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    snprintf(address.sun_path, sizeof address.sun_path, "/proc/self/fd/%d/admin.sock", dir);
    if (fd >= 0 && connect(fd, (struct sockaddr *)&address, sizeof address) == 0)
        (void)getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &size);
    directory_close(fd);
    directory_close(dir);
    return peer.pid > 0;
}
