#include "fs/fuse/system/caller.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/hash.h"
#include "base/limits.h"
#include "base/privileges.h"
#include "fs/fuse/system/caller_memory.h"

#define STATUS_SIZE_MAX   4096
#define SYSCALL_LOOKS_MAX 100
#define WRITE_IN_PLACE    0x20 /* RWF_NOAPPEND, of Linux 6.9: linux/fs.h of Debian 12 is older */
#define WRITE_APPENDS     0x10 /* RWF_APPEND */
#define SLEEP_WAIT_NS     NS_PER_S
#define LOOKING           CALLER_PRIVILEGES

/* The number after @name in @text, which may be NULL; 0 where there is none. */
static uint64_t number_after(const char *text, const char *name, int base)
{
    const char *line = text ? strstr(text, name) : NULL;
    return line ? strtoull(line + strlen(name), NULL, base) : 0;
}

/* /proc/THREAD/FILE as text; empty where there is none. */
static void read_text(pid_t thread, const char *file, char text[STATUS_SIZE_MAX])
{
    char path[48];
    size_t size = 0, room = STATUS_SIZE_MAX - 1;
    ssize_t rc;
    snprintf(path, sizeof(path), "/proc/%d/%s", (int)thread, file);
    uint64_t before = privileges_raise(LOOKING);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    while (fd >= 0 && size < room && (rc = read(fd, text + size, room - size)) > 0)
        size += (size_t)rc;
    if (fd >= 0)
        close(fd);
    privileges_restore(before);
    text[size] = '\0';
}

/* /proc/THREAD/FILE of any length, to be freed; NULL, with errno, if it cannot be read. */
static char *read_whole(pid_t thread, const char *file)
{
    char path[48], *text = NULL;
    size_t room = 0;
    snprintf(path, sizeof(path), "/proc/%d/%s", (int)thread, file);
    uint64_t before = privileges_raise(LOOKING);
    FILE *stream = fopen(path, "re");
    if (stream && getdelim(&text, &room, '\0', stream) <= 0) {
        free(text);
        text = NULL;
    }
    int error = errno;
    if (stream)
        fclose(stream);
    privileges_restore(before);
    errno = error;
    return text;
}

char *caller_read_file(pid_t thread, const char *file)
{
    return read_whole(thread, file);
}

struct caller_signals caller_signals(pid_t thread)
{
    char *status = read_whole(thread, "status");
    if (!status) /* a lack of memory or descriptors passes */
        return (struct caller_signals){.is_hidden = errno != ENOMEM && errno != EMFILE &&
                                                    errno != ENFILE};
    uint64_t sent = number_after(status, "\nSigPnd:", 16) | number_after(status, "\nShdPnd:", 16);
    uint64_t held = number_after(status, "\nSigBlk:", 16) | number_after(status, "\nSigIgn:", 16);
    struct caller_signals s = {.is_traced = number_after(status, "\nTracerPid:", 10) != 0,
                               .is_exiting = !strstr(status, "\nVmSize:"),
                               .pending = sent & ~held,
                               .caught = number_after(status, "\nSigCgt:", 16)};
    free(status);
    return s;
}

bool caller_dumps_core(pid_t thread)
{
    char *status = read_whole(thread, "status");
    bool dumps_core = number_after(status, "\nCoreDumping:", 16) == 1;
    free(status);
    return dumps_core;
}

/* A process that enters a container from outside can be in that cgroup too, so the name counts. */
bool caller_is_init(pid_t thread)
{
    char text[STATUS_SIZE_MAX];
    read_text(thread, "cgroup", text);
    if (!strstr(text, "::/init.scope\n"))
        return false;
    read_text(thread, "comm", text);
    return strncmp(text, "systemd", strlen("systemd")) == 0 ||
           strncmp(text, "(sd-", strlen("(sd-")) == 0; /* such as the sandbox of the generators */
}

