/* cli/inspect/trace.c: `paxfs trace`: who proposed a slot, voted for it, decided and
 * applied it, and when, on each host. */
#include "cli/common/commands.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/xattr.h>

#include "base/text/arguments.h"
#include "cli/common/asking.h"
#include "base/text/complain.h"
#include "cli/common/locate.h"
#include "cli/inspect/render_trace.h"
#include "cli/path/given_path.h"
#include "mount-helper/daemon.h"

static const char usage[] =
    "usage: paxfs trace SLOT                   show when a log slot was proposed, accepted, "
    "decided\n"
    "                                          and applied on each host\n"
    "       paxfs trace FILE                   trace the file's last change (write ./12 for a "
    "file\n"
    "                                          whose name is a number)\n"
    "       paxfs trace --last                 trace the last slot that this host applied\n"
    "All forms accept --json and --state DIR|MNT, and work on any host except an arbiter.\n"
    "Each daemon keeps the times of its last 4096 slots. The offsets of the clocks are estimated\n"
    "from the messages, and the output shows their uncertainty.\n";

/* Until the last change of a file has its slot: it may still be in the write-behind buffer. */
static void await_slot(const char *path)
{
    (void)lgetxattr(path, "paxfs.slot", NULL, 0);
}

static bool is_in_future(const char *state_dir, uint64_t slot)
{
    struct admin_response status;
    if (!asking_catch_up(state_dir) || daemon_status(state_dir, &status) < 0)
        return false; /* the slot may be waiting for a quorum */
    uint64_t last = admin_get_u64(&status.result, "slot_applied", UINT64_MAX);
    admin_response_deinit(&status);
    if (slot > last)
        complain("trace: slot %" PRIu64 " does not exist yet; the last slot is %" PRIu64, slot,
                 last);
    return slot > last;
}

int command_trace(int argc, char **argv)
{
    const char *state = NULL;
    bool json = false, last = false;
    char state_dir[PATH_MAX], full[PATH_MAX];
    uint64_t number;
    struct buffer params = {0};
    const struct argument options[] = {
        {"state", .text = &state},
        {"json", .flag = &json},
        {"last", .flag = &last},
        {"help", 'h', .print = usage},
    };
    arguments_read(argc, argv, options, EXIT_FAILED);
    const char *what = argv[optind];
    if (argc - optind > 1 || last == (what != NULL)) {
        complain("trace: give one slot or file, or --last; see paxfs trace --help");
        return EXIT_FAILED;
    }
    what = given_path(what, state, full);
    int is_file = locate_named("trace", what, state, false, state_dir, &number);
    if (is_file < 0)
        return EXIT_FAILED;
    if (is_file)
        await_slot(what);
    pack_map(&params, number ? 1 : 0);
    if (number)
        pack_key_u64(&params, is_file ? "inode" : "slot", number);
    struct admin_response response;
    int rc = asking_call(state_dir, "trace", &params, &response);
    buffer_deinit(&params);
    if (rc < 0)
        return EXIT_FAILED;
    bool exists = is_file || admin_get_bool(&response.result, "known", false) ||
                  !is_in_future(state_dir, number);
    if (exists)
        (json ? print_json : render_trace)(stdout, &response.result);
    admin_response_deinit(&response);
    return exists ? EXIT_FINE : EXIT_FAILED;
}
