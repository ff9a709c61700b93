/* Random histories with snapshots. Each snapshot is listed in full from the live store when it is
 * created. `diff` must equal a comparison of two listings, and a chain of backups must rebuild the
 * listing. The history goes on between the blocks of a backup.
 *
 * PAXFS_HISTORIES sets the number of histories, and PAXFS_SEED the first seed. */
#include <criterion/criterion.h>

#include <endian.h>
#include <errno.h>
#include <linux/falloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "backup/read/walk.h"
#include "base/hash.h"
#include "base/level.h"
#include "fs/store/claims.h"
#include "fs/store/snapshot_diff/tree_diff.h"
#include "migrate/old_levels.h"
#include "tests/support/fs_history.h"
#include "tests/support/random/reached.h"
#include "tests/support/seed.h"
#include "tests/support/store_ops.h"
#include "tests/support/tree_backup.h"

enum { HISTORIES = 24, ROUNDS = 7, FILES_MAX = 2000, LINES_MAX = 3 * FILES_MAX, EXTRAS = 3 };

struct file {
    char *path;
    const char *name;
    uint64_t dir;
    struct fs_attr attr;
    uint64_t contents; /* a hash of the data, the holes and the extended attributes */
};

struct listing {
    struct store_reader *reader;
    size_t count;
    struct file files[FILES_MAX];
};

struct lines {
    size_t count, renames;
    char *of[LINES_MAX];
};

static struct store_fixture f;
static struct fs_history history;
static unsigned long seed;
static struct listing listings[ROUNDS], present;
static struct tree_snapshot snapshots[ROUNDS];
static bool has_extra[EXTRAS]; /* snapshots that come and go */
static struct {
    uint64_t slots_at_current_level, rises, copies, backups_with_frames;
    uint64_t ahead, stale, adopted, renames, moved_dirs, linked, swept;
} reached;

static uint64_t below(uint64_t bound)
{
    return prng_below(&history.prng, bound);
}

/* ---- full listings ---- */

static uint64_t hash_data(struct store_reader *r, const struct fs_attr *attr)
{
    static uint8_t bytes[4 * HISTORY_FILE_SIZE_MAX];
    uint64_t hash = 0;
    for (int64_t at = 0, end; (at = store_seek(r, attr->ino, (uint64_t)at, SEEK_DATA)) >= 0;
         at = end) {
        end = store_seek(r, attr->ino, (uint64_t)at, SEEK_HOLE);
        struct iovec iov[STORE_IOV_MAX];
        int count = STORE_IOV_MAX;
        size_t size = 0;
        cr_assert(end > at && end - at <= (int64_t)sizeof bytes);
        cr_assert_eq(
            store_read(r, attr->ino, (uint64_t)at, (uint64_t)(end - at), iov, &count, NULL),
            end - at);
        for (int i = 0; i < count; size += iov[i++].iov_len)
            memcpy(bytes + size, iov[i].iov_base, iov[i].iov_len);
        hash = XXH3_64bits_withSeed(bytes, size, hash + (uint64_t)at);
    }
    return hash;
}

static uint64_t hash_contents(struct store_reader *r, const struct fs_attr *attr)
{
    char names[1024];
    const char *target;
    const void *value;
    size_t size;
    uint64_t hash = S_ISREG(attr->mode) ? hash_data(r, attr) : 0;
    if (store_readlink(r, attr->ino, &target, &size) == 0)
        hash = XXH3_64bits(target, size);
    int64_t total = store_listxattr(r, attr->ino, names, sizeof names);
    for (const char *name = names; name < names + total; name += strlen(name) + 1) {
        cr_assert_eq(store_getxattr(r, attr->ino, name, &value, &size), 0);
        hash = XXH3_64bits_withSeed(value, size, XXH3_64bits_withSeed(name, strlen(name), hash));
    }
    return hash;
}

static bool add_file(void *listing, struct walk_entry *e)
{
    struct listing *l = listing;
    cr_assert_lt(l->count, FILES_MAX);
    struct file *file = &l->files[l->count];
    *file = (struct file){.path = strdup(e->depth ? e->path : "/"),
                          .dir = e->depth ? l->files[e->parent_fd].attr.ino : 0,
                          .attr = e->attr,
                          .contents = hash_contents(l->reader, &e->attr)};
    file->name = strrchr(file->path, '/') + 1;
    e->fd = (int)l->count++;
    return S_ISDIR(e->attr.mode);
}

