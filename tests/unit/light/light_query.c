/* The store of a light member: first one history for each rule, then random ones.
 *
 * Four stores apply one log. `newest` applies each command first. `light` has stubs, the cache and
 * a write buffer. `abreast` follows its commits. `lagging` can be behind it or ahead of it.
 * PAXFS_SEED=... runs a different random history. */
#include "fs/store/read/light_query.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "fs/fuse/look.h"
#include "fs/store/claims.h"
#include "fs/store/read/tree_snapshot_query.h"
#include "migrate/old_levels.h"
#include "tests/support/fetched_span.h"
#include "tests/support/random/reached.h"
#include "tests/support/seed.h"
#include "tests/support/store_checks.h"
#include "tests/support/store_ops.h"
#include "tests/support/tree_snapshot_history.h"

enum { OWN = 1, FOREIGN = 2, SLOTS_MAX = 8192, FILE_CHUNKS = 24 };

static struct store_fixture newest, light, abreast, lagging;
static struct command *slots[SLOTS_MAX];
static struct chunk_cache *cache;
static struct write_buffer *buffer;
static int memory;
static uint64_t dir, file;
static uint8_t noise[WRITE_SIZE_MAX];
static struct read_spans spans; /* of the last read */
static uint64_t inode_slot;     /* likewise */

/* ---- the stores ---- */

static void log_slot(void *context, uint64_t slot, const struct command *command)
{
    (void)context;
    ASSERT(slot < SLOTS_MAX);
    slots[slot] = malloc(sizeof *command + command->size);
    *slots[slot] = *command;
    slots[slot]->bytes = memcpy(slots[slot] + 1, command->bytes, command->size);
}

static void apply_until(struct store_fixture *f, uint64_t slot)
{
    while (f->slot < slot)
        (void)store_fixture_apply_bytes(f, slots[f->slot + 1]);
}

static void catch_up(void)
{
    apply_until(&light, newest.slot);
}

static struct store_fixture *full_at_same_slot(void)
{
    apply_until(&abreast, store_applied(light.store));
    return &abreast;
}

static void open_stores(uint64_t cells, uint64_t deletions_max)
{
    struct store_fixture *const all[] = {&newest, &light, &abreast, &lagging};
    for (size_t i = 0; i < ARRAY_COUNT(all); i++) {
        store_fixture_init_at_with(all[i], 2, LEVEL_FIRST, all[i] == &light ? STORE_LIGHT : 0);
        store_fixture_limit(all[i], deletions_max);
    }
    light.unstripped_node = OWN;
    memory = memfd_create("buffer", MFD_CLOEXEC);
    cr_assert_eq(store_open_cache(light.store, OWN, cells * CHUNK_SIZE, &cache), 0);
    cr_assert_eq(write_buffer_open(light.store, OWN, memory, 64 * MIB, &buffer), 0);
    newest.on_applied = log_slot;
    store_fixture_as(&newest, FOREIGN);
    store_fixture_raise(&newest, test_level(LEVEL_FOURTEENTH));
    dir = made(op_mkdir(&newest, FS_ROOT_INO, "dir", 0777));
}

static void close_stores(void)
{
    write_buffer_close(buffer);
    close(memory);
    for (uint64_t slot = 0; slot <= newest.slot; slot++)
        free(slots[slot]);
    store_fixture_deinit(&newest);
    store_fixture_deinit(&light);
    store_fixture_deinit(&abreast);
    store_fixture_deinit(&lagging);
}

/* ---- reads ---- */

struct range {
    uint64_t snapshot, ino, offset, size;
};

static void compare(struct store_reader *reference, struct range range, int rc,
                    const struct cached_read *got)
{
    struct iovec iov[STORE_IOV_MAX];
    int count = STORE_IOV_MAX;
    const char *target;
    size_t size;
    if (store_readlink(reference, range.ino, &target, &size) == 0) {
        cr_assert(rc == 0 && got->size == size && memcmp(got->bytes, target, size) == 0);
        return;
    }
    int64_t result = store_read(reference, range.ino, range.offset, range.size, iov, &count, NULL);
    cr_assert_eq(rc ? rc : (int64_t)got->size, result, "slot %" PRIu64, light.slot);
    const uint8_t *at = got->bytes;
    for (int i = 0; i < count; at += iov[i++].iov_len)
        cr_assert_eq(memcmp(at, iov[i].iov_base, iov[i].iov_len), 0, "wrong bytes at slot %" PRIu64,
                     light.slot);
}

