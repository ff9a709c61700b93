#include "cli/snapshot/differences.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/escape.h"
#include "base/text/complain.h"
#include "cli/common/asking.h"

enum { PIECE_SIZE = 256 << 10 };

static const char *const kinds[TREE_DIFF_KINDS] = {[TREE_REMOVED] = "removed",
                                                   [TREE_ADDED] = "added",
                                                   [TREE_RENAMED] = "renamed",
                                                   [TREE_MODIFIED] = "modified"};

struct drain {
    int from, rc;
    struct buffer *received;
};

/* ---- receiving ---- */

static void *drain_main(void *drain)
{
    struct drain *d = drain;
    struct buffer *b = d->received;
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
    complain("snapshot: cannot receive the differences: %s; try again", strerror(-rc));
    return rc;
}

int differences_receive(const char *state_dir, const char *method, const struct buffer *params,
                        struct buffer *out)
{
    int ends[2];
    pthread_t thread;
    struct admin_response response;
    if (pipe2(ends, O_CLOEXEC) < 0)
        return fail(-errno);
    struct drain d = {.from = ends[0], .received = out};
    int rc = -pthread_create(&thread, NULL, drain_main, &d);
    if (rc < 0) {
        close(ends[0]);
        close(ends[1]);
        return fail(rc);
    }
    rc = asking_call_unlimited(state_dir, method, params, ends[1], &response);
    close(ends[1]);
    pthread_join(thread, NULL);
    bool is_behind = rc == 0 && admin_get_bool(&response.result, "behind", false);
    if (rc == 0)
        admin_response_deinit(&response);
    return d.rc < 0 ? fail(d.rc) : rc < 0 ? rc : is_behind;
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

void differences_print_line(const struct tree_difference *one)
{
    printf("%-9s", kinds[one->kind]);
    if (one->kind == TREE_RENAMED) {
        print_path(one->from, one->mode);
        fputs(" -> ", stdout);
    }
    print_path(one->path, one->mode);
    putchar('\n');
}

void differences_pack(struct buffer *b, const struct tree_difference *one)
{
    size_t map = pack_begin(b, NULL);
    pack_key_text(b, "change", kinds[one->kind]);
    pack_key_text(b, "type", type_of(one->mode));
    pack_key_name(b, "path", one->path);
    if (one->kind == TREE_RENAMED)
        pack_key_name(b, "from", one->from);
    pack_end_map(b, map);
}

const char *differences_kind_name(enum tree_diff_kind kind)
{
    return kinds[kind];
}

static int by_path(const void *left, const void *right)
{
    const struct tree_difference *a = left, *b = right;
    int order = strcmp(a->path, b->path);
    return order ? order : (int)a->kind - (int)b->kind;
}

void differences_sort(struct tree_difference *list, size_t count)
{
    if (count > 0)
        qsort(list, count, sizeof *list, by_path);
}
