#include "cli/common/starting.h"

#include <errno.h>
#include <limits.h>
#include <spawn.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/escape.h"
#include "base/programs.h"
#include "base/text/advice.h"
#include "base/text/complain.h"
#include "cli/common/asking.h"
#include "cli/common/host.h"
#include "cli/common/old_cluster.h"
#include "cli/common/old_locks.h"
#include "cli/common/report.h"
#include "mount-helper/containers.h"
#include "mount-helper/daemon.h"
#include "mount-helper/fstab.h"
#include "mount-helper/kept_options.h"
#include "mount-helper/mount_fault.h"
#include "mount-helper/mounting.h"
#include "mount-helper/holder/holder_lock.h"
#include "rpc/render/render.h"
#include "state/fitness.h"

enum {
    POLL_US = 50000,
    OLD_HOST_STOPS_MS = 12000, /* after a recovered host has refused it (node/members/recovery.h) */
    MIGRATION_MS = 15000,
};

void starting_warn_of_full_disk(const char *state_dir)
{
    char full[FITNESS_FULL_SIZE];
    if (fitness_is_full(state_dir, full, sizeof full) && daemon_probe(state_dir) == -ENOENT)
        complain("warning: %s; the start may wait until you free space there", full);
}

int starting_daemon(const char *verb, const char *state_dir)
{
    char log_path[PATH_MAX + 16], error[1024];
    snprintf(log_path, sizeof log_path, "%s/paxfsd.log", state_dir);
    struct daemon_launch launch = {.state_dir = state_dir, .log_path = log_path};
    starting_warn_of_full_disk(state_dir);
    int rc = daemon_ensure(&launch, NULL, error, sizeof error);
    if (rc < 0)
        complain("%s: %s", verb, error);
    return rc;
}

/* Runs mount(8), which takes the @options from /etc/fstab, or the helper that it would not find.
 * A host with the archive may have the mount of BusyBox, which passes no flags such as ro to it.
 * Returns 0, or -EIO after an error was printed. */
static int mount_by_fstab(const char *state_dir, const char *dir, char *options)
{
    char helper[PATH_MAX];
    char *by_mount[] = {(char *)"mount", (char *)dir, NULL};
    char *by_helper[] = {helper, (char *)state_dir, (char *)dir, (char *)"-o", options, NULL};
    char **arguments = fstab_has_helper() && !fstab_needs_no_helper() ? by_mount : by_helper;
    pid_t child;
    int status = -1;
    programs_find("mount.paxfs", helper, sizeof helper);
    fflush(NULL);
    int rc = posix_spawnp(&child, arguments[0], NULL, NULL, arguments, environ);
    if (rc != 0)
        complain("cannot run %s: %s; run instead: paxfs mount %s %s", arguments[0], strerror(rc),
                 SHELL_WORD(state_dir), SHELL_WORD(dir));
    return rc == 0 && waitpid(child, &status, 0) == child && status == 0 ? 0 : -EIO;
}

static int mount_as_before(const char *state_dir, const char *dir, bool is_listed)
{
    char kept[OPTIONS_TEXT_SIZE], listed[OPTIONS_TEXT_SIZE], log_path[PATH_MAX + 16];
    kept_options_find(state_dir, dir, kept);
    (void)fstab_options("/etc/fstab", state_dir, dir, listed, sizeof listed);
    if (is_listed && kept_options_have_same_effect(kept, listed))
        return mount_by_fstab(state_dir, dir, listed);
    if (containers_prevent_mount(state_dir))
        return -EBUSY;
    printf("keeping earlier options: %s\n", kept[0] ? ESCAPED(kept) : "defaults");
    snprintf(log_path, sizeof log_path, "%s/paxfsd.log", state_dir);
    const struct mounting m = {.launch = {.state_dir = state_dir, .log_path = log_path},
                               .dir = dir,
                               .options = kept_options_parse(kept)};
    return mounting_mount(&m) == MOUNT_OK ? 0 : -EIO;
}

int starting_mount(const char *state_dir)
{
    char dir[PATH_MAX];
    bool is_listed = geteuid() == 0 && !config_is_arbiter(state_dir) &&
                     fstab_find_in_use("/etc/fstab", state_dir, dir) == 0;
    bool has_dir = is_listed || kept_options_last_dir(state_dir, dir);
    enum mount_state state = has_dir ? mounting_state(dir, state_dir) : MOUNT_NONE;
    bool mounts = is_listed ? state != MOUNT_OURS : state == MOUNT_DEAD;
    if (mounts && mount_as_before(state_dir, dir, is_listed) < 0) {
        struct config config;
        if (asking_has_lost_address(state_dir, &config)) /* the greater problem, as on a clone */
            (void)starting_report("start", state_dir, NULL);
        return -EIO;
    }
    char news[ADVICE_SIZE] = "paxfsd is running";
    if (mounts || state == MOUNT_OURS)
        advice_format(news, "paxfsd is running; %s is mounted", dir);
    else if (has_dir && state == MOUNT_NONE)
        advice_format(
            news, "paxfsd is running; to mount as before, run: paxfs mount %s %s --keep-options",
            SHELL_WORD(state_dir), SHELL_WORD(dir));
    return starting_report("start", state_dir, news);
}