/* Returns as store_read_cached(), or -ENOENT without the snapshot. Unless the read misses, it must
 * equal store_read(). The buffer's bytes derive from the cache, so they are compared with `newest`.
 */
static int checked_read(struct range range)
{
    struct look look;
    struct tree_snapshot snapshot;
    struct tree_snapshot_view view, full_view;
    struct cached_read got = {.bytes = NULL};
    const bool is_buffered = !range.snapshot && !write_buffer_is_empty(buffer);
    struct store_reader *full = is_buffered ? newest.reader : full_at_same_slot()->reader;
    cr_assert(store_read_begin(light.reader) == 0 && store_read_begin(full) == 0);
    cr_assert_eq(look_from(&look, light.reader, buffer), 0);
    struct store_reader *r = look.both, *reference = full;
    int rc = range.snapshot ? store_snapshot_by_slot(light.reader, range.snapshot, &snapshot) : 0;
    if (rc == 0 && range.snapshot) {
        r = store_snapshot_view(light.reader, &snapshot, &view);
        reference = store_snapshot_view(full, &snapshot, &full_view);
    }
    cr_assert(store_has_cache(r) && !store_has_cache(full));
    if (rc == 0 &&
        (rc = store_read_cached(r, range.ino, range.offset, range.size, &got)) != -EREMOTE)
        compare(reference, range, rc, &got);
    spans = got.spans;
    inode_slot = got.attr.slot;
    free(got.bytes);
    look_from_end(&look);
    store_read_end(light.reader);
    store_read_end(full);
    return rc;
}

static void fetch(struct store_fixture *from, struct chunk_span span)
{
    const struct fetched_span fetched = fetched_span_read(from, span);
    cr_assert_eq(fetched.error, 0, "error %d at slot %" PRIu64, fetched.error, from->slot);
    fetched_span_enter(fetched, cache);
}

/* ---- write-behind ---- */

static const struct host_term *generation(void)
{
    return claims_find_host(newest.store->claims, OWN);
}

static void claim(void)
{
    store_fixture_as(&newest, OWN);
    cr_assert_eq(op_claim(&newest, dir).error, 0);
    catch_up();
}

/* Returns 0, -EREMOTE, or the positive error of the outcome. */
static int buffer_change(struct fs_command c)
{
    static uint8_t change[COMMAND_SIZE_MAX], bytes[COMMAND_SIZE_MAX];
    const uint64_t time_ns = store_fixture_time(newest.slot + 1);
    struct store *on;
    struct fs_outcome outcome;
    size_t size = fs_command_encode(&c, change, sizeof change);
    cr_assert_eq(write_buffer_begin(buffer, &on), 0);
    int rc = write_buffer_apply(on, time_ns, change, size, &outcome);
    if (rc || outcome.error) {
        cr_assert(rc == 0 || rc == -EREMOTE);
        write_buffer_abort(buffer);
        return rc ? rc : outcome.error;
    }
    size = fs_ahead_put(bytes, 0, sizeof bytes, time_ns, change, size);
    cr_assert_eq(write_buffer_commit(buffer, bytes, size), 0);
    return 0;
}

/* `newest` applies the buffered changes in as few slots as possible. */
static void send_buffer(void)
{
    static uint8_t data[AHEAD_DATA_MAX];
    const struct host_term *t = generation();
    const void *bytes;
    size_t size;
    while (!write_buffer_is_empty(buffer) && t->ahead < write_buffer_extent(buffer).last) {
        struct fs_command c = {
            .op = FS_AHEAD, .term = t->number, .number = t->ahead + 1, .data = data};
        for (uint64_t n = c.number; write_buffer_command(buffer, n, &bytes, &size) == 0 &&
                                    c.data_size + size <= sizeof data;
             n++) {
            memcpy(data + c.data_size, bytes, size);
            c.data_size += (uint32_t)size;
        }
        int error = store_fixture_apply(&newest, &c).error;
        cr_assert(error == 0 || (error == EAGAIN && t->ahead >= c.number), "error %d", error);
    }
}