static void clear(struct listing *l)
{
    while (l->count > 0)
        free(l->files[--l->count].path);
}

static void list(struct store_fixture *of, struct listing *l)
{
    const struct fs_attr root = store_fixture_attr(of, FS_ROOT_INO);
    clear(l);
    l->reader = of->reader;
    cr_assert_eq(store_read_begin(of->reader), 0);
    cr_assert_eq(walk_tree(of->reader, &root, "", &(struct walk_visitor){l, add_file, NULL}), 0);
    store_read_end(of->reader);
}

/* @name is NULL for any name. */
static const struct file *find(const struct listing *l, uint64_t ino, const struct file *name)
{
    for (const struct file *file = l->files; file < l->files + l->count; file++)
        if (file->attr.ino == ino &&
            (!name || (file->dir == name->dir && strcmp(file->name, name->name) == 0)))
            return file;
    return NULL;
}

static const struct file *find_path(const struct listing *l, const char *path)
{
    for (const struct file *file = l->files; file < l->files + l->count; file++)
        if (strcmp(file->path, path) == 0)
            return file;
    cr_assert_fail("seed %lu: %s does not exist", seed, path);
    return NULL;
}

static bool is_modified(const struct file *old, const struct file *new)
{
    return old && (old->contents != new->contents || old->attr.mode != new->attr.mode ||
                   old->attr.uid != new->attr.uid || old->attr.gid != new->attr.gid ||
                   old->attr.size != new->attr.size || old->attr.mtime_ns != new->attr.mtime_ns);
}

/* ---- diff: a rename counts as a lost and a gained name, because hard links pair in any order */

struct comparison {
    const struct listing *old, *new;
    struct lines lines;
};

static void add_line(struct lines *l, char sign, const char *path, uint32_t mode)
{
    cr_assert_lt(l->count, LINES_MAX);
    cr_assert_gt(asprintf(&l->of[l->count++], "%c %s %o", sign, path, mode & S_IFMT), 0);
}

static size_t count_changed_names(const struct listing *l, const struct listing *other,
                                  uint64_t ino)
{
    size_t count = 0;
    for (const struct file *file = l->files; file < l->files + l->count; file++)
        count += file->attr.ino == ino && !find(other, ino, file);
    return count;
}

static void compare_listings(const struct listing *old, const struct listing *new, struct lines *l)
{
    for (const struct file *file = old->files; file < old->files + old->count; file++)
        if (!find(new, file->attr.ino, file))
            add_line(l, '-', file->path, file->attr.mode);
    for (const struct file *file = new->files; file < new->files + new->count; file++) {
        uint64_t ino = file->attr.ino;
        if (!find(old, ino, file))
            add_line(l, '+', file->path, file->attr.mode);
        if (is_modified(find(old, ino, NULL), file)) {
            add_line(l, 'M', file->path, file->attr.mode);
            reached.linked += S_ISREG(file->attr.mode) && file->attr.nlink > 1;
        }
        if (find(new, ino, NULL) == file) {
            size_t lost = count_changed_names(old, new, ino);
            size_t gained = count_changed_names(new, old, ino);
            l->renames += lost < gained ? lost : gained;
        }
    }
}

static int on_difference(void *comparison, const struct tree_difference *d)
{
    struct comparison *c = comparison;
    add_line(&c->lines, "-++M"[d->kind], d->path, d->mode);
    if (d->kind == TREE_RENAMED) {
        cr_assert_eq(find_path(c->old, d->from)->attr.ino, find_path(c->new, d->path)->attr.ino);
        add_line(&c->lines, '-', d->from, d->mode);
        c->lines.renames++;
        reached.renames++;
        reached.moved_dirs += S_ISDIR(d->mode);
    }
    const struct file *added = d->kind == TREE_ADDED ? find_path(c->new, d->path) : NULL;
    if (added && is_modified(find(c->old, added->attr.ino, NULL), added))
        add_line(&c->lines, 'M', d->path, d->mode);
    return 0;
}