struct caller caller_credentials(pid_t thread)
{
    char *status = read_whole(thread, "status"), *end;
    struct caller c = {.user.uid = UID_UNKNOWN,
                       .capabilities = number_after(status, "\nCapEff:", 16)};
    const char *ids = status ? strstr(status, "\nUid:") : NULL;
    char *next = ids ? strstr(ids, "\nGroups:") : NULL;
    uint32_t uid, *groups = next ? calloc(strcspn(next + 1, "\n"), sizeof *groups) : NULL;
    c.user.groups = groups;
    if (groups && sscanf(ids, "\nUid: %*u %*u %*u %" SCNu32 "\nGid: %*u %*u %*u %" SCNu32, &uid,
                         groups) == 2) {
        c.user.uid = uid;
        next += strlen("\nGroups:");
        for (c.user.group_count = 1;; next = end) { /* the next line begins with a letter */
            uint32_t group = (uint32_t)strtoul(next, &end, 10);
            if (end == next)
                break;
            groups[c.user.group_count++] = group;
        }
    }
    free(status);
    return c;
}

bool caller_shares_uid_map(pid_t thread)
{
    char theirs[STATUS_SIZE_MAX], own[STATUS_SIZE_MAX];
    read_text(thread, "uid_map", theirs);
    read_text(getpid(), "uid_map", own);
    return strcmp(theirs, own) == 0;
}

bool caller_shares_user_namespace(pid_t thread)
{
    char path[48];
    struct stat theirs, own;
    if (stat("/proc/self/ns/user", &own) < 0)
        return errno == ENOENT; /* the kernel has no user namespaces */
    snprintf(path, sizeof(path), "/proc/%d/ns/user", (int)thread);
    uint64_t before = privileges_raise(LOOKING);
    bool is_same = stat(path, &theirs) == 0 && theirs.st_ino == own.st_ino;
    privileges_restore(before);
    return is_same;
}

struct syscall {
    long number; /* -1: none, or nobody can tell */
    uint64_t arguments[6];
    uint64_t id;    /* of caller_syscall_id() */
    bool is_running;
    bool is_copied; /* an io_uring worker shows the call of its creator, with the address 0 */
};

/* What @thread's system call is. A caller sleeps as soon as its request is on the way, and until
 * then the file says "running": it is read up to @looks times. */
static struct syscall read_syscall(pid_t thread, int looks)
{
    char text[STATUS_SIZE_MAX], *end;
    read_text(thread, "syscall", text);
    while (strncmp(text, "running", strlen("running")) == 0 && --looks > 0) {
        sched_yield();
        read_text(thread, "syscall", text);
    }
    struct syscall call = {.number = strtol(text, &end, 10)};
    if (end == text)
        return (struct syscall){.number = -1, .is_running = text[0] == 'r'};
    for (size_t i = 0; i < ARRAY_COUNT(call.arguments); i++)
        call.arguments[i] = strtoull(end, &end, 16);
    (void)strtoull(end, &end, 16); /* the stack pointer */
    call.is_copied = strtoull(end, &end, 16) == 0;
    call.id = XXH3_64bits(text, strlen(text));
    return call;
}

static struct syscall syscall_of(pid_t thread)
{
    return read_syscall(thread, SYSCALL_LOOKS_MAX);
}

static bool is_among(long number, const long *numbers, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (number == numbers[i])
            return true;
    return false;
}

enum caller_lock caller_lock_kind(pid_t thread)
{
    struct syscall call = syscall_of(thread);
    uint64_t command = call.arguments[1];
    if (call.number != SYS_fcntl)
        return CALLER_LOCK_UNKNOWN;
    return command == F_OFD_SETLK || command == F_OFD_SETLKW ? CALLER_LOCK_OF_OPEN_FILE
                                                             : CALLER_LOCK_OF_PROCESS;
}

/* Like syscall_of(), but waits even for a caller that was preempted on another CPU. */
static struct syscall await_syscall(pid_t thread, const _Atomic bool *is_waiting)
{
    uint64_t until_ns = clock_now_ns() + SLEEP_WAIT_NS;
    struct syscall call = read_syscall(thread, 2);
    while (call.is_running && (!is_waiting || *is_waiting) && clock_now_ns() < until_ns) {
        nanosleep(&(struct timespec){.tv_nsec = 1000}, NULL);
        call = read_syscall(thread, 1);
    }
    return call;
}

static uint64_t write_flags_of(pid_t thread, const _Atomic bool *is_waiting)
{
    struct syscall call = await_syscall(thread, is_waiting);
    return call.number == SYS_pwritev2 && !call.is_copied ? call.arguments[5] : 0;
}