static void yield(void)
{
    const struct host_term *t = generation();
    catch_up();
    if (!write_buffer_is_empty(buffer))
        cr_assert_eq(write_buffer_drop(buffer, t->ahead), 0);
    cr_assert_eq(op_yield(&newest, t->number, t->ahead + 1).error, 0);
}

/* ---- one history for each rule ---- */

enum { RULE_CELLS = 128, AHEAD_MAX = RULE_CELLS / 16 };

/* Each write has different bytes. */
static struct fs_command write_of(uint64_t offset, uint64_t size)
{
    static size_t count;
    return (struct fs_command){.op = FS_WRITE,
                               .ino = file,
                               .offset = offset,
                               .data = noise + count++,
                               .data_size = (uint32_t)size};
}

static uint64_t decide(uint64_t node, struct fs_command c)
{
    store_fixture_as(&newest, node);
    cr_assert_eq(store_fixture_apply(&newest, &c).error, 0);
    return newest.slot;
}

static uint64_t apply(uint64_t node, struct fs_command c)
{
    apply_until(&light, decide(node, c));
    return light.slot;
}

static int read_chunks(uint64_t first, uint64_t count)
{
    return checked_read((struct range){0, file, first * CHUNK_SIZE, count * CHUNK_SIZE});
}

static struct chunk_span chunks(uint64_t first, uint64_t count)
{
    return (struct chunk_span){.ino = file, .first = first, .count = count};
}

static bool is_span(struct chunk_span s, uint64_t first, uint64_t count, uint64_t slot)
{
    return s.ino == file && s.first == first && s.count == count && s.slot == slot;
}

/* The last slot is another host's write of the whole file. */
static void setup(void)
{
    struct prng prng = {1};
    for (size_t i = 0; i < sizeof noise; i++)
        noise[i] = (uint8_t)prng_next(&prng);
    open_stores(RULE_CELLS, SLOT_DELETIONS_MAX);
    file = made(op_create(&newest, dir, "file", 0666, O_RDWR));
    apply(FOREIGN, write_of(0, FILE_CHUNKS * CHUNK_SIZE));
}

TestSuite(rule, .init = setup, .fini = close_stores);

Test(rule, a_miss_names_the_missing_chunks_and_their_newest_slot)
{
    uint64_t slot = apply(FOREIGN, write_of(CHUNK_SIZE, 1));
    apply(OWN, write_of(0, CHUNK_SIZE));
    fetch(&newest, chunks(4, 1));
    cr_assert_eq(checked_read((struct range){0, file, 1, 4 * CHUNK_SIZE}), -EREMOTE);
    cr_expect(is_span(spans.missing, 1, 3, slot));
    cr_expect(is_span(spans.whole, 0, 5, light.slot));
    /* The file can have grown on the member that answers a direct read. */
    cr_assert_eq(checked_read((struct range){0, file, 1, WRITE_SIZE_MAX}), -EREMOTE);
    cr_expect(is_span(spans.whole, 0, FETCH_CHUNKS_MAX, light.slot));
}

Test(rule, a_full_member_refuses_an_early_request_a_missing_file_and_corrupt_bytes)
{
    cr_assert_eq(read_chunks(0, 1), -EREMOTE);
    struct chunk_span span = spans.missing;
    apply_until(&lagging, span.slot - 1);
    cr_expect_eq(fetched_span_read(&lagging, span).error, -EAGAIN);
    store_fixture_flip(&newest, noise + 10000, 16, 0);
    cr_expect_eq(fetched_span_read(&newest, span).error, -EAGAIN, "it awaits its repair");
    store_fixture_fail_repairs(&newest);
    cr_expect_eq(fetched_span_read(&newest, span).error, -EBADMSG);
    span.snapshot = 1;
    cr_expect_eq(fetched_span_read(&newest, span).error, -ESTALE);
    file += 1000;
    cr_expect_eq(fetched_span_read(&newest, chunks(0, 1)).error, -ESTALE);
}

