#include "mount-helper/cli/common/report.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/arguments.h"
#include "base/clock.h"
#include "base/escape.h"
#include "base/limits.h"
#include "mount-helper/cli/common/commands.h"
#include "mount-helper/cli/common/asking.h"
#include "mount-helper/cli/common/progress.h"
#include "mount-helper/cli/common/public_status.h"
#include "mount-helper/cli/common/screen.h"
#include "mount-helper/cli/common/shared_disk.h"
#include "mount-helper/complain.h"
#include "mount-helper/cli/common/locate.h"
#include "mount-helper/cli/common/usage.h"
#include "node/report/render.h"
#include "rpc/admin.h"

#define STATUS_MS 5000
#define VERIFY_MS 30000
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
    fputs("{\"health\":\"no daemon\"", stdout);
    if (asking_has_lost_address(state_dir, &c))
        printf(",\"reasons\":[{\"code\":\"address_lost\",\"text\":\"this host does not have its "
               "address %s, so no daemon can start\",\"what_to_do\":\"assign that address and run "
               "paxfs start, or run on this host: paxfs member set-addr %s ADDR:PORT. A clone "
               "must instead join as a new member\"}]",
               c.listen, c.name);
    puts("}");
}

int report_status(const char *state_dir, bool json)
{
    struct admin_response response;
    char problem[ASKING_PROBLEM_SIZE];
    int rc = admin_call(state_dir, "status", NULL, -1, STATUS_MS, &response);
    if (rc == 0) {
        int code = print_answer("status", &response, json ? print_json : render_status,
                                render_status_exit, STATUS_NOT_WORKING);
        if (!json)
            shared_disk_warn(state_dir);
        return code;
    }
    if (asking_found_none(rc) && json)
        print_no_daemon(state_dir);
    complain("%s", asking_problem(state_dir, rc, problem));
    return asking_found_none(rc) ? STATUS_NO_DAEMON : STATUS_NOT_WORKING;
}

int report_verify(const char *state_dir, bool json)
{
    struct admin_response response;
    char problem[ASKING_PROBLEM_SIZE];
    int rc = admin_call(state_dir, "verify", NULL, -1, VERIFY_MS, &response);
    if (rc == 0)
        return print_answer("verify", &response, json ? print_json : render_verify,
                            render_verify_exit, VERIFY_NO_ANSWER);
    if (asking_found_none(rc))
        complain("verify: %s", asking_problem(state_dir, rc, problem));
    else
        complain(
            "verify: no reply from the daemon of %s: %s; run paxfs status to check for a quorum",
            state_dir, strerror(-rc));
    return VERIFY_NO_ANSWER;
}

/* Does a majority answer, has this host read in the log that it is a member, and does nobody who is
 * up have yet to vote? */
static bool is_settled(const msgpack_object *status)
{
    char name[MEMBER_NAME_MAX + 1];
    const msgpack_object *membership = admin_get(status, "membership");
    const msgpack_object_array *members = admin_get_array(status, "members");
    uint64_t voters = admin_get_u64(membership, "voters", 0);
    admin_get_text(admin_get(status, "node"), "name", name, sizeof(name), "");
    if (admin_get_u64(membership, "version", 0) == 0 || !render_has_member(status, name) ||
        2 * admin_get_u64(membership, "voters_up", 0) <= voters ||
        admin_get_bool(membership, "change_pending", false))
        return false;
    /* A daemon that has just started may not have connected to all running voters yet. */
    if (admin_get_u64(membership, "voters_up", 0) < voters &&
        admin_get_u64(admin_get(status, "node"), "uptime_s", CONNECT_S) < CONNECT_S)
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
        fputs("the daemon is still copying the files; for its progress, run: paxfs status\n", out);
    else if (!is_settled(status))
        render_reasons(out, status);
    render_quorum(out, status);
}

/* Polls until the cluster has settled or @wait_ms has passed, and prints that status. With
 * @follows_fetch, the time during which a snapshot arrives does not count. */
