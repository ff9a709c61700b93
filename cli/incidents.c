/* cli/incidents.c: `paxfs incidents acknowledge` (node/host/incidents.h). */
#include "cli/common/commands.h"

#include <inttypes.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "base/text/advice.h"
#include "base/text/arguments.h"
#include "base/text/complain.h"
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

static bool operands_fit(int count, char **operands)
{
    if (count == 0)
        complain("incidents: expected the subcommand acknowledge; to list the incidents, run %s",
                 COMMAND("status"));
    else if (strcmp(operands[0], "acknowledge") != 0)
        complain("incidents: unknown subcommand '%s'; write acknowledge to clear the incidents, or "
                 "list them with %s",
                 operands[0], COMMAND("status"));
    else if (count > 1)
        complain("incidents acknowledge: unexpected argument '%s'; each host clears only its own "
                 "incidents, so run the command on the affected host, without a name",
                 operands[1]);
    else
        return true;
    return false;
}

int command_incidents(int argc, char **argv)
{
    const char *given = NULL;
    char state_dir[PATH_MAX];
    const struct argument options[] = {{"state", .text = &given}, {"help", 'h', .print = usage}};
    arguments_read(argc, argv, options, EXIT_FAILED);
    if (!operands_fit(argc - optind, argv + optind))
        usage_refuse(usage, EXIT_FAILED);
    if (locate_state_dir(given, state_dir) < 0 ||
        asking_print(state_dir, "incidents_acknowledge", NULL, print_count) != EXIT_FINE)
        return EXIT_FAILED;
    return asking_print(state_dir, "status", NULL, render_incidents);
}