Test(rule, an_own_partial_write_is_merged_only_into_the_previous_version)
{
    fetch(&newest, chunks(0, 2));
    apply(FOREIGN, write_of(CHUNK_SIZE + 100, 10));
    apply(OWN, write_of(CHUNK_SIZE - 5, 10));
    cr_expect_eq(read_chunks(0, 1), 0);
    cr_expect_eq(read_chunks(1, 1), -EREMOTE);
}

/* A light store does not know the bytes, even if the source and the target are cached. */
Test(rule, an_own_copy_enters_nothing)
{
    const uint64_t small = made(op_create(&newest, dir, "small", 0666, O_RDWR));
    cr_assert_eq(op_write(&newest, small, 0, noise, 10, 0).error, 0);
    fetch(&newest, chunks(0, FILE_CHUNKS));
    const struct fs_command copies[] = {
        {.from_ino = file, .from_offset = 1, .offset = 4 * CHUNK_SIZE, .size = 100},
        {.from_ino = file, .offset = 6 * CHUNK_SIZE, .size = CHUNK_SIZE},
        {.from_ino = small, .offset = FILE_CHUNKS * CHUNK_SIZE, .size = 10},
    };
    for (size_t i = 0; i < ARRAY_COUNT(copies); i++) {
        struct fs_command c = copies[i];
        c.op = FS_COPY;
        c.ino = file;
        apply(OWN, c);
        cr_assert_eq(read_chunks(c.offset / CHUNK_SIZE, 1), -EREMOTE);
        fetch(&newest, spans.missing);
        cr_expect_eq(read_chunks(c.offset / CHUNK_SIZE, 1), 0);
    }
}

/* Overwrites a cached chunk and a part of another, and fills a hole. */
static void expect_no_entries_from(uint64_t node)
{
    static const uint64_t indexes[] = {0, 1, FILE_CHUNKS};
    fetch(&newest, chunks(0, 2));
    apply(node, write_of(0, CHUNK_SIZE + 10));
    apply(node, write_of(FILE_CHUNKS * CHUNK_SIZE, 10));
    for (size_t i = 0; i < ARRAY_COUNT(indexes); i++) {
        cr_assert_eq(read_chunks(indexes[i], 1), -EREMOTE);
        fetch(&newest, spans.missing);
        cr_expect_eq(read_chunks(indexes[i], 1), 0);
    }
}

Test(rule, an_own_stripped_write_enters_nothing)
{
    light.unstripped_node = 0;
    expect_no_entries_from(OWN);
}

Test(rule, a_foreign_write_with_data_enters_nothing)
{
    light.unstripped_node = FOREIGN;
    expect_no_entries_from(FOREIGN);
}

Test(rule, own_stripped_write_behind_enters_nothing)
{
    light.unstripped_node = 0;
    claim();
    cr_assert_eq(buffer_change(write_of(0, CHUNK_SIZE)), 0);
    send_buffer();
    yield();
    cr_expect_eq(read_chunks(0, 1), -EREMOTE);
}

Test(rule, own_overwrites_evict_no_other_chunk)
{
    fetch(&newest, chunks(0, 2));
    for (uint64_t i = 0; i < RULE_CELLS; i++)
        apply(OWN, write_of(i, 10));
    cr_expect_eq(read_chunks(0, 2), 0);
}

Test(rule, a_large_batch_is_entered_between_its_slots)
{
    store_fixture_begin(&light);
    for (uint64_t i = 0; i < 4; i++)
        apply(OWN, write_of(i * (30 * CHUNK_SIZE + 7), 30 * CHUNK_SIZE + 7));
    cr_expect_gt(chunk_cache_totals(cache).entries, 0);
    store_fixture_commit(&light);
    for (uint64_t i = 0; i < 4; i++)
        cr_expect_eq(read_chunks(i * 30, 31), 0);
}

