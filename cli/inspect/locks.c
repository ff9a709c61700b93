/* cli/inspect/locks.c: `paxfs locks`: who holds what, who waits for it. */
#include "cli/common/commands.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/text/arguments.h"
#include "cli/common/asking.h"
#include "base/text/complain.h"
#include "cli/common/locate.h"
#include "cli/common/usage.h"
#include "cli/inspect/lock_owners.h"
#include "cli/path/given_path.h"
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

static int read_file(char *text, void *into)
{
    const char **file = into;
    if (*file) {
        complain("locks: --break was given twice; run the command once for each file");
        return -EINVAL;
    }
    *file = text;
    return 0;
}

/* Whether the inode number @ino, written as @text, is also the name of another file. */
static bool is_ambiguous(const char *text, uint64_t ino)
{
    struct mountinfo mount;
    struct stat status;
    if (!locate_current(&mount))
        return false;
    if (locate_await_quorum(text) < 0)
        return true;
    if (stat(text, &status) < 0 || status.st_ino == ino)
        return false;
    complain("locks: %s is both an inode number and the name of a file; write ./%s for the file, or "
             "run the command in another directory",
             text, text);
    return true;
}

int command_locks(int argc, char **argv)
{
    const char *state = NULL, *file = NULL;
    bool json = false;
    char state_dir[PATH_MAX], full[PATH_MAX];
    uint64_t ino;
    const struct argument options[] = {
        {"state", .text = &state},
        {"json", .flag = &json},
        {"break", .read = read_file, .into = &file},
        {"help", 'h', .print = usage},
    };
    arguments_read(argc, argv, options, EXIT_FAILED);
    usage_end(argc, argv, EXIT_FAILED);
    file = given_path(file, state, full);
    int is_path = locate_named("locks", file, state, true, state_dir, &ino);
    if (is_path < 0 || (file && !is_path && is_ambiguous(file, ino)))
        return EXIT_FAILED;
    if (file)
        return break_locks(state_dir, ino);
    if (!asking_catch_up(state_dir) && !json)
        complain("warning: this host has no quorum or is behind, so the list may be out of date; "
                 "run the command on another host");
    return print_report("locks",
                        asking_print(state_dir, "locks", NULL, json ? print_json : render_locks));
}
