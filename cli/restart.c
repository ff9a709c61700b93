/* cli/restart.c: `paxfs restart`. A script restarts one host after another, so the
 * command waits until the host works again: otherwise two voters would be out at the same time. */
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/limits.h"
#include "base/text/advice.h"
#include "base/text/arguments.h"
#include "base/text/complain.h"
#include "base/text/quantity.h"
#include "cli/common/asking.h"
#include "cli/common/can_stop.h"
#include "cli/common/commands.h"
#include "cli/common/locate.h"
#include "cli/common/old_cluster.h"
#include "cli/common/report.h"
#include "cli/common/usage.h"
#include "mount-helper/daemon.h"
#include "mount-helper/holder/displaced.h"
#include "mount-helper/mounting.h"
#include "mount-helper/next_daemon.h"
#include "mount-helper/service.h"
#include "rpc/render/render.h"

#define START_MS      80000 /* a large store takes long to open */
#define POLL_US       10000
#define STRANDED_MS   1000
#define TIMEOUT_S     60
#define TIMEOUT_S_MAX 86400
#define CONNECT_S     3 /* time for a new daemon to connect to its peers, and for an election */

static const char usage[] =
    "usage: paxfs restart [--timeout SECONDS] [--state DIR|MNT]\n"
    "Restart the daemon with the installed version. The mount and its open files stay valid;\n"
    "calls block until the new daemon is ready. The command then waits up to 60 s, or SECONDS,\n"
    "until the host has a quorum and has caught up. If the host did not work before the restart\n"
    "either, it only prints a warning.\n"
    "The command refuses if the cluster is too old to be upgraded one host at a time.\n"
    "If the mount cannot be handed over, the command fails, and the old daemon keeps running.\n"
    "exit 0 restarted, 1 the restart failed, 2 restarted, but the host does not work again yet,\n"
    "or the mount could not be kept\n";

static int read_timeout(char *text, void *seconds)
{
    uint64_t value;
    if (!quantity_parse_seconds(text, 0, TIMEOUT_S_MAX, &value)) {
        complain("restart: invalid --timeout '%s'; expected whole seconds from 0 to %d", text,
                 TIMEOUT_S_MAX);
        return -1;
    }
    *(unsigned *)seconds = (unsigned)value;
    return 0;
}

/* ---- replacing the daemon ---- */

/* Waits for a daemon other than @previous. Returns its pid, or 0 after printing an error. */
static pid_t await_next(const char *state_dir, pid_t previous)
{
    uint64_t deadline = clock_now_ns() + START_MS * NS_PER_MS;
    while (clock_now_ns() < deadline) {
        usleep(POLL_US);
        pid_t next = daemon_asked_pid(state_dir);
        if (next != 0 && next != previous)
            return next;
    }
    complain("restart: the new paxfsd of %s did not respond within %d s; see its log", state_dir,
             START_MS / 1000);
    return 0;
}

/* Only the last release has buffers that are no early changes (node/host/old_buffers.h). */
static bool has_buffers(const msgpack_object *status, uint64_t age_ms)
{
    const msgpack_object *ahead = admin_get(status, "ahead");
    return admin_get_u64(ahead, "early_unconfirmed", 0) == 0 &&
           admin_get_u64(ahead, "buffered_bytes", 0) > 0 &&
           admin_get_u64(ahead, "buffered_oldest_ms", 0) >= age_ms;
}

/* One status cannot tell a recent buffer that is stranded from one that is about to be sent. */
static bool are_buffers_stranded(const char *state_dir)
{
    struct admin_response status;
    poll(nullptr, 0, STRANDED_MS);
    if (daemon_status(state_dir, &status) < 0)
        return true;
    bool are_stranded = has_buffers(&status.result, STRANDED_MS);
    admin_response_deinit(&status);
    return are_stranded;
}

/* Returns false after printing an error. */
static bool may_restart(const char *state_dir)
{
    struct admin_response status;
    if (asking_call(state_dir, "status", nullptr, &status) < 0)
        return false;
    bool is_old = old_cluster_is_running(&status.result);
    bool is_stranded = has_buffers(&status.result, 0) && are_buffers_stranded(state_dir);
    admin_response_deinit(&status);
    if (is_old)
        complain("%s: the daemon was not restarted: %s", asking_command(),
                 old_cluster_advise((char[ADVICE_SIZE]){}));
    else if (is_stranded)
        complain("%s: the daemon was not restarted, because it has buffered writes that the new "
                 "version could not send; wait until this host has a quorum, and then run %s",
                 asking_command(), COMMAND("restart"));
    return !is_old && !is_stranded;
}

/* The holder starts the next daemon, so this does not depend on systemd. */
int restart_daemon(const char *state_dir)
{
    struct admin_response response;
    pid_t pid = daemon_asked_pid(state_dir);
    if (next_daemon_is_broken(daemon_holder(pid)) || !may_restart(state_dir))
        return 0;
    if (asking_call(state_dir, "restart", NULL, &response) < 0)
        return 0;
    admin_response_deinit(&response);
    return await_next(state_dir, pid);
}

