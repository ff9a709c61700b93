/* Cases that the random histories of tests/model/fs_ahead.c do not reach. */
#include <criterion/criterion.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/level.h"
#include "fs/store/claims.h"
#include "fs/store/dirent.h"
#include "fs/store/preallocation/preallocation.h"
#include "fs/store/reader.h"
#include "fs/writebehind/write_buffer.h"
#include "fs/writebehind/saved.h"
#include "tests/support/store_ops.h"

static struct store_fixture f;
static struct write_buffer *buffer;
static struct write_buffer_reader *reader;
static struct store_reader *combined;
static int memory;
static uint64_t dir;

static void open_buffer(void)
{
    int rc = write_buffer_open(f.store, 1, memory, 2 * MIB, &buffer);
    ASSERT(rc == 0);
    rc = write_buffer_reader_new(buffer, &reader);
    ASSERT(rc == 0);
}

static void close_buffer(void)
{
    write_buffer_reader_free(reader);
    write_buffer_close(buffer);
}

static void setup(void)
{
    store_fixture_init_cluster(&f, 2);
    store_fixture_require(&f, LEVEL_FLOOR);
    dir = made(op_mkdir(&f, FS_ROOT_INO, "dir", 0755));
    cr_assert_eq(op_claim(&f, dir).error, 0);
    memory = memfd_create("ahead", MFD_CLOEXEC);
    open_buffer();
}

static void teardown(void)
{
    close_buffer();
    close(memory);
    store_fixture_deinit(&f);
}

TestSuite(write_buffer, .init = setup, .fini = teardown);

static struct fs_outcome outcome; /* of the last change */

/* Buffers @c for the kernel's request @call, and queues its encoded bytes. */
static int make_for(uint64_t call, const struct fs_command *c)
{
    static uint8_t bytes[COMMAND_SIZE_MAX];
    struct store *on;
    size_t size = fs_command_encode(c, bytes, sizeof bytes);
    int rc = write_buffer_begin(buffer, &on);
    if (rc)
        return rc;
    rc = write_buffer_apply(on, store_fixture_time(1000), bytes, size, &outcome);
    if (rc == 0 && outcome.error == 0) {
        cr_assert_eq(call ? write_buffer_keep_outcome(buffer, call, &outcome) : 0, 0);
        return write_buffer_commit(buffer, bytes, size);
    }
    write_buffer_abort(buffer);
    return rc ? rc : outcome.error;
}

static int make(const struct fs_command *c)
{
    return make_for(0, c);
}

static int make_file(const char *name)
{
    struct fs_command c = {.op = FS_CREATE, .parent = dir, .name = name, .mode = 0644};
    c.name_size = (uint32_t)strlen(name);
    return make(&c);
}

/* Applies the next @count queued changes to the store. */
static void send(uint64_t count)
{
    for (; count > 0; count--) {
        const struct host_term *t = claims_find_host(f.store->claims, 1);
        const void *bytes;
        size_t size;
        struct fs_command c;
        cr_assert_eq(write_buffer_command(buffer, t->ahead + 1, &bytes, &size), 0);
        cr_assert_eq(fs_command_decode(bytes, size, &c), 0);
        cr_assert_eq(op_ahead(&f, t->number, t->ahead + 1, &c).error, 0);
    }
}

static bool has(const char *name)
{
    struct fs_attr attr;
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(write_buffer_read_begin(reader, f.reader, &combined), 0);
    int rc = store_lookup(combined, dir, name, strlen(name), &attr);
    write_buffer_read_end(reader);
    store_read_end(f.reader);
    return rc == 0;
}

/* [cut] */
Test(write_buffer, is_not_combined_with_a_snapshot_that_lacks_dropped_changes)
{
    cr_assert_eq(make_file("a"), 0);
    cr_assert_eq(make_file("b"), 0);
    cr_assert_eq(store_read_begin(f.reader), 0);
    send(1);
    cr_assert_eq(write_buffer_read_begin(reader, f.reader, &combined), 0,
                 "no change has been dropped yet");
    write_buffer_read_end(reader);
    cr_assert_eq(write_buffer_drop(buffer, 1), 0);
    cr_expect_eq(write_buffer_read_begin(reader, f.reader, &combined), -EAGAIN);
    store_read_end(f.reader);
    cr_expect(has("a") && has("b"));
}

