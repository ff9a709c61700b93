/* cli/cluster/upgrade.c: `paxfs upgrade`: show the version of each host, or finish an
 * upgrade. */
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/level.h"
#include "base/text/advice.h"
#include "base/text/complain.h"
#include "cli/common/asking.h"
#include "cli/common/commands.h"
#include "cli/common/locate.h"
#include "cli/common/old_cluster.h"
#include "cli/common/usage.h"
#include "rpc/admin.h"
#include "rpc/render/render.h"

static const char usage[] =
    "usage: paxfs upgrade [--state DIR|MNT]          show the version that each host runs\n"
    "       paxfs upgrade finish [--state DIR|MNT]   raise the feature level now\n"
    "When all hosts run the new version, the feature level rises automatically within a minute;\n"
    "finish skips that delay. After it has risen, no host can be downgraded.\n";

/* A daemon of the previous version finds nothing to raise, and reports success. */
static int finish(const char *state_dir)
{
    struct admin_response response;
    if (asking_call(state_dir, "upgrade_finish", nullptr, &response) < 0)
        return EXIT_FAILED;
    uint64_t level = admin_get_u64(&response.result, "level", 0);
    admin_response_deinit(&response);
    if (level < LEVEL_FLOOR) {
        complain("upgrade finish: %s", old_cluster_advise((char[ADVICE_SIZE]){}));
        return EXIT_FAILED;
    }
    if (level < level_known()) {
        complain("upgrade finish: the cluster remains at feature level %" PRIu64
                 ", because this host's daemon is older than the installed " PAXFS_VERSION
                 "; run %s on each host, then repeat the command",
                 level, COMMAND("restart"));
        return EXIT_FAILED;
    }
    printf("the cluster is at feature level %" PRIu64 ": the upgrade is finished\n", level);
    return EXIT_FINE;
}

static void print_versions(FILE *out, const msgpack_object *status)
{
    char running[64];
    uint64_t level = admin_get_u64(admin_get(status, "membership"), "level", 0);
    admin_get_text(admin_get(status, "node"), "version", running, sizeof running, PAXFS_VERSION);
    render_versions(out, status);
    if (old_cluster_is_running(status)) {
        advice_print(out, "%s", old_cluster_advise((char[ADVICE_SIZE]){}));
        return;
    }
    if (strcmp(running, PAXFS_VERSION) != 0)
        advice_print(out,
                     "this host has " PAXFS_VERSION " installed, but its daemon still runs version "
                     "%s; run %s",
                     running, COMMAND("restart"));
    if (level < LEVEL_FLOOR) { /* the status explains why the host has not reached the floor */
        render_reasons(out, status);
        return;
    }
    if (level >= level_known())
        return;
    advice_set_arbiter(admin_get_bool(admin_get(status, "node"), "arbiter", false));
    advice_print(
        out,
        "when all hosts are up and run " PAXFS_VERSION
        ", the feature level rises to %u within a minute; to raise it immediately, run: %s",
        level_known(), STORE_COMMAND("upgrade finish"));
    fputs("until then, a host can be downgraded to the previous version\n", out);
}

int command_upgrade(int argc, char **argv)
{
    const char *given = NULL;
    char state_dir[PATH_MAX];
    usage_read_state(argc, argv, usage, &given);
    bool finishes = optind < argc && strcmp(argv[optind], "finish") == 0;
    if (argc - optind > finishes) {
        complain("upgrade: unexpected argument: %s", argv[optind + finishes]);
        return EXIT_FAILED;
    }
    if (locate_state_dir(given, state_dir) < 0)
        return EXIT_FAILED;
    if (finishes)
        return finish(state_dir);
    return print_report("upgrade", asking_print(state_dir, "status", NULL, print_versions));
}
