#include "fs/fuse/system/caller.h"

#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/privileges.h"

#define STATUS_SIZE_MAX   4096
#define SYSCALL_LOOKS_MAX 100
#define WRITE_IN_PLACE    0x20 /* RWF_NOAPPEND, of Linux 6.9: linux/fs.h of Debian 12 is older */
/* To look at any process, also where /proc hides those of others. */
#define LOOKING (PRIVILEGE(CAP_SYS_PTRACE) | PRIVILEGE(CAP_DAC_READ_SEARCH))

static uint64_t bit_of(int signal_number)
{
    return UINT64_C(1) << (signal_number - 1);
}

/* The number after @name in @text, which may be NULL; 0 where there is none. */
static uint64_t number_after(const char *text, const char *name, int base)
{
    const char *line = text ? strstr(text, name) : NULL;
    return line ? strtoull(line + strlen(name), NULL, base) : 0;
}

/* /proc/THREAD/FILE as text; empty where there is none. */
static void read_text_at(pid_t thread, const char *file, uint64_t offset, size_t room,
                         char text[STATUS_SIZE_MAX])
{
    char path[48];
    size_t size = 0;
    ssize_t rc;
    snprintf(path, sizeof(path), "/proc/%d/%s", (int)thread, file);
    uint64_t before = privileges_raise(LOOKING);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    while (fd >= 0 && size < room &&
           (rc = pread(fd, text + size, room - size, (off_t)(offset + size))) > 0)
        size += (size_t)rc;
    if (fd >= 0)
        close(fd);
    privileges_restore(before);
    text[size] = '\0';
}

static void read_text(pid_t thread, const char *file, char text[STATUS_SIZE_MAX])
{
    read_text_at(thread, file, 0, STATUS_SIZE_MAX - 1, text);
}

/* /proc/THREAD/FILE of any length, to be freed; NULL if it cannot be read. */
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
    if (stream)
        fclose(stream);
    privileges_restore(before);
    return text;
}

struct signals {
    bool is_known, dumps_core;
    uint64_t pending, blocked, ignored, caught;
};

static struct signals signals_of(pid_t thread)
{
    char *status = read_whole(thread, "status");
    struct signals s = {.is_known = status != NULL,
                        .dumps_core = number_after(status, "\nCoreDumping:", 16) == 1,
                        .pending = number_after(status, "\nSigPnd:", 16) |
                                   number_after(status, "\nShdPnd:", 16),
                        .blocked = number_after(status, "\nSigBlk:", 16),
                        .ignored = number_after(status, "\nSigIgn:", 16),
                        .caught = number_after(status, "\nSigCgt:", 16)};
    free(status);
    return s;
}

/* A signal that ends a process makes the kernel give SIGKILL to each of its threads at once, except
 * where it leaves a core or a tracer is told first: then the signal itself stays pending. */
bool caller_is_ending(pid_t thread)
{
    const int harmless[] = {SIGCHLD, SIGCONT, SIGSTOP, SIGTSTP, SIGTTIN, SIGTTOU, SIGURG, SIGWINCH};
    struct signals s = signals_of(thread);
    uint64_t spared = s.blocked | s.ignored | s.caught;
    for (size_t i = 0; i < ARRAY_COUNT(harmless); i++)
        spared |= bit_of(harmless[i]);
    return (s.pending & (~spared | bit_of(SIGKILL))) != 0;
}

bool caller_awaits_handler(pid_t thread)
{
    struct signals s = signals_of(thread);
    return !s.is_known || (s.pending & s.caught & ~s.blocked);
}

