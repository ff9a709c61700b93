#include "cli/snapshot/snapshot.h"

#include <stdio.h>
#include <string.h>

#include "base/limits.h"
#include "base/text/arguments.h"
#include "base/text/complain.h"
#include "cli/common/commands.h"
#include "cli/common/usage.h"
#include "cli/snapshot/usage.h"

int command_snapshot(int argc, char **argv)
{
    static const struct {
        const char *name;
        int (*run)(int argc, char **argv);
    } subcommands[] = {
        {"create", snapshot_create},   {"list", snapshot_list},
        {"remove", snapshot_delete},   {"schedule", snapshot_schedule},
        {"keep", snapshot_keep},       {"access", snapshot_access},
        {"diff", snapshot_diff},       {"restore", snapshot_restore},
        {"abandon", snapshot_abandon},
    };
    if (argc < 2)
        usage_refuse(snapshot_usage, EXIT_FAILED);
    if (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0) {
        fputs(snapshot_usage, stdout);
        return EXIT_FINE;
    }
    for (size_t i = 0; i < ARRAY_COUNT(subcommands); i++)
        if (strcmp(arguments_verb(argv[1]), subcommands[i].name) == 0)
            return subcommands[i].run(argc - 1, argv + 1);
    complain("snapshot: unknown subcommand '%s'; see paxfs snapshot --help", argv[1]);
    return EXIT_FAILED;
}
