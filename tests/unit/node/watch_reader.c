/* A reader reports the names that each inode had at the time of an event, however far the store has
 * moved on. The reference is a scan of the whole tree before each command. */
#include <criterion/criterion.h>

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/prng.h"
#include "base/tally.h"
#include "migrate/old_levels.h"
#include "node/watch/watch_records.h"
#include "rpc/admin.h"
#include "tests/support/random/reached.h"
#include "tests/support/seed.h"
#include "tests/support/store_ops.h"

#define ROOT    FS_ROOT_INO
#define CLUSTER UINT64_C(0x15eb4ed32101ed2b)

enum { TEXT_SIZE = 1 << 20, TREE_MAX = 2048, STEPS = 400, PATH_SIZE = 200 };

static struct store_fixture f;
static struct watch_log *history;

static void start(uint32_t level)
{
    store_fixture_init_at(&f, 1, level);
    history = watch_log_open(f.dir, CLUSTER, 4 * MIB);
    store_set_event_sink(f.store, watch_log_sink(history));
}

static void setup(void)
{
    start(test_level(LEVEL_SIXTH));
}

static void teardown(void)
{
    store_fixture_deinit(&f);
    watch_log_close(history);
}

TestSuite(watch_reader, .init = setup, .fini = teardown);

/* ---- a watcher whose records become text: "kind path path;" ---- */

struct watcher {
    struct watch_reader *reader;
    struct watch_records records;
    char text[TEXT_SIZE];
    size_t size;
};

static bool on_event(void *context, const struct fs_event *e)
{
    watch_records_add(&((struct watcher *)context)->records, e);
    return true;
}

static void on_reset(void *context, struct fs_position position)
{
    watch_records_mark(&((struct watcher *)context)->records, "reset", position);
}

static struct watcher *watch(const char *directory, struct fs_position position)
{
    struct watcher *w = calloc(1, sizeof *w);
    cr_assert_not_null(w);
    struct watch_reader_callbacks callbacks = {w, on_event, on_reset, NULL};
    w->reader = watch_reader_new(history, f.store, position, &callbacks);
    w->records = (struct watch_records){
        .cluster_id = CLUSTER, .store = f.store, .reader = w->reader, .directory = directory};
    return w;
}

static struct fs_position now(void)
{
    return fs_position_after_slot(f.slot);
}

static void append(struct watcher *w, const char *before, const msgpack_object *text)
{
    if (text)
        w->size += (size_t)snprintf(w->text + w->size, TEXT_SIZE - w->size, "%s%.*s", before,
                                    (int)text->via.str.size, text->via.str.ptr);
}

static const char *text_of(struct watcher *w)
{
    while (fs_position_is_before(watch_reader_position(w->reader), now()))
        (void)watch_reader_poll(w->reader);
    struct buffer *out = &w->records.out;
    msgpack_unpacked record;
    msgpack_unpacked_init(&record);
    for (size_t at = 0; at < out->size;) {
        if (msgpack_unpack_next(&record, (char *)out->bytes, out->size, &at) <= 0)
            cr_assert_fail("a record cannot be decoded");
        append(w, "", admin_get(&record.data, "kind"));
        append(w, " ", admin_get(&record.data, "path"));
        append(w, " ", admin_get(&record.data, "new_path"));
        const msgpack_object_array *links = admin_get_array(&record.data, "links");
        for (uint32_t i = 0; i < links->size; i++)
            append(w, " ", &links->ptr[i]);
        w->text[w->size++] = ';';
    }
    msgpack_unpacked_destroy(&record);
    out->size = 0;
    return w->text;
}

/* Frees @w. */
static void expect(struct watcher *w, const char *text)
{
    cr_expect_str_eq(text_of(w), text);
    watch_reader_free(w->reader);
    buffer_deinit(&w->records.out);
    free(w);
}

/* ---- single cases ---- */

Test(watch_reader, reports_only_commands_that_change_something)
{
    uint64_t file = made(op_create(&f, ROOT, "a", 0644, 0));
    made(op_link(&f, file, ROOT, "b"));
    struct watcher *w = watch("", now());
    cr_assert_eq(op_mkdir(&f, ROOT, "a", 0755).error, EEXIST);
    made(op_create(&f, ROOT, "a", 0644, O_WRONLY));
    made(op_rename(&f, ROOT, "a", ROOT, "b", 0));
    made(store_fixture_apply(
        &f, &(struct fs_command){.op = FS_COPY, .ino = file, .from_ino = file, .offset = 9}));
    made(op_create(&f, ROOT, "a", 0644, O_WRONLY | O_TRUNC));
    made(op_setxattr(&f, ROOT, "user.a", "", 0, 0));
    made(op_rename(&f, ROOT, "a", ROOT, "c", RENAME_WHITEOUT));
    made(op_chmod(&f, store_fixture_find(&f, "/a"), 0600));
    expect(w, "modify a b;attrib .;rename a c;create a;attrib a;");
}

