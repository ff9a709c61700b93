/* Backups of a random tree are damaged at random places, salvaged, and compared with the tree.
 *
 * In every format and after any damage, each recovered byte must be correct, each difference must
 * be reported, and the store must pass fsck. From feature level 8 on, one damaged block may cost
 * only the files whose data it hits. An outline of the same backup must give the same files and
 * losses as its unpacked store, and from a pipe, the right data below any path.
 *
 * PAXFS_HISTORIES sets the number of trees, and PAXFS_SEED the first seed. */
#include <criterion/criterion.h>

#include <errno.h>
#include <linux/falloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "backup/format/framing.h"
#include "backup/read/walk.h"
#include "base/assert.h"
#include "base/hash.h"
#include "base/level.h"
#include "base/libc.h"
#include "fs/store/chunk.h"
#include "fs/store/maintenance/backup.h"
#include "migrate/old_levels.h"
#include "tests/support/backup_files.h"
#include "tests/support/fs_history.h"
#include "tests/support/model/outlined_backup.h"
#include "tests/support/random/reached.h"
#include "tests/support/seed.h"
#include "tests/support/store_ops.h"

#define CHECK(condition, path)                                                                     \
    do {                                                                                           \
        if (!(condition))                                                                          \
            cr_assert_fail("PAXFS_SEED=%lu, history %lu, round %d: %s: %s", seed, history_index,   \
                           round_number, path, #condition);                                        \
    } while (0)

enum { HISTORIES = 2, ROUNDS = 30, DIRS = 12, FILES = 120, ITEMS_MAX = 2048, BLOCK = 4096 };
enum { HEAD_MAX = 128 }; /* the frame head and the key count as part of the data */

enum damage_kind {
    FLIP,
    ZEROES,
    NOISE,
    MISPLACED,
    REMOVED,
    /* more than one block: */ WIDE,
    CUT,
    KINDS
};

struct item {
    char *path;
    struct fs_attr attr;
    uint64_t data, xattrs; /* hashes */
};

struct listing {
    struct store_reader *reader;
    const struct outline *outline; /* nullptr: the store has the data */
    size_t count;
    struct item of[ITEMS_MAX];
};

static unsigned long seed, history_index; /* the seed is 0 in the tests without histories */
static int round_number;
static struct fs_history history;
static struct store_fixture source;
static struct listing truth, result, outlined;
static struct buffer good[BACKUP_FILES_MAX], bad[BACKUP_FILES_MAX];
static size_t file_count;
static uint32_t first_level; /* of the first backup */
static bool is_whole_store;
static struct salvage_losses losses;
static uint64_t result_space;
static uint64_t dirs[DIRS], files[FILES];
static struct {
    uint64_t slots_at_current_level, mixed_chains, refused_by_restore, partial_salvages;
    uint64_t confined_damages;
} reached;

static uint64_t below(uint64_t bound)
{
    return prng_below(&history.prng, bound);
}

static uint8_t *fill(uint8_t *bytes, size_t size)
{
    for (size_t i = 0; i < size; i++)
        bytes[i] = (uint8_t)prng_next(&history.prng);
    return bytes;
}

/* ---- the tree ---- */

static const char *name_of(size_t number, char name[32])
{
    snprintf(name, 32, "file%zu", number);
    return name;
}

static void write_noise(uint64_t ino, uint64_t offset, size_t size)
{
    static uint8_t bytes[WRITE_SIZE_MAX];
    (void)op_write(&source, ino, offset, fill(bytes, size), size, 0);
}

static void set_acl(uint64_t ino)
{
    /* u::rw-, u:77:---, g::r--, m::r--, o::r-- */
    static const char acl[] = "\2\0\0\0\1\0\6\0\377\377\377\377\2\0\0\0\115\0\0\0"
                              "\4\0\4\0\377\377\377\377\20\0\4\0\377\377\377\377"
                              "\40\0\4\0\377\377\377\377";
    static const char name[] = "system.posix_acl_access";
    const struct fs_command c = {.op = FS_SET_ACL,
                                 .ino = ino,
                                 .name = name,
                                 .name_size = sizeof name - 1,
                                 .data = (const uint8_t *)acl,
                                 .data_size = sizeof acl - 1};
    ASSERT(store_fixture_apply(&source, &c).error == 0);
}

static void create_tree(void)
{
    char name[32];
    dirs[0] = FS_ROOT_INO;
    for (size_t i = 1; i < DIRS; i++)
        dirs[i] = made(op_mkdir(&source, dirs[below(i)], name_of(FILES + i, name), 0755));
    for (size_t i = 0; i < FILES; i++) {
        files[i] = made(op_create(&source, dirs[i % DIRS], name_of(i, name), 0644, 0));
        write_noise(files[i], below(8) ? 0 : below(MIB), 1 + below(below(16) ? 1500 : 80000));
        if (i % 5 == 0)
            set_acl(files[i]);
    }
    for (uint64_t i = 0; history_index % 2 == 1 && i < 2; i++) /* several batches of frames */
        write_noise(files[FILES / 2], i * WRITE_SIZE_MAX, WRITE_SIZE_MAX);
}

/* Most of these changes keep the size of the file, or the set of names. They may fail. */
static void change_file(void)
{
    char name[32], other[32];
    const size_t i = below(FILES), k = below(2) ? (i + DIRS) % FILES : below(FILES);
    const uint64_t dir = dirs[i % DIRS], choice = below(8);
    if (choice == 0)
        (void)op_unlink(&source, dir, name_of(i, name));
    else if (choice <= 2)
        (void)op_rename(&source, dir, name_of(i, name), dirs[k % DIRS], name_of(k, other),
                        RENAME_EXCHANGE);
    else if (choice == 3)
        (void)op_link(&source, files[i], dirs[below(DIRS)], name_of(k, name));
    else if (choice == 4)
        (void)op_setxattr(&source, below(2) ? files[i] : dir, "user.k", &k, sizeof k, 0);
    else if (choice == 5)
        (void)store_fixture_apply(
            &source, &(struct fs_command){
                         .op = FS_COPY, .from_ino = files[k], .ino = files[i], .size = 70000});
    else
        write_noise(files[i], 0, 8);
}

static void change_tree(void)
{
    for (int i = 0; i < 40; i++) {
        struct fs_command c = fs_history_next(&history);
        c.data_size %= 3000;
        const struct fs_outcome outcome = store_fixture_apply(&source, &c);
        fs_history_note(&history, &outcome);
        change_file();
    }
}

/* Only a record of DB_STALE hides the data in this hole. */
static uint64_t create_stale_hole(void)
{
    const uint64_t ino = made(op_create(&source, FS_ROOT_INO, "punched", 0644, 0)), chunks = 40;
    for (uint64_t i = 0; i <= chunks; i++)
        write_noise(ino, i * CHUNK_SIZE, 16);
    store_fixture_limit(&source, 4);
    made(op_fallocate(&source, ino, 0, chunks * CHUNK_SIZE,
                      FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE));
    ASSERT(store_fixture_has_garbage(&source));
    return ino;
}

/* ---- listings ---- */

/* Returns the size of the first chunk from *@index on, or 0. */
static size_t next_chunk(struct store_reader *r, uint64_t ino, uint64_t *index, uint8_t *bytes)
{
    struct inode inode;
    struct chunk_view view;
    size_t size;
    ASSERT(inode_read(r->s, r->txn, ino, &inode) == 0);
    if (chunk_next(r->s, r->txn, inode.data, index, &size) == -ENOENT)
        return 0;
    ASSERT(chunk_read(r->s, r->txn, inode.data, (*index)++, &view) == 0);
    chunk_view_copy(&view, view.size, bytes);
    return view.size;
}

static size_t next_listed_chunk(const struct listing *l, const struct fs_attr *attr,
                                uint64_t *index, uint8_t *bytes)
{
    size_t size;
    if (!l->outline)
        return next_chunk(l->reader, attr->ino, index, bytes);
    if (S_ISDIR(attr->mode))
        return 0;
    const int rc = outline_read_next(l->outline, l->reader, attr->ino, index, bytes, &size);
    CHECK(rc == 0 || rc == -ENOENT, strerror(-rc));
    ++*index;
    return rc ? 0 : size;
}

static bool add_item(void *listing, struct walk_entry *e)
{
    static uint8_t bytes[CHUNK_SIZE];
    static char names[1 << 16];
    struct listing *l = listing;
    struct item item = {.path = strdup(e->path[0] ? e->path : "/"), .attr = e->attr};
    const void *value;
    size_t size;
    for (uint64_t index = 0; (size = next_listed_chunk(l, &e->attr, &index, bytes));)
        item.data += XXH3_64bits_withSeed(bytes, size, index);
    int64_t end = store_listxattr(l->reader, e->attr.ino, names, sizeof names);
    ASSERT(end >= 0 && l->count < ITEMS_MAX);
    for (const char *name = names; name < names + end; name += strlen(name) + 1) {
        ASSERT(store_getxattr(l->reader, e->attr.ino, name, &value, &size) == 0);
        item.xattrs += XXH3_64bits_withSeed(value, size, XXH3_64bits(name, strlen(name)));
    }
    l->of[l->count++] = item;
    return S_ISDIR(e->attr.mode);
}

static void clear(struct listing *l)
{
    while (l->count > 0)
        free(l->of[--l->count].path);
}

static void list(struct store_fixture *f, struct listing *l)
{
    const struct fs_attr root = store_fixture_attr(f, FS_ROOT_INO);
    l->reader = f->reader;
    ASSERT(store_read_begin(f->reader) == 0);
    ASSERT(walk_tree(f->reader, &root, "", &(struct walk_visitor){l, add_item, NULL}) == 0);
    store_read_end(f->reader);
}

/* Finds by @path, or by @ino if that is NULL. */
static const struct item *find(const struct listing *l, const char *path, uint64_t ino)
{
    for (size_t i = 0; i < l->count; i++)
        if (path ? strcmp(l->of[i].path, path) == 0 : l->of[i].attr.ino == ino)
            return &l->of[i];
    return NULL;
}

/* ---- checks ---- */

static bool is_reported(enum salvage_loss_kind kind, const char *path)
{
    for (size_t i = 0; i < losses.count; i++)
        if (losses.of[i].kind == kind && strcmp(losses.of[i].path, path) == 0)
            return true;
    return false;
}

static void check_recovered(const struct item *got)
{
    const char *path = got->path;
    const bool is_adopted = strncmp(path, "/lost+found", 11) == 0;
    const bool is_incomplete = is_reported(SALVAGE_LOST_DIRECTORY, path);
    const bool is_private = is_incomplete || is_reported(SALVAGE_LOST_XATTRS, path);
    const struct item *real = find(&truth, is_adopted ? NULL : path, got->attr.ino);
    if (is_private)
        CHECK(S_ISLNK(got->attr.mode) || (got->attr.mode & 07077) == 0, path);
    if (is_adopted && (!path[11] || is_incomplete))
        return;
    CHECK(real && real->attr.ino == got->attr.ino && real->data == got->data, path);
    struct fs_attr expected = real->attr;
    expected.blocks = got->attr.blocks; /* the original counts stale chunks */
    expected.nlink = losses.count ? got->attr.nlink : expected.nlink;
    expected.mode = is_private ? got->attr.mode : expected.mode;
    CHECK(is_incomplete ? S_ISDIR(real->attr.mode) : same_attr(expected, got->attr), path);
    CHECK(is_private || real->xattrs == got->xattrs, path);
}

static void check_missing(const char *path)
{
    char parent[PATH_MAX];
    snprintf(parent, sizeof parent, "%.*s", MAX(1, (int)(strrchr(path, '/') - path)), path);
    CHECK(!find(&result, parent, 0) || is_reported(SALVAGE_LOST_FILE, path) ||
              is_reported(SALVAGE_LOST_VERSION, path) || is_reported(SALVAGE_LOST_NAME, path) ||
              is_reported(SALVAGE_LOST_DIRECTORY, parent) || is_reported(SALVAGE_LOST_ENTRIES, ""),
          path);
}

/* Returns true if data of @ino is stored in the bytes @from to @end of @file. */
static bool is_hit(uint64_t ino, const struct buffer *file, size_t from, size_t end)
{
    static uint8_t bytes[CHUNK_SIZE];
    bool found = false;
    size_t size;
    ASSERT(store_read_begin(source.reader) == 0);
    for (uint64_t index = 0; (size = next_chunk(source.reader, ino, &index, bytes));)
        for (size_t at = 0; at < size; at += BODY_PIECE_SIZE) {
            size_t piece = MIN(BODY_PIECE_SIZE, size - at), margin = piece + HEAD_MAX;
            size_t first = from - MIN(from, margin), last = MIN(file->size, end + margin);
            found |= memmem(file->bytes + first, last - first, bytes + at, piece) != NULL;
        }
    store_read_end(source.reader);
    return found;
}

static void check_only_hit_files_are_lost(const struct buffer *file, size_t from, size_t end)
{
    CHECK(result.count > 0, "/");
    reached.confined_damages++;
    for (size_t i = 0; i < losses.count; i++) {
        const struct salvage_loss *loss = &losses.of[i];
        const struct item *real = find(&truth, loss->path, 0);
        if (loss->kind != SALVAGE_LOST_SNAPSHOTS)
            CHECK(loss->kind == SALVAGE_LOST_FILE && real &&
                      is_hit(real->attr.ino, file, from, end),
                  loss->path);
    }
}

/* Fills `outlined`, and compares it with the same part of @expected. */
static void compare_outline(struct outlined_backup *o, const struct listing *expected)
{
    struct fs_attr attr;
    char *top;
    size_t count = 0;
    outlined.reader = o->backup.reader;
    outlined.outline = &o->backup.outline;
    CHECK(wanted_find(&o->wanted, outlined.reader, &attr, &top) == 0, o->wanted.path);
    ASSERT(walk_tree(outlined.reader, &attr, top,
                     &(struct walk_visitor){&outlined, add_item, nullptr}) == 0);
    for (const struct item *real = expected->of; real < expected->of + expected->count; real++) {
        const char *rest = real->path + strlen(top);
        if (strncmp(real->path, top, strlen(top)) != 0 || (rest[0] && rest[0] != '/'))
            continue;
        const struct item *got = &outlined.of[count++];
        struct fs_attr real_attr = real->attr;
        CHECK(count <= outlined.count && strcmp(got->path, real->path) == 0, real->path);
        real_attr.blocks = expected == &truth ? got->attr.blocks : real_attr.blocks;
        CHECK(same_attr(real_attr, got->attr), real->path);
        CHECK(got->data == real->data && got->xattrs == real->xattrs, real->path);
    }
    CHECK(count == outlined.count, top);
    clear(&outlined);
    free(top);
}

static void check_salvaged_outline(const struct buffer *chain, int expected_rc)
{
    struct outlined_backup o = {.wanted = {.path = "/", .reads_files = true},
                                .chain.salvages = true};
    CHECK(outlined_backup_open(chain, file_count, 0, &o) == expected_rc, "/");
    if (expected_rc == 0) {
        compare_outline(&o, &result);
        CHECK(o.chain.losses.count == losses.count, "/");
    }
    for (size_t i = 0; expected_rc == 0 && i < losses.count; i++)
        CHECK(is_reported(o.chain.losses.of[i].kind, o.chain.losses.of[i].path), losses.of[i].path);
    outlined_backup_close(&o);
}

/* The paths and pipes are not random, so that the damage stays that of the seed. */
static void check_intact_outlines()
{
    for (size_t i = 0; i < truth.count; i++) {
        const struct item *item = &truth.of[i];
        if (!S_ISDIR(item->attr.mode) && i % 12 != 0)
            continue;
        struct outlined_backup o = {.wanted = {.path = item->path, .reads_files = true}};
        const unsigned pipes = i % 4 ? 1U << (file_count - 1) | (unsigned)(i % 3) : 0;
        CHECK(outlined_backup_open(good, file_count, pipes, &o) == 0, item->path);
        compare_outline(&o, &truth);
        outlined_backup_close(&o);
    }
}

/* Fills `result` and `losses`. */
static void salvage_and_compare(const struct buffer *chain)
{
    struct store_fixture to;
    clear(&result);
    salvage_losses_deinit(&losses);
    store_fixture_init_blank(&to);
    int rc = backup_files_salvage(chain, file_count, &to, &losses);
    CHECK(rc == 0 || rc == -EBADMSG, strerror(-rc));
    if (rc == 0) {
        tree_backup_fsck(&to);
        list(&to, &result);
        result_space = to.store->meta.space;
    }
    store_fixture_deinit(&to);
    check_salvaged_outline(chain, rc);
    for (size_t i = 0; i < result.count; i++)
        check_recovered(&result.of[i]);
    for (size_t i = 0; i < truth.count; i++)
        if (!find(&result, truth.of[i].path, 0))
            check_missing(truth.of[i].path);
    reached.partial_salvages += result.count > 0 && losses.count > 0;
}

static int read_strictly(const struct buffer *chain)
{
    struct store_fixture to;
    char error[TREE_BACKUP_ERROR_SIZE];
    store_fixture_init_blank(&to);
    int rc = backup_files_read(chain, file_count, is_whole_store, &to, error);
    if (rc == 0 && is_whole_store)
        CHECK(same_digest(store_fixture_digest(&to), store_fixture_digest(&source)), "/");
    store_fixture_deinit(&to);
    struct outlined_backup o = {.wanted.path = "/"};
    CHECK(outlined_backup_open(chain, file_count, 0, &o) == rc, "/");
    outlined_backup_close(&o);
    reached.refused_by_restore += rc == -EBADMSG;
    return rc;
}

/* ---- damage ---- */

static void undo_damage(void)
{
    for (size_t i = 0; i < file_count; i++) {
        bad[i].size = 0;
        ASSERT(buffer_append(&bad[i], good[i].bytes, good[i].size) == 0);
    }
}

/* The header, the end and the metadata near them are hit more often than by chance. */
static size_t choose_offset(size_t size)
{
    const size_t range = below(2) ? 300 : 100000, distance = below(MIN(size, range));
    if (below(2))
        return below(size);
    return below(2) ? distance : size - 1 - distance;
}

/* Returns the number of bytes affected. */
static size_t damage(struct buffer *b, enum damage_kind kind, size_t at)
{
    const size_t rest = b->size - at, size = MIN(BLOCK, rest);
    uint8_t *place = b->bytes + at;
    if (kind == FLIP)
        *place ^= (uint8_t)(1 << below(8));
    else if (kind == ZEROES || kind == WIDE)
        memset(place, 0, kind == WIDE ? below(rest) : size);
    else if (kind == NOISE)
        fill(place, size);
    else if (kind == MISPLACED)
        memmove(place, b->bytes + below(b->size - size), size);
    else if (kind == REMOVED)
        memmove(place, place + size, (b->size -= size) - at);
    else
        b->size = at;
    return kind == FLIP ? 1 : size;
}

/* Removes the copies, so that further damage leaves gaps among the metadata. */
static void cut_off_copies(struct buffer *b)
{
    struct backup_frame f;
    size_t at = is_whole_store ? BACKUP_HEADER_SIZE : TREE_HEADER_SIZE;
    while (framing_decode(b->bytes + at, b->size - at, &f) == 0) {
        at += FRAMING_HEAD_SIZE + f.size;
        if (f.size == 0)
            b->size = at;
    }
}

static void damage_once(void)
{
    const size_t i = below(file_count), at = choose_offset(good[i].size);
    const enum damage_kind kind = (enum damage_kind)below(KINDS);
    const size_t size = damage(&bad[i], kind, at);
    if (bad[i].size != good[i].size || memcmp(bad[i].bytes, good[i].bytes, good[i].size) != 0)
        CHECK(read_strictly(bad) == -EBADMSG, "/");
    salvage_and_compare(bad);
    if (kind < WIDE && first_level >= LEVEL_EIGHTH)
        check_only_hit_files_are_lost(&good[i], at, at + size);
}

static void damage_often(void)
{
    for (size_t i = 0; i < file_count; i++)
        cut_off_copies(&bad[i]);
    for (uint64_t count = 1 + below(8); count > 0; count--) {
        struct buffer *b = &bad[below(file_count)];
        enum damage_kind kind = below(3) ? FLIP : NOISE;
        (void)damage(b, kind, choose_offset(b->size));
    }
    salvage_and_compare(bad);
}

/* ---- tests ---- */

static void begin(uint32_t level)
{
    if (access("/dev/shm", W_OK) == 0)
        setenv("TMPDIR", "/dev/shm", 0); /* each salvage syncs its store */
    fs_history_init(&history, seed + history_index);
    store_fixture_init_at(&source, 1, level);
    first_level = level;
    file_count = 0;
}

/* Before feature level 8, a block has the records of @steps steps. */
static void back_up(uint64_t steps)
{
    static struct tree_snapshot snapshots[BACKUP_FILES_MAX];
    const size_t i = file_count++;
    clear(&truth);
    list(&source, &truth);
    if (is_whole_store) {
        backup_file_of_store(&source, &good[i]);
    } else {
        snapshots[i] = tree_backup_snapshot(&source, (const char[]){(char)('a' + i), '\0'});
        struct tree_export *e =
            tree_backup_begin(&source, i ? &snapshots[i - 1] : NULL, &snapshots[i]);
        e->steps_max = steps;
        backup_file_of_export(&source, e, &good[i]);
    }
    undo_damage();
}

static void end(void)
{
    for (size_t i = 0; i < file_count; i++) {
        buffer_deinit(&good[i]);
        buffer_deinit(&bad[i]);
    }
    clear(&truth);
    clear(&result);
    salvage_losses_deinit(&losses);
    store_fixture_deinit(&source);
}

/* In every second history with a chain in the earlier format, the cluster rises before the last
 * backup. */
static void run_history(uint32_t level, size_t count)
{
    const bool is_rising = level < LEVEL_EIGHTH && count > 1 && history_index % 2 == 1;
    size_t recovered = 0;
    begin(level);
    create_tree();
    if (is_whole_store && level >= LEVEL_SIXTH)
        (void)tree_backup_snapshot(&source, "old");
    while (file_count < count) {
        if (is_rising && file_count == count - 1) {
            store_fixture_raise(&source, level_known());
            reached.mixed_chains++;
        }
        change_tree();
        if (file_count == count - 1 && history_index % 2 == 0)
            (void)create_stale_hole();
        back_up(20);
    }
    salvage_and_compare(good);
    CHECK(read_strictly(good) == 0 && losses.count == 0 && result.count == truth.count, "/");
    check_intact_outlines();
    for (round_number = 0; round_number < ROUNDS; round_number++) {
        undo_damage();
        (round_number % 3 ? damage_once : damage_often)();
        recovered += result.count;
    }
    CHECK(recovered > ROUNDS * truth.count / 3, "/");
    reached.slots_at_current_level += level == level_known() ? source.slot : 0;
    end();
}

static void run_histories(uint32_t level, bool is_whole, size_t count)
{
    const char *histories = getenv("PAXFS_HISTORIES");
    is_whole_store = is_whole;
    const unsigned long wanted = histories ? strtoul(histories, NULL, 0) : HISTORIES;
    seed = test_seed();
    memset(&reached, 0, sizeof reached);
    for (history_index = 0; history_index < wanted; history_index++)
        run_history(level, count);
    if (wanted < HISTORIES)
        return;
    EXPECT_REACHED(refused_by_restore, 10);
    EXPECT_REACHED(partial_salvages, 10);
    if (level >= LEVEL_EIGHTH) {
        if (!tests_oldest_levels())
            EXPECT_REACHED(slots_at_current_level, 200);
        EXPECT_REACHED(confined_damages, 6);
    } else if (count > 1) {
        EXPECT_REACHED(mixed_chains, 1);
    }
    cr_expect(reached_all());
}

Test(salvage, a_backup_of_the_whole_store)
{
    run_histories(test_level(LEVEL_EIGHTH), true, 1);
}

Test(salvage, a_full_snapshot_backup)
{
    run_histories(test_level(LEVEL_EIGHTH), false, 1);
}

Test(salvage, a_chain)
{
    run_histories(test_level(LEVEL_EIGHTH), false, BACKUP_FILES_MAX);
}

Test(salvage, an_earlier_backup_of_the_whole_store)
{
    run_histories(LEVEL_FOURTH, true, 1);
    run_histories(LEVEL_SEVENTH, true, 1);
}

Test(salvage, an_earlier_chain)
{
    run_histories(LEVEL_SEVENTH, false, BACKUP_FILES_MAX);
}

/* Among the pages are those with the ACL, with the stale range and with single chunks. */
Test(salvage, no_lost_page_becomes_a_hole_or_old_data_or_wider_access, .fini = end)
{
    is_whole_store = true;
    begin(LEVEL_SEVENTH);
    set_acl(create_stale_hole());
    write_noise(made(op_create(&source, FS_ROOT_INO, "file", 0644, 0)), 0, 10000);
    back_up(0);
    for (size_t at = BACKUP_HEADER_SIZE; at < good->size; at += BLOCK, round_number++) {
        undo_damage();
        (void)damage(bad, ZEROES, at);
        salvage_and_compare(bad);
    }
}

Test(salvage, no_lost_change_swaps_names_or_brings_back_a_file, .fini = end)
{
    char name[32];
    begin(LEVEL_SEVENTH);
    for (size_t i = 0; i < 5; i++) {
        files[i] = made(op_create(&source, FS_ROOT_INO, name_of(i, name), 0644, 0));
        write_noise(files[i], 0, 10);
    }
    back_up(1);
    ASSERT(!op_rename(&source, FS_ROOT_INO, "file0", FS_ROOT_INO, "file1", RENAME_EXCHANGE).error);
    ASSERT(!op_unlink(&source, FS_ROOT_INO, "file2").error);
    write_noise(files[3], 0, 10);
    back_up(1);
    for (size_t at = TREE_HEADER_SIZE; at < good[1].size; at += 13, round_number++) {
        undo_damage();
        (void)damage(&bad[1], FLIP, at);
        salvage_and_compare(bad);
    }
}

Test(salvage, a_backup_in_a_file_is_not_taken_for_the_damaged_one, .fini = end)
{
    begin(test_level(LEVEL_EIGHTH));
    const uint64_t ino = made(op_create(&source, FS_ROOT_INO, "stored.pax", 0644, 0));
    back_up(100);
    ASSERT(!op_write(&source, ino, 0, good->bytes, good->size, 0).error);
    tree_backup_delete(&source, "a");
    good->size = file_count = 0;
    back_up(100);
    memset(bad->bytes, 0, 900); /* up to the start of the stored backup's header */
    salvage_and_compare(bad);
    cr_expect(result.count == 1 && is_reported(SALVAGE_LOST_FILE, "/stored.pax"));
}

/* The whole store contains shared data once, and a snapshot backup once for each file. */
Test(salvage, shared_data_stays_shared_and_is_lost_only_where_it_is_damaged)
{
    const size_t copies = 4, size = (size_t)8 * CHUNK_SIZE;
    char name[32];
    for (round_number = 0; round_number < 2; round_number++) {
        is_whole_store = round_number;
        begin(test_level(LEVEL_EIGHTH));
        for (size_t i = 0; i < 2 * copies; i++) {
            files[i] = made(op_create(&source, FS_ROOT_INO, name_of(i, name), 0644, 0));
            const struct fs_command copy = {
                .op = FS_COPY, .from_ino = files[i % 2], .ino = files[i], .size = size};
            if (i < 2)
                write_noise(files[i], 0, size);
            else
                ASSERT(store_fixture_apply(&source, &copy).offset == size);
        }
        back_up(100);
        (void)damage(bad, ZEROES, size / 2);
        salvage_and_compare(bad);
        cr_expect_eq(truth.count - result.count, is_whole_store ? copies : 1);
        cr_expect_lt(result_space, 3 * size);
        end();
    }
}

/* The bodies of large attributes lie among those of the chunks, which an outline does not load. */
Test(salvage, an_outline_has_large_attributes)
{
    static uint8_t value[3 * BLOCK];
    const uint32_t levels[] = {LEVEL_FOURTH, LEVEL_SEVENTH, test_level(LEVEL_EIGHTH)};
    char name[32];
    is_whole_store = true;
    for (size_t l = 0; l < ARRAY_COUNT(levels); l++) {
        begin(levels[l]);
        for (size_t i = 0; i < 3; i++) {
            const uint64_t ino = made(op_create(&source, FS_ROOT_INO, name_of(i, name), 0644, 0));
            write_noise(ino, 0, CHUNK_SIZE + 1000);
            fill(value, sizeof value);
            ASSERT(!op_setxattr(&source, ino, "user.large", value, sizeof value - i, 0).error);
        }
        back_up(0);
        salvage_and_compare(good);
        for (unsigned pipes = 0; pipes < 2; pipes++) {
            struct outlined_backup o = {.wanted = {.path = "/file1", .reads_files = true}};
            cr_assert_eq(outlined_backup_open(good, 1, pipes, &o), 0);
            compare_outline(&o, &truth);
            outlined_backup_close(&o);
        }
        end();
    }
}

Test(salvage, an_outline_of_any_format_has_no_file_data)
{
    const uint32_t levels[] = {LEVEL_FOURTH, LEVEL_SEVENTH, test_level(LEVEL_EIGHTH)};
    for (size_t i = 1; i < 2 * ARRAY_COUNT(levels); i++) {
        is_whole_store = i % 2;
        begin(levels[i / 2]);
        const uint64_t ino = made(op_create(&source, FS_ROOT_INO, "large", 0644, 0));
        for (uint64_t part = 0; part < 4; part++)
            write_noise(ino, part * WRITE_SIZE_MAX, WRITE_SIZE_MAX);
        back_up(100);
        struct outlined_backup o = {.wanted = {.path = "/", .reads_files = true}};
        cr_assert_eq(outlined_backup_open(good, 1, 0, &o), 0);
        compare_outline(&o, &truth);
        MDB_envinfo info;
        cr_assert_eq(mdb_env_info(o.backup.reader->s->env, &info), 0);
        cr_expect_lt(info.me_last_pgno * BLOCK + o.backup.outline.places.spool_size,
                     good->size / 10, "case %zu", i);
        outlined_backup_close(&o);
        end();
    }
}

/* The frames are intact, as if the host that wrote them had lost a record unnoticed. */
Test(salvage, a_missing_record_is_no_hole_in_an_outline, .fini = end)
{
    static uint8_t frame[FRAMING_FRAME_MAX];
    struct backup_frame f;
    uint64_t id = 0;
    is_whole_store = true;
    begin(test_level(LEVEL_EIGHTH));
    write_noise(made(op_create(&source, FS_ROOT_INO, "file", 0644, 0)), 0, 1000);
    back_up(0);
    for (size_t at = BACKUP_HEADER_SIZE; framing_decode(bad->bytes + at, bad->size - at, &f) == 0;
         at += FRAMING_HEAD_SIZE + f.size) {
        id = framing_is_label(&f) ? f.subject : id;
        if (f.kind != FRAMING_RECORDS || f.size < 1000 || f.payload[0] != DB_CHUNKS)
            continue;
        bad->bytes[at + FRAMING_HEAD_SIZE] = DUMP_SUMS; /* a table that no query reads */
        memcpy(bad->bytes + at, frame, framing_encode(&f, id, frame));
    }
    for (int salvages = 0; salvages < 2; salvages++) {
        struct outlined_backup o = {.wanted.path = "/file", .chain.salvages = salvages};
        cr_expect_eq(outlined_backup_open(bad, 1, 0, &o), -EBADMSG);
        outlined_backup_close(&o);
    }
}
