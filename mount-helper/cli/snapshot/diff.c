/* mount-helper/cli/snapshot/diff.c: `paxfs snapshot diff`. The daemon sends the differences through
 * a pipe (node/transfer/tree_streams.h). The command reads all of them before it sorts and prints
 * them, so a pager never makes the daemon wait. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/escape.h"
#include "base/exit_codes.h"
#include "fs/store/snapshot_diff/tree_diff.h"
#include "mount-helper/cli/common/asking.h"
#include "mount-helper/cli/common/snapshot_pair.h"
#include "mount-helper/cli/snapshot/snapshot.h"
#include "mount-helper/cli/snapshot/usage.h"
#include "mount-helper/complain.h"

enum { PIECE_SIZE = 256 << 10 };

static const char *const kinds[TREE_DIFF_KINDS] = {[TREE_REMOVED] = "removed",
                                                   [TREE_ADDED] = "added",
                                                   [TREE_RENAMED] = "renamed",
                                                   [TREE_MODIFIED] = "modified"};

struct differences {
    int from;
    struct buffer received;
    int rc;
    struct tree_difference *list; /* views of `received` */
    size_t count;
};

/* ---- receiving ---- */

static void *drain_main(void *differences)
{
    struct differences *d = differences;
    struct buffer *b = &d->received;
    while (d->rc == 0 && (d->rc = buffer_reserve(b, PIECE_SIZE)) == 0) {
        ssize_t got = read(d->from, b->bytes + b->size, PIECE_SIZE);
        if (got == 0)
            break;
        if (got > 0)
            b->size += (size_t)got;
        else if (errno != EINTR)
            d->rc = -errno;
    }
    close(d->from);
    return NULL;
}

static int fail(int rc)
{
    complain("snapshot diff: cannot receive the differences: %s; try again", strerror(-rc));
    return rc;
}

static int receive(const char *state_dir, const struct buffer *params, struct differences *d)
{
    int ends[2];
    pthread_t thread;
    struct admin_response response;
    if (pipe2(ends, O_CLOEXEC) < 0)
        return fail(-errno);
    d->from = ends[0];
    int rc = -pthread_create(&thread, NULL, drain_main, d);
    if (rc < 0) {
        close(ends[0]);
        close(ends[1]);
        return fail(rc);
    }
    rc = asking_call_with(state_dir, "snapshot_diff", params, ends[1], INT_MAX, &response);
    close(ends[1]);
    pthread_join(thread, NULL);
    if (rc == 0 && admin_get_bool(&response.result, "behind", false))
        complain("snapshot diff: warning: no majority confirmed that this host is up to date, so "
                 "recent changes may be missing; see paxfs status");
    if (rc == 0)
        admin_response_deinit(&response);
    return d->rc < 0 ? fail(d->rc) : rc;
}

static const char *read_path(struct cursor *c)
{
    size_t size = c->left ? strnlen((const char *)c->at, c->left) : 0;
    return (const char *)cursor_bytes(c, size + 1);
}

static int by_path(const void *left, const void *right)
{
    const struct tree_difference *a = left, *b = right;
    int order = strcmp(a->path, b->path);
    return order ? order : (int)a->kind - (int)b->kind;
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
    if (d->count > 0)
        qsort(d->list, d->count, sizeof *d->list, by_path);
    return 0;
}

/* ---- printing ---- */

static const char *type_of(uint32_t mode)
{
    static const char *const types[16] = {
        [S_IFREG >> 12] = "file",  [S_IFDIR >> 12] = "directory", [S_IFLNK >> 12] = "symlink",
        [S_IFIFO >> 12] = "fifo",  [S_IFSOCK >> 12] = "socket",   [S_IFCHR >> 12] = "character",
        [S_IFBLK >> 12] = "block",
    };
    const char *type = types[(mode & S_IFMT) >> 12];
    return type ? type : "unknown";
}

static void print_path(const char *path, uint32_t mode)
{
    bool needs_slash = S_ISDIR(mode) && strcmp(path, "/") != 0;
    escape_print(stdout, path, ESCAPE_ARROW);
    fputs(needs_slash ? "/" : "", stdout);
}

static void print_line(const struct tree_difference *one)
{
    printf("%-9s", kinds[one->kind]);
    if (one->kind == TREE_RENAMED) {
        print_path(one->from, one->mode);
        fputs(" -> ", stdout);
    }
    print_path(one->path, one->mode);
    putchar('\n');
}

static int print_object(const struct tree_difference *one)
{
    struct buffer b = {0};
    size_t map = pack_begin(&b, NULL);
    pack_key_text(&b, "change", kinds[one->kind]);
    pack_key_text(&b, "type", type_of(one->mode));
    pack_key_name(&b, "path", one->path);
    if (one->kind == TREE_RENAMED)
        pack_key_name(&b, "from", one->from);
    pack_end_map(&b, map);
    return print_packed(stdout, &b, print_json);
}

static int print_all(const struct differences *d, bool as_json)
{
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < d->count; i++) {
        if (as_json)
            rc = print_object(&d->list[i]);
        else
            print_line(&d->list[i]);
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
    struct differences d = {.from = -1};
    snapshot_read_options(argc, argv, 1, 2, NULL, &o);
    int rc = snapshot_pair_pack(&params, argv[optind], argv[optind + 1]);
    if (rc == 0)
        rc = receive(o.state_dir, &params, &d);
    if (rc == 0)
        rc = parse(&d);
    if (rc == 0)
        rc = print_all(&d, o.as_json);
    buffer_deinit(&params);
    buffer_deinit(&d.received);
    free(d.list);
    return rc < 0 ? EXIT_FAILED : EXIT_FINE;
}
