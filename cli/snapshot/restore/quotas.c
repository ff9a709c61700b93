#include "cli/snapshot/restore/quotas.h"

#include <string.h>
#include <sys/param.h>
#include <sys/xattr.h>

#include "base/escape.h"
#include "base/libc.h"
#include "base/linux/mountinfo.h"
#include "base/text/complain.h"
#include "cli/common/asking.h"
#include "fs/attr.h"
#include "fs/mirror/attributes.h"
#include "fs/mirror/tree.h"
#include "volumes/ownership.h"

#define DIRECTORY (O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)

enum { POLL_US = 100000, SETTLE_POLLS = 15 };

bool quotas_are_accessible(const char *state_dir)
{
    struct admin_response response;
    if (admin_ask(state_dir, "quota_list", NULL, -1, 0, &response) < 0)
        return false;
    admin_response_deinit(&response);
    return true;
}

static int list(const char *state_dir, const char *key, uint64_t value,
                struct admin_response *response)
{
    struct buffer params = {0};
    pack_map(&params, 1);
    pack_key_u64(&params, key, value);
    int rc = asking_call(state_dir, "quota_list", &params, response);
    buffer_deinit(&params);
    return rc < 0 ? -1 : 0;
}

int quotas_each(const char *state_dir, int (*each)(void *context, const msgpack_object *quota),
                void *context)
{
    struct admin_response page;
    int count = 0, rc = 0;
    for (uint64_t after = 0; rc >= 0 && list(state_dir, "after", after, &page) == 0;) {
        const msgpack_object_array *quotas = admin_get_array(&page.result, "quotas");
        for (uint32_t i = 0; rc >= 0 && i < quotas->size; i++) {
            rc = each(context, &quotas->ptr[i]);
            count += rc;
        }
        after = admin_get_u64(&page.result, "next", 0);
        admin_response_deinit(&page);
        if (rc >= 0 && after == 0)
            return count;
    }
    return -1;
}

/* This only improves the message, so it ignores errors: the changes themselves are refused. */
int quotas_check_owner(const char *state_dir, const struct place *target)
{
    char path[PATH_MAX];
    memcpy(path, target->path, sizeof path);
    for (; strlen(path) >= target->mount_size; *strrchr(path, '/') = '\0') {
        struct ownership o;
        struct stat st;
        if (lgetxattr(path, "paxfs.usage", NULL, 0) < 0 || lstat(path, &st) < 0 ||
            ownership_query(state_dir, st.st_ino, &o) < 0 || !o.is_exclusive || o.is_local)
            continue;
        if (o.owner[0])
            complain("%s is exclusive to host %s; run the restore on that host", path, o.owner);
        else
            complain("%s is exclusive and has no owner; run paxfs quota take first", path);
        return -1;
    }
    return 0;
}

/* ---- room ---- */

static void lower(int64_t *room, const msgpack_object *quota, const char *limit, const char *used)
{
    uint64_t most = admin_get_u64(quota, limit, UINT64_MAX);
    if (most <= INT64_MAX)
        *room = MIN(*room, (int64_t)most - (int64_t)admin_get_u64(quota, used, 0));
}

static int lower_to_quota(const char *state_dir, uint64_t ino, struct quota_amount *room)
{
    struct admin_response response;
    if (list(state_dir, "inode", ino, &response) < 0)
        return -1;
    const msgpack_object_array *found = admin_get_array(&response.result, "quotas");
    if (found->size > 0) {
        lower(&room->bytes, found->ptr, "limit_bytes", "used_bytes");
        lower(&room->inodes, found->ptr, "limit_inodes", "used_inodes");
    }
    admin_response_deinit(&response);
    return 0;
}

/* statfs() is no substitute: it is also limited by the free space, which shared data does not need.
 */
static int find_room(const char *state_dir, int dir, struct quota_amount *room)
{
    struct stat st;
    int fd = openat(dir, ".", DIRECTORY), rc = 0;
    *room = (struct quota_amount){INT64_MAX, INT64_MAX};
    for (ino_t below = 0; fd >= 0; below = st.st_ino) {
        if (fstat(fd, &st) < 0)
            st.st_ino = below;
        if (getxattr(mirror_link_of(fd).path, "paxfs.usage", NULL, 0) >= 0)
            rc = lower_to_quota(state_dir, st.st_ino, room);
        bool is_last = rc < 0 || st.st_ino == FS_ROOT_INO || st.st_ino == below;
        int parent = is_last ? -1 : openat(fd, "..", DIRECTORY);
        close(fd);
        fd = parent;
    }
    return rc;
}

int quotas_find_room(const char *state_dir, struct quota_scope scope, struct quota_amount *room)
{
    *room = (struct quota_amount){INT64_MAX, INT64_MAX};
    return scope.ino ? lower_to_quota(state_dir, scope.ino, room)
                     : find_room(state_dir, scope.dir, room);
}

struct quota_amount quotas_need_of(struct quota_amount growth)
{
    return (struct quota_amount){growth.bytes > 0 ? growth.bytes : QUOTA_NO_NEED,
                                 growth.inodes > 0 ? growth.inodes : QUOTA_NO_NEED};
}

static int64_t excess_of(int64_t need, int64_t room)
{
    return need > room ? need - room : 0;
}

