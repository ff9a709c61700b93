/* paxfsd: the daemon of one state directory. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/disk_space.h"
#include "base/text/arguments.h"
#include "base/assert.h"
#include "base/escape.h"
#include "base/exit_codes.h"
#include "base/in_place.h"
#include "base/log.h"
#include "base/log_sink.h"
#include "base/privileges.h"
#include "fs/fuse/inotify/replayer.h"
#include "fs/fuse/system/gauge.h"
#include "fs/store/lmdb/cold_pages.h"
#include "fs/store/lmdb/fault.h"
#include "mount-helper/holder/displaced.h"
#include "node/adoption.h"
#include "node/full_disk.h"
#include "mount-helper/holder/holder.h"
#include "mount-helper/holder/holding.h"
#include "mount-helper/holder/log_rotation.h"
#include "mount-helper/holder/manager.h"
#include "node/host/allocator.h"
#include "base/text/advice.h"
#include "state/http_choice.h"
#include "node/takeover.h"
#include "node/journal.h"
#include "node/log_file.h"
#include "node/node.h"
#include "state/keyfile.h"
#include "state/setting_table.h"
#include "node/pid_file.h"
#include "node/writebehind/writebehind.h"

struct options {
    const char *state_dir, *pid_file, *log_level, *http, *reads;
    bool foreground;
};

static const char usage[] =
    "usage: paxfsd --state DIR [--foreground] [--pid-file FILE] [--log-level LEVEL]\n"
    "              [--http ADDR:PORT|off|default] [--reads leases|majority]\n"
    "  --state DIR        state directory created by `paxfs init`\n"
    "  --foreground       do not detach; log to stderr instead of DIR/paxfsd.log\n"
    "  --pid-file FILE    write the process ID to FILE\n"
    "  --log-level LEVEL  error, warn, info (default) or debug\n"
    "  --http ADDR:PORT   serve metrics and the status page on this address, without\n"
    "                     authentication; off disables them. Saved for later starts.\n"
    "                     Default: loopback, on the member's port plus 1\n"
    "  --reads majority   confirm every read with a majority instead of using leases.\n"
    "                     Set it on all hosts if virtual machines are live-migrated.\n"
    "                     Saved for later starts. Default: leases\n"
    "  --version          print the version\n";

static int set_log_level(char *text, void *into)
{
    *(const char **)into = text;
    int level = setting_parse_word(SETTING_LOG_LEVEL, text);
    if (level >= 0) {
        log_set_level((enum log_level)level);
        return 0;
    }
    advice_print(stderr, "paxfsd: --log-level %s: expected error, warn, info or debug", text);
    return -EINVAL;
}

static int check_http(char *text, void *into)
{
    *(const char **)into = text;
    int rc = http_check_choice(text);
    if (rc < 0)
        advice_print(stderr,
                     "paxfsd: --http %s: expected ADDR:PORT (with an IP address), off or default",
                     text);
    return rc;
}

static void parse(int argc, char **argv, struct options *o)
{
    const struct argument table[] = {
        {"state", 's', .text = &o->state_dir},
        {"foreground", 'f', .flag = &o->foreground},
        {"pid-file", 'p', .text = &o->pid_file},
        {"log-level", 'l', .read = set_log_level, .into = &o->log_level},
        {"http", .read = check_http, .into = &o->http},
        {"reads", .text = &o->reads},
        {"version", 'V', .print = "paxfsd " PAXFS_VERSION "\n"},
        {"help", 'h', .print = usage},
    };
    arguments_read(argc, argv, table, EXIT_FAILED);
    if (!o->state_dir || optind < argc) {
        fprintf(stderr, "paxfsd: %s\n%s",
                o->state_dir ? "unexpected argument" : "--state DIR is missing", usage);
        exit(EXIT_FAILED);
    }
}

static int complain(const char *state_dir, const char *what, const char *why)
{
    advice_print(stderr, "paxfsd: %s: %s%s%s", state_dir, what, why[0] ? ": " : "", why);
    return EXIT_FAILED;
}

/* ---- background ---- */

static int ready_pipe = -1;

/* The parent waits until the child serves or fails, so that a script sees which. */
static int go_to_background(const char *state_dir)
{
    int fds[2];
    if (pipe2(fds, O_CLOEXEC) < 0)
        return complain(state_dir, "pipe", strerror(errno));
    pid_t child = fork();
    if (child < 0)
        return complain(state_dir, "fork", strerror(errno));
    if (child > 0) {
        char status;
        close(fds[1]);
        _exit(read(fds[0], &status, 1) == 1 && status == 0 ? 0 : 1);
    }
    close(fds[0]);
    ready_pipe = fds[1];
    setsid();
    return 0;
}

