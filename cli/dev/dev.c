/* cli/dev/dev.c: `paxfs dev`: a cluster on this machine, to try things and for tests.
 */
#include "cli/common/commands.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text/arguments.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/escape.h"
#include "cli/common/print.h"
#include "cli/common/usage.h"
#include "base/text/complain.h"
#include "mount-helper/daemon.h"
#include "cli/dev/dev_cluster.h"
#include "mount-helper/mounting.h"
#include "mount-helper/holder/holder_lock.h"
#include "base/linux/mountinfo.h"
#include "mount-helper/mountpoint.h"
#include "cli/common/report.h"
#include "state/config.h"
#include "rpc/admin.h"

#define DEFAULT_DIR  "paxfs-dev"
#define DEFAULT_PORT 7600
#define UP_MS        30000
#define ANSWER_MS    2000
#define SETTLE_MS    3000
#define POLL_US      20000

static const char usage[] =
    "usage: paxfs dev up N [--dir D] [--base PORT]   start N nodes on 127.0.0.1 to 127.0.0.N\n"
    "                    [--insecure-plain-text]     disable encryption between them\n"
    "       paxfs dev kill nK [--dir D]              simulate a crash with SIGKILL\n"
    "       paxfs dev start nK [--dir D]             start and mount a node\n"
    "       paxfs dev stop nK [--dir D]              stop a node cleanly\n"
    "       paxfs dev add [--dir D]                  add a node\n"
    "       paxfs dev remove nK [--dir D]            remove a node permanently\n"
    "       paxfs dev replace nK [--dir D]           replace a node with a new node\n"
    "       paxfs dev status [--dir D] [--json]      show the status of all nodes\n"
    "       paxfs dev verify [--dir D] [--json]      compare the replicas\n"
    "       paxfs dev down [--dir D] [--delete]      stop all nodes; --delete also removes D\n"
    "--arbiter, with up 2, add or replace, adds a node that votes but stores no files.\n"
    "D is the cluster's directory, ./" DEFAULT_DIR " by default.\n"
    "Each node is mounted on D/nK/mnt.\n";

/* ---- up ---- */

/* A new cluster of the asked size, or the one that is there. */
static int up_prepare(const struct dev_arguments *a, struct dev_cluster *c, bool *is_new)
{
    unsigned count;
    if (!a->operand || dev_parse_count(a->operand, MEMBERS_MAX, &count) < 0) {
        complain("dev up: the number of nodes is missing or invalid; use paxfs dev up N, with N "
                 "from 1 to %d",
                 MEMBERS_MAX);
        return -EINVAL;
    }
    if (a->arbiter && count != 2) {
        complain("dev up: an arbiter needs exactly two other nodes; use paxfs dev up 2 --arbiter");
        return -EINVAL;
    }
    if (mkdir(a->dir, 0755) < 0 && errno != EEXIST) {
        int error = errno;
        complain("cannot create %s: %s; check --dir", a->dir, strerror(error));
        return -error;
    }
    int rc = dev_cluster_trust(a->dir);
    if (rc < 0)
        return rc;
    rc = mountinfo_resolve(a->dir, c->dir);
    if (rc == 0)
        rc = dev_cluster_load(c);
    bool has_count = c->count == count || c->count == count + a->arbiter;
    if (rc == 0 && (!has_count || (a->port && a->port != c->port))) {
        complain("%s already holds a cluster of %u nodes on port %u; run paxfs dev up %u without "
                 "--base, or use another --dir",
                 c->dir, c->count, c->port, c->count);
        return -EEXIST;
    }
    *is_new = rc == -ENOENT;
    if (*is_new) {
        c->count = count;
        c->port = a->port ? a->port : DEFAULT_PORT;
        rc = dev_cluster_save(c);
    }
    if (rc < 0)
        complain("cannot use %s: %s; use another --dir", a->dir, strerror(-rc));
    return rc;
}

static void write_cluster(const struct dev_cluster *c, char *out, size_t room)
{
    size_t used = 0;
    for (unsigned k = 1; k <= c->count && used < room; k++)
        used += (size_t)snprintf(out + used, room - used, "%sn%u=127.0.0.%u:%u", k > 1 ? "," : "",
                                 k, k, c->port);
}

/* Puts the nodes that were not removed into @nodes. Returns how many, or -errno. */
static int up_nodes(const struct dev_cluster *c, struct dev_node *nodes)
{
    int count = 0;
    for (unsigned k = 1; k <= c->count; k++) {
        int rc = dev_cluster_node(c, k, &nodes[count]);
        if (rc < 0)
            return rc;
        count += !dev_node_is_retired(&nodes[count]);
    }
    return count;
}

