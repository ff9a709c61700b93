/* cli/inspect/debug.c: `paxfs debug`: one archive with what somebody who is to find
 * out what is wrong asks for first; with the daemon or without it. The keys are never read, and
 * whatever looks like a secret in a text is masked (cli/inspect/mask.h). */
#include "cli/common/commands.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/text/arguments.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/escape.h"
#include "base/limits.h"
#include "base/text/complain.h"
#include "cli/common/locate.h"
#include "cli/inspect/mask.h"
#include "cli/common/usage.h"
#include "rpc/admin.h"

#define ASK_MS     5000
#define PROGRAM_NS (30 * NS_PER_S) /* a program that takes longer is ended */
#define TEXT_MAX   (4 * MIB)       /* of one file: its end */

static const char usage[] = "usage: paxfs debug [FILE|-] [--state DIR|MNT]\n"
                            "Write a .tar.gz archive for a bug report: the status of all reachable "
                            "hosts, recent log lines,\n"
                            "versions, and the output of `paxfs doctor`. No daemon is needed. The "
                            "archive contains no keys\n"
                            "or tokens, but may contain the names of files, hosts and processes.\n";

struct bundle {
    const char *state_dir;
    char name[64], parent[PATH_MAX]; /* the directory's name in the archive, and where it is */
    struct mask mask;
};

static volatile sig_atomic_t interrupted;

static void on_signal(int number)
{
    interrupted = number;
}

/* ---- files ---- */

static void add_text(const struct bundle *b, const char *name, const char *text, size_t size)
{
    char path[PATH_MAX + 256];
    snprintf(path, sizeof path, "%s/%s/%s", b->parent, b->name, name);
    FILE *f = fopen(path, "we");
    if (f)
        mask_write(&b->mask, text, size, f);
    if (!f || fclose(f)) /* what else there is may still be of use */
        complain("debug: %s: %s; this file is omitted from the archive", path, strerror(errno));
}

__attribute__((format(printf, 3, 4))) static void add_line(const struct bundle *b, const char *name,
                                                           const char *format, ...)
{
    char text[1024];
    va_list arguments;
    va_start(arguments, format);
    int size = vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    add_text(b, name, text, size < (int)sizeof text ? (size_t)size : sizeof text - 1);
}

static void add_json(const struct bundle *b, const char *name, const msgpack_object *value)
{
    char *text = NULL;
    size_t size = 0;
    FILE *f = open_memstream(&text, &size);
    if (!f)
        return;
    admin_print_json(f, value);
    fputc('\n', f);
    fclose(f);
    add_text(b, name, text, size);
    free(text);
}

/* Reads @fd until its end, PROGRAM_NS or a signal, and keeps the last TEXT_MAX bytes, or fewer. */
static size_t read_end(int fd, char *text)
{
    uint64_t begin_ns = clock_now_ns();
    size_t size = 0;
    while (!interrupted && clock_now_ns() - begin_ns < PROGRAM_NS) {
        struct pollfd p = {.fd = fd, .events = POLLIN};
        if (poll(&p, 1, 100) <= 0)
            continue;
        if (size == TEXT_MAX) {
            size /= 2;
            memmove(text, text + size, size);
        }
        ssize_t got = read(fd, text + size, TEXT_MAX - size);
        if (got == 0 || (got < 0 && errno != EINTR))
            break;
        size += got > 0 ? (size_t)got : 0;
    }
    return size;
}

static void add_file(const struct bundle *b, const char *name, const char *path)
{
    char *text = malloc(TEXT_MAX);
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
    struct stat status;
    if (text && fd >= 0) {
        if (fstat(fd, &status) == 0 && status.st_size > (off_t)TEXT_MAX)
            (void)lseek(fd, -(off_t)TEXT_MAX, SEEK_END);
        add_text(b, name, text, read_end(fd, text));
    }
    if (fd >= 0)
        close(fd);
    free(text);
}

static void add_state_file(const struct bundle *b, const char *name)
{
    char path[PATH_MAX + 64];
    snprintf(path, sizeof path, "%s/%s", b->state_dir, name);
    add_file(b, name, path);
}

/* ---- programs ---- */

/* Starts a program in a process group of its own, which can be ended whole. */
static pid_t start(char *const arguments[], int out)
{
    pid_t child = fork();
    if (child != 0)
        return child;
    setpgid(0, 0);
    int null = open("/dev/null", O_RDONLY);
    dup2(null, STDIN_FILENO);
    dup2(out, STDOUT_FILENO);
    if (out != STDOUT_FILENO)
        dup2(out, STDERR_FILENO);
    execvp(arguments[0], arguments);
    dprintf(STDERR_FILENO, "%s: %s\n", arguments[0], strerror(errno));
    _exit(127);
}