static void await_settled(const char *state_dir, int wait_ms, bool follows_fetch,
                          print_value *print)
{
    uint64_t wait_ns = (uint64_t)wait_ms * NS_PER_MS, deadline = clock_now_ns() + wait_ns;
    struct admin_response response;
    bool ends = false;
    while (!ends && admin_call(state_dir, "status", NULL, -1, STATUS_MS, &response) == 0) {
        if (follows_fetch && is_fetching(&response.result)) {
            progress_update_from("copying", admin_get(&response.result, "snapshot"));
            deadline = clock_now_ns() + wait_ns;
        }
        ends = is_settled(&response.result) || clock_now_ns() >= deadline;
        if (ends) {
            progress_erase();
            print(stdout, &response.result);
        } else {
            usleep(POLL_US);
        }
        admin_response_deinit(&response);
    }
    progress_erase();
}

void report_quorum(const char *state_dir, int wait_ms)
{
    await_settled(state_dir, wait_ms, false, render_quorum);
}

void report_joined(const char *state_dir, int wait_ms)
{
    await_settled(state_dir, wait_ms, progress_is_shown(), print_joined);
}

struct arguments {
    const char *state;
    bool json, watch;
};

static void read_arguments(int argc, char **argv, const char *usage, int wrong, struct arguments *a)
{
    const struct argument options[] = {
        {"state", .text = &a->state},
        {"json", .flag = &a->json},
        {"watch", .flag = &a->watch},
        {"help", 'h', .print = usage},
    };
    arguments_read(argc, argv, options, wrong);
    usage_take_state(argc, argv, &a->state, wrong);
}

/* The source of the status. */
struct target {
    char dir[PATH_MAX];
    bool is_public; /* `dir` is a mount point (public_status.h), not a state directory */
};

static int print_status(const struct target *t, bool json)
{
    return t->is_public ? public_status_print(stdout, t->dir, json) : report_status(t->dir, json);
}

static void write_frame(FILE *out, const struct target *t)
{
    struct admin_response response;
    char problem[ASKING_PROBLEM_SIZE];
    if (t->is_public) {
        public_status_print(out, t->dir, false);
        return;
    }
    int rc = admin_call(t->dir, "status", NULL, -1, STATUS_MS, &response);
    if (rc < 0) {
        fprintf(out, "%s\n", ESCAPED(asking_problem(t->dir, rc, problem)));
        return;
    }
    if (response.error[0])
        fprintf(out, "%s\n", ESCAPED(response.error));
    else
        render_status(out, &response.result);
    admin_response_deinit(&response);
}

/* Shows as many lines as fit, so that the verdict stays visible. */
static int watch_on_screen(const struct target *t)
{
    do {
        char *text = NULL;
        size_t size;
        FILE *out = open_memstream(&text, &size);
        if (!out)
            continue;
        write_frame(out, t);
        if (fclose(out) == 0)
            screen_show(text);
        free(text);
    } while (screen_wait(1000));
    screen_close();
    return EXIT_FINE;
}

static int watch_status(const struct target *t, bool json)
{
    if (!json && screen_open())
        return watch_on_screen(t);
    for (;;) { /* until Ctrl-C */
        if (!json)
            fputs("\033[H\033[2J", stdout);
        print_status(t, json);
        fflush(stdout);
        sleep(1);
    }
}

static const char status_usage[] =
    "usage: paxfs status [--state DIR|MNT] [--json] [--watch]\n"
    "Show the state of the cluster as this host sees it; no quorum is needed.\n"
    "--watch refreshes the output every second.\n"
    "exit 0 fine, 1 degraded, 2 not working, 3 no daemon, or a wrong option\n";

int command_status(int argc, char **argv)
{
    struct arguments a = {0};
    struct target t;
    read_arguments(argc, argv, status_usage, STATUS_NO_DAEMON, &a);
    int rc = public_status_find(a.state, t.dir);
    t.is_public = rc == 0;
    if (rc == -ENOENT)
        rc = locate_state_dir(a.state, t.dir);
    if (rc < 0)
        return STATUS_NO_DAEMON;
    return a.watch ? watch_status(&t, a.json) : print_status(&t, a.json);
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
    if (a.watch) {
        complain("verify: --watch applies only to status; omit it");
        return EXIT_FAILED;
    }
    if (locate_state_dir(a.state, state_dir) < 0)
        return EXIT_FAILED;
    return report_verify(state_dir, a.json);
}