/* The keys of the nodes that exist, else new ones. */
static int up_keys(const struct dev_arguments *a, const struct dev_node *nodes, int count,
                   struct keyring *keys)
{
    for (int k = 0; k < count; k++) {
        struct credentials found;
        if (dev_node_keys(&nodes[k], &found) < 0)
            continue;
        *keys = found.shared;
        if (!credentials_are_encrypted(&found))
            return 0;
        if (!a->plain_text) /* a formed cluster has erased the founders' key */
            return keys->count > 0 ? 0 : keyring_renew(keys);
        complain("dev up: the cluster in %s is encrypted; omit --insecure-plain-text, or use another "
                 "--dir",
                 a->dir);
        return -EEXIST;
    }
    *keys = (struct keyring){0};
    int rc = a->plain_text ? 0 : keyring_renew(keys);
    if (rc < 0)
        complain("cannot get random bytes for the key: %s", strerror(-rc));
    return rc;
}

static int up_start(const struct dev_arguments *a, const struct dev_cluster *c,
                    const struct dev_node *nodes, int count)
{
    struct keyring keys;
    struct daemon_child children[DEV_NODES_MAX];
    char cluster[DEV_NODES_MAX * 32];
    int rc = up_keys(a, nodes, count, &keys);
    write_cluster(c, cluster, sizeof(cluster));
    for (int k = 0; rc == 0 && k < count; k++)
        rc = dev_node_create(&nodes[k], cluster, &keys);
    for (int k = 0; rc == 0 && k < count; k++)
        rc = dev_node_launch(&nodes[k], &children[k]);
    for (int k = 0; rc == 0 && k < count; k++)
        rc = dev_node_mount(&nodes[k], &children[k]);
    return rc;
}

static int up_await(const struct dev_cluster *c, const struct dev_node *nodes, int count)
{
    uint64_t deadline = clock_now_ns() + UP_MS * NS_PER_MS;
    for (int k = 0; k < count; k++) {
        uint64_t now = clock_now_ns();
        int left_ms = now < deadline ? (int)((deadline - now) / NS_PER_MS) : 0;
        int rc = mounting_await_usable(nodes[k].mnt, left_ms + 1);
        if (rc == 0)
            continue;
        complain("%s is mounted on %s but not usable: %s; see %s and paxfs dev status --dir %s",
                 nodes[k].name, nodes[k].mnt, strerror(-rc), nodes[k].log_path, c->dir);
        return rc;
    }
    return 0;
}

/* Prints where a browser sees the cluster. */
static void print_page(const struct dev_node *n)
{
    char address[128];
    struct admin_response status;
    if (admin_call(n->state, "status", NULL, -1, ANSWER_MS, &status) < 0)
        return;
    if (!status.error[0] && admin_get_text(&status.result, "http", address, sizeof address, "")[0])
        printf("web page:  http://%s/\n", address);
    admin_response_deinit(&status);
}

static bool lacks_settings(const struct dev_node *n)
{
    struct admin_response status;
    if (admin_call(n->state, "status", NULL, -1, ANSWER_MS, &status) < 0)
        return false;
    bool lacks = !admin_get_bool(admin_get(&status.result, "ahead"), "decided", true) ||
                 admin_get_u64(admin_get(&status.result, "space"), "capacity", 1) == 0;
    admin_response_deinit(&status);
    return lacks;
}

/* Write-behind needs its setting and the capacity, which a new cluster decides within about 0.5 s.
 * The request `ahead` makes a node act on them immediately. A timeout costs only speed. */
static void await_settings(const struct dev_node *nodes, int count)
{
    uint64_t deadline_ns = clock_now_ns() + SETTLE_MS * NS_PER_MS;
    for (int k = 0; k < count; k++) {
        struct admin_response response;
        while (clock_now_ns() < deadline_ns && lacks_settings(&nodes[k]))
            usleep(POLL_US);
        if (admin_call(nodes[k].state, "ahead", NULL, -1, ANSWER_MS, &response) == 0)
            admin_response_deinit(&response);
    }
}