/* Emptying a large file uses up an inode number, as creating a file does. */
Test(watch_reader, reports_no_creation_when_create_empties_a_large_file)
{
    static const uint8_t data[64 * KIB] = {1};
    uint64_t file = made(op_create(&f, ROOT, "a", 0644, 0));
    for (uint64_t offset = 0; offset < 2 * MIB; offset += sizeof data)
        made(op_write(&f, file, offset, data, sizeof data, 0));
    struct watcher *w = watch("", now());
    made(op_chmod(&f, file, 0600));
    made(op_create(&f, ROOT, "a", 0644, O_WRONLY | O_TRUNC));
    expect(w, "attrib a;modify a;");
}

Test(watch_reader, follows_the_path_when_an_ancestor_moves)
{
    uint64_t top = made(op_mkdir(&f, ROOT, "top", 0755));
    uint64_t dir = made(op_mkdir(&f, top, "dir", 0755));
    uint64_t sibling = made(op_mkdir(&f, top, "dir2", 0755));
    made(op_create(&f, ROOT, "file", 0644, 0));
    struct watcher *w = watch("/top/dir", now());
    made(op_chmod(&f, top, 0700));
    made(op_create(&f, sibling, "unseen", 0644, 0));
    made(op_rename(&f, ROOT, "top", ROOT, "old", 0));
    made(op_create(&f, dir, "a", 0644, 0));
    made(op_rename(&f, ROOT, "old", ROOT, "top", 0));
    made(op_unlink(&f, dir, "a"));
    made(op_rename(&f, ROOT, "file", ROOT, "top", RENAME_EXCHANGE));
    made(op_rename(&f, ROOT, "top", ROOT, "file", RENAME_EXCHANGE));
    expect(w, "moved_out .;moved_in .;delete a;moved_out .;moved_in .;");
}

Test(watch_reader, reports_nothing_before_the_commit)
{
    struct watcher *w = watch("", now());
    struct fs_position before = now();
    store_fixture_begin(&f);
    made(op_mkdir(&f, ROOT, "a", 0755));
    (void)watch_reader_poll(w->reader);
    cr_expect_eq(w->records.out.size, 0);
    cr_expect_eq(watch_reader_position(w->reader).slot, before.slot);
    store_fixture_commit(&f);
    expect(w, "create a;");
}

Test(watch_reader, resets_a_position_before_the_history_and_waits_for_a_later_one)
{
    made(op_mkdir(&f, ROOT, "a", 0755));
    struct watcher *early = watch("", (struct fs_position){1, 0});
    struct watcher *late = watch("", (struct fs_position){f.slot + 1, 1});
    (void)text_of(early), (void)text_of(late);
    made(op_mkdir(&f, ROOT, "b", 0755));
    made(op_mkdir(&f, ROOT, "c", 0755));
    expect(early, "reset;create b;create c;");
    expect(late, "create c;");
}

/* The scan needs several read transactions, and the events several batches. */
Test(watch_reader, finds_names_in_a_large_directory)
{
    static char wanted[TEXT_SIZE];
    char name[16];
    uint64_t dir = made(op_mkdir(&f, ROOT, "d", 0755)), last = 0;
    store_fixture_begin(&f);
    for (int i = 0; i < 9000; i++) {
        snprintf(name, sizeof name, "%d", i);
        last = op_create(&f, dir, name, 0644, 0).attr.ino;
    }
    made(op_link(&f, last, ROOT, "link"));
    struct watcher *w = watch("", now());
    size_t size = 0;
    for (int i = 0; i < 18000; i++) {
        (void)op_chmod(&f, last - (uint64_t)(i / 2), 0600);
        size += (size_t)snprintf(wanted + size, TEXT_SIZE - size, "attrib d/%d%s;", 8999 - i / 2,
                                 i < 2 ? " link" : "");
    }
    store_fixture_commit(&f);
    expect(w, wanted);
}

Test(watch_reader, does_not_accumulate_deleted_files)
{
    uint64_t dir = made(op_mkdir(&f, ROOT, "d", 0755));
    struct watcher *w = watch("", now());
    uint64_t kept = made(op_create(&f, dir, "kept", 0644, 0));
    size_t before = tally_bytes(TALLY_WATCHERS);
    for (int batch = 0; batch < 20; batch++) {
        store_fixture_begin(&f);
        for (int i = 0; i < 500; i++) {
            made(op_create(&f, dir, "temporary", 0644, 0));
            made(op_unlink(&f, dir, "temporary"));
        }
        store_fixture_commit(&f);
        (void)text_of(w);
    }
    cr_expect_lt(tally_bytes(TALLY_WATCHERS) - before, 128 * KIB);
    cr_expect_not_null(watch_reader_names(w->reader, kept));
    made(op_chmod(&f, kept, 0600));
    w->size = 0;
    memset(w->text, 0, sizeof w->text);
    expect(w, "attrib d/kept;");
}

