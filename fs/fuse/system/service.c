#include "fs/fuse/system/service.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/hash.h"
#include "base/limits.h"
#include "base/privileges.h"

#define DELETED " (deleted)"

enum { CONTAINER_ID_SIZE = 64, CGROUPS_SIZE_MAX = 2 * PATH_MAX };

static bool has_suffix(const char *name, size_t size, const char *suffix)
{
    size_t suffix_size = strlen(suffix);
    return size >= suffix_size && memcmp(name + size - suffix_size, suffix, suffix_size) == 0;
}

/* Returns true if the cgroup @name contains exactly one service. */
static bool is_service(const char *name)
{
    size_t size = strlen(name);
    if (has_suffix(name, size, ".slice")) /* the pods of Kubernetes and podman */
        return fnmatch("kube*-pod*", name, 0) == 0 || strstr(name, "libpod_pod_") != NULL;
    return has_suffix(name, size, ".service") || has_suffix(name, size, ".scope") ||
           has_suffix(name, size, ".libvirt-qemu") ||
           /* Pods and containers with the cgroupfs driver. */
           (size > strlen("pod") + 30 && strncmp(name, "pod", strlen("pod")) == 0) ||
           (size == CONTAINER_ID_SIZE && strspn(name, "0123456789abcdef") == size);
}

/* su and runuser -l move a process out of its unit into a session of this name, so the process may
 * belong to any service. */
static bool is_session_of_unit(const char *name)
{
    return strncmp(name, "session-c", strlen("session-c")) == 0;
}

/* Cuts @path after the first service. Returns its new size, or 0 if it identifies no service. */
static size_t cut_path(char *path)
{
    size_t size = 0;
    char *rest;
    for (char *name = strtok_r(path, "/", &rest); name; name = strtok_r(NULL, "/", &rest)) {
        if (strcmp(name, "..") == 0) /* outside the daemon's cgroup namespace */
            continue;
        size = (size_t)(name - path) + strlen(name);
        if (is_service(name))
            return is_session_of_unit(name) ? 0 : size;
    }
    return size;
}

uint16_t service_of_cgroups(const char *text)
{
    char path[PATH_MAX];
    const char *line = strncmp(text, "0::", 3) == 0 ? text : strstr(text, "\n0::");
    const char *start = line ? strchr(line, '/') : NULL, *end = start ? strchr(start, '\n') : NULL;
    if (!end || end - start >= PATH_MAX)
        return SERVICE_ANY;
    size_t size = (size_t)(end - start);
    if (has_suffix(start, size, DELETED))
        size -= strlen(DELETED);
    memcpy(path, start, size);
    path[size] = '\0';
    size = cut_path(path);
    return size ? (uint16_t)(1 + XXH3_64bits(start, size) % UINT16_MAX) : SERVICE_ANY;
}

uint16_t service_of_thread(pid_t thread)
{
    char path[32], text[CGROUPS_SIZE_MAX];
    if (thread == 0)
        return SERVICE_ANY;
    snprintf(path, sizeof path, "/proc/%d/cgroup", (int)thread);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) { /* /proc may be mounted with hidepid */
        uint64_t before = privileges_raise(PRIVILEGE(CAP_SYS_PTRACE));
        fd = open(path, O_RDONLY | O_CLOEXEC);
        privileges_restore(before);
    }
    if (fd < 0)
        return SERVICE_ANY;
    ssize_t size = read(fd, text, sizeof text - 1);
    close(fd);
    text[size > 0 ? size : 0] = '\0';
    return service_of_cgroups(text);
}
