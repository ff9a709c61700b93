#include "base/linux/namespaces.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

static ino_t namespace_of(pid_t pid)
{
    char path[64];
    struct stat st;
    snprintf(path, sizeof path, "/proc/%d/ns/mnt", (int)pid);
    return stat(path, &st) == 0 ? st.st_ino : 0;
}

static bool sees_whole_namespace(pid_t pid)
{
    char path[64], root[2];
    snprintf(path, sizeof path, "/proc/%d/root", (int)pid);
    return readlink(path, root, sizeof root) == 1;
}

static bool is_covered(const struct namespaces *n, ino_t id)
{
    for (size_t i = 0; i < n->count; i++)
        if (n->covered[i] == id)
            return true;
    return false;
}

static void cover(struct namespaces *n, ino_t id)
{
    if (id && n->count < NAMESPACES_MAX && !is_covered(n, id))
        n->covered[n->count++] = id;
}

bool namespaces_begin(struct namespaces *n)
{
    *n = (struct namespaces){.processes = opendir("/proc")};
    return n->processes != NULL;
}

/* The previous process counts only if it has outlived the caller's read of its table. */
pid_t namespaces_next(struct namespaces *n)
{
    if (n->id && sees_whole_namespace(n->pid) && namespace_of(n->pid) == n->id)
        cover(n, n->id);
    for (const struct dirent *entry; (entry = readdir(n->processes));) {
        n->pid = (pid_t)strtol(entry->d_name, NULL, 10);
        n->id = n->pid > 0 ? namespace_of(n->pid) : 0;
        if (n->pid > 0 && !is_covered(n, n->id))
            return n->pid;
    }
    return 0;
}

void namespaces_skip(struct namespaces *n, pid_t pid)
{
    cover(n, namespace_of(pid));
}

void namespaces_end(struct namespaces *n)
{
    closedir(n->processes);
}