/* Sends the log to a file from here on. Earlier errors were printed on the terminal. */
static void leave_terminal(const char *state_dir)
{
    char path[4096];
    snprintf(path, sizeof path, "%s/paxfsd.log", state_dir);
    int log = open(ANCHORED(path), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    int null = open("/dev/null", O_RDWR | O_CLOEXEC);
    if (null >= 0) {
        dup2(null, STDIN_FILENO);
        dup2(null, STDOUT_FILENO);
    }
    if (log >= 0) {
        in_place_grow_exactly(log);
        dup2(log, STDERR_FILENO);
    }
    log_rotation_follow();
    char ok = 0;
    ssize_t written = write(ready_pipe, &ok, 1);
    (void)written; /* the parent is gone: nobody to tell */
    close(ready_pipe);
}

/* Executes paxfsd again in this process, to start in quarantine. The state directory's lock is
 * free, and the terminal was left before. Returns only on failure; safe in a signal handler. */
static void execute_anew(const struct options *o)
{
    const char *arguments[9] = {"paxfsd", "--state", o->state_dir, "--foreground"};
    size_t count = 4;
    if (o->pid_file) {
        arguments[count++] = "--pid-file";
        arguments[count++] = o->pid_file;
    }
    if (o->log_level) {
        arguments[count++] = "--log-level";
        arguments[count++] = o->log_level;
    }
    arguments[count] = NULL;
    execv("/proc/self/exe", (char **)(uintptr_t)arguments);
}

static void begin_anew(const struct options *o)
{
    log_flush();
    if (holding_is_there())
        _exit(HOLDER_EXIT_RESTART);
    execute_anew(o);
    log_event(LOG_ERROR, "event=restart_failed error=\"%s\" what_to_do=\"start paxfsd again\"",
              strerror(errno));
    pid_file_remove(o->pid_file);
}

static struct options given; /* for begin_anew_after_fault(), which has no argument */

static void begin_anew_after_fault(void)
{
    if (holding_is_there())
        _exit(HOLDER_EXIT_RESTART);
    execute_anew(&given);
}

/* The state directory belongs to another user, or lies where only root's privileges reach. */
static bool is_out_of_reach(const char *state_dir)
{
    struct stat st;
    uint64_t before = privileges_raise(0);
    privileges_restore(0);
    int rc = stat(state_dir, &st);
    privileges_restore(before);
    return rc < 0 || stat(ANCHORED(state_dir), &st) < 0 || st.st_uid != geteuid();
}

/* Restricts this process and all that it executes. No core file is written and no debugger of the
 * same user may attach, since the host's key is in memory. @for_replayer stay available. */
static int give_up_privileges(const char *state_dir, uint64_t for_replayer)
{
    uint64_t used = PRIVILEGE(CAP_NET_BIND_SERVICE); /* the address to listen on may change */
    if (is_out_of_reach(state_dir))
        used |= PRIVILEGE(CAP_DAC_OVERRIDE) | PRIVILEGE(CAP_FOWNER);
    uint64_t raised = PRIVILEGE(CAP_SYS_ADMIN)         /* to unmount */
                      | PRIVILEGE(CAP_DAC_READ_SEARCH) /* ... below somebody's home */
                      | PRIVILEGE(CAP_SYS_PTRACE);     /* to see in which call a caller waits */
    int rc = privileges_restrict(used | raised | for_replayer, used);
    /* An ordinary user's daemon unmounts through fusermount3, which is setuid root. */
    if (rc == 0 && geteuid() == 0 && prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0)
        rc = -errno;
    if (rc == 0 && prctl(PR_SET_DUMPABLE, 0, 0, 0, 0) < 0)
        rc = -errno;
    return rc;
}

/* A service manager must not restart the daemon of a removed member, or of a copy. */
static int final_code(const struct host *h, int code)
{
    return (h->has_left || h->is_copy) && manager_is_there() ? HOLDER_EXIT_REMOVED : code;
}

/* A stop for a failed disk is an incident, unless it is already counted as a quarantine. */
static bool is_exit_planned(const struct host *h)
{
    int failure = atomic_load(&h->failure);
    return failure == 0 || failure == -EPROTONOSUPPORT || h->restarts;
}

static int serve(struct node *n, const struct options *o)
{
    struct host *h = &n->host;
    char error[1024];
    dispatch_init(n);
    node_init(n);
    int rc = node_open(n, error, sizeof error);
    if (disk_space_ran_out(rc) && o->foreground) {
        full_disk_wait(h, error);
        begin_anew(o);
    }
    if (rc < 0) {
        pid_file_remove(o->pid_file); /* there is one, if this process began anew */
        return final_code(h, complain(o->state_dir, error, ""));
    }
    incidents_open(&h->incidents, &h->loop, h->state_dir,
                   n->comeback.is_on ? n->comeback.former : 0);
    full_disk_prepare(&n->full_disk, h);
    pid_file_write(o->pid_file);
    log_event(LOG_INFO, "event=started version=%s pid=%ld applied=%llu formed=%d", PAXFS_VERSION,
              (long)getpid(), (unsigned long long)h->applied_told, h->driver != NULL);
    holding_notify("READY=1");
    if (!o->foreground)
        leave_terminal(o->state_dir);
    log_file_start(h->state_dir);
    given = *o;
    fault_set_restart(begin_anew_after_fault);
    uv_run(&h->loop, UV_RUN_DEFAULT);
    if (is_exit_planned(h))
        incidents_plan_exit(&h->incidents);
    copies_save(&n->copies);
    const char *pid_file = h->restarts ? NULL : o->pid_file; /* execv() keeps the pid */
    if (n->threads_left) { /* hung workers may still use all this: free nothing */
        pid_file_remove(pid_file);
        log_event(LOG_WARN, "event=stopped threads_left=1");
        if (h->restarts)
            begin_anew(o);
        log_flush();
        _exit(final_code(h, h->exit_code));
    }

    if (h->driver)
        driver_free(h->driver);
    light_free(&n->light);
    exchange_free(n->settling.exchange);
    writebehind_free(h->writebehind);
    clients_deinit(&h->clients);
    if (!atomic_load(&h->failure)) /* on a broken disk a checkpoint may never end */
        store_close(h->store);
    watch_log_close(h->watch_log);
    inode_refs_free(h->mount.inodes);
    uv_loop_close(&h->loop);
    pid_file_remove(pid_file);
    log_event(LOG_INFO, "event=stopped");
    return final_code(h, h->exit_code);
}

/* After a crash, this daemon continues in the directory of its holder, wherever that is now. */
static int hold_state_dir(const char *path, char state_dir[PATH_MAX])
{
    int rc = displaced_resolve(path, state_dir);
    if (rc < 0)
        return rc;
    (void)displaced_follow(state_dir);
    (void)anchor_hold(state_dir); /* reading the configuration reports any failure */
    return 0;
}

int main(int argc, char **argv)
{
    static struct node node;
    struct options o = {0};
    struct held held;
    if (argc == 3 && strcmp(argv[0], REPLAYER_NAME) == 0)
        return replayer_main(argv[1], argv[2]);
    if (argc == 2 && strcmp(argv[0], GAUGE_NAME) == 0)
        return gauge_main(argv[1]);
    /* First: its descriptors have their numbers. */
    if (holding_begin(sizeof(struct takeover_state), &held))
        node.host.takeover = held.memory;
    allocator_limit_retention();
    parse(argc, argv, &o);
    if (o.foreground) {
        adoption_begin(o.state_dir);
        holding_exec(argv);
    }

    char error[COVER_TEXT_SIZE];
    static char state_dir[PATH_MAX];
    int rc = hold_state_dir(o.state_dir, state_dir);
    log_rotation_follow(); /* not earlier, because the log's path may lead to a cover */
    if (rc < 0 && cover_hides_state(o.state_dir, error))
        return complain(o.state_dir, error, "");
    if (rc < 0)
        return complain(o.state_dir, strerror(-rc), "create it with `paxfs init --state DIR`");
    node.host.state_dir = state_dir;
    advice_set_state(state_dir);
    /* Checks that this is a state directory, before a lock file is made in it. */
    rc = config_load(state_dir, &node.host.config, error, sizeof error);
    node.host.is_copy = rc == -EPERM;
    if (rc < 0)
        return final_code(&node.host, complain(state_dir, error, ""));
    int lock = holding_is_for_other_daemon(state_dir) ? -EWOULDBLOCK : config_lock(state_dir);
    if (lock < 0)
        return complain(
            state_dir,
            lock == -EWOULDBLOCK ? "another paxfsd is running on this state directory"
                                 : strerror(-lock),
            lock == -EWOULDBLOCK
                ? FORMATTED("use the running daemon, or stop it with %s", COMMAND("stop"))
                : "");
    rc = config_load(state_dir, &node.host.config, error, sizeof error); /* again, under the lock */
    if (rc == 0)
        rc = keyfile_read(state_dir, &node.host.config.keys, error, sizeof error);
    if (rc < 0)
        return complain(state_dir, error, "");
    if (o.http && (rc = http_choose(state_dir, o.http)) < 0)
        return complain(state_dir, "cannot save the --http setting", strerror(-rc));
    if (o.reads && (rc = config_choose_reads(state_dir, &node.host.config, o.reads)) < 0)
        return complain(state_dir, "cannot save the --reads setting",
                        rc == -EINVAL ? "expected leases or majority" : strerror(-rc));
    if (!o.log_level)
        log_set_level(setting_load_word(state_dir, SETTING_LOG_LEVEL));
    log_set_node(node.host.config.name);
    advice_set_arbiter(node.host.config.is_arbiter);
    journal_open();
    takeover_open(&node, &held);
    signal(SIGPIPE, SIG_IGN);
    rc = fault_watch(state_dir);
    if (rc < 0)
        return complain(state_dir, strerror(-rc), "");
    umask(0077);
    cold_pages_probe();
    rc = give_up_privileges(state_dir, notifier_init(&node.notifier, &node.host));
    if (rc < 0)
        return complain(state_dir, "cannot drop privileges", strerror(-rc));
    if (!o.foreground && go_to_background(state_dir))
        return 1;
    rc = serve(&node, &o);
    close(lock);
    if (node.host.restarts)
        begin_anew(&o);
    return rc;
}
