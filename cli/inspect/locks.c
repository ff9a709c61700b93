/* cli/inspect/locks.c: `paxfs locks`: who holds what, who waits for it. */
#include "cli/common/commands.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>

#include "base/text/arguments.h"
#include "cli/common/asking.h"
#include "base/text/complain.h"
#include "cli/common/locate.h"
#include "cli/common/usage.h"
#include "cli/inspect/lock_owners.h"
#include "rpc/render/render.h"

static const char usage[] =
    "usage: paxfs locks [--json]           list the held and awaited locks of all hosts\n"
    "       paxfs locks --break FILE       revoke all locks on a file (path or inode number); the\n"
    "                                      owners can no longer write through the locked "
    "descriptors\n"
    "Both forms accept --state DIR|MNT and work on any host except an arbiter.\n";

static int break_locks(const char *state_dir, uint64_t ino)
{
    struct admin_response response;
    struct buffer params = {0};
    lock_owners_await(state_dir, ino);
    pack_map(&params, 1);
    pack_key_u64(&params, "inode", ino);
    int rc = asking_call(state_dir, "lock_break", &params, &response);
    buffer_deinit(&params);
    if (rc < 0)
        return EXIT_FAILED;
    uint64_t broken = admin_get_u64(&response.result, "broken", 0);
    printf("%" PRIu64 " %s of inode %" PRIu64 " %s broken\n", broken,
           broken == 1 ? "lock" : "locks", ino, broken == 1 ? "was" : "were");
    admin_response_deinit(&response);
    return EXIT_FINE;
}

int command_locks(int argc, char **argv)
{
    const char *state = NULL, *file = NULL;
    bool json = false;
    char state_dir[PATH_MAX];
    uint64_t ino;
    const struct argument options[] = {
        {"state", .text = &state},
        {"json", .flag = &json},
        {"break", .text = &file},
        {"help", 'h', .print = usage},
    };
    arguments_read(argc, argv, options, EXIT_FAILED);
    usage_end(argc, argv, EXIT_FAILED);
    if (locate_named("locks", file, state, true, state_dir, &ino) < 0)
        return EXIT_FAILED;
    if (file)
        return break_locks(state_dir, ino);
    if (!asking_catch_up(state_dir) && !json)
        complain("warning: this host has no quorum or is behind, so the list may be out of date; "
                 "run the command on another host");
    return asking_print(state_dir, "locks", NULL, json ? print_json : render_locks);
}
