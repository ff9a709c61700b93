/* cli/ahead.c: `paxfs ahead`: show or change the write-behind setting, and
 * acknowledge lost changes. */
#include "cli/common/commands.h"

#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "base/text/arguments.h"
#include "cli/common/asking.h"
#include "cli/common/changed.h"
#include "cli/common/locate.h"
#include "cli/common/usage.h"
#include "mount-helper/daemon.h"
#include "rpc/render/render.h"

static const char usage[] =
    "usage: paxfs ahead [--state DIR|MNT] [--json]               show the write-behind setting\n"
    "       paxfs ahead on|off [--state DIR|MNT] [--json]        change it for all hosts\n"
    "       paxfs ahead acknowledge [--state DIR|MNT] [--json]   clear the reported losses\n"
    "on: enable write-behind. In a directory or file that only one host uses, a call returns once "
    "a\n"
    "majority of the voters has the change in memory. The change is never lost while only a\n"
    "minority of the voters crashes, loses power, hangs or is cut off. After fsync it also\n"
    "survives a power cut of all hosts. With the mount options relaxed and buffered, some writes\n"
    "return earlier, and can be lost with their host.\n"
    "off: every change is on the disks of a majority before its call returns, which is slower.\n"
    "The mount option sync has the same effect for one host.\n"
    "acknowledge: if simultaneous faults have lost changes, every host reports changes_lost until\n"
    "this command is run on any host except an arbiter. It recovers no data, and does not resume\n"
    "a stopped mount. It also ends write_refused, on this host only.\n";

static int change(const char *state_dir, const char *value, print_value *print)
{
    struct admin_response response;
    struct buffer params = {0};
    asking_catch_up(state_dir);
    if (asking_call(state_dir, "ahead", NULL, &response) < 0)
        return EXIT_FAILED;
    const char *previous = admin_get_bool(&response.result, "on", false) ? "on" : "off";
    admin_response_deinit(&response);
    pack_map(&params, 1);
    pack_key_text(&params, "set", value);
    int rc = asking_call(state_dir, "ahead", &params, &response);
    buffer_deinit(&params);
    if (rc < 0)
        return EXIT_FAILED;
    print_setting(print, &response.result,
                  changed_or(changed_verdict(&response), strcmp(previous, value) != 0));
    admin_response_deinit(&response);
    return EXIT_FINE;
}

static void mention_relaxed(const char *state_dir)
{
    struct admin_response status;
    if (daemon_status(state_dir, &status) < 0)
        return;
    const msgpack_object *ahead = admin_get(&status.result, "ahead");
    char why_not[32];
    admin_get_text(ahead, "why_not", why_not, sizeof why_not, "");
    const msgpack_object *mount = admin_get(&status.result, "mount");
    bool has_option =
        admin_get_bool(mount, "relaxed", false) || admin_get_bool(mount, "buffered", false);
    bool has_effect = has_option && admin_get_bool(ahead, "on", false) && why_not[0] == '\0';
    if (has_effect || admin_get_u64(ahead, "early_unconfirmed", 0) > 0)
        puts("But with the option relaxed or buffered, a crash of this host can lose its last "
             "unsynced writes.");
    admin_response_deinit(&status);
}

int command_ahead(int argc, char **argv)
{
    const char *given = NULL;
    bool as_json = false;
    char state_dir[PATH_MAX];
    const struct argument options[] = {
        {"state", .text = &given}, {"json", .flag = &as_json}, {"help", 'h', .print = usage}};
    arguments_read(argc, argv, options, EXIT_FAILED);
    const char *set = optind < argc ? argv[optind++] : NULL;
    bool acknowledges = set && strcmp(set, "acknowledge") == 0;
    if (optind < argc || (set && !acknowledges && !arguments_switch(set)))
        usage_refuse(usage, EXIT_FAILED);
    if (locate_state_dir(given, state_dir) < 0)
        return EXIT_FAILED;
    if (acknowledges) {
        asking_catch_up(state_dir);
        return asking_print(state_dir, "ahead_acknowledge", NULL,
                            as_json ? print_json : render_acknowledged);
    }
    print_value *print = as_json ? print_json : render_ahead;
    if (set)
        return change(state_dir, arguments_switch(set), print);
    asking_catch_up_or_warn(state_dir);
    int code = asking_print(state_dir, "ahead", NULL, print);
    if (code == 0 && !as_json)
        mention_relaxed(state_dir);
    return print_report("ahead", code);
}
