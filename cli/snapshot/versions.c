#include "cli/snapshot/versions.h"

#include <dirent.h>
#include <errno.h>
#include <ftw.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/escape.h"
#include "base/hash.h"
#include "base/text/advice.h"
#include "base/text/complain.h"
#include "base/text/units.h"
#include "cli/common/print.h"
#include "fs/fuse/tables/inode_refs.h"
#include "fs/tree_snapshot.h"

enum { WALKED_FILES_MAX = 100000 }; /* in all snapshots together */
enum { WALK_DESCRIPTORS = 64, SUGGESTIONS_MAX = 5 };

/* The file in one snapshot. */
struct copy {
    char snapshot[TREE_SNAPSHOT_NAME_MAX + 1];
    struct stat st;
    uint64_t hash;                /* 0: it could not be compared */
    struct copy *oldest, *newest; /* of the same version; only the oldest has `newest` */
};

struct versions {
    uint32_t count;
    struct copy copies[TREE_SNAPSHOTS_MAX]; /* oldest first */
    bool has_met_link;
    int error; /* the last errno that may hide a version */
};

/* ---- finding them ---- */

/* nftw() passes no context. */
static uint64_t walk_hash;
static uint32_t walk_files_left;

static uint64_t hash_of(const struct stat *st)
{
    const uint64_t fields[] = {NODE_INO(st->st_ino),         (uint64_t)st->st_size,
                               (uint64_t)st->st_ctim.tv_sec, (uint64_t)st->st_ctim.tv_nsec,
                               (uint64_t)st->st_mtim.tv_sec, (uint64_t)st->st_mtim.tv_nsec};
    return XXH3_64bits(fields, sizeof fields);
}

static int add_to_hash(const char *path, const struct stat *st, int type, struct FTW *position)
{
    (void)path, (void)position;
    if (type == FTW_NS || type == FTW_DNR || walk_files_left == 0)
        return 1;
    walk_files_left--;
    walk_hash += hash_of(st);
    return 0;
}

static uint64_t hash_tree(const char *path)
{
    walk_hash = 0;
    return nftw(path, add_to_hash, WALK_DESCRIPTORS, FTW_PHYS) == 0 ? walk_hash : 0;
}

/* Sets @path to that of @p in @snapshot. Returns 0, -ENOENT, another -errno, or -ELOOP if it passes
 * a symbolic link, which could lead out of the snapshot. */
static int look_up(const struct place *p, const char *snapshot, char path[PATH_MAX],
                   struct stat *st)
{
    const char *below = p->path + p->mount_size;
    int size = snprintf(path, PATH_MAX, "%.*s/.paxfs/" TREE_SNAPSHOT_DIR "/%s%s",
                        (int)p->mount_size, p->path, snapshot, below);
    if (size >= PATH_MAX)
        return -ENAMETOOLONG;
    for (char *end = path + size - strlen(below);; end = strchrnul(end + 1, '/')) {
        *end = '\0';
        if (lstat(path, st) < 0) /* ESTALE: the snapshot has just been deleted */
            return errno == ENOTDIR || errno == ESTALE ? -ENOENT : -errno;
        if (end == path + size)
            return 0;
        if (S_ISLNK(st->st_mode))
            return -ELOOP;
        *end = '/';
    }
}

static void add_copy(struct versions *v, const struct place *p, const char *snapshot)
{
    char path[PATH_MAX];
    struct copy *c = &v->copies[v->count];
    int rc = look_up(p, snapshot, path, &c->st);
    if (rc == -ELOOP)
        v->has_met_link = true;
    else if (rc < 0 && rc != -ENOENT)
        v->error = -rc;
    if (rc < 0)
        return;
    snprintf(c->snapshot, sizeof c->snapshot, "%.*s", TREE_SNAPSHOT_NAME_MAX, snapshot);
    c->hash = S_ISDIR(c->st.st_mode) ? hash_tree(path) : hash_of(&c->st);
    c->oldest = c->hash ? v->copies : c;
    while (c->oldest->hash != c->hash)
        c->oldest++;
    c->oldest->newest = c;
    v->count++;
}

/* The directory lists the snapshots oldest first. The result is valid until the next call. */
static const struct versions *find_versions(const struct place *p)
{
    static struct versions v;
    memset(&v, 0, sizeof v);
    walk_files_left = WALKED_FILES_MAX;
    DIR *dir = opendir(FORMATTED("%.*s/.paxfs/" TREE_SNAPSHOT_DIR, (int)p->mount_size, p->path));
    if (!dir) {
        v.error = errno;
        return &v;
    }
    while (v.count < TREE_SNAPSHOTS_MAX) {
        errno = 0;
        const struct dirent *entry = readdir(dir);
        if (!entry) {
            v.error = errno ? errno : v.error;
            break;
        }
        if (tree_snapshot_is_name(entry->d_name, strlen(entry->d_name)))
            add_copy(&v, p, entry->d_name);
    }
    closedir(dir);
    return &v;
}

/* ---- printing them ---- */

static const char *type_of(const struct copy *c)
{
    if (S_ISREG(c->st.st_mode))
        return "file";
    if (S_ISDIR(c->st.st_mode))
        return "directory";
    return S_ISLNK(c->st.st_mode) ? "symlink" : "other";
}