bool caller_writes_in_place(pid_t thread)
{
    return write_flags_of(thread, NULL) & WRITE_IN_PLACE;
}

bool caller_appends(pid_t thread, const _Atomic bool *is_waiting)
{
    return write_flags_of(thread, is_waiting) & WRITE_APPENDS;
}

static bool read_link(pid_t thread, const char *file, char path[PATH_MAX])
{
    char link[64];
    snprintf(link, sizeof(link), "/proc/%d/%s", (int)thread, file);
    uint64_t before = privileges_raise(LOOKING);
    ssize_t size = readlink(link, path, PATH_MAX - 1);
    privileges_restore(before);
    path[size < 0 ? 0 : size] = '\0';
    return size >= 0;
}

bool caller_only_lists(pid_t thread)
{
    static const char *const programs[] = {"df\n", "du\n", "ls\n"};
    char comm[STATUS_SIZE_MAX];
    read_text(thread, "comm", comm);
    for (size_t i = 0; i < ARRAY_COUNT(programs); i++)
        if (strcmp(comm, programs[i]) == 0)
            return true;
    return false;
}

static bool path_of_first_argument(pid_t thread, struct syscall call, char path[PATH_MAX])
{
    char file[32];
    snprintf(file, sizeof(file), "fd/%d", (int)call.arguments[0]);
    return read_link(thread, file, path);
}

bool caller_locked_path(pid_t thread, char path[PATH_MAX])
{
    struct syscall call = syscall_of(thread);
    return call.number == SYS_fcntl && path_of_first_argument(thread, call, path);
}

bool caller_writes_exactly(pid_t thread, size_t size)
{
    struct syscall call = syscall_of(thread);
    return (call.number == SYS_write || call.number == SYS_pwrite64) && call.arguments[2] == size;
}

bool caller_written_path(pid_t thread, char path[PATH_MAX])
{
    struct syscall call = syscall_of(thread);
    return call.number == SYS_write && path_of_first_argument(thread, call, path);
}

/* The number after @field in the fdinfo of @fd; 0 if there is none. */
static uint64_t fdinfo_of(pid_t thread, unsigned long fd, const char *field)
{
    char name[32], text[STATUS_SIZE_MAX];
    snprintf(name, sizeof(name), "fdinfo/%lu", fd);
    read_text(thread, name, text);
    return number_after(text, field, 0); /* the flags are octal */
}

static uint64_t fdinfo_of_first_argument(pid_t thread, const char *field)
{
    struct syscall call = syscall_of(thread);
    return call.number >= 0 ? fdinfo_of(thread, call.arguments[0], field) : 0;
}

bool caller_uses_descriptor(pid_t thread, uint64_t ino)
{
    return fdinfo_of_first_argument(thread, "\nino:") == ino;
}

/* A line of mountinfo is "ID PARENT MAJOR:MINOR ROOT POINT OPTIONS ...". It lists neither a
 * detached mount (open_tree(2)) nor one outside a chroot, and such a mount may be mapped. */
bool caller_ids_may_be_mapped(pid_t thread, uint32_t device)
{
    uint64_t used = fdinfo_of_first_argument(thread, "\nmnt_id:"), id;
    bool has_used = used == 0, has_device = false, is_mapped = false;
    char *mounts = read_whole(thread, "mountinfo"), *rest = mounts, *line, options[256];
    while ((line = strsep(&rest, "\n"))) {
        uint32_t major, minor;
        if (sscanf(line, "%" SCNu64 " %*u %" SCNu32 ":%" SCNu32 " %*s %*s %255s", &id, &major,
                   &minor, options) != 4)
            continue;
        has_used |= id == used;
        has_device |= major == 0 && minor == device;
        is_mapped |= major == 0 && minor == device && strstr(options, "idmapped");
    }
    free(mounts);
    return is_mapped || !has_used || !has_device;
}

#define RING_PATH "anon_inode:[io_uring]"

struct ring_count {
    unsigned rings, epolls;
    bool has_libuv;
};

