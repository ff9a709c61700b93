#include "differential/together.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/mount.h>
#include <unistd.h>

#include "base/limits.h"

/* A local disk returns none of these, whatever other processes do to the same files. */
static bool is_broken(int error)
{
    static const int errors[] = {EIO, ENOTCONN, ECONNABORTED, EUCLEAN, EBADMSG, EINTR, ENOSPC};
    for (size_t i = 0; i < ARRAY_COUNT(errors); i++)
        if (errors[i] == error)
            return true;
    return false;
}

bool together_run(struct world *w, const struct sequence *q, atomic_ulong *progress,
                  struct moves *moves, atomic_ulong successes[OP_COUNT])
{
    bool is_good = true;
    for (uint32_t i = 0; is_good && i < q->count; i++) {
        const struct step *s = &q->steps[i];
        struct outcome out;
        /* A page that another host cuts off under a mapping is a SIGBUS, rightly. */
        if (s->op == OP_TREE || s->op == OP_MMAP_READ || s->op == OP_MMAP_WRITE)
            continue;
        world_become(w, s->user);
        is_good = moves_do_step(moves, w, s, &out);
        atomic_fetch_add_explicit(progress, 1, memory_order_relaxed);
        successes[s->op] += out.error == 0;
        is_good &= !is_broken(out.error);
        if (is_broken(out.error)) {
            printf("differential: a concurrent step failed with %s: ", strerrorname_np(out.error));
            step_print(stdout, s);
            printf("\n");
        }
    }
    world_become(w, 0);
    world_close_handles(w);
    return is_good;
}

/* Reconfiguring a filesystem evicts its unused dentries, and with them their inodes and pages. */
static void drop_caches(const char *mount)
{
    int fd = fspick(AT_FDCWD, mount, FSPICK_CLOEXEC);
    if (fd < 0 || fsconfig(fd, FSCONFIG_CMD_RECONFIGURE, NULL, NULL, 0) < 0)
        printf("differential: cannot drop the caches of %s: %s\n", mount, strerror(errno));
    if (fd >= 0)
        close(fd);
}

/* The first line of the status has the version and the feature level. */
static void print_version(const struct world *w, uint32_t host)
{
    char path[PATH_MAX], line[512];
    snprintf(path, sizeof path, "%s/.paxfs/status", w->mounts[host]);
    FILE *status = fopen(path, "r");
    bool is_read = status && fgets(line, sizeof line, status);
    printf("differential: n%u at %s: %s", host + 1, w->mounts[host],
           is_read ? line : "no status\n");
    if (status)
        fclose(status);
}

static bool are_same(const struct world *w, uint32_t a, uint32_t b)
{
    char why[1024];
    struct world pair = *w;
    pair.top[0] = w->top[1 + a];
    if (tree_is_same(&pair, b, why, sizeof why))
        return true;
    printf("differential: n%u (\"local\") and n%u differ: %s\n", a + 1, b + 1, why);
    return false;
}

static void compare_all(const struct world *w, const char *when)
{
    printf("differential: all hosts %s:\n", when);
    for (uint32_t a = 0; a < w->hosts; a++)
        for (uint32_t b = a + 1; b < w->hosts; b++)
            if (are_same(w, a, b))
                printf("differential: n%u and n%u agree\n", a + 1, b + 1);
}

/* A difference that outlasts the kernels' caches is in the stores. */
static void diagnose(const struct world *w)
{
    compare_all(w, "once more");
    sleep(1);
    compare_all(w, "after all timeouts have expired");
    for (uint32_t host = 0; host < w->hosts; host++)
        drop_caches(w->mounts[host]);
    compare_all(w, "after their caches were dropped");
    for (uint32_t host = 0; host < w->hosts; host++)
        print_version(w, host);
}

bool together_is_one_tree(struct world *w)
{
    world_become(w, 0);
    for (uint32_t host = 1; host < w->hosts; host++) {
        if (!are_same(w, 0, host)) {
            diagnose(w);
            return false;
        }
    }
    return true;
}
