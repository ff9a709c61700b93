/* cli/snapshot/diff.c: `paxfs snapshot diff`. The daemon sends the differences through
 * a pipe (node/backup/tree_streams.h). The command reads all of them before it sorts and prints
 * them, so a pager never makes the daemon wait. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/text/advice.h"
#include "base/text/complain.h"
#include "cli/common/print.h"
#include "cli/common/snapshot_pair.h"
#include "cli/snapshot/differences.h"
#include "cli/snapshot/snapshot.h"
#include "cli/snapshot/usage.h"

struct differences {
    struct buffer received;
    struct tree_difference *list; /* views of `received` */
    size_t count;
};

static int fail(int rc)
{
    complain("snapshot diff: cannot receive the differences: %s; try again", strerror(-rc));
    return rc;
}

static const char *read_path(struct cursor *c)
{
    size_t size = c->left ? strnlen((const char *)c->at, c->left) : 0;
    return (const char *)cursor_bytes(c, size + 1);
}

static int parse(struct differences *d)
{
    struct cursor c = cursor_of(d->received.bytes, d->received.size);
    for (size_t room = 0; c.left > 0; d->count++) {
        if (d->count == room) {
            room = 2 * room + 1024;
            struct tree_difference *larger = reallocarray(d->list, room, sizeof *larger);
            if (!larger)
                return fail(-ENOMEM);
            d->list = larger;
        }
        struct tree_difference *one = &d->list[d->count];
        uint8_t kind = cursor_u8(&c);
        one->mode = (uint32_t)cursor_u8(&c) << 12;
        one->path = read_path(&c);
        one->from = read_path(&c);
        if (c.failed || kind >= TREE_DIFF_KINDS)
            return fail(-EPROTO);
        one->kind = (enum tree_diff_kind)kind;
    }
    differences_sort(d->list, d->count);
    return 0;
}

static int print_object(const struct tree_difference *one)
{
    struct buffer b = {0};
    differences_pack(&b, one);
    return print_packed(stdout, &b, print_json);
}

static int print_all(const struct differences *d, bool as_json)
{
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < d->count; i++) {
        if (as_json)
            rc = print_object(&d->list[i]);
        else
            differences_print_line(&d->list[i]);
    }
    if (rc < 0)
        complain("snapshot diff: cannot format the list: %s; the output is incomplete",
                 strerror(-rc));
    return rc < 0 ? rc : print_finish("snapshot diff");
}

int snapshot_diff(int argc, char **argv)
{
    struct snapshot_options o;
    struct buffer params = {0};
    struct differences d = {.count = 0};
    snapshot_read_options(argc, argv, 1, 2, NULL, &o);
    int rc = snapshot_pair_pack(&params, argv[optind], argv[optind + 1]);
    if (rc == 0)
        rc = differences_receive(o.state_dir, "snapshot_diff", &params, &d.received);
    bool is_behind = rc == 1;
    if (is_behind)
        complain("snapshot diff: no majority confirmed that this host is up to date, so recent "
                 "changes may be missing from the list; see %s",
                 COMMAND("status"));
    if (rc >= 0)
        rc = parse(&d);
    if (rc == 0)
        rc = print_all(&d, o.as_json);
    buffer_deinit(&params);
    buffer_deinit(&d.received);
    free(d.list);
    return rc < 0 || is_behind ? EXIT_FAILED : EXIT_FINE;
}