static int by_text(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

static void check_diff(size_t from, const struct tree_snapshot *to, const struct listing *new)
{
    static const _Atomic bool never;
    static struct tree_diff diff;
    static struct comparison found;
    static struct lines wanted;
    found = (struct comparison){.old = &listings[from], .new = new};
    wanted.count = wanted.renames = 0;
    cr_assert_eq(store_read_begin(f.reader), 0);
    int rc = tree_diff_compute(&diff, f.reader, &snapshots[from], to, &never);
    store_read_end(f.reader);
    cr_assert_eq(rc, 0, "seed %lu: %s", seed, strerror(-rc));
    cr_assert_eq(tree_diff_list(&diff, on_difference, &found), 0);
    tree_diff_deinit(&diff);
    compare_listings(found.old, new, &wanted);
    qsort(wanted.of, wanted.count, sizeof(char *), by_text);
    qsort(found.lines.of, found.lines.count, sizeof(char *), by_text);
    for (size_t i = 0; i < wanted.count || i < found.lines.count; i++) {
        const char *a = i < wanted.count ? wanted.of[i] : "nothing";
        const char *b = i < found.lines.count ? found.lines.of[i] : "nothing";
        cr_assert(strcmp(a, b) == 0, "seed %lu: expected %s, found %s", seed, a, b);
        free(wanted.of[i]);
        free(found.lines.of[i]);
    }
    cr_assert_eq(found.lines.renames, wanted.renames, "seed %lu", seed);
}

/* ---- histories ---- */

static uint64_t some_ino(void)
{
    return history.inos[below(HISTORY_INOS)];
}

static void apply(const struct fs_command *c)
{
    struct fs_outcome outcome = store_fixture_apply(&f, c);
    fs_history_note(&history, &outcome);
}

/* Any failure ends the claim generation, so new files get new names. */
static void apply_ahead(void)
{
    static const uint8_t data[2 * CHUNK_SIZE] = {1, [CHUNK_SIZE] = 2};
    char name[32];
    uint64_t dir = history.dirs[below(ARRAY_COUNT(history.dirs))];
    if (op_claim(&f, dir).error)
        return;
    const struct host_term *t = claims_find_host(f.store->claims, f.node);
    struct fs_command create = {.op = below(4) ? FS_CREATE : FS_MKDIR, .parent = dir, .mode = 0755};
    create.name_size = (uint32_t)snprintf(name, sizeof name, "w%lu", (unsigned long)f.slot);
    create.name = name;
    if (op_ahead(&f, t->number, t->ahead + 1, &create).error)
        return;
    const struct fs_outcome created = {.attr = {.ino = t->ino}};
    fs_history_note(&history, &created);
    const struct fs_command changes[] = {
        {.op = FS_WRITE, .ino = created.attr.ino, .data = data, .data_size = sizeof data},
        {.op = FS_SETATTR, .ino = some_ino(), .set = FS_SET_SIZE},
    };
    for (size_t i = 0; create.op == FS_CREATE && i < ARRAY_COUNT(changes); i++)
        reached.ahead += op_ahead(&f, t->number, t->ahead + 1, &changes[i]).error == 0;
    if (below(3) == 0)
        (void)op_yield(&f, t->number, t->ahead + 1);
}

static void apply_link(uint64_t ino)
{
    char name[8];
    snprintf(name, sizeof name, "n%u", (unsigned)below(12));
    bool is_orphan = store_fixture_attr(&f, ino).nlink == 0;
    struct fs_outcome o = op_link(&f, ino, history.dirs[below(ARRAY_COUNT(history.dirs))], name);
    reached.adopted += is_orphan && o.error == 0;
}

/* The temporary file often waits for its name across a snapshot. */
static void apply_tmpfile(void)
{
    static uint64_t ino;
    apply_link(ino);
    ino = store_fixture_apply(&f, &(struct fs_command){.op = FS_TMPFILE, .parent = FS_ROOT_INO})
              .attr.ino;
    (void)op_write(&f, ino, below(3 * CHUNK_SIZE), history.data, 1 + below(3 * CHUNK_SIZE), 0);
    (void)op_setxattr(&f, ino, "user.a", "x", 1, 0);
}

static void apply_hole(void)
{
    uint64_t ino = some_ino(), before = f.store->meta.garbage;
    if (below(2))
        (void)op_write(&f, ino, 0, history.data, 11 * CHUNK_SIZE, 0);
    else if (below(2))
        (void)op_truncate(&f, ino, below(3) * 20000);
    else
        (void)op_fallocate(&f, ino, below(CHUNK_SIZE), 9 * CHUNK_SIZE,
                           FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE);
    reached.stale += f.store->meta.garbage > before;
}

/* Changes a file, but not its size or mtime. */
static void apply_hidden_write(void)
{
    struct fs_attr attr = store_fixture_attr(&f, some_ino());
    if (attr.size == 0 || op_write(&f, attr.ino, below(attr.size), &f.slot, 1, 0).error)
        return;
    apply(&(struct fs_command){
        .op = FS_SETATTR, .ino = attr.ino, .set = FS_SET_MTIME, .mtime_ns = attr.mtime_ns});
}

static void apply_read(void)
{
    const struct fs_attr attr = store_fixture_attr(&f, some_ino());
    const uint64_t read[] = {htole64(attr.ino), htole64(attr.mtime_ns)};
    apply(&(struct fs_command){.op = FS_READ, .inos = (const uint8_t *)read, .ino_count = 2});
}

static void toggle_extra(void)
{
    uint64_t i = below(EXTRAS);
    const char name[] = {(char)('x' + i), '\0'};
    if (has_extra[i])
        tree_backup_delete(&f, name);
    else
        (void)tree_backup_snapshot(&f, name);
    has_extra[i] = !has_extra[i];
}

static void apply_random(void)
{
    static void (*const special[])(void) = {apply_ahead,       apply_tmpfile, apply_hole,
                                            apply_hole,        apply_hole,    toggle_extra,
                                            apply_hidden_write};
    uint64_t choice = below(32);
    if (choice < ARRAY_COUNT(special)) {
        special[choice]();
    } else if (choice == 30) {
        apply_read();
    } else if (choice == 31) {
        apply_link(some_ino());
    } else {
        struct fs_command c = fs_history_next(&history);
        apply(&c);
    }
}

/* ---- backups ---- */

static void back_up(const struct tree_snapshot *base, const struct tree_snapshot *t,
                    struct buffer *out)
{
    struct tree_export *e = tree_backup_begin(&f, base, t);
    e->steps_max = 1 + below(60);
    e->sum_base = below(2) * e->sum_base;
    while (e->phase != EXPORT_DONE) {
        cr_assert_eq(tree_backup_step(&f, e, out), 0, "seed %lu", seed);
        uint64_t deleted = f.store->snapshots->totals.deleted;
        (void)op_reap(&f, 100);
        reached.swept += f.store->snapshots->totals.deleted < deleted;
        if (below(8) == 0)
            apply_random();
    }
    reached.backups_with_frames += tree_backup_has_frames(out);
}

static void check_restore(const struct buffer *chain, size_t count, const struct listing *wanted)
{
    static struct store_fixture restored;
    char error[TREE_BACKUP_ERROR_SIZE];
    store_fixture_init_blank(&restored);
    int rc = tree_backup_unpack(chain, count, &restored, error);
    cr_assert_eq(rc, 0, "seed %lu: %s (%s)", seed, error, strerror(-rc));
    tree_backup_fsck(&restored);
    list(&restored, &present);
    cr_assert_eq(present.count, wanted->count, "seed %lu", seed);
    for (size_t i = 0; i < wanted->count; i++) {
        struct file a = wanted->files[i], b = present.files[i];
        cr_assert_leq(b.attr.blocks, a.attr.blocks); /* truncated chunks are not restored */
        b.attr.blocks = a.attr.blocks;
        b.attr.slot = a.attr.slot;
        cr_assert(strcmp(a.path, b.path) == 0 && same_attr(a.attr, b.attr) &&
                      a.attr.btime_ns == b.attr.btime_ns && a.contents == b.contents,
                  "seed %lu: %s differs", seed, a.path);
    }
    store_fixture_deinit(&restored);
}

static void check_chain(void)
{
    struct buffer chain[ROUNDS] = {{0}};
    size_t count = 0;
    const struct tree_snapshot *base = NULL;
    for (size_t i = below(2); i < ROUNDS; i += 1 + below(2)) {
        back_up(base, &snapshots[i], &chain[count++]);
        check_restore(chain, count, &listings[i]);
        base = &snapshots[i];
    }
    while (count > 0)
        buffer_deinit(&chain[--count]);
}

/* Makes files share chunks with each other, and with the first @count snapshots. */
static void copy_files(size_t count)
{
    for (int i = 0; i < 12; i++) {
        struct fs_command c = {.op = FS_COPY, .size = MIB};
        c.from_ino = history.inos[below(HISTORY_INOS)];
        c.ino = history.inos[below(HISTORY_INOS)];
        if (count > 0 && below(2)) {
            c.op = FS_SNAPSHOT_COPY;
            c.slot = tree_snapshot_slot(&snapshots[below(count)]);
        }
        reached.copies += store_fixture_apply(&f, &c).offset > 0;
    }
}

static void count_slot(const struct command *command, const struct store_applied *applied)
{
    (void)command, (void)applied;
    reached.slots_at_current_level += store_level(f.store) == level_known();
}

static void rise_to_current_level(void)
{
    const struct host_term *t = claims_find_host(f.store->claims, f.node);
    if (t)
        cr_assert_eq(op_yield(&f, t->number, t->ahead + 1).error, 0);
    store_fixture_raise(&f, level_known());
    reached.rises++;
}

/* Of six histories, one stays at LEVEL_SIXTH, which has no shared chunks, and one rises from there
 * between two snapshots. */
static void run_history(unsigned long index)
{
    const bool is_old = index % 6 == 3, is_rising = index % 6 == 5;
    const uint32_t oldest = index % 6 == 1 ? LEVEL_SIXTH : LEVEL_EIGHTH;
    seed = test_seed() + index;
    fs_history_init(&history, seed);
    store_fixture_init_at(&f, 1, is_old || is_rising ? LEVEL_SIXTH : test_level(oldest));
    f.on_slot = count_slot;
    store_fixture_limit(&f, 2 + below(6));
    memset(has_extra, 0, sizeof has_extra);
    for (size_t round = 0; round < ROUNDS; round++) {
        if (is_rising && round == ROUNDS / 2)
            rise_to_current_level();
        for (uint64_t count = round == 0 ? 150 : below(100); count > 0; count--)
            apply_random();
        if (store_level(f.store) >= LEVEL_EIGHTH)
            copy_files(round);
        list(&f, &listings[round]);
        if (round > 0)
            check_diff(below(round), NULL, &listings[round]);
        snapshots[round] = tree_backup_snapshot(&f, (const char[]){(char)('a' + round), '\0'});
    }
    check_chain();
    for (size_t to = 0; to < ROUNDS; to++)
        for (size_t from = 0; from <= to; from++)
            check_diff(from, &snapshots[to], &listings[to]);
    store_fixture_deinit(&f);
}

static unsigned long setting(const char *name, unsigned long fallback)
{
    const char *text = getenv(name);
    return text ? strtoul(text, NULL, 0) : fallback;
}

Test(tree_delta, diffs_and_backups_agree_with_full_listings)
{
    if (access("/dev/shm", W_OK) == 0)
        setenv("TMPDIR", "/dev/shm", 0); /* each restore syncs its store */
    unsigned long count = setting("PAXFS_HISTORIES", HISTORIES);
    for (unsigned long i = 0; i < count; i++)
        run_history(i);
    clear(&present);
    for (size_t i = 0; i < ROUNDS; i++)
        clear(&listings[i]);
    if (count < HISTORIES)
        return;
    if (!tests_oldest_levels())
        EXPECT_REACHED(slots_at_current_level, 3500);
    EXPECT_REACHED(backups_with_frames, 10);
    EXPECT_REACHED(rises, HISTORIES / 6);
    EXPECT_REACHED(copies, 100);
    EXPECT_REACHED(ahead, 25);
    EXPECT_REACHED(stale, 15);
    EXPECT_REACHED(adopted, 40);
    EXPECT_REACHED(renames, 200);
    EXPECT_REACHED(moved_dirs, 50);
    EXPECT_REACHED(linked, 300);
    EXPECT_REACHED(swept, 25);
    cr_expect(reached_all());
}