Test(write_buffer, is_not_combined_with_a_snapshot_of_an_earlier_generation)
{
    struct store_reader *old;
    cr_assert_eq(store_reader_new(f.store, &old), 0);
    cr_assert_eq(make_file("a"), 0);
    cr_assert_eq(store_read_begin(old), 0);
    send(1);
    cr_assert_eq(write_buffer_drop(buffer, 1), 0);
    uint64_t generation = claims_find_host(f.store->claims, 1)->number;
    cr_assert_eq(op_yield(&f, generation, 2).error, 0);
    cr_assert_eq(op_claim(&f, dir).error, 0);
    cr_assert_eq(make_file("b"), 0);
    cr_expect_eq(write_buffer_read_begin(reader, old, &combined), -EAGAIN,
                 "the combined view would lack the file a");
    store_read_end(old);
    store_reader_free(old);
}

/* [current] */
Test(write_buffer, is_visible_only_while_its_generation_is_open)
{
    cr_assert_eq(make_file("sent"), 0);
    cr_assert_eq(make_file("lost"), 0);
    send(1);
    cr_expect(has("lost"));
    cr_assert_eq(op_end(&f, claims_find_host(f.store->claims, 1)->number, 1).error, 0);
    cr_expect(has("sent") && !has("lost"));
    cr_expect_eq(make_file("new"), -ESTALE, "no generation is open");
    cr_assert_eq(op_claim(&f, dir).error, 0);
    cr_expect_not(has("lost"));
    cr_expect_eq(make_file("new"), -ESTALE, "the discarded change is still there");
    cr_assert_eq(write_buffer_discard(buffer, 2), 0);
    cr_expect_eq(make_file("new"), 0);
    cr_expect(has("new") && !has("lost"));
}

Test(write_buffer, rejects_changes_while_it_is_full)
{
    static const uint8_t data[100000];
    cr_assert_eq(make_file("file"), 0);
    send(1);
    struct fs_command c = {.op = FS_WRITE, .ino = store_fixture_find(&f, "dir/file"), .data = data};
    c.data_size = sizeof data;
    int rc, count = 0;
    while ((rc = make(&c)) == 0) {
        c.offset += sizeof data;
        cr_assert_lt(++count, 100);
    }
    cr_expect_eq(rc, -ENOSPC);
    cr_expect_gt(count, 3);
    cr_expect_eq(make(&c), -ENOSPC, "the failure has no side effect");
    send((uint64_t)count);
    cr_assert_eq(write_buffer_drop(buffer, write_buffer_extent(buffer).last - 1), 0);
    cr_assert_eq(write_buffer_drop(buffer, write_buffer_extent(buffer).last), 0);
    cr_expect_eq(make(&c), 0);
    send(1);
    cr_expect_eq(store_fixture_attr(&f, c.ino).size, c.offset + sizeof data);
}

static int note_one(void *context, const struct store_dirent *entry)
{
    struct store_dirent *noted = context;
    *noted = *entry;
    return entry->cookie > 2; /* "." and ".." */
}

/* The entry after @cookie, in the combined view of the store and the buffer. */
static struct store_dirent next_entry(uint64_t cookie)
{
    struct store_dirent entry = {.ino = 0};
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(write_buffer_read_begin(reader, f.reader, &combined), 0);
    cr_assert_eq(store_readdir(combined, dir, cookie, note_one, &entry), 0);
    write_buffer_read_end(reader);
    store_read_end(f.reader);
    return entry;
}

Test(write_buffer, keeps_listing_positions_while_entries_move_into_the_store)
{
    uint64_t inos[6], cookie = 0;
    char name[] = "0";
    for (; name[0] < '6'; name[0]++)
        cr_assert_eq(make_file(name), 0);
    for (int i = 0; i < 6; i++) {
        struct store_dirent entry = next_entry(cookie);
        inos[i] = entry.ino;
        cr_expect_gt(entry.cookie, cookie);
        cookie = entry.cookie;
        send(1);
        if (i % 2)
            cr_assert_eq(write_buffer_drop(buffer, (uint64_t)i), 0);
    }
    cr_expect_eq(next_entry(cookie).ino, 0, "the listing is complete");
    for (name[0] = '0'; name[0] < '6'; name[0]++) {
        char path[] = "dir/0";
        path[4] = name[0];
        cr_expect_eq(store_fixture_find(&f, path), inos[name[0] - '0']);
    }
}

