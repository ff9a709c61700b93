/* cli/inspect/top.c: `paxfs top`: what a host does, live. */
#include "cli/common/commands.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/text/arguments.h"
#include "base/clock.h"
#include "base/escape.h"
#include "base/text/quantity.h"
#include "cli/common/asking.h"
#include "base/text/complain.h"
#include "cli/common/locate.h"
#include "cli/inspect/rates.h"
#include "cli/common/screen.h"
#include "cli/common/usage.h"
#include "fs/fuse/tables/activity.h"
#include "rpc/admin.h"

#define ANSWER_MS      2000
#define RENEW_MS       (ACTIVITY_EXPIRY_MS / 5)
#define INTERVAL_S_MIN 0.1
#define INTERVAL_S_MAX 3600

static const char usage[] =
    "usage: paxfs top [--interval SECONDS] [--once] [--json] [--state DIR|MNT]\n"
    "Show the rate and latency (p50, p99, maximum) of each operation and replication stage on "
    "this\n"
    "host, the throughput of each host, and this host's busiest programs and files.\n"
    "Programs and files are counted only while top runs, for at most four instances at a time.\n"
    "The stages are queue (until a change is proposed), decide, apply and answer; sync is one\n"
    "write and fdatasync of the log, which covers the changes of all hosts.\n"
    "On a terminal, press q to quit. Otherwise, print one report per interval (default 1 "
    "s),\n"
    "or a single report with --once. With --json, each report is one line.\n";

struct arguments {
    const char *state;
    int interval_ms;
    bool once, json;
};

static int read_interval(char *text, void *ms)
{
    uint64_t ns;
    char *end = strchr(text, '\0');
    double seconds = quantity_parse_time(text, NS_PER_S, &ns) == 0
                         ? (double)ns / NS_PER_S
                         : strtod(text, &end); /* releases accept "2e-1" */
    if (*end || !(seconds >= INTERVAL_S_MIN && seconds <= INTERVAL_S_MAX)) {
        complain("top: invalid --interval %s; use a number of seconds from %g to %d", text,
                 INTERVAL_S_MIN, INTERVAL_S_MAX);
        return -EINVAL;
    }
    *(int *)ms = (int)(seconds * 1000);
    return 0;
}

/* 0: free @response. Else @problem says why not. */
static int ask(const char *state_dir, const char *method, struct admin_response *response,
               char problem[ASKING_PROBLEM_SIZE])
{
    int rc = admin_call(state_dir, method, NULL, -1, ANSWER_MS, response);
    if (rc == 0 && response->error[0]) {
        snprintf(problem, ASKING_PROBLEM_SIZE, "%s", response->error);
        admin_response_deinit(response);
        return -EIO;
    }
    if (rc < 0)
        asking_problem(state_dir, rc, problem);
    return rc;
}

/* State kept from one look for the next. */
struct top {
    const char *state_dir;
    bool has_before;
    struct admin_response before;      /* to `stats` */
    char problem[ASKING_PROBLEM_SIZE]; /* why there are no rates */
    uint64_t viewer;                   /* identifies this command in `busiest` */
    struct loads loads;
};

enum viewing { VIEW_RENEW, VIEW_TAKE, VIEW_LEAVE };

static void view_busiest(struct top *t, enum viewing step)
{
    struct buffer params = {0};
    struct admin_response reply;
    pack_map(&params, 3);
    pack_key_u64(&params, "viewer", t->viewer);
    pack_key_bool(&params, "takes", step == VIEW_TAKE);
    pack_key_bool(&params, "leaves", step == VIEW_LEAVE);
    int rc = admin_call(t->state_dir, "busiest", &params, -1, ANSWER_MS, &reply);
    buffer_deinit(&params);
    if (rc < 0 || reply.error[0])
        snprintf(t->loads.problem, sizeof t->loads.problem, "%.255s",
                 rc < 0 ? strerror(-rc) : reply.error);
    else if (step == VIEW_TAKE)
        loads_read_busiest(&t->loads, &reply.result);
    if (rc == 0)
        admin_response_deinit(&reply);
}

