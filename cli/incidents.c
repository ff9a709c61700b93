/* cli/incidents.c: `paxfs incidents acknowledge` (node/host/incidents.h). */
#include "cli/common/commands.h"

#include <inttypes.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "base/text/arguments.h"
#include "cli/common/asking.h"
#include "cli/common/locate.h"
#include "cli/common/usage.h"
#include "rpc/render/render.h"

static const char usage[] =
    "usage: paxfs incidents acknowledge [--state DIR|MNT]\n"
    "Clear this host's repairs, quarantines, lost logs and unplanned exits from the status of all\n"
    "hosts, and list the incidents of the other hosts. No quorum is needed.\n";

static void print_count(FILE *out, const msgpack_object *result)
{
    fprintf(out, "acknowledged incidents of this host: %" PRIu64 "\n",
            admin_get_u64(result, "count", 0));
}

int command_incidents(int argc, char **argv)
{
    const char *given = NULL;
    char state_dir[PATH_MAX];
    const struct argument options[] = {{"state", .text = &given}, {"help", 'h', .print = usage}};
    arguments_read(argc, argv, options, EXIT_FAILED);
    if (optind != argc - 1 || strcmp(argv[optind], "acknowledge") != 0)
        usage_refuse(usage, EXIT_FAILED);
    if (locate_state_dir(given, state_dir) < 0 ||
        asking_print(state_dir, "incidents_acknowledge", NULL, print_count) != EXIT_FINE)
        return EXIT_FAILED;
    return asking_print(state_dir, "status", NULL, render_incidents);
}