Test(write_buffer, sees_a_later_synchronous_change)
{
    cr_assert_eq(make_file("file"), 0);
    send(1);
    uint64_t file = store_fixture_find(&f, "dir/file");
    struct fs_command c = {.op = FS_WRITE, .ino = file, .data = "x", .data_size = 1};
    cr_assert_eq(make(&c), 0);
    send(1);
    cr_assert_eq(op_chmod(&f, file, 0600).error, 0);
    cr_assert_eq(make(&c), 0);
    struct fs_attr attr;
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(write_buffer_read_begin(reader, f.reader, &combined), 0);
    cr_assert_eq(store_getattr(combined, file, &attr), 0);
    cr_expect_eq(attr.mode & 0777, 0600);
    write_buffer_read_end(reader);
    store_read_end(f.reader);
}

/* [tmpfs] */
Test(write_buffer, outlives_the_daemon)
{
    cr_assert_eq(make_file("a"), 0);
    cr_assert_eq(make_file("b"), 0);
    send(1);
    close_buffer();
    open_buffer();
    cr_expect_eq(write_buffer_extent(buffer).last, 2);
    cr_expect(has("a") && has("b"));
    send(1);
    cr_expect_gt(store_fixture_find(&f, "dir/b"), 0);
}

static int lock_byte(uint64_t ino, uint64_t byte)
{
    static uint64_t id;
    struct fs_command c = {.op = FS_LOCK, .ino = ino};
    c.lock = (struct fs_lock){.owner = 5, .handle = 5, .id = ++id, .start = byte, .end = byte};
    return f.node == 1 ? make(&c) : store_fixture_apply(&f, &c).error;
}

/* The limit on locks is not checked again when a write-behind change is applied. */
Test(write_buffer, buffers_no_lock_near_the_limit_on_locks)
{
    enum { EACH = 64 }; /* a long lock table is slow */
    cr_assert_eq(make_file("file"), 0);
    send(1);
    uint64_t file = store_fixture_find(&f, "dir/file");
    cr_assert_eq(lock_byte(file, 1), 0);
    store_fixture_as(&f, 2);
    store_fixture_begin(&f);
    for (uint64_t n = 0; n < LOCKS_MAX / EACH; n++) {
        char name[16];
        snprintf(name, sizeof name, "f%d", (int)n);
        uint64_t ino = made(op_create(&f, FS_ROOT_INO, name, 0644, 0));
        for (uint64_t i = 0; i < EACH; i++)
            cr_assert_eq(lock_byte(ino, 2 * i), 0);
    }
    store_fixture_commit(&f);
    store_fixture_as(&f, 1);
    cr_expect_eq(lock_byte(file, 3), ERESTART);
    send(1);
}

/* ---- inode numbers and cookies ---- */

static uint64_t cookie_of(const char *name)
{
    struct dirent d;
    const struct dirent_name n = {dir, name, strlen(name)};
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(dirent_get(f.store, f.reader->txn, &n, &d), 0);
    store_read_end(f.reader);
    return d.cookie;
}

Test(write_buffer, uses_a_number_only_to_create_an_inode_or_an_entry)
{
    cr_assert_eq(make_file("first"), 0);
    uint64_t first = outcome.attr.ino;
    const struct fs_command changes[] = {
        {.op = FS_WRITE, .ino = first, .data = "x", .data_size = 1},
        {.op = FS_SETATTR, .ino = first, .set = FS_SET_SIZE},
        {.op = FS_LINK, .ino = first, .parent = dir, .name = "link", .name_size = 4},
    };
    for (size_t i = 0; i < ARRAY_COUNT(changes); i++)
        cr_assert_eq(make(&changes[i]), 0);
    close_buffer(); /* the next daemon continues with the same numbers */
    open_buffer();
    cr_assert_eq(make_file("second"), 0);
    cr_expect_eq(outcome.attr.ino, first + 1);
    send(5);
    cr_assert_eq(make_file("third"), 0);
    cr_expect_eq(outcome.attr.ino, first + 2);
    send(1);
    cr_expect_eq(store_fixture_find(&f, "dir/second"), first + 1);
    cr_expect_eq(store_fixture_find(&f, "dir/third"), first + 2);
    cr_expect_eq(cookie_of("third"), cookie_of("first") + 3);
}

