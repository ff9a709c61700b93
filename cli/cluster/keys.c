/* cli/cluster/keys.c: `paxfs keys`: new keys for the hosts. */
#include "cli/common/commands.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/text/arguments.h"
#include "cli/common/asking.h"
#include "base/text/complain.h"
#include "cli/common/locate.h"
#include "cli/common/usage.h"
#include "base/text/advice.h"

static const char usage[] =
    "usage: paxfs keys rotate [--state DIR|MNT]\n"
    "Give every member a new key, without interrupting service. Run it if a copy of a member's\n"
    "disk may have leaked. It succeeds when all previous keys are revoked, which needs every\n"
    "member. If a member is down, the command fails; run it again when that member has returned\n"
    "or has been removed. Below feature level 17, all hosts share one key, so also run it after\n"
    "removing an untrusted host.\n";

static int report(const char *state_dir, const msgpack_object *result)
{
    char missing[1024];
    uint64_t number = admin_get_u64(result, "number", 0);
    admin_get_text(result, "missing", missing, sizeof missing, "");
    bool is_per_host = admin_get_bool(result, "per_host", false);
    if (missing[0]) {
        complain("keys rotate: %s, because the change has not finished on %s. A majority is not enough: run this "
                 "command again when all members are up, and their disks work. %s",
                 is_per_host ? "previous keys stay valid"
                             : FORMATTED("key %" PRIu64 " is in use, but the previous key stays valid", number),
                 missing,
                 asking_lacks_quorum(state_dir)
                     ? FORMATTED("This host also has no quorum; see %s", COMMAND("status"))
                     : FORMATTED("If a host will not return, first run: %s",
                                 COMMAND("member remove NAME")));
        return EXIT_FAILED;
    }
    if (is_per_host)
        printf("every member has a new key, number %" PRIu64, number);
    else
        printf("key %" PRIu64 " is in use, and all members have it", number);
    printf("; all previous keys are revoked\n");
    return EXIT_FINE;
}

int command_keys(int argc, char **argv)
{
    const char *state = NULL;
    char state_dir[PATH_MAX];
    struct admin_response response;
    usage_read_state(argc, argv, usage, &state);
    if (optind + 1 != argc || strcmp(argv[optind], "rotate") != 0)
        usage_refuse(usage, EXIT_FAILED);
    if (locate_state_dir(state, state_dir) < 0 ||
        asking_call(state_dir, "keys_rotate", NULL, &response) < 0)
        return EXIT_FAILED;
    int code = report(state_dir, &response.result);
    admin_response_deinit(&response);
    return code;
}
