/* cli/inspect/bench.c: `paxfs bench`: how fast is a directory, on whatever filesystem
 * it is?
 */
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/text/arguments.h"
#include "base/text/quantity.h"
#include "cli/common/commands.h"
#include "cli/common/locate.h"
#include "cli/path/given_path.h"
#include "cli/common/print.h"
#include "base/text/complain.h"
#include "base/linux/mountinfo.h"
#include "cli/inspect/workload.h"
#include "mount-helper/mount_fault.h"
#include "rpc/admin.h"

#define SECONDS_DEFAULT 10
#define SECONDS_MAX     3600
#define FILES_NEEDED    40000

static const char usage[] =
    "usage: paxfs bench DIR [--seconds S] [--json]\n"
    "Measure the throughput and latency of common file operations on any filesystem, for S "
    "seconds\n"
    "in total (default 10). Uses a temporary directory in DIR, and needs 512 MiB of free space.\n";

struct arguments {
    const char *dir;
    uint64_t seconds;
    bool json;
};

static volatile sig_atomic_t interrupted;

static void on_interrupt(int signal_number)
{
    interrupted = signal_number;
}

/* A second one ends the process: a call may wait for ever. */
static void watch_signals(void)
{
    const int signals[] = {SIGINT, SIGTERM, SIGHUP};
    struct sigaction action = {.sa_handler = on_interrupt, .sa_flags = (int)SA_RESETHAND};
    for (size_t i = 0; i < ARRAY_COUNT(signals); i++)
        sigaction(signals[i], &action, NULL);
}

/* ---- what is said ---- */

static double per_second(uint64_t count, uint64_t duration_ns)
{
    return duration_ns ? (double)count * NS_PER_S / (double)duration_ns : 0;
}

static const char *time_text(uint64_t ns, char out[32])
{
    if (ns < NS_PER_MS)
        snprintf(out, 32, "%.1f us", (double)ns / 1000);
    else
        snprintf(out, 32, "%.1f ms", (double)ns / NS_PER_MS);
    return out;
}

static void print_step(const struct workload_step *step, const struct workload *w, int rc)
{
    char rate[48], p50[32], p99[32];
    double count = per_second(w->count, w->duration_ns);
    if (rc < 0) {
        printf("%-36s not supported: %s\n", step->title, strerror(-rc));
        return;
    }
    if (step->bytes)
        snprintf(rate, sizeof rate, "%.0f MiB/s", count * (double)step->bytes / MIB);
    else
        snprintf(rate, sizeof rate, "%.0f/s", count);
    printf("%-36s %12s %12s %12s\n", step->title, rate, time_text(workload_percentile(w, 0.5), p50),
           time_text(workload_percentile(w, 0.99), p99));
    fflush(stdout);
}

static void pack_step(struct buffer *b, const struct workload_step *step, const struct workload *w,
                      int rc)
{
    double count = per_second(w->count, w->duration_ns);
    pack_map(b, 6);
    pack_key_text(b, "name", step->key);
    pack_key_text(b, "error", rc < 0 ? strerror(-rc) : NULL);
    pack_text(b, "operations_per_s");
    pack_double(b, count);
    pack_text(b, "mib_per_s");
    if (step->bytes)
        pack_double(b, count * (double)step->bytes / MIB);
    else
        pack_nil(b);
    pack_text(b, "p50_us");
    pack_double(b, (double)workload_percentile(w, 0.5) / 1000);
    pack_text(b, "p99_us");
    pack_double(b, (double)workload_percentile(w, 0.99) / 1000);
}

/* ---- what is done ---- */

/* Locks are what some filesystems do not have. */
static bool is_missing(int rc)
{
    return rc == -ENOLCK || rc == -ENOSYS || rc == -EOPNOTSUPP || rc == -EINVAL;
}

