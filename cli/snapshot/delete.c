/* cli/snapshot/delete.c: `paxfs snapshot delete`. */
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/text/units.h"
#include "cli/common/print.h"
#include "cli/snapshot/client.h"
#include "cli/snapshot/snapshot.h"
#include "cli/snapshot/usage.h"

struct selection {
    size_t count;
    const char *names[TREE_SNAPSHOTS_MAX];
    uint64_t slots[TREE_SNAPSHOTS_MAX];
};

static void add_once(struct selection *s, const char *name, uint64_t slot)
{
    for (size_t i = 0; i < s->count; i++)
        if (s->slots[i] == slot)
            return;
    s->names[s->count] = name;
    s->slots[s->count++] = slot;
}

/* Fails if any name is unknown, so that a typing error deletes nothing. */
static int select_snapshots(const char *state_dir, char **names, struct selection *s)
{
    struct admin_response list;
    if (snapshot_client_list(state_dir, &list) < 0)
        return -1;
    int rc = 0;
    for (; *names; names++) {
        const msgpack_object *entry = snapshot_client_find(&list, *names);
        if (entry)
            add_once(s, *names, admin_get_u64(entry, "slot", 0));
        else
            rc = -1;
    }
    admin_response_deinit(&list);
    return rc;
}

/* @freed is NULL unless this is a dry run. */
static int print_as_json(const struct selection *s, const uint64_t *freed)
{
    struct buffer b = {0};
    size_t map = pack_begin(&b, NULL), names = pack_begin(&b, "names");
    for (size_t i = 0; i < s->count; i++)
        pack_text(&b, s->names[i]);
    pack_end_array(&b, names);
    pack_key_bool(&b, "dry_run", freed != NULL);
    if (freed)
        pack_key_u64(&b, "freed_bytes", *freed);
    pack_end_map(&b, map);
    return print_packed(stdout, &b, print_json) < 0 ? EXIT_FAILED : EXIT_FINE;
}

static int dry_run(const struct snapshot_options *o, const struct selection *s)
{
    char size[UNITS_TEXT_SIZE];
    uint64_t freed;
    if (snapshot_client_freed(o->state_dir, s->slots, s->count, &freed) < 0)
        return EXIT_FAILED;
    if (o->as_json)
        return print_as_json(s, &freed);
    printf("deleting %zu %s would free %s\n", s->count, s->count == 1 ? "snapshot" : "snapshots",
           units_bytes(freed, size));
    return EXIT_FINE;
}

int snapshot_delete(int argc, char **argv)
{
    struct snapshot_options o;
    struct selection s = {0};
    bool is_dry_run = false;
    snapshot_read_options(argc, argv, 1, INT_MAX, &is_dry_run, &o);
    if (select_snapshots(o.state_dir, argv + optind, &s) < 0)
        return EXIT_FAILED;
    if (is_dry_run)
        return dry_run(&o, &s);
    for (size_t i = 0; i < s.count; i++) {
        if (snapshot_client_delete(o.state_dir, s.names[i], s.slots[i]) < 0)
            return EXIT_FAILED;
        if (!o.as_json)
            printf("deleted snapshot %s\n", s.names[i]);
    }
    return o.as_json ? print_as_json(&s, NULL) : EXIT_FINE;
}
