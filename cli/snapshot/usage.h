/* cli/snapshot/usage.h: the help text and the common options of `paxfs snapshot`. */
#ifndef CLI_SNAPSHOT_USAGE_H
#define CLI_SNAPSHOT_USAGE_H

#include <limits.h>

extern const char snapshot_usage[];

struct snapshot_options {
    char state_dir[PATH_MAX];
    bool as_json;
};

/* Reads --state and --json, and --dry-run unless @is_dry_run is NULL. Then `optind` is the first
 * operand. Ends the program unless there are @least to @most operands and a state directory. */
void snapshot_read_options(int argc, char **argv, int least, int most, bool *is_dry_run,
                           struct snapshot_options *o);

#endif