/* Ends the generation after one change, and returns the first inode number of its successor. */
static uint64_t first_of_next_generation(bool yields)
{
    uint64_t number = f.store->claims->last;
    send(1);
    cr_assert_eq(write_buffer_drop(buffer, 1), 0);
    cr_assert_eq((yields ? op_yield(&f, number, 2) : op_end(&f, number, 1)).error, 0);
    store_fixture_checkpoint(&f); /* how it ended must be stored */
    close_buffer();
    store_fixture_reopen(&f);
    open_buffer();
    cr_assert_eq(op_claim(&f, dir).error, 0);
    cr_assert_eq(make_file(yields ? "after yield" : "after end"), 0);
    return outcome.attr.ino;
}

Test(write_buffer, skips_numbers_only_if_a_generation_may_have_lost_changes)
{
    cr_assert_eq(make_file("first"), 0);
    uint64_t first = outcome.attr.ino;
    cr_expect_eq(first_of_next_generation(true), first + 1);
    cr_expect_eq(first_of_next_generation(false), first + 2 + TERM_UNAPPLIED_MAX);
}

/* ---- calls ---- */

static struct fs_outcome found;
static struct barrier_position position;

static void make_dir_for(uint64_t call, const char *name)
{
    struct fs_command c = {.op = FS_MKDIR, .parent = dir, .name = name, .mode = 0755};
    c.name_size = (uint32_t)strlen(name);
    cr_assert_eq(make_for(call, &c), 0);
}

/* The kernel resends requests without a reply to the next daemon. */
Test(write_buffer, keeps_an_outcome_until_its_reply_is_sent)
{
    make_dir_for(5, "told");
    write_buffer_on_replied(buffer, 5);
    make_dir_for(7, "not_told");
    uint64_t ino = outcome.attr.ino;
    cr_expect_not(write_buffer_find_outcome(buffer, 7, &found, &position),
                  "a request is never resent to the same daemon");
    close_buffer();
    open_buffer();
    cr_expect_not(write_buffer_find_outcome(buffer, 5, &found, &position));
    cr_assert(write_buffer_find_outcome(buffer, 7, &found, &position));
    cr_expect_eq(found.attr.ino, ino);
    send(2);
    cr_assert_eq(write_buffer_drop(buffer, 2), 0);
    close_buffer(); /* before the reply */
    open_buffer();
    cr_assert(write_buffer_find_outcome(buffer, 7, &found, &position),
              "even after the change is applied");
    write_buffer_on_replied(buffer, 7);
    make_dir_for(9, "next");
    close_buffer();
    open_buffer();
    cr_expect_not(write_buffer_find_outcome(buffer, 7, &found, &position));
    cr_expect(write_buffer_find_outcome(buffer, 9, &found, &position));
}

Test(write_buffer, forgets_the_calls_of_a_mount_that_is_gone)
{
    make_dir_for(5, "a");
    for (int daemons = 0; daemons < 2; daemons++) {
        close_buffer();
        open_buffer();
        cr_expect_eq(write_buffer_find_outcome(buffer, 5, &found, &position), daemons == 0);
        cr_assert_eq(write_buffer_forget_outcomes(buffer, true), 0);
        cr_expect_not(write_buffer_find_outcome(buffer, 5, &found, &position));
    }
    cr_expect(has("a"));
}

static void reopen(void)
{
    close_buffer();
    open_buffer();
}

static uint64_t generation(void)
{
    return claims_last(f.store->claims, 1)->number;
}

Test(write_buffer, stores_the_position_of_a_change_with_its_outcome)
{
    make_dir_for(5, "a");
    make_dir_for(7, "b");
    reopen();
    cr_assert(write_buffer_find_outcome(buffer, 7, &found, &position));
    cr_expect_eq(position.generation, generation());
    cr_expect_eq(position.number, 2);
}

/* A resent request may still wait for its confirmation when the next daemon is killed too. */
Test(write_buffer, keeps_the_outcome_of_an_unconfirmed_change_after_the_resend)
{
    make_dir_for(5, "a");
    make_dir_for(7, "b");
    cr_assert_eq(write_buffer_confirm(buffer, 1), 0);
    reopen();
    cr_assert_eq(write_buffer_confirm(buffer, 2), 0);
    cr_assert_eq(write_buffer_forget_outcomes(buffer, false), 0);
    reopen();
    cr_expect_not(write_buffer_find_outcome(buffer, 5, &found, &position));
    cr_expect(write_buffer_find_outcome(buffer, 7, &found, &position));
}