struct mover {
    uint64_t dirs[2];
    atomic_bool stops;
};

/* Moves the file "x" to and fro between the directories. It is always their last entry. */
static void *move_file(void *context)
{
    struct mover *m = context;
    for (int i = 0; i < 20000 && !m->stops; i++)
        made(op_rename(&f, m->dirs[i % 2], "x", m->dirs[1 - i % 2], "x", 0));
    return NULL;
}

static bool take_first(void *context, const struct fs_event *e)
{
    *(uint64_t *)context = e->name.parent;
    return false;
}

static void fail_on_reset(void *context, struct fs_position position)
{
    (void)context;
    cr_assert_fail("a reset at slot %lu", position.slot);
}

Test(watch_reader, finds_a_name_that_moves_during_the_scan)
{
    struct mover m = {{made(op_mkdir(&f, ROOT, "d", 0755)), made(op_mkdir(&f, ROOT, "e", 0755))},
                      false};
    char name[16];
    store_fixture_begin(&f);
    for (int i = 0; i < 10000; i++) {
        snprintf(name, sizeof name, "%d", i);
        (void)op_create(&f, m.dirs[i % 2], name, 0644, 0);
    }
    uint64_t file = made(op_create(&f, m.dirs[0], "x", 0644, 0));
    store_fixture_commit(&f);
    struct fs_position before = now();
    made(op_chmod(&f, file, 0600));
    pthread_t thread;
    cr_assert_eq(pthread_create(&thread, NULL, move_file, &m), 0);
    for (int i = 0; i < 30; i++) {
        uint64_t parent = 0;
        struct watch_reader_callbacks callbacks = {&parent, take_first, fail_on_reset, NULL};
        struct watch_reader *r = watch_reader_new(history, f.store, before, &callbacks);
        (void)watch_reader_poll(r);
        watch_reader_free(r);
        cr_expect_eq(parent, m.dirs[0]);
    }
    m.stops = true;
    pthread_join(thread, NULL);
}

Test(watch_reader, accepts_only_positions_in_their_printed_form)
{
    static const char *const wrong[] = {"",
                                        "5.1",
                                        "15eb4ed3:5",
                                        "15eb4ed3:-5.1",
                                        "15eb4ed3:5.1 ",
                                        "15eb4ed3:5.4294967296",
                                        "15eb4ed3:99999999999999999999.1"};
    struct fs_position p;
    for (size_t i = 0; i < ARRAY_COUNT(wrong); i++)
        cr_expect_eq(watch_position_parse(CLUSTER, wrong[i], &p), -EINVAL, "%s", wrong[i]);
    cr_expect_eq(watch_position_parse(CLUSTER, "05eb4ed3:5.1", &p), -ESTALE);
    cr_expect_eq(watch_position_parse(CLUSTER, "15eb4ed3:5.1", &p), 0);
    cr_expect(p.slot == 5 && p.index == 1);
}

/* ---- random histories ---- */

struct entry {
    uint64_t ino, parent;
    bool is_dir;
    char path[PATH_SIZE]; /* without a leading slash; each name is one letter */
};

static struct entry tree[TREE_MAX]; /* the root, then the others sorted by path */
static size_t tree_count;

static struct {
    uint64_t steps_at_first_level, steps_at_test_level;
    uint64_t links, deletions, renames, exchanges, moved_directories;
    uint64_t changes_with_several_names, late_readers;
} reached;

static int add_child(void *context, const struct store_dirent *d)
{
    const struct entry *parent = context;
    if (d->name[0] != '.') {
        struct entry *e = &tree[tree_count++];
        *e = (struct entry){d->ino, parent->ino, S_ISDIR(d->mode), ""};
        char *end = stpcpy(e->path, parent->path);
        end = stpcpy(end, parent->ino == ROOT ? "" : "/");
        *end = d->name[0];
    }
    return 0;
}

static int by_path(const void *a, const void *b)
{
    return strcmp(((const struct entry *)a)->path, ((const struct entry *)b)->path);
}

static void scan_tree(void)
{
    tree[0] = (struct entry){.ino = ROOT, .is_dir = true};
    tree_count = 1;
    cr_assert_eq(store_read_begin(f.reader), 0);
    for (size_t i = 0; i < tree_count; i++)
        if (tree[i].is_dir && store_readdir(f.reader, tree[i].ino, 0, add_child, &tree[i]))
            cr_assert_fail("cannot list %s", tree[i].path);
    store_read_end(f.reader);
    qsort(tree, tree_count, sizeof *tree, by_path);
}