Test(rule, an_aborted_batch_enters_nothing)
{
    store_fixture_begin(&light);
    apply(OWN, write_of(0, CHUNK_SIZE));
    store_fixture_abort(&light);
    store_fixture_begin(&light);
    store_fixture_commit(&light);
    cr_expect_eq(chunk_cache_totals(cache).entries, 0);
}

/* The entry is longer than the chunk is after the first change, so it would count as corrupt. */
Test(rule, a_fetched_entry_is_no_base_for_the_changes_of_its_own_slot)
{
    uint8_t change[128], data[512];
    apply(FOREIGN,
          (struct fs_command){.op = FS_SETATTR, .ino = file, .set = FS_SET_SIZE, .size = 10});
    claim();
    struct fs_command batch = {
        .op = FS_AHEAD, .term = generation()->number, .number = 1, .data = data};
    for (uint64_t offset = 10; offset < 30; offset += 10) {
        const struct fs_command c = write_of(offset, 10);
        size_t size = fs_command_encode(&c, change, sizeof change);
        batch.data_size = (uint32_t)fs_ahead_put(data, batch.data_size, sizeof data,
                                                 store_fixture_time(newest.slot + 1), change, size);
    }
    decide(OWN, batch);
    fetch(&newest, chunks(0, 1));
    catch_up();
    cr_expect_eq(chunk_cache_totals(cache).errors, 0);
    cr_expect_eq(read_chunks(0, 1), 0);
}

Test(rule, a_buffered_write_needs_only_the_chunks_that_it_changes_in_part)
{
    const uint64_t slot = light.slot;
    const struct fs_command c = write_of(CHUNK_SIZE + 1, 2 * CHUNK_SIZE);
    claim();
    for (uint64_t index = 1; index <= 3; index += 2) {
        cr_assert_eq(buffer_change(c), -EREMOTE);
        cr_assert(is_span(write_buffer_missing(buffer, file), index, 1, slot));
        fetch(&newest, chunks(index, 1));
    }
    cr_assert_eq(buffer_change(c), 0);
    cr_assert_eq(buffer_change(write_of(2 * CHUNK_SIZE + 1, 10)), 0);
    cr_assert_eq(buffer_change(write_of(FILE_CHUNKS * CHUNK_SIZE + 1, 10)), 0);
    send_buffer();
    cr_expect_eq(read_chunks(1, 3), 0);
    cr_expect_eq(chunk_cache_totals(cache).entries, 2);
    yield();
    cr_expect_eq(read_chunks(1, 3), 0);
}

/* A direct read must wait for these changes. */
Test(rule, a_miss_reports_whether_the_file_has_buffered_changes)
{
    claim();
    cr_assert_eq(buffer_change(write_of(0, CHUNK_SIZE)), 0);
    send_buffer();
    cr_expect(read_chunks(0, 2) == -EREMOTE && write_buffer_is_slot(inode_slot));
    catch_up();
    cr_expect(read_chunks(0, 2) == -EREMOTE && inode_slot == light.slot);
}

Test(rule, read_ahead_is_bounded_and_keeps_a_sequential_reader_from_missing)
{
    const uint64_t slot = light.slot;
    uint64_t end = 3; /* of the chunks that were requested */
    for (uint64_t index = 0; index < FILE_CHUNKS; index++) {
        cr_assert_eq(read_chunks(index, 1), index < 3 ? -EREMOTE : 0, "chunk %" PRIu64, index);
        if (spans.ahead.count == 0)
            continue;
        cr_assert(is_span(spans.ahead, end, spans.ahead.count, slot));
        end += spans.ahead.count;
        cr_assert_leq(end, index + 1 + AHEAD_MAX);
        fetch(&newest, spans.ahead);
    }
    cr_expect_eq(end, FILE_CHUNKS);
}