Test(write_buffer, discards_outcomes_with_their_changes)
{
    make_dir_for(5, "a");
    make_dir_for(7, "b");
    reopen();
    make_dir_for(9, "c");
    send(1);
    cr_assert_eq(write_buffer_discard(buffer, 2), 0);
    cr_expect(write_buffer_is_empty(buffer));
    for (int daemon = 0; daemon < 2; daemon++) {
        cr_expect(write_buffer_find_outcome(buffer, 5, &found, &position));
        cr_expect_not(write_buffer_find_outcome(buffer, 7, &found, &position));
        cr_expect_not(write_buffer_find_outcome(buffer, 9, &found, &position));
        reopen();
    }
}

/* ---- confirmation ---- */

static bool is_lookup_unconfirmed(const char *name)
{
    struct fs_attr attr;
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(write_buffer_read_begin(reader, f.reader, &combined), 0);
    (void)store_lookup(combined, dir, name, strlen(name), &attr);
    bool is_unconfirmed = write_buffer_read_is_unconfirmed(combined);
    write_buffer_read_end(reader);
    store_read_end(f.reader);
    return is_unconfirmed;
}

Test(write_buffer, marks_a_read_until_its_change_is_confirmed_or_applied)
{
    cr_assert_eq(make_file("a"), 0);
    cr_expect(is_lookup_unconfirmed("a"));
    cr_assert_eq(write_buffer_confirm(buffer, 1), 0);
    cr_expect_not(is_lookup_unconfirmed("a"));
    struct fs_command unlink = {.op = FS_UNLINK, .parent = dir, .name = "a", .name_size = 1};
    cr_assert_eq(make(&unlink), 0);
    cr_expect(is_lookup_unconfirmed("a"), "ENOENT depends on the change too");
    send(2);
    cr_expect_not(is_lookup_unconfirmed("a"));
}

static int count_entry(void *count, const struct dirent *d, const char *name, size_t size)
{
    (void)d, (void)name, (void)size;
    ++*(int *)count;
    return 0;
}

Test(write_buffer, marks_a_walk_over_unconfirmed_records)
{
    int count = 0;
    cr_assert_eq(make_file("a"), 0);
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(write_buffer_read_begin(reader, f.reader, &combined), 0);
    cr_assert_eq(dirent_walk(combined->s, combined->txn, dir, 0, count_entry, &count), 0);
    cr_expect_eq(count, 1);
    cr_expect(write_buffer_read_is_unconfirmed(combined));
    write_buffer_read_end(reader);
    store_read_end(f.reader);
}

Test(write_buffer, fails_reads_once_the_store_shows_a_loss)
{
    cr_assert_eq(make_file("a"), 0);
    cr_assert_eq(make_file("b"), 0);
    cr_assert_eq(write_buffer_confirm(buffer, 2), 0);
    send(1);
    cr_assert_eq(op_end(&f, generation(), 1).error, 0);
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_expect_eq(write_buffer_read_begin(reader, f.reader, &combined), -EIO);
    store_read_end(f.reader);
    cr_assert_eq(write_buffer_discard(buffer, 2), 0);
    cr_expect(has("a") && !has("b"), "a new mount can read again");
}

Test(write_buffer, keeps_the_confirmed_number_and_the_stop_for_the_next_daemon)
{
    cr_assert_eq(make_file("a"), 0);
    cr_assert_eq(make_file("b"), 0);
    cr_assert_eq(write_buffer_confirm(buffer, 1), 0);
    cr_assert_eq(write_buffer_set_stopped(buffer, true), 0);
    reopen();
    cr_expect_eq(write_buffer_extent(buffer).confirmed, 1);
    cr_assert_eq(write_buffer_discard(buffer, 1), 0);
    reopen();
    cr_expect(write_buffer_extent(buffer).is_stopped);
    cr_assert_eq(write_buffer_set_stopped(buffer, false), 0);
    reopen();
    cr_expect_not(write_buffer_extent(buffer).is_stopped);
}