static bool sleep_ms(int ms)
{
    poll(NULL, 0, ms);
    return true;
}

/* Keeps the daemon counting for @ms. Returns false as soon as @wait does. */
static bool pass_interval(struct top *t, int ms, bool (*wait)(int ms))
{
    for (; ms > RENEW_MS; ms -= RENEW_MS) {
        if (!wait(RENEW_MS))
            return false;
        view_busiest(t, VIEW_RENEW);
    }
    return wait(ms);
}

static void forget(struct top *t)
{
    if (t->has_before)
        admin_response_deinit(&t->before);
    t->has_before = false;
}

/* 0 and rates since the last look; -EAGAIN: this is the first; or -errno with a problem. */
static int look(struct top *t, struct rates *r)
{
    struct admin_response stats, status;
    int rc = ask(t->state_dir, "stats", &stats, t->problem);
    if (rc == 0 && (rc = ask(t->state_dir, "status", &status, t->problem)) < 0)
        admin_response_deinit(&stats);
    if (rc < 0) {
        forget(t);
        return rc;
    }
    rc = t->has_before ? rates_read(&t->before.result, &stats.result, &status.result, r) : -EAGAIN;
    if (rc == -EPROTO)
        snprintf(t->problem, sizeof t->problem,
                 "the daemon and this command have different versions; restart the daemon");
    view_busiest(t, VIEW_TAKE);
    if (rc == 0) {
        loads_read_hosts(&t->loads, &t->before.result, &stats.result, &status.result);
        r->loads = t->loads;
    }
    admin_response_deinit(&status);
    forget(t);
    t->before = stats;
    t->has_before = true;
    return rc;
}

/* Shows the rates until the person leaves. Without a daemon it waits for one. */
static int run_on_screen(struct top *t, int interval_ms)
{
    struct rates rates;
    int wait_ms = 0;
    while (pass_interval(t, wait_ms, screen_wait)) {
        char *text = NULL;
        size_t size;
        int rc = look(t, &rates);
        wait_ms = rc == -EAGAIN && interval_ms > 300 ? 300 : interval_ms; /* not empty for long */
        FILE *out = rc == -EAGAIN ? NULL : open_memstream(&text, &size);
        if (!out)
            continue;
        if (rc == 0)
            rates_render(out, &rates);
        else
            fprintf(out, "%s\n", ESCAPED(t->problem));
        fclose(out);
        screen_show(text, rc != 0);
        free(text);
    }
    screen_close();
    return EXIT_FINE;
}

static int run_as_lines(struct top *t, const struct arguments *a)
{
    struct rates rates;
    int rc = look(t, &rates);
    while (rc == 0 || rc == -EAGAIN) {
        pass_interval(t, a->interval_ms, sleep_ms);
        rc = look(t, &rates);
        if (rc < 0)
            break;
        (a->json ? rates_print_json : rates_render)(stdout, &rates);
        if (!a->json && !a->once)
            putchar('\n');
        if (fflush(stdout) != 0 || a->once)
            break;
    }
    if (rc < 0)
        complain("top: %s", t->problem);
    return rc < 0 ? EXIT_FAILED : EXIT_FINE;
}

int command_top(int argc, char **argv)
{
    struct arguments a = {.interval_ms = 1000};
    char state_dir[PATH_MAX];
    struct top t = {.state_dir = state_dir, .viewer = clock_now_ns() ^ (uint64_t)getpid() << 40};
    const struct argument options[] = {
        {"state", .text = &a.state},   {"interval", .read = read_interval, .into = &a.interval_ms},
        {"once", .flag = &a.once},     {"json", .flag = &a.json},
        {"help", 'h', .print = usage},
    };
    arguments_read(argc, argv, options, EXIT_FAILED);
    usage_take_state(argc, argv, &a.state, EXIT_FAILED);
    if (locate_state_dir(a.state, state_dir) < 0)
        return EXIT_FAILED;
    int status = !a.once && !a.json && screen_open() ? run_on_screen(&t, a.interval_ms)
                                                     : run_as_lines(&t, &a);
    if (t.has_before)
        view_busiest(&t, VIEW_LEAVE);
    forget(&t);
    return status;
}
