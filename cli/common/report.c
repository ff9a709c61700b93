#include "cli/common/report.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/text/arguments.h"
#include "base/clock.h"
#include "base/escape.h"
#include "base/limits.h"
#include "base/text/quantity.h"
#include "cli/common/can_stop.h"
#include "cli/common/commands.h"
#include "cli/common/asking.h"
#include "cli/common/bounded.h"
#include "cli/common/progress.h"
#include "cli/common/public_status.h"
#include "cli/common/screen.h"
#include "cli/common/shared_disk.h"
#include "base/text/complain.h"
#include "cli/common/locate.h"
#include "cli/common/usage.h"
#include "mount-helper/fstab.h"
#include "mount-helper/holder/displaced.h"
#include "rpc/render/render.h"
#include "base/text/advice.h"
#include "rpc/admin.h"

#define STATUS_MS 5000
#define HUNG_S    8 /* for a step of `paxfs status`, if the disk or the mount hangs */
#define WAIT_POLL_US 250000
#define POLL_US   50000
#define CONNECT_S 2 /* time for a new daemon to connect to its peers */

/* Prints a daemon's answer to @method, and returns the exit code: @code gives it for a result,
 * @failed is the one for a refusal. */
static int print_answer(const char *method, struct admin_response *response, print_value *print,
                        int (*code)(const msgpack_object *), int failed)
{
    if (response->error[0]) {
        complain("%s: %s", method, response->error);
    } else {
        print(stdout, &response->result);
        failed = code(&response->result);
    }
    admin_response_deinit(response);
    return failed;
}

static void print_no_daemon(const char *state_dir)
{
    struct config c;
    struct buffer b = {0};
    char text[ADVICE_SIZE], move[CONFIG_MOVE_SIZE];
    size_t map = pack_begin(&b, NULL);
    pack_key_text(&b, "health", "no daemon");
    if (asking_has_lost_address(state_dir, &c)) {
        pack_text(&b, "reasons");
        pack_array(&b, 1);
        pack_map(&b, 3);
        pack_key_text(&b, "code", "address_lost");
        snprintf(text, sizeof text,
                 "this host does not have its address %s, which a daemon needs to work",
                 config_local(&c));
        pack_key_text(&b, "text", text);
        snprintf(text, sizeof text,
                 "assign that address and run %s, or run on this host: %s. A clone must instead "
                 "join as a new member",
                 COMMAND("start"), config_advise_move(&c, move));
        pack_key_text(&b, "what_to_do", text);
    }
    pack_end_map(&b, map);
    print_packed(stdout, &b, print_json);
}

bool report_is_participating(const msgpack_object *status)
{
    return admin_get_bool(status, "participating", false);
}

static int ask_status(const char *state_dir, bool json, bool can_stop)
{
    struct admin_response response;
    char problem[ASKING_PROBLEM_SIZE];
    advice_set_state(state_dir);
    int rc = admin_call(state_dir, "status", NULL, -1, STATUS_MS, &response);
    if (rc == 0 && can_stop)
        return print_answer("status", &response, json ? print_json : can_stop_print, can_stop_exit,
                            STATUS_NOT_WORKING);
    if (rc == 0) {
        int code = print_answer("status", &response, json ? print_json : render_status,
                                render_status_exit, STATUS_NOT_WORKING);
        fflush(stdout); /* the next step reads the disk, which may hang */
        if (!json)
            shared_disk_warn(state_dir);
        return code;
    }
    if (asking_found_none(rc) && json)
        print_no_daemon(state_dir);
    complain("%s", asking_problem(state_dir, rc, problem));
    return asking_found_none(rc) || rc == -EACCES ? STATUS_NO_DAEMON : STATUS_NOT_WORKING;
}

int report_status(const char *state_dir, bool json)
{
    return ask_status(state_dir, json, false);
}

int report_verify(const char *state_dir, bool json)
{
    struct admin_response response;
    if (asking_call(state_dir, "verify", NULL, &response) == 0)
        return print_answer("verify", &response, json ? print_json : render_verify,
                            render_verify_exit, VERIFY_NO_ANSWER);
    return VERIFY_NO_ANSWER;
}

/* Does a majority answer, has this host read in the log that it is a member, has any migration
 * ended, and does nobody who is up have yet to vote? */
static bool is_settled(const msgpack_object *status)
{
    char name[MEMBER_NAME_MAX + 1];
    const msgpack_object *membership = admin_get(status, "membership");
    const msgpack_object_array *members = admin_get_array(status, "members");
    uint64_t voters = admin_get_u64(membership, "voters", 0);
    admin_get_text(admin_get(status, "node"), "name", name, sizeof(name), "");
    if (admin_get_u64(membership, "version", 0) == 0 || !render_has_member(status, name) ||
        2 * admin_get_u64(membership, "voters_up", 0) <= voters ||
        admin_get_bool(membership, "is_proving", false) ||
        admin_get_bool(membership, "change_pending", false) ||
        asking_has_reason(status, "migrating"))
        return false;
    /* A daemon that has just started may not have connected to all running voters yet. */
    if (admin_get_u64(membership, "voters_up", 0) < voters &&
        admin_get_u64(admin_get(status, "node"), "uptime_s", 0) < CONNECT_S)
        return false;
    for (uint32_t i = 0; i < members->size; i++) {
        const msgpack_object *m = &members->ptr[i];
        if (admin_get_bool(m, "wants_vote", false) && admin_get_bool(m, "connected", false))
            return false;
    }
    return true;
}