/* Deleted data is freed in the background, so this waits as long as the excess shrinks. */
int quotas_prevent_growth(const char *state_dir, struct quota_scope scope, struct quota_amount need,
                          struct quota_amount *excess)
{
    int64_t least = INT64_MAX;
    for (int polls = 0; polls < SETTLE_POLLS; polls++) {
        struct quota_amount room;
        if (quotas_find_room(state_dir, scope, &room) < 0)
            return -1;
        excess->bytes = excess_of(need.bytes, room.bytes);
        excess->inodes = excess_of(need.inodes, room.inodes);
        int64_t sum = excess->bytes + excess->inodes;
        if (sum == 0)
            return 0;
        polls = sum < least ? 0 : polls;
        least = MIN(least, sum);
        usleep(POLL_US);
    }
    return 1;
}

/* Errors are left for the copy to report. */
static struct quota_amount measure(int from, const char *name)
{
    struct quota_amount size = {0, 0};
    struct mirror_tree tree = {.root = openat(from, name, DIRECTORY)};
    const struct mirror_entry *failed;
    struct stat st;
    if (tree.root < 0)
        return fstatat(from, name, &st, AT_SYMLINK_NOFOLLOW) < 0
                   ? size
                   : (struct quota_amount){st.st_blocks * S_BLKSIZE, 1};
    (void)mirror_tree_scan(&tree, &failed);
    for (const struct mirror_file *f = tree.files; f; f = f->hh.next) {
        size.bytes += S_ISDIR(f->mode) ? 0 : (int64_t)f->bytes;
        size.inodes++;
    }
    mirror_tree_deinit(&tree);
    close(tree.root);
    return size;
}

int quotas_prevent_copy(const char *state_dir, int dir, int from, const char *name)
{
    struct quota_amount room, excess;
    int rc = find_room(state_dir, dir, &room);
    if (rc < 0 || (room.bytes == INT64_MAX && room.inodes == INT64_MAX))
        return rc;
    struct quota_amount size = measure(from, name);
    size.inodes++; /* the staging directory */
    return quotas_prevent_growth(state_dir, (struct quota_scope){.dir = dir}, quotas_need_of(size),
                                 &excess);
}

/* ---- copying limits ---- */

/* Returns the inode number of the directory @name/@below in @dir, or 0. Modifies @below. */
static uint64_t find_directory(int dir, const char *name, char *below)
{
    struct stat st;
    int fd = openat(dir, name, DIRECTORY);
    while (fd >= 0 && (name = strsep(&below, "/"))) {
        int next = openat(fd, name[0] ? name : ".", DIRECTORY);
        close(fd);
        fd = next;
    }
    if (fd < 0)
        return 0;
    uint64_t ino = fstat(fd, &st) < 0 ? 0 : st.st_ino;
    close(fd);
    return ino;
}

/* Returns once the files are counted, because only then do the limits apply. */
static int set_like(const char *state_dir, uint64_t ino, const msgpack_object *quota)
{
    struct admin_response response;
    struct buffer params = {0};
    bool waits = true;
    pack_map(&params, 3);
    pack_key_u64(&params, "inode", ino);
    pack_key_u64(&params, "bytes", admin_get_u64(quota, "limit_bytes", 0));
    pack_key_u64(&params, "inodes", admin_get_u64(quota, "limit_inodes", 0));
    while (waits && asking_call(state_dir, "quota_set", &params, &response) == 0) {
        waits = admin_get_bool(&response.result, "busy", false);
        admin_response_deinit(&response);
        usleep(POLL_US);
    }
    buffer_deinit(&params);
    while (!waits && list(state_dir, "inode", ino, &response) == 0) {
        const msgpack_object_array *found = admin_get_array(&response.result, "quotas");
        bool is_counting = found->size > 0 && admin_get_bool(found->ptr, "counting", false);
        admin_response_deinit(&response);
        if (!is_counting)
            return 0;
        usleep(POLL_US);
    }
    return -1;
}

struct copying {
    const char *state_dir;
    const struct place *target;
    int dir;
    const char *name;
};

/* Returns 1 if it has set a quota, 0 if not, or -1. */
static int copy_one(void *copying, const msgpack_object *quota)
{
    const struct copying *c = copying;
    const char *top = c->target->path + c->target->mount_size;
    char path[ESCAPE_GROWTH * PATH_MAX], below[sizeof path];
    admin_get_text(quota, "path", path, sizeof path, "");
    escape_undo(path);
    if (!mountinfo_is_below(path, top))
        return 0;
    memcpy(below, path, strlen(path) + 1);
    uint64_t ino = find_directory(c->dir, c->name, below + strlen(top));
    if (ino == 0)
        complain("warning: the quota of %s stays on the previous version, because the snapshot "
                 "does not have that directory",
                 path);
    else if (admin_get_bool(quota, "exclusive", false))
        complain("warning: the restored %s is not exclusive; use paxfs quota take", path);
    return ino == 0 ? 0 : set_like(c->state_dir, ino, quota) < 0 ? -1 : 1;
}

int quotas_copy(const char *state_dir, const struct place *target, int dir, const char *name)
{
    int count = quotas_each(state_dir, copy_one, &(struct copying){state_dir, target, dir, name});
    if (count >= 0)
        return count;
    complain("cannot set the quotas of %s on the copy; nothing was restored; use --in-place",
             target->path);
    return -1;
}
