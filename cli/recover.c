/* cli/recover.c: `paxfs recover`: after the loss of a majority, one host's state
 * directory becomes a new cluster. */
#include "cli/common/commands.h"

#include <errno.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>

#include "base/text/arguments.h"
#include "base/escape.h"
#include "cli/common/print.h"
#include "cli/common/usage.h"
#include "base/text/complain.h"
#include "base/linux/mountinfo.h"
#include "cli/offline/recover.h"
#include "base/text/advice.h"

static const char usage[] =
    "usage: paxfs recover --state DIR                        inspect DIR without recovering it\n"
    "       paxfs recover --force-new-cluster --state DIR    turn DIR into a new single-host "
    "cluster\n"
    "Use this only if a majority of the voters is permanently lost: changes that were decided "
    "without\n"
    "this host are lost. paxfs status on the surviving hosts compares them. Stop all daemons,\n"
    "and inspect each state directory. Choose the one whose decided slots reach the last change of\n"
    "all others; if there is none, the highest ballot and, among equal ballots, the highest slot.\n"
    "Then add the other hosts again with paxfs member add and paxfs join.\n";

int command_recover(int argc, char **argv)
{
    const char *given = NULL;
    bool is_forced = false;
    char state[PATH_MAX], error[1024], text[RECOVER_TEXT_SIZE];
    struct recovery r;
    const struct argument options[] = {
        {"state", .text = &given},
        {"force-new-cluster", .flag = &is_forced},
        {"help", 'h', .print = usage},
    };
    arguments_read(argc, argv, options, EXIT_FAILED);
    if (!given || optind < argc)
        usage_refuse(usage, EXIT_FAILED);
    if (mountinfo_resolve(given, state) < 0)
        snprintf(state, sizeof state, "%s", given);
    advice_set_state(state);
    int rc = is_forced ? recover_force(state, &r, error, sizeof error)
                       : recover_look(state, &r, error, sizeof error);
    if (rc < 0) {
        complain("recover: %s", error);
        return EXIT_FAILED;
    }
    recover_text(&r, text);
    fputs(text, stdout);
    if (is_forced)
        printf("        this report is saved in %s/RECOVERED-%s\n"
               "        to continue, run %s\n",
               ESCAPED(state), r.date,
               ESCAPED(FORMATTED("%s, and for each new host %s", COMMAND("start"),
                                 COMMAND("member add NAME"))));
    else
        printf("nothing was changed. If a majority of the voters is permanently lost, and no other "
               "directory has newer data\n"
               "(see --help), run: paxfs recover "
               "--force-new-cluster --state %s\n",
               ESCAPED(SHELL_WORD(state)));
    return is_forced ? EXIT_FINE : print_report("recover", EXIT_FINE);
}
