/* cli/snapshot/create.c: `paxfs snapshot create` and `paxfs snapshot keep`. */
#include <inttypes.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "cli/common/print.h"
#include "cli/snapshot/client.h"
#include "cli/snapshot/snapshot.h"
#include "cli/snapshot/usage.h"

static int print_as_json(const char *name, uint64_t slot)
{
    struct buffer b = {0};
    pack_map(&b, 2);
    pack_key_text(&b, "name", name);
    pack_key_u64(&b, "slot", slot);
    return print_packed(stdout, &b, print_json) < 0 ? EXIT_FAILED : EXIT_FINE;
}

int snapshot_create(int argc, char **argv)
{
    struct snapshot_options o;
    uint64_t slot;
    snapshot_read_options(argc, argv, 1, 1, NULL, &o);
    const char *name = argv[optind];
    if (snapshot_client_create(o.state_dir, name, &slot) < 0)
        return EXIT_FAILED;
    if (o.as_json)
        return print_as_json(name, slot);
    printf("created snapshot %s at slot %" PRIu64 "\n", name, slot);
    return EXIT_FINE;
}

int snapshot_keep(int argc, char **argv)
{
    struct snapshot_options o;
    struct admin_response list;
    snapshot_read_options(argc, argv, 1, 1, NULL, &o);
    const char *name = argv[optind];
    if (snapshot_client_list(o.state_dir, &list) < 0)
        return EXIT_FAILED;
    const msgpack_object *entry = snapshot_client_find(&list, name);
    uint64_t slot = entry ? admin_get_u64(entry, "slot", 0) : 0;
    admin_response_deinit(&list);
    if (slot == 0 || snapshot_client_keep(o.state_dir, name) < 0)
        return EXIT_FAILED;
    if (o.as_json)
        return print_as_json(name, slot);
    printf("the schedule will not delete snapshot %s\n", name);
    return EXIT_FINE;
}