static void add_output(const struct bundle *b, const char *name, char *const arguments[])
{
    int ends[2];
    char *text = malloc(TEXT_MAX);
    if (text && pipe2(ends, O_CLOEXEC) == 0) {
        pid_t child = start(arguments, ends[1]);
        close(ends[1]);
        size_t size = child > 0 ? read_end(ends[0], text) : 0;
        close(ends[0]);
        if (child > 0) {
            kill(-child, SIGKILL);
            waitpid(child, NULL, 0);
        }
        add_text(b, name, text, size);
    }
    free(text);
}

static void add_shell(const struct bundle *b, const char *name, const char *script)
{
    add_output(b, name,
               (char *[]){(char *)"sh", (char *)"-c", (char *)(uintptr_t)script, (char *)"debug",
                          (char *)(uintptr_t)b->state_dir, NULL});
}

/* ---- what the daemons say ---- */

static void add_host(const struct bundle *b, const msgpack_object *host)
{
    static const char *const parts[] = {"status", "stats", "waits"};
    char host_name[MEMBER_NAME_MAX + 1], state[64], name[128], path[PATH_MAX + 128];
    admin_get_text(host, "name", host_name, sizeof host_name, "unknown");
    const msgpack_object *report = admin_get(host, "report"), *events = admin_get(report, "events");
    if (strchr(host_name, '/') || !report || report->type != MSGPACK_OBJECT_MAP) {
        snprintf(name, sizeof name, "host-%s-did-not-report.txt",
                 strchr(host_name, '/') ? "unknown" : host_name);
        add_line(b, name, "%s\n", admin_get_text(host, "state", state, sizeof state, "-"));
        return;
    }
    snprintf(path, sizeof path, "%s/%s/host-%s", b->parent, b->name, host_name);
    (void)mkdir(path, 0700); /* what is written there complains */
    for (size_t i = 0; i < ARRAY_COUNT(parts); i++) {
        const msgpack_object *part = admin_get(report, parts[i]);
        snprintf(name, sizeof name, "host-%s/%s.json", host_name, parts[i]);
        if (part)
            add_json(b, name, part);
    }
    snprintf(name, sizeof name, "host-%s/events.txt", host_name);
    if (events && events->type == MSGPACK_OBJECT_STR)
        add_text(b, name, events->via.str.ptr, events->via.str.size);
}

/* False: nobody answers. */
static bool ask(const struct bundle *b, const char *method, struct admin_response *response)
{
    char name[64];
    int rc = admin_call(b->state_dir, method, NULL, -1, ASK_MS, response);
    if (rc == 0 && !response->error[0])
        return true;
    snprintf(name, sizeof name, "%s-failed.txt", method);
    add_line(b, name, "the daemon of %s: %s\n", b->state_dir,
             rc == 0 ? response->error : strerror(-rc));
    if (rc == 0)
        admin_response_deinit(response);
    return false;
}

static void add_daemons(const struct bundle *b)
{
    struct admin_response response;
    if (!ask(b, "report", &response))
        return;
    const msgpack_object_array *hosts = admin_get_array(&response.result, "hosts");
    for (uint32_t i = 0; i < hosts->size; i++)
        add_host(b, &hosts->ptr[i]);
    admin_response_deinit(&response);
    static const char *const own[][2] = {{"trace", "trace-of-last-slot.json"},
                                         {"locks", "locks.json"}};
    for (size_t i = 0; i < ARRAY_COUNT(own); i++) {
        if (!ask(b, own[i][0], &response))
            continue;
        add_json(b, own[i][1], &response.result);
        admin_response_deinit(&response);
    }
}

/* ---- the archive ---- */

/* $1 is the state directory. No program here reads a file in it, nor asks the mount. */
static const struct {
    const char *name, *script;
} scripts[] = {
    {"files.txt", "ls -lanR --time-style=full-iso -- \"$1\""},
    {"disk.txt", "df -B1 -- \"$1\"; df -i -- \"$1\"; findmnt -T \"$1\""},
    {"mounts.txt", "grep -e ' - fuse.paxfs ' /proc/self/mountinfo; ls /sys/fs/fuse/connections"},
    {"versions.txt",
     "uname -a; cat /etc/os-release; fusermount3 --version; [ ! -e /etc/paxfs-archive ] || "
     "exec grep -H . \"$(cat /etc/paxfs-archive)/share/doc/paxfs/licenses/VERSIONS\"; "
     "for p in paxfs fuse3 libfuse3-3 "
     "liblmdb0 libuv1 libmsgpackc2 libssl3 libc6; do dpkg-query -W \"$p\"; done"},
    {"system.txt",
     "cat /proc/uptime /proc/loadavg /proc/meminfo; head /proc/pressure/*; ulimit -a; "
     "sysctl -a 2>/dev/null | grep -e '^fs\\.fuse' -e '^vm\\.dirty'"},
    {"journal.txt", "journalctl --no-pager -o short-iso-precise -n 20000 -u paxfsd -u 'paxfs-mount-*'"},
    {"kernel.txt", "dmesg --time-format iso | tail -n 2000"},
};

