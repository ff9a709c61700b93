#include "cli/snapshot/usage.h"

#include <stdlib.h>

#include "base/exit_codes.h"
#include "base/text/arguments.h"
#include "cli/common/locate.h"
#include "cli/common/usage.h"

const char snapshot_usage[] =
    "usage: paxfs snapshot create NAME                 create a snapshot of the whole filesystem\n"
    "       paxfs snapshot list [PATH]                 list the snapshots, or the versions of "
    "PATH\n"
    "       paxfs snapshot delete NAME... [--dry-run]  delete them, or show what that would free\n"
    "       paxfs snapshot restore NAME PATH [--to NEW] [--ignore-locks]\n"
    "                                                  copy PATH back; keep what it replaces\n"
    "       paxfs snapshot restore NAME PATH --in-place [--dry-run] [--no-undo] [--ignore-locks]\n"
    "                                                  create an undo snapshot, then change only\n"
    "                                                  what differs; mounts and quotas stay\n"
    "       paxfs snapshot restore --previous KEPT PATH [--ignore-locks]\n"
    "                                                  put back the version that a restore kept\n"
    "       paxfs snapshot abandon PATH                accept an incomplete restore as it is\n"
    "       paxfs snapshot diff NAME [LATER]           list the changes until LATER, or until now\n"
    "       paxfs snapshot schedule [RULE=COUNT...]    show or change the schedule\n"
    "       paxfs snapshot keep NAME                   exempt a snapshot from the schedule\n"
    "       paxfs snapshot access [root|group GROUP|all]\n"
    "                                                  show or change who may browse snapshots\n"
    "list: PATH need not exist any more.\n"
    "delete: if any NAME is unknown, nothing is deleted.\n"
    "restore: NEW must not exist. If the copy fails or is interrupted, nothing changes; with\n"
    "--in-place, run the command again. It refuses while another program has a lock at or below\n"
    "PATH, except with --ignore-locks.\n"
    "All forms work on any host except an arbiter. A light member refuses diff and\n"
    "restore --in-place.\n"
    "All but abandon accept --json. All accept --state DIR|MNT, except list with a PATH that\n"
    "includes the mount point.\n"
    "A snapshot is a read-only copy of all files, in MNT/.paxfs/snapshots/NAME on every host.\n"
    "RULE is hourly, daily, weekly or monthly. A rule creates one snapshot per period, and keeps\n"
    "its newest COUNT; 0 turns it off. Rules that are not named stay as they are.\n"
    "The word off turns all rules off. The word automatic sets those of a new cluster: 24 hourly\n"
    "and 7 daily snapshots, which are deleted early when their space is needed.\n";

void snapshot_read_options(int argc, char **argv, int least, int most, bool *is_dry_run,
                           struct snapshot_options *o)
{
    const char *state = NULL;
    o->as_json = false;
    const struct argument options[] = {{"dry-run", .flag = is_dry_run},
                                       {"state", .text = &state},
                                       {"json", .flag = &o->as_json},
                                       {"help", 'h', .print = snapshot_usage}};
    arguments_read(argc, argv, is_dry_run ? options : options + 1, EXIT_FAILED);
    if (argc - optind < least || argc - optind > most)
        usage_refuse(snapshot_usage, EXIT_FAILED);
    if (locate_state_dir(state, o->state_dir) < 0)
        exit(EXIT_FAILED);
}
