#include "cli/common/usage.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/text/arguments.h"
#include "cli/common/commands.h"
#include "base/text/complain.h"

void usage_read_state(int argc, char **argv, const char *usage, const char **state)
{
    const struct argument options[] = {{"state", .text = state}, {"help", 'h', .print = usage}};
    arguments_read(argc, argv, options, EXIT_FAILED);
}

void usage_refuse(const char *usage, int wrong)
{
    fputs(usage, stderr);
    exit(wrong);
}

void usage_end(int argc, char **argv, int wrong)
{
    if (optind >= argc)
        return;
    complain("%s: unexpected argument '%s'; see paxfs %s --help", argv[0], argv[optind], argv[0]);
    exit(wrong);
}

void usage_take_state(int argc, char **argv, const char **state, int wrong)
{
    if (optind + 1 == argc && !*state)
        *state = argv[optind++];
    usage_end(argc, argv, wrong);
}