bool caller_dumps_core(pid_t thread)
{
    return signals_of(thread).dumps_core;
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

/* What @thread's system call is. A caller sleeps as soon as its request is on the way, and until
 * then the file says "running". */
static void read_syscall(pid_t thread, char text[STATUS_SIZE_MAX])
{
    for (int i = 0; i < SYSCALL_LOOKS_MAX; i++) {
        read_text(thread, "syscall", text);
        if (strncmp(text, "running", strlen("running")) != 0)
            return;
        sched_yield();
    }
}

struct syscall {
    long number; /* -1: none, or nobody can tell */
    uint64_t arguments[6];
};

static struct syscall parse_syscall(const char *text)
{
    char *end;
    struct syscall call = {.number = strtol(text, &end, 10)};
    if (end == text)
        call.number = -1;
    for (size_t i = 0; i < ARRAY_COUNT(call.arguments); i++)
        call.arguments[i] = strtoull(end, &end, 16);
    return call;
}

static struct syscall syscall_of(pid_t thread)
{
    char text[STATUS_SIZE_MAX];
    read_syscall(thread, text);
    return parse_syscall(text);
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

bool caller_writes_in_place(pid_t thread)
{
    struct syscall call = syscall_of(thread);
    return call.number == SYS_pwritev2 && (call.arguments[5] & WRITE_IN_PLACE);
}

/* The path behind the descriptor @fd of @thread. False: there is none. */
static bool read_link(pid_t thread, unsigned long fd, char path[PATH_MAX])
{
    char link[64];
    snprintf(link, sizeof(link), "/proc/%d/fd/%lu", (int)thread, fd);
    uint64_t before = privileges_raise(LOOKING);
    ssize_t size = readlink(link, path, PATH_MAX - 1);
    privileges_restore(before);
    path[size < 0 ? 0 : size] = '\0';
    return size >= 0;
}

bool caller_locked_path(pid_t thread, char path[PATH_MAX])
{
    struct syscall call = syscall_of(thread);
    return call.number == SYS_fcntl && read_link(thread, call.arguments[0], path);
}

/* The number after @field in the fdinfo of @fd; 0 if there is none. */
static uint64_t fdinfo_of(pid_t thread, unsigned long fd, const char *field)
{
    char name[32], text[STATUS_SIZE_MAX];
    snprintf(name, sizeof(name), "fdinfo/%lu", fd);
    read_text(thread, name, text);
    return number_after(text, field, 10);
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

static DIR *open_descriptors(pid_t thread)
{
    char path[32];
    snprintf(path, sizeof path, "/proc/%d/fd", (int)thread);
    return opendir(path);
}

uint64_t caller_open_ino(pid_t thread, const char *path)
{
    char found[PATH_MAX];
    uint64_t ino = 0;
    uint64_t before = privileges_raise(LOOKING);
    DIR *fds = open_descriptors(thread);
    const struct dirent *e;
    while (fds && ino == 0 && (e = readdir(fds))) {
        char *end;
        unsigned long fd = strtoul(e->d_name, &end, 10);
        if (end != e->d_name && read_link(thread, fd, found) && strcmp(found, path) == 0)
            ino = fdinfo_of(thread, fd, "\nino:");
    }
    if (fds)
        closedir(fds);
    privileges_restore(before);
    return ino;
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

bool caller_may_rename(pid_t thread)
{
    static const long others[] = {
        SYS_inotify_add_watch, SYS_mkdirat, SYS_unlinkat, SYS_mount, SYS_open_tree,
#ifdef SYS_mkdir
        SYS_mkdir,             SYS_unlink,  SYS_rmdir,
#endif
    };
    long number = syscall_of(thread).number;
    return !is_among(number, others, ARRAY_COUNT(others)) && path_argument(number) < 0;
}

uint64_t caller_syscall_id(pid_t thread)
{
    char text[STATUS_SIZE_MAX];
    uint64_t id = 0;
    read_syscall(thread, text);
    for (const char *c = text; *c && text[0] != 'r'; c++) /* not "running" */
        id = id * 1000003 + (uint8_t)*c;
    return id;
}

static bool leads_to(const char *path, const char *name)
{
    bool is_there = false;
    while (*path) {
        size_t size = strcspn(path, "/");
        if (is_there && size == 2 && memcmp(path, "..", 2) == 0)
            return false;
        is_there = is_there || (size == strlen(name) && memcmp(path, name, size) == 0);
        path += size + (path[size] == '/');
    }
    return is_there;
}

/* How much can be read of @thread's memory at @address, as far as a path needs it, without a wait
 * for a filesystem that may not answer: this one, or one that an ordinary user serves. Such a wait
 * cannot even be killed. What is no file's will do, and what is on a disk. */
static size_t readable_at(pid_t thread, uint64_t address)
{
    char path[48], line[STATUS_SIZE_MAX + 128];
    size_t room = 0;
    snprintf(path, sizeof(path), "/proc/%d/maps", (int)thread);
    uint64_t before = privileges_raise(LOOKING);
    FILE *maps = fopen(path, "re");
    while (maps && room == 0 && fgets(line, sizeof(line), maps)) {
        uint64_t start, end, inode;
        unsigned major;
        if (sscanf(line, "%" SCNx64 "-%" SCNx64 " %*s %*s %x:%*x %" SCNu64, &start, &end, &major,
                   &inode) != 4 ||
            end <= address)
            continue;
        if (start > address || (inode != 0 && major == 0))
            break;
        room = end - address;
    }
    if (maps)
        fclose(maps);
    privileges_restore(before);
    return room < STATUS_SIZE_MAX - 1 ? room : STATUS_SIZE_MAX - 1;
}

/* The text at @address of @thread's memory. It can still make us wait, with a fault of its own that
 * holds the list of its mappings: then this thread waits, and no other one follows it there. */
static void read_memory(pid_t thread, uint64_t address, char text[STATUS_SIZE_MAX])
{
    static pthread_mutex_t reading = PTHREAD_MUTEX_INITIALIZER;
    static atomic_bool hangs;
    struct timespec until;
    text[0] = '\0';
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec++;
    int rc = atomic_load(&hangs) ? pthread_mutex_trylock(&reading)
                                 : pthread_mutex_clocklock(&reading, CLOCK_MONOTONIC, &until);
    atomic_store(&hangs, rc != 0);
    if (rc != 0)
        return;
    read_text_at(thread, "mem", address, readable_at(thread, address), text);
    pthread_mutex_unlock(&reading);
}

/* The kernel has its own copy of the path: a caller that changes it meanwhile deceives us, and
 * gains what it could have had by asking a moment earlier. */
bool caller_looks_for(pid_t thread, const char *name)
{
    char text[STATUS_SIZE_MAX];
    read_text(thread, "syscall", text);
    struct syscall call = parse_syscall(text);
    int index = path_argument(call.number);
    if (index < 0)
        return false;
    read_memory(thread, call.arguments[index], text);
    return leads_to(text, name);
}

bool caller_reads_or_writes(pid_t thread)
{
    static const long calls[] = {SYS_read,  SYS_pread64,  SYS_readv,  SYS_preadv,  SYS_preadv2,
                                 SYS_write, SYS_pwrite64, SYS_writev, SYS_pwritev, SYS_pwritev2};
    return is_among(syscall_of(thread).number, calls, ARRAY_COUNT(calls));
}

bool caller_has_io_uring(pid_t thread)
{
    static const char ring[] = "anon_inode:[io_uring]";
    char link[sizeof ring];
    bool has = false;
    uint64_t before = privileges_raise(LOOKING);
    DIR *fds = open_descriptors(thread);
    const struct dirent *e;
    for (int left = 256; fds && left > 0 && !has && (e = readdir(fds)); left--)
        has = readlinkat(dirfd(fds), e->d_name, link, sizeof link) == sizeof ring - 1 &&
              memcmp(link, ring, sizeof ring - 1) == 0;
    if (fds)
        closedir(fds);
    privileges_restore(before);
    return has;
}

bool caller_may_be_at(pid_t thread, uint64_t ino, uint64_t offset)
{
    char name[300], text[STATUS_SIZE_MAX];
    bool is_found = false, is_at = false;
    uint64_t before = privileges_raise(LOOKING);
    DIR *fds = open_descriptors(thread);
    const struct dirent *e;
    while (fds && !is_at && (e = readdir(fds))) {
        /* The fdinfo of an io_uring instance waits for a lock that the caller holds. */
        if (readlinkat(dirfd(fds), e->d_name, text, 1) != 1 || text[0] != '/')
            continue;
        snprintf(name, sizeof name, "fdinfo/%s", e->d_name);
        read_text(thread, name, text);
        if (number_after(text, "\nino:", 10) != ino)
            continue;
        is_found = true;
        is_at = number_after(text, "pos:", 10) == offset;
    }
    if (fds)
        closedir(fds);
    privileges_restore(before);
    return is_at || !is_found;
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
    char text[STATUS_SIZE_MAX];
    struct syscall call = syscall_of(thread);
    for (size_t i = 0; i < ARRAY_COUNT(calls); i++) {
        if (call.number != calls[i].number)
            continue;
        read_memory(thread, call.arguments[calls[i].path], text);
        for (size_t size = strlen(text); size > 0 && text[size - 1] == '/'; size--)
            text[size - 1] = '\0';
        const char *slash = strrchr(text, '/');
        return strcmp(slash ? slash + 1 : text, name) == 0;
    }
    return false;
}