static bool is_fetching(const msgpack_object *status)
{
    char phase[16];
    admin_get_text(admin_get(status, "snapshot"), "phase", phase, sizeof phase, "none");
    return strcmp(phase, "none") != 0;
}

/* Tells a new member what it still lacks. */
static void print_joined(FILE *out, const msgpack_object *status)
{
    if (is_fetching(status))
        advice_print(out, "the daemon is still copying the files; for its progress, run: %s",
                     COMMAND("status"));
    else if (!is_settled(status))
        render_reasons(out, status);
    render_quorum(out, status);
}

/* Polls until the cluster has settled or @wait_ms has passed, and prints that status. With
 * @follows_fetch, the time during which a snapshot arrives does not count. */
static bool await_settled(const char *state_dir, int wait_ms, bool follows_fetch,
                          print_value *print)
{
    uint64_t wait_ns = (uint64_t)wait_ms * NS_PER_MS, deadline = clock_now_ns() + wait_ns;
    struct admin_response response;
    bool ends = false, has_settled = false;
    while (!ends && admin_call(state_dir, "status", NULL, -1, STATUS_MS, &response) == 0) {
        if (follows_fetch && is_fetching(&response.result)) {
            progress_update_from("copying", admin_get(&response.result, "snapshot"));
            deadline = clock_now_ns() + wait_ns;
        }
        has_settled = is_settled(&response.result);
        ends = has_settled || clock_now_ns() >= deadline;
        if (ends) {
            progress_erase();
            if (print)
                print(stdout, &response.result);
        } else {
            usleep(POLL_US);
        }
        admin_response_deinit(&response);
    }
    progress_erase();
    return has_settled;
}

bool report_quorum(const char *state_dir, int wait_ms)
{
    return await_settled(state_dir, wait_ms, false, render_quorum);
}

bool report_await_quorum(const char *state_dir, int wait_ms)
{
    return await_settled(state_dir, wait_ms, false, NULL);
}

void report_joined(const char *state_dir, int wait_ms)
{
    await_settled(state_dir, wait_ms, progress_is_shown(), print_joined);
}

struct arguments {
    const char *state, *wait;
    bool json, watch, can_stop;
};

static void read_arguments(int argc, char **argv, const char *usage, int wrong, struct arguments *a)
{
    const struct argument options[] = {
        {"state", .text = &a->state},
        {"json", .flag = &a->json},
        {"watch", .flag = &a->watch},
        {"w", .flag = &a->watch}, /* these abbreviations are older than --wait */
        {"wa", .flag = &a->watch},
        {"wait", .text = &a->wait},
        {"can-stop", .flag = &a->can_stop},
        {"help", 'h', .print = usage},
    };
    arguments_read(argc, argv, options, wrong);
    usage_take_state(argc, argv, &a->state, wrong);
}

/* The source of the status. */
struct target {
    struct arguments arguments;
    char dir[PATH_MAX];
    bool is_public; /* `dir` is a mount point (public_status.h), not a state directory */
};

static int find_target(void *target)
{
    struct target *t = target;
    int rc = public_status_find(t->arguments.state, t->dir);
    t->is_public = rc == 0;
    if (rc == -ENOENT)
        rc = locate_path(t->arguments.state, t->dir);
    return rc < 0 ? STATUS_NO_DAEMON : STATUS_FINE;
}

static int print_status(void *target)
{
    const struct target *t = target;
    struct mountinfo mount;
    char dir[PATH_MAX];
    if (t->is_public && t->arguments.can_stop) {
        complain("status: --can-stop needs access to the daemon of %s; run the command as root",
                 t->dir);
        return STATUS_NO_DAEMON;
    }
    if (t->is_public)
        return public_status_print(stdout, t->dir, t->arguments.json);
    if (access(t->dir, X_OK) < 0 && errno == EACCES &&
        fstab_find_in_use("/etc/fstab", t->dir, dir) == 0 && mountinfo_at(dir, &mount) < 0) {
        complain("status: %s is in /etc/fstab but is not mounted; for the remedy, run the command "
                 "as root",
                 dir);
        return STATUS_NOT_WORKING;
    }
    (void)displaced_follow(t->dir);
    int code = ask_status(t->dir, t->arguments.json, t->arguments.can_stop);
    fflush(stdout);
    if (code != STATUS_NO_DAEMON) /* otherwise the error has named the cause */
        displaced_warn(t->dir);
    return code;
}