/* A search among the descriptors of a thread. */
struct search {
    const char *path; /* NULL: any file with the inode number `ino`, at the position `offset` */
    uint64_t ino, offset;
    int access_mode;
    const char *ended_name; /* if set, see caller_has_file_of_ended_mount() */
    uint32_t device;
    bool has_ino; /* such a file was found at some position */
    bool has_flock; /* instead of a position, it must have an exclusive flock */
    struct ring_count *count; /* if set, nothing matches */
    bool is_incomplete; /* a descriptor could not be examined */
};

/* The line is like "lock: 1: FLOCK  ADVISORY  WRITE PID MAJOR:MINOR:INODE 0 EOF". */
static bool has_flock(pid_t thread, unsigned long fd, struct search *s)
{
    char name[32], text[STATUS_SIZE_MAX];
    uint64_t locked;
    snprintf(name, sizeof(name), "fdinfo/%lu", fd);
    read_text(thread, name, text);
    s->is_incomplete |= text[0] == '\0';
    const char *line = strstr(text, " FLOCK ");
    return line && sscanf(line, " FLOCK %*s WRITE %*d %*x:%*x:%" SCNu64, &locked) == 1 &&
           locked == s->ino;
}

static bool link_begins_with(pid_t thread, unsigned long fd, const char *prefix)
{
    char file[32], path[PATH_MAX];
    snprintf(file, sizeof(file), "fd/%lu", fd);
    return read_link(thread, file, path) && strncmp(path, prefix, strlen(prefix)) == 0;
}

/* An event loop of libuv creates its epoll instance, a ring for epoll_ctl(), one or two pipes for
 * signals, and an eventfd, in this order. For files, it would create a second ring. */
static bool is_ring_of_libuv(pid_t thread, unsigned long fd)
{
    return link_begins_with(thread, fd - 1, "anon_inode:[eventpoll]") &&
           link_begins_with(thread, fd + 1, "pipe:") &&
           (link_begins_with(thread, fd + 3, "anon_inode:[eventfd]") ||
            link_begins_with(thread, fd + 5, "anon_inode:[eventfd]"));
}

static bool has_mount(pid_t thread, uint64_t id)
{
    char *mounts = read_whole(thread, "mountinfo"), *rest = mounts, *line;
    bool has = !mounts;
    while (!has && (line = strsep(&rest, "\n")))
        has = strtoull(line, NULL, 10) == id;
    free(mounts);
    return has;
}

/* AT_STATX_DONT_SYNC sends no request to a FUSE mount. */
static bool is_of_ended_mount(pid_t thread, unsigned long fd, const char *path,
                              const struct search *s)
{
    char link[64];
    struct statx file;
    size_t size = strlen(s->ended_name);
    const char *name = path[0] == '/' ? strrchr(path, '/') + 1 : "";
    if (strncmp(name, s->ended_name, size) != 0 ||
        (name[size] && strcmp(name + size, " (deleted)") != 0) ||
        fdinfo_of(thread, fd, "\nino:") != s->ino)
        return false;
    snprintf(link, sizeof link, "/proc/%d/fd/%lu", (int)thread, fd);
    return statx(AT_FDCWD, link, AT_STATX_DONT_SYNC, 0, &file) == 0 && file.stx_dev_major == 0 &&
           file.stx_dev_minor != s->device &&
           !has_mount(thread, fdinfo_of(thread, fd, "\nmnt_id:"));
}

static bool matches(pid_t thread, unsigned long fd, const char *path, struct search *s)
{
    if (s->ended_name)
        return is_of_ended_mount(thread, fd, path, s);
    if (s->count) {
        bool is_ring = strcmp(path, RING_PATH) == 0;
        s->count->rings += is_ring;
        s->count->epolls += strcmp(path, "anon_inode:[eventpoll]") == 0;
        s->count->has_libuv = s->count->has_libuv || (is_ring && is_ring_of_libuv(thread, fd));
        return false;
    }
    if (s->path)
        return strcmp(path, s->path) == 0;
    /* The fdinfo of an io_uring instance waits for a lock that the caller holds. */
    if (s->has_flock)
        return path[0] == '/' && has_flock(thread, fd, s);
    if (path[0] != '/' || fdinfo_of(thread, fd, "\nino:") != s->ino)
        return false;
    /* A directory or a file of another filesystem can have the same number. */
    if ((int)(fdinfo_of(thread, fd, "\nflags:") & O_ACCMODE) != s->access_mode)
        return false;
    s->has_ino = true;
    return fdinfo_of(thread, fd, "pos:") == s->offset;
}