static int run_steps(struct workload *w, const struct arguments *a, struct buffer *b)
{
    for (unsigned i = 0; i < workload_step_count; i++) {
        const struct workload_step *step = &workload_steps[i];
        int rc = workload_run(w, i, a->seconds * NS_PER_S / workload_step_count);
        if (rc < 0 && !is_missing(rc)) {
            if (rc != -EINTR)
                complain("bench: %s: %s", step->title, strerror(-rc));
            return rc;
        }
        if (a->json)
            pack_step(b, step, w, rc);
        else
            print_step(step, w, rc);
    }
    return 0;
}

static int measure(const struct arguments *a, const char *type)
{
    struct workload w;
    struct buffer b = {0};
    int rc = workload_open(&w, a->dir, &interrupted);
    if (rc < 0) {
        complain("bench: cannot create a directory in %s: %s; check its permissions", a->dir,
                 strerror(-rc));
        return EXIT_FAILED;
    }
    if (!a->json)
        printf("%-36s %12s %12s %12s\n", type, "", "p50 latency", "p99 latency");
    pack_map(&b, 4);
    pack_key_name(&b, "dir", a->dir);
    pack_key_text(&b, "type", type);
    pack_key_u64(&b, "seconds", a->seconds);
    pack_text(&b, "steps");
    pack_array(&b, workload_step_count);
    rc = run_steps(&w, a, &b);
    int left = workload_close(&w);
    if (left < 0)
        complain("bench: cannot remove %s: %s; remove it manually", w.dir, strerror(-left));
    if (rc == -EINTR)
        complain("bench: interrupted; %s",
                 left < 0 ? "see above" : "the temporary files were removed");
    if (rc == 0 && a->json)
        print_packed(stdout, &b, print_json);
    buffer_deinit(&b);
    return rc < 0 || left < 0 ? EXIT_FAILED : EXIT_FINE;
}

static int check_room(const char *dir)
{
    struct statvfs space;
    if (statvfs(dir, &space) < 0) {
        if (!mount_fault_report_at("bench", dir))
            complain("bench: %s: %s; name an existing directory", dir, strerror(errno));
        return -errno;
    }
    uint64_t free_bytes = (uint64_t)space.f_bavail * space.f_frsize;
    if (free_bytes < WORKLOAD_BYTES || (space.f_files > 0 && space.f_favail < FILES_NEEDED)) {
        complain("bench: %s has space for %" PRIu64 " MiB and %" PRIu64
                 " files, but %llu MiB and %d files are needed; free some space, or use another "
                 "directory",
                 dir, free_bytes / MIB, (uint64_t)space.f_favail,
                 (unsigned long long)(WORKLOAD_BYTES / MIB), FILES_NEEDED);
        return -ENOSPC;
    }
    return 0;
}

static int read_seconds(char *text, void *seconds)
{
    if (quantity_parse_seconds(text, 1, SECONDS_MAX, seconds))
        return 0;
    complain("bench: invalid --seconds %s; use a number from 1 to %d", text, SECONDS_MAX);
    return -EINVAL;
}

int command_bench(int argc, char **argv)
{
    struct arguments a = {.seconds = SECONDS_DEFAULT};
    char resolved[PATH_MAX], full[PATH_MAX];
    struct mountinfo mount = {.type = "?"};
    const struct argument options[] = {
        {"seconds", .read = read_seconds, .into = &a.seconds},
        {"json", .flag = &a.json},
        {"help", .print = usage},
    };
    arguments_read(argc, argv, options, EXIT_FAILED);
    if (argc - optind != 1) {
        complain("bench: expected one directory: paxfs bench DIR [--seconds S] [--json]");
        return EXIT_FAILED;
    }
    a.dir = given_path_anywhere(argv[optind], nullptr, full);
    if (locate_await_quorum(a.dir) < 0 || check_room(a.dir) < 0)
        return EXIT_FAILED;
    if (mountinfo_resolve(a.dir, resolved) == 0)
        (void)mountinfo_of(resolved, &mount);
    watch_signals();
    return measure(&a, mount.type);
}