/* Returns the exit code. @out is as in struct bounded. */
static int run_step(int (*step)(void *target), struct target *t, FILE *out)
{
    int rc = bounded_run(&(struct bounded){step, t, sizeof *t, HUNG_S, out});
    if (rc >= 0)
        return rc;
    fprintf(out ? out : stderr, "paxfs: status: no response from %s: %s; %s\n",
            ESCAPED(t->dir[0] ? t->dir : "the state directory"), strerror(-rc),
            t->is_public ? "run the command as root" : "check its disk, and see dmesg");
    return STATUS_NOT_WORKING;
}

/* Shows as many lines as fit, so that the verdict stays visible. */
static int watch_on_screen(struct target *t)
{
    do {
        char *text = NULL;
        size_t size;
        FILE *out = open_memstream(&text, &size);
        if (!out)
            continue;
        run_step(print_status, t, out);
        if (fclose(out) == 0)
            screen_show(text, true);
        free(text);
    } while (screen_wait(1000));
    screen_close();
    return EXIT_FINE;
}

static int watch_status(struct target *t, bool json)
{
    if (!json && screen_open())
        return watch_on_screen(t);
    for (;;) { /* until Ctrl-C */
        if (!json)
            fputs("\033[H\033[2J", stdout);
        run_step(print_status, t, NULL);
        fflush(stdout);
        sleep(1);
    }
}

static int begin_tests(void *target)
{
    const struct target *t = target;
    if (find_target(target) == STATUS_FINE && !t->is_public) {
        (void)displaced_follow(t->dir);
        can_stop_begin_tests(t->dir);
    }
    return STATUS_FINE;
}

/* The check that follows prints any error. */
static void gather_evidence(struct target *t)
{
    FILE *discarded = fopen("/dev/null", "we");
    (void)run_step(begin_tests, t, discarded);
    if (discarded)
        fclose(discarded);
    can_stop_await_evidence();
}

/* Only the last attempt prints anything. During a boot, the target too can appear late. */
static int check_until(struct target *t, uint64_t deadline_ns)
{
    for (; clock_now_ns() < deadline_ns; usleep(WAIT_POLL_US)) {
        char *text = NULL;
        size_t size;
        FILE *out = open_memstream(&text, &size);
        if (!out)
            break;
        int code = run_step(find_target, t, out);
        rewind(out); /* its remarks must not precede the JSON */
        if (code == STATUS_FINE)
            code = run_step(print_status, t, out);
        bool is_done = fclose(out) == 0 && code == STATUS_FINE;
        if (is_done)
            fwrite(text, 1, size, stdout);
        free(text);
        if (is_done)
            return STATUS_FINE;
    }
    int code = run_step(find_target, t, NULL);
    return code == STATUS_FINE ? run_step(print_status, t, NULL) : code;
}

static const char status_usage[] =
    "usage: paxfs status [--state DIR|MNT] [--json] [--watch] [--can-stop] [--wait SECONDS]\n"
    "Show the state of the cluster as this host sees it; no quorum is needed.\n"
    "--watch refreshes the output every second.\n"
    "--can-stop exits with 0 only if the other hosts have a proved quorum and a current copy\n"
    "without this host, and with 1 if they have not, whatever the verdict. It takes about 7 s.\n"
    "It also exits with 1 if it finds the advertised port closed.\n"
    "--wait first waits up to SECONDS until the exit code would be 0.\n"
    "exit 0 fine, 1 degraded, 2 not working, 3 no daemon, no access to it, or a wrong option\n";

int command_status(int argc, char **argv)
{
    struct target t = {0};
    read_arguments(argc, argv, status_usage, STATUS_NO_DAEMON, &t.arguments);
    const struct arguments *a = &t.arguments;
    uint64_t wait_s = 0, began_ns = clock_now_ns();
    if (a->wait && !quantity_parse_seconds(a->wait, 0, UINT32_MAX, &wait_s)) {
        complain("status: --wait '%s' is not a time; write, for example, 90 or 5m", a->wait);
        return STATUS_NO_DAEMON;
    }
    if (a->watch && (a->wait || a->can_stop)) {
        complain("status: --watch never ends, so it excludes --wait and --can-stop; omit it");
        return STATUS_NO_DAEMON;
    }
    if (a->watch) {
        int code = run_step(find_target, &t, NULL);
        return code == STATUS_FINE ? watch_status(&t, a->json) : code;
    }
    if (a->can_stop)
        gather_evidence(&t);
    return check_until(&t, began_ns + wait_s * NS_PER_S);
}

static const char verify_usage[] =
    "usage: paxfs verify [--state DIR|MNT] [--json]\n"
    "Compare all replicas.\n"
    "exit 0 all replicas are equal, 1 a member did not respond, 2 the replicas differ\n";

int command_verify(int argc, char **argv)
{
    struct arguments a = {0};
    char state_dir[PATH_MAX];
    read_arguments(argc, argv, verify_usage, EXIT_FAILED, &a);
    if (a.watch || a.wait || a.can_stop) {
        complain("verify: --%s applies only to status; omit it", a.watch  ? "watch"
                                                                 : a.wait ? "wait"
                                                                          : "can-stop");
        return EXIT_FAILED;
    }
    if (locate_state_dir(a.state, state_dir) < 0)
        return EXIT_FAILED;
    return report_verify(state_dir, a.json);
}