/* Replaces the extent with its first @fields, as an earlier version stored it. */
static void shorten_extent(struct write_buffer_extent extent, size_t fields)
{
    char path[32], name[] = "extent";
    MDB_env *env;
    MDB_txn *txn;
    MDB_dbi head;
    MDB_val key = {sizeof name, name}, value = {fields * sizeof(uint64_t), &extent};
    snprintf(path, sizeof path, "/proc/self/fd/%d", memory);
    cr_assert_eq(mdb_env_create(&env), 0);
    cr_assert_eq(mdb_env_set_maxdbs(env, 1), 0);
    cr_assert_eq(mdb_env_open(env, path, MDB_NOSUBDIR | MDB_NOLOCK, 0600), 0);
    cr_assert_eq(mdb_txn_begin(env, NULL, 0, &txn), 0);
    cr_assert_eq(mdb_dbi_open(txn, "head", 0, &head), 0);
    cr_assert_eq(mdb_put(txn, head, &key, &value, 0), 0);
    cr_assert_eq(mdb_txn_commit(txn), 0);
    mdb_env_close(env);
}

Test(write_buffer, of_version_0_3_0_has_only_confirmed_changes)
{
    cr_assert_eq(make_file("a"), 0);
    cr_assert_eq(make_file("b"), 0);
    struct write_buffer_extent extent = write_buffer_extent(buffer);
    close_buffer();
    shorten_extent(extent, 4);
    open_buffer();
    extent = write_buffer_extent(buffer);
    cr_expect(extent.first == 1 && extent.last == 2 && extent.confirmed == 2);
    cr_expect(!extent.former_node && !extent.is_stopped);
    cr_expect(has("b") && !is_lookup_unconfirmed("b"));
}

Test(write_buffer, leaves_an_allocation_to_the_log)
{
    cr_assert_eq(make_file("file"), 0);
    struct fs_command c = {.op = FS_FALLOCATE, .ino = outcome.attr.ino, .size = MIB};
    cr_expect_eq(make(&c), ERESTART);
    send(1);
    if (store_level(f.store) < LEVEL_PREALLOCATION) {
        cr_expect_eq(op_ahead(&f, generation(), 2, &c).error, 0, "version 0.3.0 buffered it");
        cr_expect_eq(store_fixture_attr(&f, c.ino).size, MIB);
    }
    c.mode = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
    cr_expect_eq(make(&c), 0);
}

/* ---- early changes ---- */

/* Buffers two writes to a new file, of which the first returns early. */
static struct fs_command return_first_write(void)
{
    struct fs_command c = {.op = FS_WRITE, .data = "x", .data_size = 1};
    c.ino = made(op_create(&f, dir, "file", 0644, 0));
    cr_assert_eq(make(&c), 0);
    cr_assert_eq(make(&c), 0);
    cr_assert_eq(write_buffer_return(buffer, 1), 0);
    return c;
}

Test(write_buffer, does_not_mark_a_read_of_a_change_that_has_returned_early)
{
    return_first_write();
    cr_expect(is_lookup_unconfirmed("file"));
    cr_assert_eq(write_buffer_return(buffer, 2), 0);
    cr_expect_not(is_lookup_unconfirmed("file"));
}

Test(write_buffer, knows_whether_the_early_changes_up_to_some_time_are_confirmed)
{
    cr_expect_not(write_buffer_is_unconfirmed(buffer, write_buffer_last_returned(buffer)));
    return_first_write();
    uint64_t first = write_buffer_last_returned(buffer);
    cr_assert_eq(write_buffer_return(buffer, 2), 0);
    uint64_t second = write_buffer_last_returned(buffer);
    cr_expect(write_buffer_is_unconfirmed(buffer, first));
    cr_assert_eq(write_buffer_confirm(buffer, 1), 0);
    reopen();
    cr_expect_not(write_buffer_is_unconfirmed(buffer, first));
    cr_expect(write_buffer_is_unconfirmed(buffer, second));
    cr_assert_eq(write_buffer_discard(buffer, 1), 0);
    cr_expect_not(write_buffer_is_unconfirmed(buffer, second));
}

Test(write_buffer, keeps_the_marks_of_early_changes_until_the_next_generation)
{
    struct fs_command write = return_first_write();
    cr_assert_eq(write_buffer_abandon(buffer), 0);
    cr_assert_eq(write_buffer_return(buffer, 2), 0);
    reopen();
    struct write_buffer_extent extent = write_buffer_extent(buffer);
    cr_expect(extent.abandoned == 1 && extent.returned == 2 && extent.open_slot == f.slot);
    cr_assert_eq(op_end(&f, generation(), 0).error, 0);
    cr_assert_eq(write_buffer_discard(buffer, 1), 0);
    cr_assert_eq(op_claim(&f, dir).error, 0);
    cr_assert_eq(make(&write), 0);
    extent = write_buffer_extent(buffer);
    cr_expect(extent.last == 1 && extent.abandoned == 0 && extent.returned == 0);
}

