/* cli/cluster/fence.c: `paxfs fence` and `paxfs unfence`. */
#include "cli/common/commands.h"

#include <limits.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/text/advice.h"
#include "base/text/arguments.h"
#include "cli/common/asking.h"
#include "cli/common/host_name.h"
#include "cli/common/locate.h"
#include "cli/common/usage.h"

static const char fence_usage[] =
    "usage: paxfs fence HOST [--state DIR|MNT] [--json]     stop all changes by a host\n"
    "       paxfs fence --list [--state DIR|MNT] [--json]   list the fenced hosts and services\n"
    "When the command has succeeded, the locks of HOST are free, and no further change from HOST\n"
    "takes effect. Its mount fails every call with EIO. HOST need not be reachable, and it "
    "remains\n"
    "a voter. The command needs a quorum. paxfs unfence ends the fence. A fenced host refuses\n"
    "most other commands that change the cluster; see docs/FAILOVER.md for the exceptions, such\n"
    "as paxfs leader transfer. --list prints the services to standard error.\n";

static const char unfence_usage[] =
    "usage: paxfs unfence HOST [--state DIR|MNT] [--json]\n"
    "End the fence of paxfs fence. A mount from before the fence continues to fail, so that the\n"
    "programs that were using it cannot resume. Stop them, then unmount and mount on HOST.\n";

static void print_change(FILE *out, const msgpack_object *result)
{
    char name[MEMBER_NAME_MAX + 1];
    bool is_changed = admin_get_bool(result, "changed", false);
    admin_get_text(result, "name", name, sizeof name, "");
    if (admin_get_bool(result, "fenced", false))
        advice_print(out, "%s is %s: none of its changes take effect until %s", name,
                     is_changed ? "fenced" : "already fenced", COMMAND("unfence %s", name));
    else if (is_changed)
        fprintf(
            out,
            "%s is no longer fenced; stop its old services, then unmount and mount there again\n",
            name);
    else
        fprintf(out, "%s is not fenced\n", name);
}

/* Scripts take the standard output for a list of hosts, so the services go to standard error. */
static void print_list(FILE *out, const msgpack_object *result)
{
    char name[MEMBER_NAME_MAX + 1];
    const msgpack_object_array *members = admin_get_array(result, "members");
    for (uint32_t i = 0; i < members->size; i++) {
        const msgpack_object_array *units = admin_get_array(&members->ptr[i], "services");
        admin_get_text(&members->ptr[i], "name", name, sizeof name, "");
        if (admin_get_bool(&members->ptr[i], "fenced", false))
            fprintf(out, "%s\n", name);
        for (uint32_t k = 0; k < units->size; k++)
            if (units->ptr[k].type == MSGPACK_OBJECT_STR)
                advice_print(stderr, "fenced service on %s: %.*s", name,
                             (int)units->ptr[k].via.str.size, units->ptr[k].via.str.ptr);
    }
}

/* @host: NULL lists the fenced hosts. */
static int ask(const char *given, const char *host, bool is_on, bool as_json)
{
    char state_dir[PATH_MAX];
    struct buffer params = {0};
    struct admin_response response;
    if (locate_state_dir(given, state_dir) < 0)
        return EXIT_FAILED;
    pack_map(&params, 2);
    pack_key_text(&params, "name", host);
    pack_key_bool(&params, "on", is_on);
    asking_catch_up(state_dir);
    int rc = asking_call(state_dir, host ? "fence" : "fence_list", &params, &response);
    buffer_deinit(&params);
    if (rc < 0 && host && response.code == ADMIN_REFUSED)
        host_name_explain(state_dir, host);
    if (rc < 0)
        return EXIT_FAILED;
    print_value *print_text = host ? print_change : print_list;
    (as_json ? print_json : print_text)(stdout, &response.result);
    admin_response_deinit(&response);
    return host ? EXIT_FINE : print_report("fence", EXIT_FINE);
}

int command_fence(int argc, char **argv)
{
    const char *given = NULL;
    bool as_json = false, lists = false;
    const struct argument options[] = {{"state", .text = &given},
                                       {"json", .flag = &as_json},
                                       {"list", .flag = &lists},
                                       {"help", 'h', .print = fence_usage}};
    arguments_read(argc, argv, options, EXIT_FAILED);
    if (argc - optind != (lists ? 0 : 1))
        usage_refuse(fence_usage, EXIT_FAILED);
    return ask(given, lists ? NULL : argv[optind], true, as_json);
}

int command_unfence(int argc, char **argv)
{
    const char *given = NULL;
    bool as_json = false;
    const struct argument options[] = {{"state", .text = &given},
                                       {"json", .flag = &as_json},
                                       {"help", 'h', .print = unfence_usage}};
    arguments_read(argc, argv, options, EXIT_FAILED);
    if (argc - optind != 1)
        usage_refuse(unfence_usage, EXIT_FAILED);
    return ask(given, argv[optind], false, as_json);
}
