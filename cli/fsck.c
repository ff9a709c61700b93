/* cli/fsck.c: `paxfs fsck`: is what a stopped host has on its disk as it was written?
 */
#include "cli/common/commands.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/escape.h"
#include "fs/store/lmdb/format.h"
#include "fs/store/maintenance/fsck.h"
#include "cli/common/progress.h"
#include "cli/common/usage.h"
#include "base/text/complain.h"
#include "mount-helper/holder/holder_lock.h"
#include "base/text/advice.h"
#include "state/config.h"
#include "state/wal/fsck.h"

static const char usage[] =
    "usage: paxfs fsck [--snapshots] STATE_DIR\n"
    "Check the state directory of a stopped daemon without modifying it: the node identity, each "
    "log\n"
    "batch, each record and all file data as of the last checkpoint, and their mutual "
    "consistency.\n"
    "This includes the data and the space of snapshots.\n"
    "  --snapshots  also check the directory tree of each snapshot, which takes one walk for each\n"
    "exit 0 no problems found, 1 problems found, 2 the check could not run\n";

static void print_sentence(void *context, const char *sentence)
{
    (void)context;
    progress_erase();
    printf("%s\n", ESCAPED(sentence));
}

static void show_progress(void *context, uint64_t bytes, uint64_t total)
{
    (void)context;
    progress_update("fsck", bytes, total);
}

static int check_parts(const char *dir, bool checks_snapshots)
{
    struct store_fsck f = {
        .say = print_sentence, .progress = show_progress, .checks_snapshots = checks_snapshots};
    char error[1024];
    uint64_t problems = 0;
    int rc = node_fsck_log(dir, error, sizeof error);
    if (rc) {
        printf("problem in the log: %s\n", ESCAPED(error));
        problems++;
    }
    if (config_is_arbiter(dir)) {
        printf("%s: an arbiter's log; %" PRIu64 " problems\n", ESCAPED(dir), problems);
        return problems ? FSCK_WRONG : FSCK_WELL;
    }
    char note[4096];
    snprintf(note, sizeof note, "%s/quarantine", dir);
    if (access(note, F_OK) == 0) {
        printf("this host is in quarantine: its replica was corrupt and has not been replaced yet; "
               "start the daemon to fetch a new copy\n");
        return FSCK_WRONG;
    }
    rc = store_fsck(dir, &f);
    progress_erase();
    if (rc) {
        complain("fsck: cannot read the store: %s",
                 rc == -EMEDIUMTYPE ? format_problem() : strerror(-rc));
        return FSCK_UNCHECKED;
    }
    problems += f.problems;
    if (f.problems > FSCK_SAID_MAX)
        printf("... and %" PRIu64 " more\n", f.problems - FSCK_SAID_MAX);
    printf("%s: slot %" PRIu64 ", %" PRIu64 " inodes, %" PRIu64 " records, %" PRIu64
           " bytes; %" PRIu64 " problems\n",
           ESCAPED(dir), f.slot, f.inodes, f.records, f.bytes, problems);
    if (checks_snapshots && f.snapshots)
        printf("checked the directory tree of %" PRIu64 " snapshot%s\n", f.snapshots,
               f.snapshots == 1 ? "" : "s");
    if (problems)
        printf("If other hosts are healthy, the daemon repairs this replica from them when it "
               "detects the corruption. Otherwise, restore a backup.\n");
    return problems ? FSCK_WRONG : FSCK_WELL;
}

int command_fsck(int argc, char **argv)
{
    struct config config;
    char error[1024];
    if (argc == 2 && (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0)) {
        fputs(usage, stdout);
        return FSCK_WELL;
    }
    bool is_first = argc == 3 && strcmp(argv[1], "--snapshots") == 0;
    bool checks_snapshots = is_first || (argc == 3 && strcmp(argv[2], "--snapshots") == 0);
    argv += is_first;
    if (argc != 2 + checks_snapshots || argv[1][0] == '-')
        usage_refuse(usage, FSCK_UNCHECKED);
    advice_set_state(argv[1]);
    int rc = config_load_any_copy(argv[1], &config, error, sizeof error);
    if (rc < 0) {
        complain("fsck: %s: %s", argv[1], error);
        return rc == -EBADMSG ? FSCK_WRONG : FSCK_UNCHECKED;
    }
    int lock = holder_lock_stays(argv[1]) ? -EWOULDBLOCK : config_lock(argv[1]);
    if (lock < 0) {
        complain("fsck: %s: %s", argv[1],
                 lock == -EWOULDBLOCK
                     ? FORMATTED("a daemon is running on it; stop it first: %s", COMMAND("stop"))
                     : strerror(-lock));
        return FSCK_UNCHECKED;
    }
    int code = check_parts(argv[1], checks_snapshots);
    close(lock);
    return code;
}