Test(write_buffer, is_not_combined_with_a_snapshot_that_lacks_late_changes)
{
    struct store_reader *old;
    cr_assert_eq(op_yield(&f, generation(), 1).error, 0);
    store_fixture_require(&f, LEVEL_FLOOR);
    cr_assert_eq(op_claim(&f, dir).error, 0);
    struct fs_command write = return_first_write();
    write.late = (struct fs_late){generation(), 1, f.slot};
    cr_assert_eq(op_end(&f, generation(), 0).error, 0);
    cr_assert_eq(store_reader_new(f.store, &old), 0);
    cr_assert_eq(store_read_begin(old), 0);
    cr_expect_eq(write_buffer_read_begin(reader, old, &combined), -EAGAIN);
    cr_assert_eq(store_fixture_apply(&f, &write).error, 0);
    cr_expect(has("file"), "the second change has not returned");
    cr_assert_eq(write_buffer_drop(buffer, 1), 0);
    cr_assert_eq(write_buffer_discard(buffer, 2), 0);
    cr_expect_eq(write_buffer_read_begin(reader, old, &combined), -EAGAIN);
    store_read_end(old);
    store_reader_free(old);
}

Test(write_buffer, of_version_1_0_0_has_no_early_changes)
{
    return_first_write();
    struct write_buffer_extent extent = write_buffer_extent(buffer);
    close_buffer();
    shorten_extent(extent, 7);
    open_buffer();
    extent = write_buffer_extent(buffer);
    cr_expect(extent.last == 2 && extent.confirmed == 0 && extent.returned == 0);
}

/* ---- the owner ---- */

static struct write_buffer_extent open_as(uint64_t node)
{
    close_buffer();
    cr_assert_eq(write_buffer_open(f.store, node, memory, 2 * MIB, &buffer), 0);
    cr_assert_eq(write_buffer_reader_new(buffer, &reader), 0);
    return write_buffer_extent(buffer);
}

Test(write_buffer, of_a_previous_node_id_is_emptied)
{
    cr_assert_eq(make_file("a"), 0);
    cr_expect_eq(open_as(2).former_node, 0, "no change was confirmed");
    cr_expect(write_buffer_is_empty(buffer));
    open_as(1);
    cr_expect_eq(make_file("b"), 0);
    cr_expect(has("b") && !has("a"));
}

Test(write_buffer, of_a_previous_node_id_remembers_its_confirmed_changes)
{
    cr_assert_eq(make_file("a"), 0);
    cr_assert_eq(make_file("b"), 0);
    cr_assert_eq(write_buffer_confirm(buffer, 1), 0);
    static const uint64_t nodes[] = {2, 2, 3}; /* a restart, and a second rejoin */
    for (size_t i = 0; i < ARRAY_COUNT(nodes); i++) {
        struct write_buffer_extent extent = open_as(nodes[i]);
        cr_expect_eq(extent.former_node, 1);
        cr_expect_eq(extent.generation, generation());
        cr_expect_eq(extent.confirmed, 1);
        cr_expect(write_buffer_is_empty(buffer));
    }
    cr_assert_eq(write_buffer_forget_former(buffer), 0);
    cr_expect_eq(open_as(3).former_node, 0);
}

Test(write_buffer, of_a_previous_node_id_counts_its_early_changes_as_confirmed)
{
    cr_assert_eq(make_file("a"), 0);
    cr_assert_eq(make_file("b"), 0);
    cr_assert_eq(write_buffer_return(buffer, 1), 0);
    struct write_buffer_extent extent = open_as(2);
    cr_expect(extent.former_node == 1 && extent.confirmed == 1);
}

Test(write_buffer, reinitializes_memory_with_invalid_contents)
{
    static const uint8_t other[3 * 4096] = {1, 2, 3};
    close_buffer();
    cr_assert_eq(ftruncate(memory, 0), 0);
    cr_assert_eq(pwrite(memory, other, sizeof other, 0), sizeof other);
    open_buffer();
    cr_expect_eq(make_file("a"), 0);
    cr_expect(has("a"));
}

