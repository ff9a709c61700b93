/* cli/stop.c: `paxfs stop` and `paxfs leader transfer`. */
#include "cli/common/commands.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/escape.h"
#include "base/limits.h"
#include "base/linux/mountinfo.h"
#include "base/text/advice.h"
#include "base/text/complain.h"
#include "cli/common/asking.h"
#include "cli/common/can_stop.h"
#include "cli/common/locate.h"
#include "cli/common/old_locks.h"
#include "cli/common/usage.h"
#include "mount-helper/containers.h"
#include "mount-helper/daemon.h"
#include "mount-helper/kept_options.h"
#include "mount-helper/mounting.h"
#include "mount-helper/holder/holder_lock.h"
#include "mount-helper/service.h"

#define STOP_MS   15000 /* the daemon exits within 10 s */
#define HOLDER_MS 2000  /* a holder exits directly after its daemon */

/* Sends a request and discards the result. Returns 0, or -errno after printing an error. */
static int request(const char *state_dir, const char *method)
{
    struct admin_response response;
    int rc = asking_call(state_dir, method, NULL, &response);
    if (rc == 0)
        admin_response_deinit(&response);
    return rc;
}

static const char stop_usage[] =
    "usage: paxfs stop [--state DIR|MNT]\n"
    "Unmount and stop the daemon within 10 s. A leader first transfers leadership, so that the\n"
    "other hosts do not have to wait for a failover. If the daemon is starting, the command first\n"
    "waits up to 15 s for it. If the daemon has died, the command removes its mount.\n";

static void warn_of_closed_port(const msgpack_object *status)
{
    char own[MEMBER_NAME_MAX + 1], member[MEMBER_NAME_MAX + 1], code[32];
    const msgpack_object_array *reasons = admin_get_array(status, "reasons");
    admin_get_text(admin_get(status, "node"), "name", own, sizeof own, "");
    for (uint32_t i = 0; i < reasons->size; i++) {
        admin_get_text(&reasons->ptr[i], "code", code, sizeof code, "");
        admin_get_text(&reasons->ptr[i], "member", member, sizeof member, "");
        if (strcmp(code, "port_closed") == 0 && strcmp(member, own) == 0)
            puts("warning: no member can connect to this host's advertised address, so it cannot "
                 "rejoin until you open that port");
    }
}

static void warn_if_needed(const char *state_dir)
{
    struct admin_response status;
    if (daemon_status(state_dir, &status) < 0)
        return;
    if (admin_get_bool(admin_get(&status.result, "membership"), "is_needed", false))
        complain("warning: the other hosts have no proved quorum without this host, so their calls "
                 "may wait until you start it again");
    can_stop_warn_of_early_changes(state_dir, &status.result);
    old_locks_warn_before_stop(state_dir, &status.result);
    warn_of_closed_port(&status.result);
    admin_response_deinit(&status);
}

/* Returns true if a killed daemon had left its mount on @dir. */
static bool remove_dead_mount(const char *state_dir, char dir[PATH_MAX])
{
    struct mountinfo mount;
    return kept_options_last_dir(state_dir, dir) && mountinfo_at(dir, &mount) == 0 &&
           strcmp(mount.source, state_dir) == 0 && mounting_state(dir, state_dir) == MOUNT_DEAD &&
           mounting_detach_dead(dir) == 0;
}

int command_stop(int argc, char **argv)
{
    const char *given = NULL;
    char state_dir[PATH_MAX], dir[PATH_MAX];
    usage_read_state(argc, argv, stop_usage, &given);
    usage_take_state(argc, argv, &given, EXIT_FAILED);
    /* This command detaches the current directory, so a repetition would stop another filesystem.
     */
    if ((given ? locate_state_dir(given, state_dir) : locate_default(false, state_dir)) < 0)
        return EXIT_FAILED;
    char starting[256];
    bool is_starting = !daemon_await_takeover(state_dir, starting, sizeof starting);
    asking_warn_of_one_copy(state_dir);
    warn_if_needed(state_dir);
    bool was_mounted = mounting_of_daemon(state_dir, dir) == DAEMON_MOUNTED;
    pid_t pid = daemon_asked_pid(state_dir); /* to wait for its exit */
    pid_t holder = holder_lock_owner(state_dir);
    /* The service also counts as up while it is in a restart loop, with no daemon running. */
    struct service service;
    bool is_service = service_find(state_dir, &service) && service_is_up(&service);
    if (is_starting && pid == 0) {
        if (!is_service) {
            complain("stop: %s", starting);
            return EXIT_FAILED;
        }
        complain("warning: %s. Stopping the service now counts as a crash of this host", starting);
    }
    bool was_dead = pid <= 0 && !was_mounted && remove_dead_mount(state_dir, dir);
    if (pid <= 0 && !is_service && !was_dead && daemon_probe(state_dir) == -ENOENT) {
        complain("stop: no daemon is running on %s, so there is nothing to stop", state_dir);
        return EXIT_FAILED;
    }
    if ((pid > 0 || !(is_service || was_dead)) && request(state_dir, "stop") < 0)
        return EXIT_FAILED;
    if (pid > 0 && daemon_wait_gone(pid, STOP_MS) < 0) {
        complain(
            "stop: paxfsd (pid %d) is still running after %d s; see its log, or run: kill -9 %d",
            (int)pid, STOP_MS / 1000, (int)pid);
        return EXIT_FAILED;
    }
    if (is_service && service_stop(&service) < 0) {
        complain("stop: the service is still running; see: systemctl status %s", service.unit);
        return EXIT_FAILED;
    }
    if (holder > 0) /* its lock would make the next holder exit */
        (void)daemon_wait_gone(holder, HOLDER_MS);
    printf(was_mounted || was_dead ? "stopped; %s is unmounted\n" : "stopped\n", ESCAPED(dir));
    fflush(stdout);
    struct containers containers;
    if (containers_find(state_dir, &containers))
        complain("warning: bind mounts or containers still use the filesystem, and their calls now "
                 "fail: %s. Mount or start them again after %s.",
                 containers.names, COMMAND("start"));
    return EXIT_FINE;
}

static const char leader_usage[] =
    "usage: paxfs leader transfer [--state DIR|MNT]\n"
    "Transfer leadership to another voter, without the pause of a failover.\n";

int command_leader(int argc, char **argv)
{
    const char *given = NULL;
    char state_dir[PATH_MAX];
    usage_read_state(argc, argv, leader_usage, &given);
    if (argc - optind != 1 || strcmp(argv[optind], "transfer") != 0) {
        complain("leader: expected the subcommand transfer: paxfs leader transfer [--state DIR]");
        return EXIT_FAILED;
    }
    if (locate_state_dir(given, state_dir) < 0 || request(state_dir, "transfer") < 0)
        return EXIT_FAILED;
    advice_print(stdout, "leadership was transferred; see: %s", COMMAND("status"));
    return EXIT_FINE;
}