static void fill(const struct bundle *b)
{
    static const char *const notes[] = {"positions", "mount-options", "config",
                                        "life",      "seen",          "quarantine",
                                        "fault",     "losses",        "incidents",
                                        "paxfsd.log"};
    char log[PATH_MAX + 64], self[PATH_MAX] = "";
    add_line(b, "about.txt", "paxfs %s, state directory %s\n", PAXFS_VERSION, b->state_dir);
    add_daemons(b);
    for (size_t i = 0; i < ARRAY_COUNT(notes) && !interrupted; i++)
        add_state_file(b, notes[i]);
    snprintf(log, sizeof log, "%s/../paxfsd.log", b->state_dir); /* of `paxfs dev` */
    add_file(b, "dev-paxfsd.log", log);
    for (size_t i = 0; i < ARRAY_COUNT(scripts) && !interrupted; i++)
        add_shell(b, scripts[i].name, scripts[i].script);
    if (!interrupted && readlink("/proc/self/exe", self, sizeof self - 1) > 0)
        add_output(b, "doctor.txt",
                   (char *[]){self, (char *)"doctor", (char *)"--state",
                              (char *)(uintptr_t)b->state_dir, NULL});
}

/* 0 or -errno, after complaining. */
static int make_directory(struct bundle *b)
{
    char path[PATH_MAX + 128], host[32] = "host";
    const char *temporary = getenv("TMPDIR");
    time_t now = time(NULL);
    struct tm local;
    (void)gethostname(host, sizeof host - 1);
    size_t size = (size_t)snprintf(b->name, sizeof b->name, "paxfs-debug-%s-", host);
    strftime(b->name + size, sizeof b->name - size, "%Y%m%d-%H%M%S", localtime_r(&now, &local));
    snprintf(b->parent, sizeof b->parent, "%s/paxfs-debug.XXXXXX", temporary ? temporary : "/tmp");
    if (getrandom(&b->mask, sizeof b->mask, 0) == sizeof b->mask && mkdtemp(b->parent)) {
        snprintf(path, sizeof path, "%s/%s", b->parent, b->name);
        if (mkdir(path, 0700) == 0)
            return 0;
    }
    int error = errno;
    complain("debug: %s: %s; set TMPDIR to another directory", b->parent, strerror(error));
    return -error;
}

/* @fd is the archive's. */
static int pack(struct bundle *b, int fd)
{
    int status = 0;
    char *const arguments[] = {(char *)"tar", (char *)"-C", b->parent,
                               (char *)"-cz", b->name,      NULL};
    pid_t child = start(arguments, fd);
    while (child > 0 && waitpid(child, &status, 0) < 0 && errno == EINTR)
        kill(-child, SIGTERM);
    if (child < 0 || status || interrupted) {
        complain("debug: cannot create the archive; check that there is free space and that tar is "
                 "installed");
        return -EIO;
    }
    return 0;
}

static int make(struct bundle *b, int fd)
{
    int rc = make_directory(b);
    if (rc == 0) {
        fill(b);
        rc = pack(b, fd);
    }
    if (b->parent[0])
        disk_remove_tree(b->parent);
    return rc;
}

/* A new file, for its owner alone; or stdout. -errno, after complaining. */
static int open_archive(const char *file)
{
    bool is_stdout = strcmp(file, "-") == 0;
    if (is_stdout && isatty(STDOUT_FILENO)) {
        complain("debug: stdout is a terminal; name a file, or use a pipe: paxfs debug - | ...");
        return -EINVAL;
    }
    int fd = is_stdout ? STDOUT_FILENO : open(file, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        complain("debug: %s: %s; name another file", file, strerror(errno));
    return fd < 0 ? -errno : fd;
}

int command_debug(int argc, char **argv)
{
    const char *state = NULL;
    char state_dir[PATH_MAX], default_name[64];
    usage_read_state(argc, argv, usage, &state);
    const char *file = optind < argc ? argv[optind++] : NULL;
    usage_end(argc, argv, EXIT_FAILED);
    if (locate_state_dir(state, state_dir) < 0)
        return EXIT_FAILED;
    snprintf(default_name, sizeof default_name, "paxfs-debug-%lld.tar.gz", (long long)time(NULL));
    file = file ? file : default_name;
    int fd = open_archive(file);
    if (fd < 0)
        return EXIT_FAILED;
    struct sigaction action = {.sa_handler = on_signal};
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    setenv("LC_ALL", "C", 1);
    umask(0077);
    struct bundle b = {.state_dir = state_dir};
    int rc = make(&b, fd);
    if (fd != STDOUT_FILENO) {
        close(fd);
        if (rc < 0)
            unlink(file);
        else
            printf("wrote %s; review its contents before you share it: tar -tf %s\n", ESCAPED(file),
                   ESCAPED(file));
    }
    return rc < 0 ? EXIT_FAILED : EXIT_FINE;
}