static uint64_t mtime_of(const struct copy *c)
{
    return c->st.st_mtime > 0 ? (uint64_t)c->st.st_mtime : 0;
}

static void print_table(const struct versions *v)
{
    char time[UNITS_TEXT_SIZE], size[UNITS_TEXT_SIZE];
    const struct copy *end = v->copies + v->count;
    int width = (int)strlen("SNAPSHOT");
    for (const struct copy *c = v->copies; c < end; c++)
        if (c->newest && (int)strlen(c->newest->snapshot) > width)
            width = (int)strlen(c->newest->snapshot);
    printf("%-*s  %-23s  %10s  %s\n", width, "SNAPSHOT", "MODIFIED", "SIZE", "FIRST IN");
    for (const struct copy *c = v->copies; c < end; c++)
        if (c->newest)
            printf("%-*s  %-23s  %10s  %s\n", width, c->newest->snapshot,
                   units_time(mtime_of(c), time),
                   S_ISREG(c->st.st_mode) ? units_bytes((uint64_t)c->st.st_size, size) : type_of(c),
                   c->hash ? c->snapshot : "(not compared)");
}

static int print_as_json(const struct versions *v, const char *path)
{
    struct buffer b = {0};
    const struct copy *end = v->copies + v->count;
    pack_map(&b, 2);
    pack_key_name(&b, "path", path);
    size_t all = pack_begin(&b, "versions");
    for (const struct copy *c = v->copies; c < end; c++) {
        if (!c->newest)
            continue;
        size_t map = pack_begin(&b, NULL), names = pack_begin(&b, "snapshots");
        for (const struct copy *same = c; same < end; same++)
            if (same->oldest == c)
                pack_name(&b, same->snapshot);
        pack_end_array(&b, names);
        pack_key_text(&b, "type", type_of(c));
        pack_key_u64(&b, "bytes", (uint64_t)c->st.st_size);
        pack_key_u64(&b, "mtime_s", mtime_of(c));
        pack_key_bool(&b, "compared", c->hash != 0);
        pack_end_map(&b, map);
    }
    pack_end_array(&b, all);
    return print_packed(stdout, &b, print_json);
}

static void print_absence(const struct place *p, const char *given)
{
    struct stat st;
    const char *root =
        FORMATTED("%.*s/.paxfs/" TREE_SNAPSHOT_DIR "/%s", (int)p->mount_size, p->path, given);
    printf("no snapshot contains %s\n", ESCAPED(p->path));
    if (tree_snapshot_is_name(given, strlen(given)) && lstat(root, &st) == 0)
        printf("%s is a snapshot; its files are in %s\n", given, ESCAPED(root));
}

int versions_list(const char *path, bool as_json)
{
    struct place p;
    if (place_find(path, &p) < 0)
        return -1;
    if (!p.mount_size) {
        complain("%s is not below a paxfs mount point; give a file's path in the mount, or omit "
                 "the path to list the snapshots",
                 path);
        if (tree_snapshot_is_name(path, strlen(path)))
            complain("if %s is a snapshot, its files are in .paxfs/" TREE_SNAPSHOT_DIR
                     "/%s below the mount point",
                     path, path);
        return -1;
    }
    if (strncmp(p.path + p.mount_size, "/.paxfs/", strlen("/.paxfs/")) == 0) {
        complain("%s is inside .paxfs; give the file's ordinary path in the mount", path);
        return -1;
    }
    const struct versions *v = find_versions(&p);
    if (v->error)
        complain("cannot look for %s in every snapshot: %s; see %s", p.path, strerror(v->error),
                 v->error == EACCES ? FORMATTED("%s, or run as root", COMMAND("snapshot access"))
                                    : COMMAND("status"));
    else if (v->count == 0 && v->has_met_link)
        complain("%s passes a symbolic link in the snapshots; use the path that it points to",
                 p.path);
    if (v->count == 0 && (v->error || v->has_met_link))
        return -1;
    int rc = 0;
    if (as_json)
        rc = print_as_json(v, p.path);
    else if (v->count > 0)
        print_table(v);
    else
        print_absence(&p, path);
    if (rc < 0)
        complain("snapshot list: out of memory; try again");
    return rc < 0 || v->error ? -1 : 0;
}

bool versions_is_missing(const struct place *p, const char *snapshot)
{
    char path[PATH_MAX];
    struct stat st;
    return look_up(p, snapshot, path, &st) == -ENOENT;
}

void versions_suggest(const struct place *p)
{
    char names[SUGGESTIONS_MAX * (TREE_SNAPSHOT_NAME_MAX + sizeof ", ")];
    const struct versions *v = find_versions(p);
    size_t size = 0, count = 0;
    for (uint32_t i = v->count; i-- > 0;) {
        const struct copy *c = &v->copies[i];
        if (c->oldest->newest == c && count++ < SUGGESTIONS_MAX)
            size += (size_t)snprintf(names + size, sizeof names - size, "%s%s", size ? ", " : "",
                                     c->snapshot);
    }
    if (count > 0)
        complain("snapshots with a version of that path, newest first: %s%s; see paxfs snapshot "
                 "list %s",
                 names, count > SUGGESTIONS_MAX ? ", ..." : "", SHELL_WORD(p->path));
    else if (!v->error && !v->has_met_link)
        complain("no snapshot contains %s; check the path, or look in a backup", p->path);
}