Test(rule, read_ahead_omits_scattered_readers_holes_and_buffered_chunks)
{
    const uint64_t slot = light.slot;
    claim();
    cr_assert_eq(buffer_change(write_of((FILE_CHUNKS + 1) * CHUNK_SIZE, 10)), 0);
    send_buffer();
    static const uint64_t indexes[] = {12, 0, 6, FILE_CHUNKS - 4, FILE_CHUNKS - 3, FILE_CHUNKS - 2};
    for (size_t i = 0; i < ARRAY_COUNT(indexes); i++) {
        cr_expect_eq(spans.ahead.count, 0);
        cr_assert_eq(read_chunks(indexes[i], 1), -EREMOTE);
    }
    cr_expect(is_span(spans.ahead, FILE_CHUNKS - 1, 1, slot));
}

/* ---- random histories ---- */

enum { STEPS = 700, FINAL_COPIES = 10, RANDOM_CELLS = 40, SPAN_CHUNKS = 8 };
enum view { LIVE, SNAPSHOT, BUFFERED, SYMLINK, VIEWS };

static struct tree_snapshot_history h;
static struct fetched_span in_flight[4];
static uint64_t newest_reply, last_symlink;
static struct {
    unsigned hits[VIEWS], misses[VIEWS];
    unsigned own, foreign, copied, buffer_misses, refusals;
} seen;

static uint64_t below(uint64_t bound)
{
    return prng_below(&h.base.prng, bound);
}

/* A random reply enters the cache, and @next takes its place. */
static void deliver(struct fetched_span next)
{
    struct fetched_span *f = &in_flight[below(ARRAY_COUNT(in_flight))];
    if (f->reply && f->reply->applied > newest_reply)
        newest_reply = f->reply->applied;
    fetched_span_enter(*f, cache);
    *f = next;
}

static void request(struct chunk_span span)
{
    struct store_fixture *from = below(2) ? &newest : &lagging;
    const struct fetched_span f = fetched_span_read(from, span);
    cr_assert_eq(f.error == -EAGAIN, from->slot < span.slot);
    seen.refusals += f.error == -EAGAIN;
    deliver(f);
}

/* Every member between the slot of the request and the light member's has the missing chunks. A
 * fetch can evict other chunks of the range, but not more often than the range has chunks. */
static void fetch_until_hit(struct range range)
{
    int rounds = 0;
    do {
        cr_assert_leq(++rounds, SPAN_CHUNKS, "fetches do not help at slot %" PRIu64, light.slot);
        bool is_between = spans.missing.slot <= lagging.slot && lagging.slot <= light.slot;
        fetch(is_between ? &lagging : full_at_same_slot(), spans.missing);
    } while (checked_read(range) == -EREMOTE);
}

static void read_some(enum view view, uint64_t snapshot, uint64_t ino)
{
    struct range range = {snapshot, ino, 0, SYMLINK_MAX};
    if (view != SYMLINK) {
        range.offset = below(2) ? 0 : below(6 * CHUNK_SIZE);
        range.size = below(4 * CHUNK_SIZE);
    }
    const uint64_t hits = chunk_cache_totals(cache).hits;
    int rc = checked_read(range);
    seen.hits[view] += rc == 0 && chunk_cache_totals(cache).hits > hits;
    seen.misses[view] += rc == -EREMOTE;
    if (rc == -EREMOTE && below(2))
        request(spans.missing);
    else if (rc == -EREMOTE)
        fetch_until_hit(range);
}

