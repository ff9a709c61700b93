/* cli/snapshot/list.c: `paxfs snapshot list`. */
#include <inttypes.h>
#include <string.h>

#include "base/exit_codes.h"
#include "base/text/units.h"
#include "cli/common/print.h"
#include "cli/snapshot/client.h"
#include "cli/snapshot/snapshot.h"
#include "cli/snapshot/usage.h"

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

int snapshot_list(int argc, char **argv)
{
    struct snapshot_options o;
    struct admin_response list;
    snapshot_read_options(argc, argv, 0, 0, NULL, &o);
    if (snapshot_client_list(o.state_dir, &list) < 0)
        return EXIT_FAILED;
    (o.as_json ? print_json : print_list)(stdout, &list.result);
    admin_response_deinit(&list);
    return print_finish("snapshot list") < 0 ? EXIT_FAILED : EXIT_FINE;
}
