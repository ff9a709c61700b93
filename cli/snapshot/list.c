/* cli/snapshot/list.c: `paxfs snapshot list`. */
#include <inttypes.h>
#include <string.h>

#include "base/exit_codes.h"
#include "base/text/arguments.h"
#include "base/text/complain.h"
#include "base/text/units.h"
#include "cli/common/locate.h"
#include "cli/common/print.h"
#include "cli/common/usage.h"
#include "cli/path/given_path.h"
#include "cli/snapshot/client.h"
#include "cli/snapshot/snapshot.h"
#include "cli/snapshot/usage.h"
#include "cli/snapshot/versions.h"

static void print_list(FILE *out, const msgpack_object *list)
{
    const msgpack_object_array *all = admin_get_array(list, "snapshots");
    char name[TREE_SNAPSHOT_NAME_MAX + 1], rule[16], time[UNITS_TEXT_SIZE], size[UNITS_TEXT_SIZE];
    if (all->size == 0) {
        fputs("no snapshots\n", out);
        return;
    }
    int width = (int)strlen("NAME");
    for (uint32_t i = 0; i < all->size; i++) {
        int length = (int)strlen(admin_get_text(&all->ptr[i], "name", name, sizeof name, ""));
        width = length > width ? length : width;
    }
    fprintf(out, "%-*s  %-23s  %10s  %-7s  %s\n", width, "NAME", "TIME", "SLOT", "RULE",
            "FREED WITH OLDER");
    for (uint32_t i = 0; i < all->size; i++) {
        const msgpack_object *t = &all->ptr[i];
        fprintf(out, "%-*s  %-23s  %10" PRIu64 "  %-7s  %16s\n", width,
                admin_get_text(t, "name", name, sizeof name, ""),
                units_time(admin_get_u64(t, "time_s", 0), time), admin_get_u64(t, "slot", 0),
                admin_get_text(t, "rule", rule, sizeof rule, ""),
                units_bytes(admin_get_u64(t, "freed_with_older_bytes", 0), size));
    }
}

static int list_snapshots(const char *state, bool as_json)
{
    char state_dir[PATH_MAX];
    struct admin_response list;
    if (locate_state_dir(state, state_dir) < 0 || snapshot_client_list(state_dir, &list) < 0)
        return -1;
    (as_json ? print_json : print_list)(stdout, &list.result);
    admin_response_deinit(&list);
    return 0;
}

int snapshot_list(int argc, char **argv)
{
    const char *state = NULL;
    bool as_json = false;
    const struct argument options[] = {{"state", .text = &state},
                                       {"json", .flag = &as_json},
                                       {"help", 'h', .print = snapshot_usage}};
    arguments_read(argc, argv, options, EXIT_FAILED);
    char full[PATH_MAX];
    const char *path = given_path(argv[optind], state, full);
    if (argc - optind > 1 || (state && path && path != full)) {
        complain("snapshot list: %s",
                 argc - optind > 1
                     ? "too many arguments; give at most one PATH"
                     : "a PATH on this host selects the filesystem; omit either PATH or --state");
        usage_refuse(snapshot_usage, EXIT_FAILED);
    }
    int rc = path ? versions_list(path, as_json) : list_snapshots(state, as_json);
    return rc < 0 || print_finish("snapshot list") < 0 ? EXIT_FAILED : EXIT_FINE;
}
