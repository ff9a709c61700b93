#include "fs/fuse/system/service.h"

#include <ctype.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/hash.h"
#include "base/limits.h"
#include "base/privileges.h"

#define DELETED " (deleted)"
#define HEX     "0123456789abcdef"
#define SESSION "session-"

enum { CONTAINER_ID_SIZE = 64, SHORT_ID_SIZE = 12, CGROUPS_SIZE_MAX = 2 * PATH_MAX };

static bool has_suffix(const char *name, size_t size, const char *suffix)
{
    size_t suffix_size = strlen(suffix);
    return size >= suffix_size && memcmp(name + size - suffix_size, suffix, suffix_size) == 0;
}

static bool has_prefix(const char *name, const char *prefix)
{
    return strncmp(name, prefix, strlen(prefix)) == 0;
}

static bool is_container(const char *name)
{
    size_t size = strlen(name);
    if (size < CONTAINER_ID_SIZE)
        return false;
    return strspn(name + size - CONTAINER_ID_SIZE, HEX) == CONTAINER_ID_SIZE;
}

static bool has_slurm_jobs(const char *name)
{
    return has_suffix(name, strlen(name), "slurmstepd.scope");
}

/* Returns true if the cgroup @name in @parent contains exactly one service. */
static bool is_service(const char *parent, const char *name)
{
    size_t size = strlen(name);
    if (has_slurm_jobs(parent) || has_slurm_jobs(name))
        return has_slurm_jobs(parent);
    if (has_suffix(name, size, ".slice")) /* the pods of Kubernetes and podman */
        return fnmatch("kube*-pod*", name, 0) == 0 || strstr(name, "libpod_pod_") != NULL;
    return has_suffix(name, size, ".service") || has_suffix(name, size, ".scope") ||
           has_suffix(name, size, ".libvirt-qemu") ||
           /* Pods and containers with the cgroupfs driver. */
           (size > strlen("pod") + 30 && has_prefix(name, "pod")) || is_container(name);
}

/* su and runuser -l move a process out of its unit into a session, so the process may belong to any
 * service. The session is named session-cN, unless the unit has an audit session, as a cron job
 * does. The login user of the process then differs from the user of the session. */
static bool is_session_of_unit(const char *parent, const char *name, uint32_t login_uid)
{
    if (has_prefix(name, SESSION "c"))
        return true;
    return has_prefix(name, SESSION) && has_prefix(parent, "user-") &&
           login_uid != LOGIN_UID_NONE && strtoul(parent + strlen("user-"), NULL, 10) != login_uid;
}

/* Shortens container IDs as Docker and podman do. The result needs no quoting in JSON or a table.
 */
static void name_unit(const char *name, char unit[LOCK_UNIT_SIZE])
{
    size_t size = 0;
    while (*name && size < LOCK_UNIT_SIZE - 1) {
        if (strspn(name, HEX) == CONTAINER_ID_SIZE - SHORT_ID_SIZE && size >= SHORT_ID_SIZE &&
            strspn(name - SHORT_ID_SIZE, HEX) == CONTAINER_ID_SIZE) {
            name += CONTAINER_ID_SIZE - SHORT_ID_SIZE;
            continue;
        }
        bool is_plain = isalnum((unsigned char)*name) || strchr("-_.:@\\", *name);
        unit[size++] = is_plain ? *name : '?';
        name++;
    }
    unit[size] = '\0';
}

/* Cuts the path @start of @size bytes after the first service. */
static struct service service_of_path(const char *start, size_t size, uint32_t login_uid)
{
    struct service service = {SERVICE_ANY, ""};
    char path[PATH_MAX], *rest;
    const char *parent = "", *last = "";
    memcpy(path, start, size);
    path[size] = '\0';
    for (char *name = strtok_r(path, "/", &rest); name; name = strtok_r(NULL, "/", &rest)) {
        if (strcmp(name, "..") == 0) /* outside the daemon's cgroup namespace */
            continue;
        parent = last;
        last = name;
        if (is_service(parent, name))
            break;
    }
    name_unit(last, service.unit);
    if (last[0] && !(is_service(parent, last) && is_session_of_unit(parent, last, login_uid)))
        service.number =
            (uint16_t)(1 + XXH3_64bits(start, (size_t)(last - path) + strlen(last)) % UINT16_MAX);
    return service;
}

struct service service_of_cgroups(const char *text, uint32_t login_uid)
{
    const char *line = has_prefix(text, "0::") ? text : strstr(text, "\n0::");
    const char *start = line ? strchr(line, '/') : NULL, *end = start ? strchr(start, '\n') : NULL;
    if (!end || end - start >= PATH_MAX)
        return (struct service){SERVICE_ANY, ""};
    size_t size = (size_t)(end - start);
    if (has_suffix(start, size, DELETED))
        size -= strlen(DELETED);
    return service_of_path(start, size, login_uid);
}

/* Reads /proc/@thread/@name. The text is empty if that fails. */
static void read_proc(pid_t thread, const char *name, char *text, size_t room)
{
    char path[32];
    snprintf(path, sizeof path, "/proc/%d/%s", (int)thread, name);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) { /* /proc may be mounted with hidepid */
        uint64_t before = privileges_raise(PRIVILEGE(CAP_SYS_PTRACE));
        fd = open(path, O_RDONLY | O_CLOEXEC);
        privileges_restore(before);
    }
    ssize_t size = fd < 0 ? 0 : read(fd, text, room - 1);
    if (fd >= 0)
        close(fd);
    text[size > 0 ? size : 0] = '\0';
}

struct service service_of_thread(pid_t thread)
{
    char text[CGROUPS_SIZE_MAX], login[16] = "";
    if (thread == 0)
        return (struct service){SERVICE_ANY, ""};
    read_proc(thread, "cgroup", text, sizeof text);
    if (strstr(text, "/" SESSION))
        read_proc(thread, "loginuid", login, sizeof login);
    uint32_t login_uid = login[0] ? (uint32_t)strtoul(login, NULL, 10) : LOGIN_UID_NONE;
    return service_of_cgroups(text, login_uid);
}