/* The first descriptor that matches @s, among the first @limit of @thread; -1: none. */
static long find_descriptor(pid_t thread, int limit, struct search *s)
{
    char path[PATH_MAX];
    long found = -1;
    snprintf(path, sizeof path, "/proc/%d/fd", (int)thread);
    uint64_t before = privileges_raise(LOOKING);
    DIR *fds = opendir(path);
    for (const struct dirent *e; fds && found < 0 && limit-- > 0 && (e = readdir(fds));) {
        ssize_t size = readlinkat(dirfd(fds), e->d_name, path, sizeof path - 1);
        s->is_incomplete |= size < 0 && errno != ENOENT && e->d_name[0] != '.';
        unsigned long fd = strtoul(e->d_name, NULL, 10);
        path[size < 0 ? 0 : size] = '\0';
        if (size > 0 && matches(thread, fd, path, s))
            found = (long)fd;
    }
    if (fds)
        closedir(fds);
    s->is_incomplete |= !fds;
    privileges_restore(before);
    return found;
}

uint64_t caller_open_ino(pid_t thread, const char *path)
{
    long fd = find_descriptor(thread, INT_MAX, &(struct search){.path = path});
    return fd < 0 ? 0 : fdinfo_of(thread, (unsigned long)fd, "\nino:");
}

bool caller_has_file_of_ended_mount(pid_t thread, uint64_t ino, const char *name, uint32_t device)
{
    struct search s = {.ino = ino, .ended_name = name, .device = device};
    return find_descriptor(thread, INT_MAX, &s) >= 0;
}

bool caller_has_flock(pid_t thread, uint64_t ino)
{
    return find_descriptor(thread, INT_MAX, &(struct search){.ino = ino, .has_flock = true}) >= 0;
}

bool caller_lacks_flock(pid_t thread, uint64_t ino)
{
    struct search s = {.ino = ino, .has_flock = true};
    return find_descriptor(thread, INT_MAX, &s) < 0 && !s.is_incomplete;
}

/* The later event loops of libuv have scattered descriptors, but each ring of theirs has an epoll
 * instance. A scan can miss that of a loop which is just beginning, so it is repeated. */
bool caller_has_io_uring(pid_t thread, enum caller_rings rings)
{
    if (rings == RINGS_ANYWHERE)
        return find_descriptor(thread, INT_MAX, &(struct search){.path = RING_PATH}) >= 0;
    for (int scans = 0; scans < 3; scans++) {
        struct ring_count count = {0};
        (void)find_descriptor(thread, 256, &(struct search){.count = &count});
        if (rings == RINGS_ALL || !count.has_libuv)
            return count.rings > 0;
        if (count.rings <= count.epolls)
            return false;
    }
    return true;
}

bool caller_position(pid_t thread, int fd, uint64_t ino, uint64_t *position)
{
    char name[32], text[STATUS_SIZE_MAX];
    if (!link_begins_with(thread, (unsigned long)fd, "/")) /* see matches() */
        return false;
    snprintf(name, sizeof(name), "fdinfo/%d", fd);
    read_text(thread, name, text);
    *position = number_after(text, "pos:", 10);
    return number_after(text, "\nino:", 10) == ino;
}

bool caller_may_be_at(pid_t thread, uint64_t ino, int flags, uint64_t offset, _Atomic long *hint)
{
    struct search s = {.ino = ino, .offset = offset, .access_mode = flags & O_ACCMODE};
    char file[32], path[PATH_MAX];
    long fd = *hint;
    snprintf(file, sizeof(file), "fd/%ld", fd);
    if (read_link(thread, file, path) && matches(thread, (unsigned long)fd, path, &s))
        return true;
    fd = find_descriptor(thread, INT_MAX, &s);
    if (fd >= 0)
        *hint = fd;
    return fd >= 0 || !s.has_ino;
}