/* Checks which chunks the last slot, a batch of its own, has entered. */
static void check_entered(void)
{
    const struct command *command = slots[light.slot];
    struct fs_command c;
    if (fs_command_decode(command->bytes, command->size, &c) < 0 || newest_reply >= light.slot)
        return;
    const bool is_copy = c.op == FS_COPY || c.op == FS_SNAPSHOT_COPY;
    struct fetched_span f = fetched_span_read(
        full_at_same_slot(), (struct chunk_span){.ino = c.ino, .count = SPAN_CHUNKS});
    for (uint64_t i = 0; f.reply && i < SPAN_CHUNKS; i++) {
        const struct chunk_label *label = &f.reply->labels[i];
        if (label->slot != light.slot || label->size == 0)
            continue;
        bool is_cached = chunk_cache_has(cache, fetched_span_name(&f, i));
        if (command->node == FOREIGN || is_copy) {
            cr_assert_not(is_cached, "slot %" PRIu64 " has entered a chunk", light.slot);
            seen.foreign += command->node == FOREIGN;
            seen.copied += command->node == OWN;
        } else if (c.op == FS_WRITE && !(c.flags & (FS_WRITE_APPEND | FS_WRITE_MASKED)) &&
                   c.offset <= i * CHUNK_SIZE &&
                   c.offset + c.data_size >= i * CHUNK_SIZE + label->size) {
            cr_assert_eq(checked_read((struct range){0, c.ino, i * CHUNK_SIZE, CHUNK_SIZE}), 0);
            seen.own++;
        }
    }
    free(f.reply);
}

static void apply_batch(void)
{
    const uint64_t count = newest.slot - light.slot;
    store_fixture_begin(&light);
    while (light.slot < newest.slot) {
        apply_until(&light, light.slot + 1);
        if (count > 1 && below(3) == 0)
            deliver((struct fetched_span){.reply = NULL});
    }
    if (below(8) == 0) {
        store_fixture_abort(&light);
        return;
    }
    store_fixture_commit(&light);
    if (count == 1)
        check_entered();
}

static bool changes_data(const struct fs_command *c)
{
    return c->op == FS_WRITE || c->op == FS_FALLOCATE || c->op == FS_COPY ||
           c->op == FS_SNAPSHOT_COPY || (c->op == FS_SETATTR && (c->set & FS_SET_SIZE));
}

/* All files are in `dir`, so that one claim covers them. */
static struct fs_command next_command(bool needs_data)
{
    struct fs_command c;
    do
        c = tree_snapshot_history_next(&h);
    while (c.op == FS_MKDIR || c.op == FS_LINK || (needs_data && !changes_data(&c)));
    c.parent = c.new_parent = dir;
    if (store_level(newest.store) >= LEVEL_MASKED_WRITES && c.op == FS_WRITE &&
        c.data_size <= CHUNK_SIZE && below(3) == 0) { /* it needs at most two chunks */
        c.flags |= FS_WRITE_MASKED;
        c.mask = c.data;
    }
    if (c.op == FS_SYMLINK) { /* files take most of the usual names */
        c.name = h.base.name;
        c.name_size = (uint32_t)snprintf(h.base.name, sizeof h.base.name, "%" PRIu64, newest.slot);
    }
    return c;
}

/* Returns a file that has a name, and that the other host has just changed, or 0. */
static uint64_t change_named_file(void)
{
    const char name[] = {'n', (char)('0' + below(8)), '\0'};
    struct fs_command c = next_command(true);
    store_fixture_as(&newest, FOREIGN);
    const struct fs_outcome opened = op_create(&newest, dir, name, 0666, O_RDWR);
    if (opened.error)
        return 0;
    c.ino = opened.attr.ino;
    (void)store_fixture_apply(&newest, &c);
    return c.ino;
}

/* Changes one file several times in one slot. */
static void write_behind(void)
{
    const uint64_t ino = change_named_file();
    if (!ino)
        return;
    claim();
    for (uint64_t count = 2 + below(6); count > 0; count--) {
        struct fs_command c = next_command(true);
        c.ino = ino;
        for (int misses = 1; buffer_change(c) == -EREMOTE; misses++) {
            cr_assert_leq(misses, 2);
            fetch(&newest, write_buffer_missing(buffer, ino));
            seen.buffer_misses++;
        }
    }
    send_buffer();
    for (int i = 0; i < 4 && !write_buffer_is_empty(buffer); i++) {
        request((struct chunk_span){.ino = ino, .first = below(4), .count = 2});
        read_some(BUFFERED, 0, ino);
        if (i == 2)
            apply_batch();
    }
    yield();
    read_some(LIVE, 0, ino);
}

