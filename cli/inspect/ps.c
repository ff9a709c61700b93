/* cli/inspect/ps.c: `paxfs ps`: which file operations wait on this host's mount, and
 * for whom.
 */
#include "cli/common/commands.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/text/arguments.h"
#include "cli/common/asking.h"
#include "cli/common/print.h"
#include "base/text/complain.h"
#include "cli/common/locate.h"
#include "cli/inspect/callers.h"
#include "cli/inspect/render_waits.h"
#include "cli/common/usage.h"

static const char usage[] =
    "usage: paxfs ps [--state DIR|MNT] [--json]\n"
    "List the blocked file operations on this host's mount, with the age and the cause of each "
    "wait.\n"
    "No quorum is needed.\n"
    "exit 0 on success, even if no operation is blocked; 1 if the daemon does not respond\n";

static void pack_wait(struct buffer *b, const msgpack_object *wait, const char *mount)
{
    char text[PATH_MAX], command[64];
    uint64_t pid = admin_get_u64(wait, "pid", 0), ino = admin_get_u64(wait, "inode", 0);
    callers_name(pid, command, sizeof command);
    pack_map(b, 9);
    pack_key_text(b, "operation", admin_get_text(wait, "operation", text, sizeof text, "-"));
    pack_key_u64(b, "inode", ino);
    if (admin_get_text(wait, "path", text, sizeof text, "")[0])
        pack_key_text(b, "path", text);
    else if (callers_find_path(pid, mount, ino, text))
        pack_key_name(b, "path", text);
    else
        pack_key_text(b, "path", NULL);
    pack_key_u64(b, "pid", pid);
    pack_key_name(b, "command", command);
    pack_key_u64(b, "age_ms", admin_get_u64(wait, "age_ms", 0));
    pack_key_text(b, "cause", admin_get_text(wait, "cause", text, sizeof text, "-"));
    pack_key_text(b, "waits_for", admin_get_text(wait, "waits_for", text, sizeof text, "-"));
    uint64_t slot = admin_get_u64(wait, "slot", 0);
    pack_text(b, "slot");
    if (slot)
        pack_u64(b, slot);
    else
        pack_nil(b);
}

static void pack_waits(struct buffer *b, const msgpack_object *answer)
{
    char mount[PATH_MAX];
    const msgpack_object_array *waits = admin_get_array(answer, "waits");
    admin_get_text(answer, "mount", mount, sizeof mount, "");
    pack_map(b, 3);
    if (mount[0])
        pack_key_name(b, "mount", mount);
    else
        pack_key_text(b, "mount", NULL);
    pack_key_u64(b, "count", admin_get_u64(answer, "count", 0));
    pack_text(b, "waits");
    pack_array(b, waits->size);
    for (uint32_t i = 0; i < waits->size; i++)
        pack_wait(b, &waits->ptr[i], mount);
}

int command_ps(int argc, char **argv)
{
    const char *state = NULL;
    bool json = false;
    char state_dir[PATH_MAX];
    struct admin_response response;
    struct buffer waits = {0};
    const struct argument options[] = {
        {"state", .text = &state}, {"json", .flag = &json}, {"help", 'h', .print = usage}};
    arguments_read(argc, argv, options, EXIT_FAILED);
    usage_end(argc, argv, EXIT_FAILED);
    if (locate_state_dir(state, state_dir) < 0 || asking_call(state_dir, "ps", NULL, &response) < 0)
        return EXIT_FAILED;
    pack_waits(&waits, &response.result);
    admin_response_deinit(&response);
    int rc = print_packed(stdout, &waits, json ? print_json : render_waits);
    if (rc < 0)
        complain("ps: out of memory; try again");
    return rc < 0 ? EXIT_FAILED : EXIT_FINE;
}
