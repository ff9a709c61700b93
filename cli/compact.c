/* cli/compact.c: `paxfs compact`: this host's store gives back to the disk what is
 * free in it. */
#include <inttypes.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

#include "base/text/arguments.h"
#include "base/limits.h"
#include "cli/common/asking.h"
#include "cli/common/commands.h"
#include "cli/common/progress.h"
#include "base/text/complain.h"
#include "cli/common/locate.h"
#include "cli/common/usage.h"

#define STATUS_MS 5000
#define POLL_US   50000

static const char usage[] =
    "usage: paxfs compact [--state DIR|MNT]\n"
    "Shrink this host's store and return its free space to the disk. The mount stays in use.\n"
    "Run it on one host at a time.\n";

static void print_done(FILE *out, const msgpack_object *result)
{
    uint64_t before = admin_get_u64(result, "bytes_before", 0);
    uint64_t after = admin_get_u64(result, "bytes_after", 0);
    uint64_t ms = admin_get_u64(result, "ms", 0);
    uint64_t quiet_us = admin_get_u64(result, "quiet_us", 0);
    fprintf(out,
            "the store was %" PRIu64 " MiB and is now %" PRIu64 " MiB; compaction took %" PRIu64
            ".%" PRIu64 " s and blocked changes for %" PRIu64 " ms\n",
            before / MIB, after / MIB, ms / 1000, ms % 1000 / 100, quiet_us / 1000);
}

/* Shows the progress while the main thread waits for the daemon's reply. */
struct watcher {
    const char *state_dir;
    atomic_bool is_done;
};

static void *watch(void *argument)
{
    struct watcher *w = argument;
    struct admin_response response;
    while (!atomic_load(&w->is_done) &&
           admin_call(w->state_dir, "status", NULL, -1, STATUS_MS, &response) == 0) {
        const msgpack_object *compaction = admin_get(&response.result, "compaction");
        if (compaction && compaction->type == MSGPACK_OBJECT_MAP)
            progress_update_from("compact", compaction);
        admin_response_deinit(&response);
        usleep(POLL_US);
    }
    return NULL;
}

static int compact(const char *state_dir)
{
    struct watcher w = {.state_dir = state_dir};
    struct admin_response response;
    pthread_t thread;
    bool watches = progress_is_shown() && pthread_create(&thread, NULL, watch, &w) == 0;
    int rc = asking_call_unlimited(state_dir, "compact", NULL, -1, &response);
    atomic_store(&w.is_done, true);
    if (watches)
        pthread_join(thread, NULL);
    progress_erase();
    if (rc < 0)
        return EXIT_FAILED;
    print_done(stdout, &response.result);
    admin_response_deinit(&response);
    return EXIT_FINE;
}

int command_compact(int argc, char **argv)
{
    const char *given = NULL;
    char state_dir[PATH_MAX];
    usage_read_state(argc, argv, usage, &given);
    if (optind < argc) {
        complain("compact: unexpected argument: %s", argv[optind]);
        return EXIT_FAILED;
    }
    if (locate_state_dir(given, state_dir) < 0)
        return EXIT_FAILED;
    return compact(state_dir);
}