/* Some histories have almost no successful copy that is a batch of its own. */
static void copy_within_file(void)
{
    const uint64_t ino = change_named_file();
    if (!ino || op_write(&newest, ino, 0, "data", 4, 0).error)
        return;
    catch_up();
    const struct fs_command copy = {
        .op = FS_COPY, .ino = ino, .from_ino = ino, .offset = CHUNK_SIZE + below(2), .size = 4};
    (void)decide(OWN, copy);
    apply_batch();
}

static void step(void)
{
    const struct fs_command c = next_command(below(3) == 0);
    store_fixture_as(&newest, below(2) ? OWN : FOREIGN);
    const struct fs_outcome outcome = store_fixture_apply(&newest, &c);
    tree_snapshot_history_note(&h, &c, &outcome);
    const bool is_file = outcome.error == 0 && S_ISREG(outcome.attr.mode);
    if (outcome.error == 0 && S_ISLNK(outcome.attr.mode))
        last_symlink = outcome.attr.ino;
    if (below(3))
        apply_batch();
    if (below(10) == 0)
        apply_until(&lagging, newest.slot - below(3));
    if (is_file)
        read_some(LIVE, 0, outcome.attr.ino);
    if (below(6) == 0)
        write_behind();
    const uint64_t snapshot = below(HISTORY_SNAPSHOTS), index = below(HISTORY_FILES);
    read_some(LIVE, 0, h.files[index].ino);
    if (h.snapshots[snapshot].slot)
        read_some(SNAPSHOT, h.snapshots[snapshot].slot, h.snapshots[snapshot].files[index]);
    if (last_symlink && below(10) == 0)
        read_some(SYMLINK, 0, last_symlink);
}

static bool has_seen_every_case(void)
{
    for (int view = 0; view < VIEWS; view++)
        if (seen.hits[view] == 0 || seen.misses[view] == 0)
            return false;
    return seen.own && seen.foreign && seen.copied && seen.buffer_misses && seen.refusals;
}

/* The history continues until it has seen every case, so each minimum can be 1. */
static void expect_every_case(void)
{
    expect_reached("hits in live files", seen.hits[LIVE], 1);
    expect_reached("misses in live files", seen.misses[LIVE], 1);
    expect_reached("hits in snapshots", seen.hits[SNAPSHOT], 1);
    expect_reached("misses in snapshots", seen.misses[SNAPSHOT], 1);
    expect_reached("hits in buffered files", seen.hits[BUFFERED], 1);
    expect_reached("misses in buffered files", seen.misses[BUFFERED], 1);
    expect_reached("hits in symbolic links", seen.hits[SYMLINK], 1);
    expect_reached("misses in symbolic links", seen.misses[SYMLINK], 1);
    expect_reached("chunks of own writes", seen.own, 1);
    expect_reached("chunks of foreign changes", seen.foreign, 1);
    expect_reached("chunks of own copies", seen.copied, 1);
    expect_reached("misses of buffered changes", seen.buffer_misses, 1);
    expect_reached("refusals of early requests", seen.refusals, 1);
    cr_expect(reached_all());
}

static void run(uint64_t seed, uint64_t deletions_max)
{
    open_stores(RANDOM_CELLS, deletions_max);
    tree_snapshot_history_init(&h, test_seed_from(seed));
    for (int i = 0; i < STEPS || (i < 4 * STEPS && !has_seen_every_case()); i++) {
        step();
        if (i >= STEPS - FINAL_COPIES && (i < STEPS || !seen.copied))
            copy_within_file();
    }
    for (size_t i = 0; i < ARRAY_COUNT(in_flight); i++)
        free(in_flight[i].reply);
    catch_up();
    store_fixture_scan(&newest, UINT64_MAX);
    cr_expect(same_light_digest(&newest, &light));
    cr_expect_eq(chunk_cache_totals(cache).errors, 0);
    expect_every_case();
}

TestSuite(random, .fini = close_stores);

Test(random, cached_reads_equal_stored_reads)
{
    run(1, SLOT_DELETIONS_MAX);
}

Test(random, cached_reads_ignore_chunks_that_await_deletion)
{
    run(2, 2);
}
