#include "looks/looks.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/clock.h"

static void begin(struct observer *l, struct result result)
{
    l->count++;
    l->result = result;
    l->began_ns = clock_now_ns();
    l->from = scene_earliest(l->scene, l->host, result.of);
}

/* Checks the result of an observation. If @rc is negative, errno has the error. */
static bool end(struct observer *l, int64_t rc)
{
    l->result.error = rc < 0 ? errno : 0;
    return scene_allows(l->scene, &l->result, l->from);
}

/* Builds a path through a random name of the home, which may not be its current name. */
static const char *random_path(struct observer *l, struct result *result)
{
    static char path[8];
    result->name = l->name;
    result->home = (uint32_t)prng_below(l->random, HOMES);
    snprintf(path, sizeof path, "%s/%s", scene_homes[result->home], scene_names[result->name]);
    return path;
}

/* ---- attributes ---- */

static bool stat_by_path(struct observer *l)
{
    struct result result = {.of = RESULT_ATTRIBUTES};
    const char *path = random_path(l, &result);
    begin(l, result);
    return end(l, fstatat(l->at, path, &l->result.st, 0));
}

/* Uses a long-lived directory descriptor, like a working directory. */
static bool stat_in_directory(struct observer *l)
{
    begin(l, (struct result){.of = RESULT_ATTRIBUTES, .name = l->name, .home = HOMES});
    return end(l, fstatat(l->held->home, scene_names[l->name], &l->result.st, 0));
}

static bool stat_home(struct observer *l)
{
    uint32_t home = (uint32_t)prng_below(l->random, HOMES + 1);
    begin(l, (struct result){.of = RESULT_HOME_ATTRIBUTES, .home = home});
    return end(l, home < HOMES ? fstatat(l->at, scene_homes[home], &l->result.st, 0)
                               : fstat(l->held->home, &l->result.st));
}

static bool stat_descriptor(struct observer *l, int fd, int flags, uint32_t id)
{
    begin(l, (struct result){.of = RESULT_ATTRIBUTES, .id = id, .is_o_path = flags & O_PATH});
    return end(l, fstat(fd, &l->result.st));
}

/* ---- data ---- */

static bool read_descriptor(struct observer *l, int fd, int flags, uint32_t id)
{
    if (flags & O_PATH)
        return true;
    begin(l, (struct result){.of = RESULT_DATA, .id = id});
    int64_t size = pread(fd, l->result.bytes, sizeof l->result.bytes, 0);
    l->result.size = size < 0 ? 0 : (uint32_t)size;
    return end(l, size);
}

/* Occasionally keeps the descriptor open, for stat_held() and read_held(). */
static bool open_and_read(struct observer *l)
{
    static const int ways[] = {O_RDONLY, O_RDWR, O_PATH};
    struct result result = {.of = RESULT_PERMISSION};
    int flags = ways[prng_below(l->random, 3)];
    const char *path = random_path(l, &result);
    begin(l, result);
    int fd = openat(l->at, path, flags);
    if (fd < 0 && errno == EISDIR)
        return true;
    if (!end(l, fd))
        return false;
    uint32_t id = fd < 0 ? 0 : scene_id_since(l->scene, l->name, l->from);
    struct stat st;
    bool is_right =
        id == 0 || (stat_descriptor(l, fd, flags, id) &&
                    (S_ISDIR(l->result.st.st_mode) || read_descriptor(l, fd, flags, id)));
    bool is_kept = is_right && id != 0 && fstat(fd, &st) == 0 && S_ISREG(st.st_mode) &&
                   (l->held->file.fd < 0 || prng_below(l->random, 16) == 0);
    if (is_kept) {
        int old = l->held->file.fd;
        l->held->file.fd = fd;
        l->held->file.flags = flags;
        l->held->file.id = id;
        fd = old;
    }
    if (fd >= 0)
        close(fd);
    return is_right;
}

static bool stat_held(struct observer *l)
{
    const struct held *h = l->held;
    return h->file.fd < 0 ? open_and_read(l)
                          : stat_descriptor(l, h->file.fd, h->file.flags, h->file.id);
}

static bool read_held(struct observer *l)
{
    const struct held *h = l->held;
    return h->file.fd < 0 ? open_and_read(l)
                          : read_descriptor(l, h->file.fd, h->file.flags, h->file.id);
}

/* ---- listings ---- */

/* Checks each name separately, because the directory may change during the listing. */
static bool list(struct observer *l, int fd)
{
    mode_t types[NAMES] = {0};
    char entries[4096];
    begin(l, (struct result){.of = RESULT_ENTRY, .home = HOMES});
    lseek(fd, 0, SEEK_SET);
    int64_t size;
    while ((size = syscall(SYS_getdents64, fd, entries, sizeof entries)) > 0) {
        const struct dirent64 *d;
        for (int64_t at = 0; at < size; at += d->d_reclen) {
            d = (const struct dirent64 *)(entries + at);
            for (uint32_t i = 0; i < NAMES; i++)
                if (strcmp(d->d_name, scene_names[i]) == 0)
                    types[i] = (mode_t)DTTOIF((unsigned)d->d_type);
        }
    }
    for (uint32_t i = 0; i < NAMES; i++) {
        l->result.name = i;
        l->result.st.st_mode = types[i];
        if (!end(l, size))
            return false;
    }
    return true;
}

static bool list_held(struct observer *l)
{
    return list(l, l->held->home);
}

static bool list_by_path(struct observer *l)
{
    uint32_t home = (uint32_t)prng_below(l->random, HOMES);
    int fd = openat(l->at, scene_homes[home], O_RDONLY | O_DIRECTORY);
    if (fd < 0)
        return true; /* stat_home() checks this failure */
    bool is_right = list(l, fd);
    close(fd);
    return is_right;
}

/* ---- permissions ---- */

/* Calls access() as a user with only the group's permissions. The process keeps root's group. */
static bool try_access(struct observer *l)
{
    struct result result = {.of = RESULT_PERMISSION, .is_other = true};
    const char *path = random_path(l, &result);
    if (prng_below(l->random, 2)) {
        result.home = HOMES;
        path = scene_names[result.name];
    }
    int at = result.home == HOMES ? l->held->home : l->at;
    syscall(SYS_setresuid, -1, 1000, -1);
    begin(l, result);
    bool is_right = end(l, faccessat(at, path, R_OK, AT_EACCESS));
    syscall(SYS_setresuid, -1, 0, -1);
    return is_right;
}

/* Only a persistent wrong result is a failure, since a chmod can race with the check. */
static bool access_as_other(struct observer *l)
{
    return try_access(l) || try_access(l) || try_access(l);
}

const struct observation observations[] = {
    {"stat_by_path", stat_by_path},
    {"stat_in_directory", stat_in_directory},
    {"stat_home", stat_home},
    {"stat_held", stat_held},
    {"read_held", read_held},
    {"open_and_read", open_and_read},
    {"list_held", list_held},
    {"list_by_path", list_by_path},
    {"access_as_other", access_as_other},
    {0},
};