static int up(const struct dev_arguments *a, struct dev_node *nodes)
{
    struct dev_cluster c = {0};
    bool is_new = false;
    int rc = up_prepare(a, &c, &is_new);
    int count = rc == 0 ? up_nodes(&c, nodes) : rc;
    rc = count < 0 ? count : up_start(a, &c, nodes, count);
    if (rc == 0)
        rc = up_await(&c, nodes, count);
    if (rc < 0)
        return EXIT_FAILED;
    if (is_new)
        await_settings(nodes, count);
    if (a->arbiter && c.count == 2 &&
        (dev_add(a) != EXIT_FINE || dev_cluster_load(&c) < 0 || (count = up_nodes(&c, nodes)) < 0))
        return EXIT_FAILED;
    int mounts = 0;
    for (int k = 0; k < count; k++)
        mounts += !config_is_arbiter(nodes[k].state);
    if (a->arbiter && mounts == count) {
        complain("dev up: the cluster in %s has no arbiter; use paxfs dev replace nK --arbiter, or "
                 "another --dir",
                 c.dir);
        return EXIT_FAILED;
    }
    printf("%d nodes are up, and the filesystem is mounted %d times:\n", count, mounts);
    for (int k = 0; k < count; k++)
        printf("  %-4s %-20s %s\n", nodes[k].name, nodes[k].address,
               config_is_arbiter(nodes[k].state) ? "(arbiter)" : ESCAPED(nodes[k].mnt));
    print_page(&nodes[0]);
    printf("try:       paxfs dev kill n1 --dir %s      (also: start n1, status, verify)\n"
           "shut down: paxfs dev down --dir %s         (--delete also removes the data)\n",
           ESCAPED(c.dir), ESCAPED(c.dir));
    return EXIT_FINE;
}

static int dev_up(const struct dev_arguments *a)
{
    struct dev_node *nodes = calloc(DEV_NODES_MAX + 1, sizeof(*nodes));
    int status = nodes ? up(a, nodes) : EXIT_FAILED;
    free(nodes);
    return status;
}

/* ---- one node ---- */

static int open_node(const struct dev_arguments *a, struct dev_cluster *c, struct dev_node *n)
{
    int rc = dev_cluster_open(a->dir, c);
    return rc < 0 ? rc : dev_cluster_named(c, a, n);
}

static int dev_kill(const struct dev_arguments *a)
{
    struct dev_cluster c;
    struct dev_node n;
    return open_node(a, &c, &n) == 0 && dev_node_kill(&n) == 0 ? EXIT_FINE : EXIT_FAILED;
}

static int dev_stop(const struct dev_arguments *a)
{
    struct dev_cluster c;
    struct dev_node n;
    if (open_node(a, &c, &n) < 0)
        return EXIT_FAILED;
    pid_t pid = dev_node_pid(&n);
    if (pid == 0 && holder_lock_owner(n.state) == 0) {
        complain("%s is not running; nothing to stop", n.name);
        return EXIT_FAILED;
    }
    if (pid > 0)
        kill(pid, SIGTERM);
    return dev_node_finish_stop(&n, pid) == 0 ? EXIT_FINE : EXIT_FAILED;
}

static int dev_start(const struct dev_arguments *a)
{
    struct dev_cluster c;
    struct dev_node n;
    return open_node(a, &c, &n) == 0 && dev_node_start(&n, DEV_START_MS) == 0 ? EXIT_FINE
                                                                              : EXIT_FAILED;
}

/* ---- all nodes ---- */

/* The best a node says, and never better than degraded while one is down. */
static int dev_status(const struct dev_arguments *a)
{
    struct dev_cluster c;
    struct dev_node n;
    if (dev_cluster_open(a->dir, &c) < 0)
        return STATUS_NO_DAEMON;
    int best = STATUS_NO_DAEMON, worst = STATUS_FINE, shown = 0;
    if (a->json)
        putchar('[');
    for (unsigned k = 1; k <= c.count; k++) {
        if (dev_cluster_node(&c, k, &n) < 0)
            return STATUS_NO_DAEMON;
        if (dev_node_is_retired(&n))
            continue;
        if (shown++)
            fputs(a->json ? "," : "\n", stdout);
        int status = report_status(n.state, a->json);
        best = status < best ? status : best;
        worst = status > worst ? status : worst;
    }
    if (a->json)
        puts("]");
    if (print_finish("dev status") < 0)
        return STATUS_NO_DAEMON;
    return best == STATUS_FINE && worst > best ? STATUS_DEGRADED : best;
}

static int dev_verify(const struct dev_arguments *a)
{
    struct dev_cluster c;
    struct dev_node n;
    if (dev_cluster_open(a->dir, &c) < 0 || dev_cluster_running(&c, 0, &n) < 0)
        return EXIT_FAILED;
    return print_report("dev verify", report_verify(n.state, a->json));
}

/* Never across a mount: what is below one is the cluster's, not ours to delete. */
static int delete_cluster(const struct dev_cluster *c)
{
    char path[PATH_MAX];
    struct dev_node n;
    for (unsigned k = 1; k <= c->count; k++) {
        struct mountinfo mount;
        if (dev_cluster_node(c, k, &n) < 0)
            return -ENAMETOOLONG;
        if (mountinfo_at(n.mnt, &mount) == 0) {
            complain("%s is still mounted; unmount it: paxfs umount -l %s", n.mnt, n.mnt);
            return -EBUSY;
        }
        if (daemon_probe(n.state) != -ENOENT || holder_lock_owner(n.state) != 0) {
            complain("%s is still running, so its data was not deleted; stop it and try again",
                     n.name);
            return -EBUSY;
        }
        mountpoint_release(n.mnt); /* mount(8) may have been used there too */
        int rc = disk_remove_tree(n.dir);
        if (rc < 0) {
            complain("cannot delete %s: %s; delete it manually", n.dir, strerror(-rc));
            return -EIO;
        }
    }
    if (dev_cluster_path(c, path) == 0)
        unlink(path);
    if (rmdir(c->dir) < 0 && errno != ENOTEMPTY && errno != EBUSY)
        complain("warning: cannot delete %s: %s", c->dir, strerror(errno));
    return 0;
}