/* Which argument of a call that only looks is its path; -1: of no such call. */
static int path_argument(long number)
{
    static const long by_first[] = {
        SYS_chdir,     SYS_statfs,     SYS_execve, SYS_getxattr, SYS_lgetxattr,
        SYS_listxattr, SYS_llistxattr,
#ifdef SYS_open /* not on newer platforms */
        SYS_open,      SYS_stat,       SYS_lstat,  SYS_access,   SYS_readlink,
#endif
    };
    static const long by_second[] = {SYS_openat,    SYS_openat2,    SYS_newfstatat, SYS_statx,
                                     SYS_faccessat, SYS_faccessat2, SYS_readlinkat};
    if (is_among(number, by_first, ARRAY_COUNT(by_first)))
        return 0;
    return is_among(number, by_second, ARRAY_COUNT(by_second)) ? 1 : -1;
}

bool caller_only_reads(pid_t thread)
{
    static const long by_descriptor[] = {
        SYS_read,  SYS_readv,   SYS_pread64, SYS_preadv,     SYS_preadv2,   SYS_lseek,
        SYS_fstat, SYS_fstatfs, SYS_fchdir,  SYS_getdents64, SYS_fgetxattr, SYS_flistxattr};
    const uint64_t changing = O_ACCMODE | O_CREAT | O_TRUNC;
    struct syscall call = syscall_of(thread);
#ifdef SYS_open
    if (call.number == SYS_open)
        return !(call.arguments[1] & changing);
#endif
    if (call.number == SYS_openat)
        return !(call.arguments[2] & changing);
    if (call.number == SYS_openat2) /* its flags are in the caller's memory */
        return false;
    return path_argument(call.number) >= 0 ||
           is_among(call.number, by_descriptor, ARRAY_COUNT(by_descriptor));
}

bool caller_may_rename(pid_t thread)
{
    static const long others[] = {
        SYS_inotify_add_watch,
        SYS_mkdirat,
        SYS_unlinkat,
        SYS_mount,
        SYS_open_tree,
#ifdef SYS_mkdir
        SYS_mkdir,
        SYS_unlink,
        SYS_rmdir,
#endif
    };
    long number = syscall_of(thread).number;
    return !is_among(number, others, ARRAY_COUNT(others)) && path_argument(number) < 0;
}

bool caller_renames(pid_t thread)
{
    static const long renames[] = {
        SYS_renameat2,
#ifdef SYS_renameat
        SYS_renameat,
#endif
#ifdef SYS_rename
        SYS_rename,
#endif
    };
    return is_among(syscall_of(thread).number, renames, ARRAY_COUNT(renames));
}

uint64_t caller_syscall_id(pid_t thread)
{
    return syscall_of(thread).id;
}

static bool leads_to(const char *path, const char *name)
{
    int depth = 0; /* 1: in the directory @name */
    while (*path) {
        size_t size = strcspn(path, "/");
        if (depth == 0)
            depth = size == strlen(name) && memcmp(path, name, size) == 0;
        else if (size > 2 || strspn(path, ".") != size)
            depth++;
        else if (size == 2 && --depth == 0)
            return false;
        path += size + (path[size] == '/');
    }
    return depth > 0;
}

/* The kernel has its own copy of the path: a caller that changes it meanwhile deceives us, and
 * gains what it could have had by asking a moment earlier. */
bool caller_looks_for(pid_t thread, const char *name)
{
    char text[PATH_MAX];
    struct syscall call = read_syscall(thread, 1);
    int index = path_argument(call.number);
    if (index < 0)
        return false;
    caller_memory_read(thread, call.arguments[index], text);
    return leads_to(text, name);
}

/* The call names its file by the descriptor in its first argument. */
static bool examines_descriptor(struct syscall call, const char *path)
{
    static const long calls[] = {SYS_fstat, SYS_fgetxattr, SYS_flistxattr};
    uint64_t flags = call.number == SYS_statx        ? call.arguments[2]
                     : call.number == SYS_newfstatat ? call.arguments[3]
                                                     : 0;
    return is_among(call.number, calls, ARRAY_COUNT(calls)) ||
           (!path[0] && (flags & AT_EMPTY_PATH) && (int)call.arguments[0] != AT_FDCWD);
}