/* With these reasons, a host cannot do its part, whether or not the others have a quorum. */
static bool has_own_problem(const msgpack_object *status)
{
    return asking_has_reason(status, "disk_short") || asking_has_reason(status, "quarantined") ||
           asking_has_reason(status, "address_lost");
}

/* Prints an error and returns true if the host cannot work because its address was replaced. */
static bool report_changed_address(const char *verb, const char *state_dir,
                                   const msgpack_object *status)
{
    struct config config;
    char move[CONFIG_MOVE_SIZE];
    if (!asking_has_reason(status, "address_lost") || report_is_participating(status) ||
        !asking_has_lost_address(state_dir, &config) || !host_has_replaced(config_local(&config)))
        return false;
    fflush(stdout);
    complain("%s: cannot listen on %s, because this host now has another address in that network; "
             "assign the previous address, or register the new one: %s",
             verb, config_local(&config), config_advise_move(&config, move));
    return true;
}

/* Waits for up to @limit_ms while the host does not work, and its status has the reason @code. */
static void wait_while(const char *state_dir, const char *code, uint64_t limit_ms)
{
    struct admin_response status;
    uint64_t deadline_ns = clock_now_ns() + limit_ms * NS_PER_MS;
    while (clock_now_ns() < deadline_ns && daemon_status(state_dir, &status) == 0) {
        bool lasts =
            asking_has_reason(&status.result, code) && !report_is_participating(&status.result);
        admin_response_deinit(&status);
        if (!lasts)
            return;
        usleep(POLL_US);
    }
}

/* The status reports a closed port only after this command has ended. */
static void mention_advertised_port(const char *state_dir)
{
    struct config config;
    if (config_load(state_dir, &config, NULL, 0) == 0 && config.local[0] &&
        asking_lacks_quorum(state_dir))
        advice_print(stdout,
                     "if the other hosts are running, check that the advertised port %s is open "
                     "and forwarded to %s; see: %s",
                     config.listen, config.local, COMMAND("status"));
}

/* A removed or outdated host learns of that only when it has connected. Its daemon then stops. */
static bool report_exclusion(const char *state_dir)
{
    struct admin_response status;
    /* Until it has connected, a daemon with a corrupt store knows of no other copy. */
    wait_while(state_dir, "quarantined", CONNECTS_MS);
    if (daemon_status(state_dir, &status) == 0) {
        bool is_impaired = has_own_problem(&status.result);
        bool is_alone = admin_get_array(&status.result, "members")->size == 1;
        admin_response_deinit(&status);
        /* As after a restore. Among several hosts, a wait would delay the start of the next. */
        if (!is_impaired && is_alone)
            wait_while(state_dir, "migrating", MIGRATION_MS);
        if (!is_impaired && report_await_quorum(state_dir, CONNECTS_MS))
            (void)asking_catch_up(state_dir); /* it may have been fenced while it was down */
        wait_while(state_dir, "second_cluster", OLD_HOST_STOPS_MS);
    }
    return asking_report_exclusion(state_dir);
}

int starting_report(const char *verb, const char *state_dir, const char *news)
{
    struct admin_response status;
    fflush(stdout);
    if (report_exclusion(state_dir))
        return -EPERM;
    bool has_status = daemon_status(state_dir, &status) == 0;
    if (!has_status && asking_report_exclusion(state_dir))
        return -EPERM;
    if (!has_status && daemon_probe(state_dir) == -ENOENT && holder_lock_owner(state_dir) == 0) {
        complain("%s: the daemon of %s has exited again; see its log, then run %s", verb, state_dir,
                 COMMAND("start"));
        return -ESRCH;
    }
    if (news)
        advice_print(stdout, "%s", news);
    if (!has_status)
        return 0;
    bool is_old = old_cluster_is_running(&status.result);
    bool is_impaired =
        has_own_problem(&status.result) || asking_has_reason(&status.result, "migrating");
    if (is_old)
        complain("warning: the previous daemon is still running; %s",
                 old_cluster_advise((char[ADVICE_SIZE]){}));
    else if (is_impaired)
        render_reasons(stdout, &status.result);
    bool has_moved = report_changed_address(verb, state_dir, &status.result);
    admin_response_deinit(&status);
    if (has_moved)
        return -EADDRNOTAVAIL;
    if (!is_old && !is_impaired && !report_quorum(state_dir, 0))
        mention_advertised_port(state_dir);
    fflush(stdout);
    char dir[PATH_MAX];
    if (mounting_of_daemon(state_dir, dir) == DAEMON_MOUNTED)
        return mount_fault_report(verb, state_dir) || old_locks_report(verb, state_dir) ? -EIO : 0;
    (void)mount_fault_report("warning", state_dir);
    return 0;
}