/* Applies a random command. Writes its expected record to @out, and returns the size. */
static int step(struct prng *prng, char *out, size_t room)
{
    scan_tree();
    const struct entry *e = &tree[prng_below(prng, tree_count)], *dir;
    do
        dir = &tree[prng_below(prng, tree_count)];
    while (!dir->is_dir);
    const char name[] = {(char)('a' + prng_below(prng, 3)), '\0'};
    char to[PATH_SIZE + 2];
    snprintf(to, sizeof to, "%s%s%s", dir->path, dir->ino == ROOT ? "" : "/", name);
    uint64_t choice = prng_below(prng, e->ino == ROOT ? 2 : 9);
    if (choice < 2) {
        struct fs_outcome o = choice ? op_mkdir(&f, dir->ino, name, 0755)
                                     : op_create(&f, dir->ino, name, 0644, O_EXCL);
        return o.error ? 0 : snprintf(out, room, "create %s;", to);
    }
    const char *own = e->path + strlen(e->path) - 1;
    if (choice == 2) {
        struct fs_outcome o = op_link(&f, e->ino, dir->ino, name);
        reached.links += o.error == 0;
        return o.error ? 0 : snprintf(out, room, "link %s;", to);
    }
    if (choice == 3) {
        struct fs_outcome o = (e->is_dir ? op_rmdir : op_unlink)(&f, e->parent, own);
        reached.deletions += o.error == 0;
        return o.error ? 0 : snprintf(out, room, "delete %s;", e->path);
    }
    if (choice < 7) {
        bool is_same = false, is_exchange = choice == 4;
        for (size_t i = 0; i < tree_count; i++)
            is_same |= tree[i].ino == e->ino && strcmp(tree[i].path, to) == 0;
        int error =
            op_rename(&f, e->parent, own, dir->ino, name, is_exchange ? RENAME_EXCHANGE : 0).error;
        if (error || is_same)
            return 0;
        ++*(is_exchange ? &reached.exchanges : &reached.renames);
        reached.moved_directories += e->is_dir && e->parent != dir->ino;
        const char *kind = is_exchange ? "exchange" : "rename";
        return snprintf(out, room, "%s %s %s;", kind, e->path, to);
    }
    struct fs_outcome changed = op_chmod(&f, e->ino, 0700);
    made(changed);
    reached.changes_with_several_names += !e->is_dir && changed.attr.nlink > 1;
    int size = snprintf(out, room, "attrib");
    for (size_t i = 0; i < tree_count; i++)
        if (tree[i].ino == e->ino)
            size += snprintf(out + size, room - (size_t)size, " %s", tree[i].path);
    return size + snprintf(out + size, room - (size_t)size, ";");
}

static void run_history(uint64_t seed)
{
    static char wanted[TEXT_SIZE];
    struct fs_position positions[STEPS];
    size_t offsets[STEPS], size = 0;
    struct prng prng = {seed};
    struct watcher *following = watch("", now());
    for (size_t i = 0; i < STEPS; i++) {
        positions[i] = now();
        offsets[i] = size;
        size += (size_t)step(&prng, wanted + size, TEXT_SIZE - size);
        wanted[size] = '\0';
        reached.steps_at_first_level += store_level(f.store) == LEVEL_FIRST;
        reached.steps_at_test_level += store_level(f.store) == test_level(LEVEL_SIXTH);
        if (prng_below(&prng, 8) == 0) {
            size_t from = prng_below(&prng, i + 1);
            reached.late_readers += from < i && offsets[from + 1] < size;
            expect(watch("", positions[from]), wanted + offsets[from]);
            (void)text_of(following);
        }
    }
    expect(following, wanted);
}

/* At the first feature level no file records its directory. */
Test(watch_reader, reports_the_paths_of_the_time_in_random_histories)
{
    for (uint64_t i = 0; i < 12; i++) {
        teardown();
        start(i % 3 == 2 ? LEVEL_FIRST : test_level(LEVEL_SIXTH));
        run_history(test_seed() + i);
    }
    EXPECT_REACHED(steps_at_first_level, STEPS);
    EXPECT_REACHED(steps_at_test_level, STEPS);
    EXPECT_REACHED(links, 20);
    EXPECT_REACHED(deletions, 70);
    EXPECT_REACHED(renames, 100);
    EXPECT_REACHED(exchanges, 30);
    EXPECT_REACHED(moved_directories, 50);
    EXPECT_REACHED(changes_with_several_names, 20);
    EXPECT_REACHED(late_readers, 150);
    cr_assert(reached_all());
}