static int dev_down(const struct dev_arguments *a)
{
    struct dev_cluster c;
    struct dev_node n;
    pid_t pids[DEV_NODES_MAX + 1] = {0};
    int rc = 0;
    if (dev_cluster_open(a->dir, &c) < 0)
        return EXIT_FAILED;
    for (unsigned k = 1; k <= c.count; k++) {
        if (dev_cluster_node(&c, k, &n) < 0)
            return EXIT_FAILED;
        pids[k] = dev_node_pid(&n);
        if (pids[k] > 0)
            kill(pids[k], SIGTERM);
    }
    for (unsigned k = 1; k <= c.count; k++) {
        if (dev_cluster_node(&c, k, &n) < 0)
            return EXIT_FAILED;
        int stopped = dev_node_finish_stop(&n, pids[k]);
        rc = rc < 0 ? rc : stopped;
    }
    if (a->delete &&delete_cluster(&c) < 0)
        return EXIT_FAILED;
    return rc == 0 ? EXIT_FINE : EXIT_FAILED;
}

/* ---- arguments ---- */

static int read_port(char *text, void *port)
{
    int rc = dev_parse_count(text, 65535, port);
    if (rc < 0)
        complain("dev: --base %s is not a valid port; use 1 to 65535", text);
    return rc;
}

static void read_arguments(int argc, char **argv, struct dev_arguments *a)
{
    const struct argument options[] = {
        {"dir", .text = &a->dir},
        {"base", .read = read_port, .into = &a->port},
        {"json", .flag = &a->json},
        {"arbiter", .flag = &a->arbiter},
        {"delete", .flag = &a->delete},
        {"insecure-plain-text", .flag = &a->plain_text},
        {"help", 'h', .print = usage},
    };
    arguments_read(argc, argv, options, EXIT_FAILED);
    if (optind < argc)
        a->verb = argv[optind++];
    if (optind < argc)
        a->operand = argv[optind++];
    if (!a->verb || optind < argc)
        usage_refuse(usage, EXIT_FAILED);
}

enum { OPERAND = 1, BASE = 2, PLAIN_TEXT = 4, ARBITER = 8, DELETE = 16 };

/* Returns an argument that is not among those @accepted, or NULL. */
static const char *find_unexpected(const struct dev_arguments *a, unsigned accepted)
{
    if (a->operand && !(accepted & OPERAND))
        return a->operand;
    if (a->port && !(accepted & BASE))
        return "--base";
    if (a->plain_text && !(accepted & PLAIN_TEXT))
        return "--insecure-plain-text";
    if (a->arbiter && !(accepted & ARBITER))
        return "--arbiter";
    return a->delete && !(accepted & DELETE) ? "--delete" : nullptr;
}

int command_dev(int argc, char **argv)
{
    static const struct {
        const char *name;
        int (*run)(const struct dev_arguments *a);
        unsigned accepted;
    } verbs[] = {
        {"up", dev_up, OPERAND | BASE | PLAIN_TEXT | ARBITER},
        {"kill", dev_kill, OPERAND},
        {"start", dev_start, OPERAND},
        {"stop", dev_stop, OPERAND},
        {"status", dev_status, 0},
        {"verify", dev_verify, 0},
        {"down", dev_down, DELETE},
        {"add", dev_add, ARBITER},
        {"remove", dev_remove, OPERAND},
        {"replace", dev_replace, OPERAND | ARBITER},
    };
    struct dev_arguments a = {.dir = DEFAULT_DIR};
    read_arguments(argc, argv, &a);
    for (size_t i = 0; i < ARRAY_COUNT(verbs); i++) {
        if (strcmp(arguments_verb(a.verb), verbs[i].name) != 0)
            continue;
        const char *unexpected = find_unexpected(&a, verbs[i].accepted);
        if (!unexpected)
            return verbs[i].run(&a);
        complain("dev %s: unexpected argument '%s'; see paxfs dev --help", a.verb, unexpected);
        return EXIT_FAILED;
    }
    complain("dev: unknown subcommand '%s'; see paxfs dev --help", a.verb);
    return EXIT_FAILED;
}