/* After a crash, a store starts at its last checkpoint and replays the log. */
Test(write_buffer, rejects_changes_while_the_store_lacks_dropped_changes)
{
    struct store_fixture now = f;
    cr_assert_eq(make_file("a"), 0);
    cr_assert_eq(make_file("b"), 0);
    send(2);
    cr_assert_eq(write_buffer_drop(buffer, 2), 0);
    close_buffer();
    store_fixture_init_cluster(&f, 2);
    store_fixture_require(&f, LEVEL_FLOOR);
    dir = made(op_mkdir(&f, FS_ROOT_INO, "dir", 0755));
    cr_assert_eq(op_claim(&f, dir).error, 0);
    open_buffer();
    cr_expect_eq(make_file("c"), -EAGAIN);
    for (const char *name = "a"; name; name = *name == 'a' ? "b" : NULL) {
        struct fs_command c = {.op = FS_CREATE, .parent = dir, .name = name, .name_size = 1};
        const struct host_term *t = claims_find_host(f.store->claims, 1);
        cr_assert_eq(op_ahead(&f, t->number, t->ahead + 1, &c).error, 0);
    }
    cr_expect_eq(make_file("c"), 0);
    store_fixture_deinit(&now);
}

static uint64_t slot_of(uint64_t ino)
{
    uint64_t slot = 0, author;
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(write_buffer_read_begin(reader, f.reader, &combined), 0);
    cr_assert_eq(store_last_change(combined, ino, &slot, &author), 0);
    write_buffer_read_end(reader);
    store_read_end(f.reader);
    return slot;
}

/* The kernel cache distinguishes the states of a file by their slots. */
Test(write_buffer, gives_no_two_changes_the_same_slot)
{
    cr_assert_eq(make_file("a"), 0);
    uint64_t of_first = slot_of(dir);
    cr_assert_eq(op_end(&f, claims_find_host(f.store->claims, 1)->number, 0).error, 0);
    cr_assert_eq(write_buffer_drop(buffer, write_buffer_extent(buffer).last), 0);
    cr_assert_eq(op_claim(&f, dir).error, 0);
    cr_assert_eq(make_file("a"), 0);
    cr_expect_eq(write_buffer_extent(buffer).last, 1);
    cr_expect_neq(slot_of(dir), of_first);
}

/* ---- the saved file ---- */

/* The next daemon starts under a new paxfs-holder, with empty shared memory. */
static void open_with_new_memory(void)
{
    close_buffer();
    close(memory);
    memory = memfd_create("ahead", MFD_CLOEXEC);
    open_buffer();
}

Test(write_buffer, keeps_its_saved_file_until_all_changes_are_applied)
{
    cr_assert_eq(make_file("a"), 0);
    cr_assert_eq(make_file("b"), 0);
    cr_expect_not(saved_exists(f.dir));
    cr_assert_eq(write_buffer_save(buffer), 0);
    for (uint64_t sent = 0; sent < 2; sent++) {
        open_with_new_memory();
        cr_expect_eq(write_buffer_extent(buffer).last, 2);
        cr_expect(has("a") && has("b"));
        cr_expect(saved_exists(f.dir));
        send(1);
        cr_assert_eq(write_buffer_drop(buffer, sent + 1), 0);
    }
    cr_expect_not(saved_exists(f.dir));
    open_with_new_memory();
    cr_expect(write_buffer_is_empty(buffer));
}

Test(write_buffer, reloads_its_saved_file_after_a_crash_during_loading)
{
    static const uint8_t none[3 * 4096];
    cr_assert_eq(make_file("a"), 0);
    cr_assert_eq(write_buffer_save(buffer), 0);
    close_buffer();
    cr_assert_eq(ftruncate(memory, 0), 0);
    cr_assert_eq(pwrite(memory, none, sizeof none, 0), sizeof none);
    open_buffer();
    cr_expect(has("a"));
}

Test(write_buffer, rejects_a_corrupt_saved_file)
{
    char path[4096];
    cr_assert_eq(make_file("a"), 0);
    cr_assert_eq(write_buffer_save(buffer), 0);
    snprintf(path, sizeof path, "%s/ahead", f.store->state_dir);
    int fd = open(path, O_WRONLY);
    cr_assert_eq(pwrite(fd, "x", 1, 9000), 1);
    close(fd);
    open_with_new_memory();
    cr_expect(write_buffer_is_empty(buffer));
    cr_expect_not(saved_exists(f.dir));
    cr_expect_eq(make_file("b"), 0);
}