bool caller_examined_path(pid_t thread, char path[CALLER_PATH_SIZE])
{
    char text[PATH_MAX] = "", base[PATH_MAX] = "";
    struct syscall call = syscall_of(thread);
    int index = path_argument(call.number);
    if (index >= 0)
        caller_memory_read(thread, call.arguments[index], text);
    if (examines_descriptor(call, text))
        return path_of_first_argument(thread, call, path);
    bool has_directory = index == 1 && (int)call.arguments[0] != AT_FDCWD;
    if (!text[0] || (text[0] != '/' && !(has_directory ? path_of_first_argument(thread, call, base)
                                                       : read_link(thread, "cwd", base))))
        return false;
    snprintf(path, CALLER_PATH_SIZE, "%s%s%s", base, strlen(base) > 1 ? "/" : "", text);
    return true;
}

enum caller_io caller_io_kind(pid_t thread, uint64_t *offset)
{
    static const long with_offset[] = {SYS_pread64,  SYS_preadv,  SYS_preadv2,
                                       SYS_pwrite64, SYS_pwritev, SYS_pwritev2};
    static const long others[] = {SYS_read,      SYS_readv,  SYS_write,    SYS_writev,
                                  SYS_io_submit, SYS_splice, SYS_sendfile, SYS_copy_file_range};
    struct syscall call = await_syscall(thread, NULL);
    bool has_offset = is_among(call.number, with_offset, ARRAY_COUNT(with_offset));
    *offset = has_offset ? call.arguments[3] : UINT64_MAX;
    if (call.id == 0)
        return CALLER_IO_UNKNOWN;
    if (call.number == SYS_io_uring_enter)
        return CALLER_IO_URING;
    bool is_ordinary =
        !call.is_copied && (has_offset || is_among(call.number, others, ARRAY_COUNT(others)));
    return is_ordinary ? CALLER_IO_ORDINARY : CALLER_IO_OTHER;
}

/* Only the kernel stack shows the operation of an io_uring worker. */
static enum caller_resize resize_kind_by_stack(pid_t thread)
{
    char text[STATUS_SIZE_MAX];
    uint64_t before = privileges_raise(PRIVILEGE(CAP_SYS_ADMIN));
    read_text(thread, "stack", text);
    privileges_restore(before);
    if (strstr(text, "fuse_direct_IO"))
        return CALLER_RESIZE_WRITES;
    return strstr(text, "notify_change") ? CALLER_RESIZE_TRUNCATES : CALLER_RESIZE_UNKNOWN;
}

enum caller_resize caller_resize_kind(pid_t thread)
{
    static const long writes[] = {SYS_write,   SYS_pwrite64, SYS_writev,
                                  SYS_pwritev, SYS_pwritev2, SYS_io_submit,
                                  SYS_splice,  SYS_sendfile, SYS_copy_file_range};
    if (thread == 0)
        return CALLER_RESIZE_UNKNOWN;
    struct syscall call = syscall_of(thread);
    if (!call.is_copied && call.number == SYS_ftruncate)
        return CALLER_RESIZE_TRUNCATES;
    /* A thread that truncates its core file still shows its last call. */
    if (!call.is_copied && is_among(call.number, writes, ARRAY_COUNT(writes)) &&
        !caller_dumps_core(thread))
        return CALLER_RESIZE_WRITES;
    return resize_kind_by_stack(thread);
}

bool caller_creates(pid_t thread, const char *name)
{
    static const struct {
        long number;
        int path; /* index of the argument */
    } calls[] = {
        {SYS_mkdirat, 1}, {SYS_mknodat, 1}, {SYS_symlinkat, 2}, {SYS_linkat, 3},
#ifdef SYS_mkdir
        {SYS_mkdir, 0},   {SYS_mknod, 0},   {SYS_symlink, 1},   {SYS_link, 1},
#endif
    };
    char text[PATH_MAX];
    struct syscall call = syscall_of(thread);
    for (size_t i = 0; i < ARRAY_COUNT(calls); i++) {
        if (call.number != calls[i].number)
            continue;
        caller_memory_read(thread, call.arguments[calls[i].path], text);
        for (size_t size = strlen(text); size > 0 && text[size - 1] == '/'; size--)
            text[size - 1] = '\0';
        const char *slash = strrchr(text, '/');
        return strcmp(slash ? slash + 1 : text, name) == 0;
    }
    return false;
}