/* Whether the daemon serves a mount that a previous daemon has served too. */
static bool has_kept_mount(const char *state_dir)
{
    struct admin_response response;
    if (daemon_status(state_dir, &response) < 0)
        return true;
    bool is_kept = admin_get_bool(admin_get(&response.result, "mount"), "taken_over", false);
    admin_response_deinit(&response);
    return is_kept;
}

/* Also replaces an outdated holder. Returns false after printing an error. */
static bool restart_with_holder(const char *state_dir, bool *is_mount_kept)
{
    struct service service;
    pid_t pid = restart_daemon(state_dir);
    if (pid == 0)
        return false;
    *is_mount_kept = has_kept_mount(state_dir);
    bool is_service = service_find(state_dir, &service);
    pid_t holder = daemon_holder(pid);
    if (is_service && service_has_old_holder(&service, holder)) {
        if (service_restart(&service) < 0) {
            complain("restart: the service did not start again; see: systemctl status %s",
                     service.unit);
            return false;
        }
        pid = await_next(state_dir, pid);
        *is_mount_kept &= has_kept_mount(state_dir);
    }
    if (pid == 0)
        return false;
    printf("restarted: paxfsd now has pid %d\n", (int)pid);
    if (is_service && !service_is_up(&service)) /* started manually */
        advice_print(stdout,
                     "systemd does not manage this daemon yet; it will after the next boot, or "
                     "after %s, then %s",
                     COMMAND("stop"), COMMAND("start"));
    fflush(stdout);
    return true;
}

/* ---- waiting for the host ---- */

/* The mount does not count: a host with a fenced or missing mount is still needed as a voter. */
static bool is_working(const msgpack_object *status)
{
    /* With these status codes a host may know a leader, but its calls block. */
    static const char *const blocking[] = {"no_majority", "catching_up", "needs_snapshot",
                                           "quarantined"};
    for (size_t i = 0; i < ARRAY_COUNT(blocking); i++)
        if (asking_has_reason(status, blocking[i]))
            return false;
    return report_is_participating(status);
}

static bool reports_working(const char *state_dir)
{
    struct admin_response response;
    if (daemon_status(state_dir, &response) < 0)
        return false;
    bool works = is_working(&response.result);
    admin_response_deinit(&response);
    return works;
}

/* Polls at least once, and for about @seconds. The status shows neither a small lag nor connections
 * that keep breaking, so a read must succeed too. */
static bool await_working(const char *state_dir, unsigned seconds)
{
    uint64_t deadline = clock_now_ns() + seconds * NS_PER_S;
    for (;;) {
        bool works = reports_working(state_dir) && asking_catch_up(state_dir);
        if (works || clock_now_ns() >= deadline)
            return works;
        usleep(POLL_US);
    }
}

static void print_reasons(const char *state_dir)
{
    struct admin_response response;
    if (daemon_status(state_dir, &response) < 0)
        return;
    render_reasons(stderr, &response.result);
    admin_response_deinit(&response);
}

int command_restart(int argc, char **argv)
{
    const char *given = NULL;
    char state_dir[PATH_MAX], dir[PATH_MAX];
    unsigned timeout_s = TIMEOUT_S;
    const struct argument options[] = {{"state", .text = &given},
                                       {"timeout", .read = read_timeout, .into = &timeout_s},
                                       {"help", 'h', .print = usage}};
    arguments_read(argc, argv, options, RESTART_FAILED);
    usage_take_state(argc, argv, &given, RESTART_FAILED);
    if (locate_state_dir(given, state_dir) < 0)
        return RESTART_FAILED;
    if (displaced_follow(state_dir)) {
        complain("restart: nothing was changed; first return the state directory to its path");
        return RESTART_FAILED;
    }
    asking_warn_of_one_copy(state_dir);
    bool has_worked = reports_working(state_dir);
    bool was_mounted = mounting_of_daemon(state_dir, dir) == DAEMON_MOUNTED, is_mount_kept;
    struct admin_response status;
    if (!was_mounted && daemon_status(state_dir, &status) == 0) {
        can_stop_warn_of_early_changes(state_dir, &status.result);
        admin_response_deinit(&status);
    }
    if (!restart_with_holder(state_dir, &is_mount_kept))
        return RESTART_FAILED;
    bool has_lost_mount = was_mounted && !is_mount_kept;
    if (has_lost_mount)
        complain("restart: the new daemon could not take over the mount %s, so its open files and "
                 "locks are lost, and it is mounted again; restart the programs that were using it",
                 dir);
    if (!has_worked && timeout_s > CONNECT_S)
        timeout_s = CONNECT_S;
    if (await_working(state_dir, timeout_s))
        return has_lost_mount ? RESTART_NOT_WORKING : RESTART_DONE;
    if (has_worked)
        complain("restart: the new daemon of %s runs, but this host does not work again after %u "
                 "s; restart no other host until %s shows that it works",
                 state_dir, timeout_s, COMMAND("status"));
    else
        complain("warning: this host did not work before the restart, and still does not; see %s",
                 COMMAND("status"));
    print_reasons(state_dir);
    return has_worked || has_lost_mount ? RESTART_NOT_WORKING : RESTART_DONE;
}
