/* Power cuts, as the disk sees them: a store goes on committing after a checkpoint, or after the
 * install of a snapshot, which is one, too; then each page that was written since independently has
 * some version it had meanwhile, or is as it was at the checkpoint. What is opened must be the
 * checkpoint, exactly. Then the same again while the log is replayed.
 *
 *   store_crash [--seed S] [--rounds N]
 *
 * The index of a history chooses its feature levels (tests/support/random/cluster_history.h). With
 * fewer rounds than usual, the run has no minimums. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/level.h"
#include "base/prng.h"
#include "fs/store/maintenance/free_pages.h"
#include "fs/store/records/state.h"
#include "tests/support/random/cluster_history.h"
#include "tests/support/random/reached.h"
#include "tests/support/random/store_contents.h"
#include "tests/support/seed.h"
#include "tests/support/stub_copy.h"

enum {
    PAGE = 4096, /* what arrives as one piece */
    VERSIONS = 4,
    ROUNDS = 32,
    IMAGES_PER_ROUND = 6,
    COMMANDS_PER_BATCH = 3,
    COMMANDS_PER_REPLAYED_BATCH = 4, /* so that a replay writes other pages */
    SLOTS_MIN = 240,
    SLOTS_AROUND_CHECKPOINT = 30, /* at least, on each side */
};

/* A file's content at some moment. */
struct version {
    uint8_t *bytes;
    size_t size;
};

struct expected {
    char name[32]; /* of the environment's directory */
    unsigned flags;
    struct store_digest digest;
    struct version checkpoint; /* the file */
};

static uint64_t seed;

/* The history of the present round. */
static struct decided_log decided;
static uint64_t rise; /* the slot of a rise in the middle of it; 0: there is none */
/* The digest of a light store after each slot from the checkpoint on. Only in a light round. */
static uint64_t light_digests[DECIDED_SLOTS_MAX + 1][2];

static struct {
    uint64_t histories, images, light_images;
    uint64_t torn_images; /* equal to none of the versions of the file */
    uint64_t cuts_in_checkpoints, cuts_after_installs;
    uint64_t cuts_after_rise; /* the rise is replayed */
    uint64_t sorts, cuts_after_sorts, cuts_after_replayed_sorts; /* of the free pages */
    uint64_t cuts_with[CONTENT_COUNT];
    uint64_t slots_at_current_level, slots_at_old_levels; /* that were replayed */
} reached;

static struct version version_of(const char *dir, const char *name)
{
    char path[256];
    snprintf(path, sizeof path, "%s/%s", dir, name);
    int fd = open(path, O_RDONLY);
    ASSERT(fd >= 0);
    struct stat s;
    ASSERT(fstat(fd, &s) == 0);
    struct version v = {malloc((size_t)s.st_size + 1), (size_t)s.st_size};
    ASSERT(v.bytes != NULL);
    ASSERT(read(fd, v.bytes, v.size) == s.st_size);
    close(fd);
    return v;
}

static void write_file(const char *dir, const char *name, struct version v)
{
    char path[256];
    snprintf(path, sizeof path, "%s/%s", dir, name);
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC, 0600);
    ASSERT(fd >= 0);
    ASSERT(write(fd, v.bytes, v.size) == (ssize_t)v.size);
    close(fd);
}

static struct version data_of(struct store_fixture *f)
{
    char name[64];
    snprintf(name, sizeof name, "%s/data.mdb", f->store->name);
    return version_of(f->dir, name);
}

static struct expected expect(struct store_fixture *f)
{
    struct expected e = {.flags = f->flags,
                         .digest = store_fixture_digest(f),
                         .checkpoint = version_of(f->dir, "checkpoint")};
    memcpy(e.name, f->store->name, sizeof e.name);
    return e;
}

/* Applies the next slots up to @last, or to the end of the history. */
static void commit_through(struct store_fixture *f, uint64_t last, uint64_t batch_size)
{
    last = last < decided.last ? last : decided.last;
    while (f->slot < last) {
        store_fixture_begin(f);
        for (uint64_t i = 0; i < batch_size && f->slot < last; i++)
            (void)store_fixture_apply_bytes(f, &decided.slots[f->slot + 1].command);
        store_fixture_commit(f);
    }
}

static void sort_free_pages(struct store_fixture *f)
{
    int rc = free_pages_sort(f->store);
    ASSERT(rc >= 0);
    reached.sorts += (uint64_t)rc;
}

static void commit_batches(struct store_fixture *f, uint64_t batches)
{
    sort_free_pages(f);
    commit_through(f, f->slot + batches * COMMANDS_PER_BATCH, COMMANDS_PER_BATCH);
}

static void init_at_slot_0(struct store_fixture *f, unsigned flags)
{
    store_fixture_init_with(f, flags);
    store_fixture_begin_members(f, DECIDED_FOUNDERS);
}

/* Decides the next history, and returns the slot for its checkpoint. That lies just before the rise
 * if there is one. Otherwise the histories take turns to prefer a state with each content, because
 * some contents last only for a few slots. */
static uint64_t begin_history(struct prng *prng)
{
    uint64_t index = reached.histories++, slot = 0;
    const struct history_plan plan = {prng_next(prng), cluster_history_levels(index), SLOTS_MIN,
                                      UINT32_MAX};
    decided_log_init(&decided);
    rise = cluster_history_decide(&decided, &plan);
    if (rise)
        return rise - 1 - prng_below(prng, 3 * COMMANDS_PER_REPLAYED_BATCH);
    for (int attempt = 0; attempt < 1000; attempt++) {
        slot =
            SLOTS_AROUND_CHECKPOINT + prng_below(prng, decided.last - 2 * SLOTS_AROUND_CHECKPOINT);
        if (decided.slots[slot].contents >> index % CONTENT_COUNT & 1)
            break;
    }
    return slot;
}

static bool is_among(struct version v, const struct version *versions, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (versions[i].size == v.size && memcmp(versions[i].bytes, v.bytes, v.size) == 0)
            return true;
    return false;
}

/* Each page from one of the versions; the file is as long as one of them. */
static struct version mix(struct prng *prng, const struct version *versions, size_t count)
{
    size_t size = 0;
    for (size_t i = 0; i < count; i++)
        size = versions[i].size > size ? versions[i].size : size;
    struct version mixed = {calloc(1, size), size};
    ASSERT(mixed.bytes != NULL);
    for (size_t at = 0; at < size; at += PAGE) {
        const struct version *v = &versions[prng_below(prng, count)];
        size_t have = v->size > at ? v->size - at : 0;
        memcpy(mixed.bytes + at, v->bytes + at, have < PAGE ? have : PAGE);
    }
    size_t shortest = versions[0].size;
    mixed.size = prng_below(prng, 2) ? size : shortest;
    reached.torn_images += !is_among(mixed, versions, count);
    return mixed;
}

static void fail(const char *what, uint64_t round)
{
    fprintf(stderr, "%s\nreplay: store_crash --seed 0x%" PRIx64 " --rounds %" PRIu64 "\n", what,
            seed, round + 1);
    exit(1);
}

/* The store that a restart finds in @image must be @expected. */
static void open_image(struct store_fixture *f, const struct version *image,
                       const struct expected *expected, uint64_t round)
{
    memset(f, 0, sizeof *f);
    f->flags = expected->flags;
    snprintf(f->dir, sizeof f->dir, "/tmp/paxfs-crash.XXXXXX");
    ASSERT(mkdtemp(f->dir) != NULL);
    char path[128], data[64];
    snprintf(path, sizeof path, "%s/%s", f->dir, expected->name);
    ASSERT(mkdir(path, 0700) == 0);
    snprintf(data, sizeof data, "%s/data.mdb", expected->name);
    write_file(f->dir, data, *image);
    write_file(f->dir, "checkpoint", expected->checkpoint);

    char error[256];
    if (store_open_with(f->dir, expected->flags, &f->store, error, sizeof error))
        fail(error, round);
    ASSERT(store_reader_new(f->store, &f->reader) == 0);
    f->slot = store_applied(f->store);
    struct store_digest kept = store_fixture_digest(f), is;
    ASSERT(store_read_begin(f->reader) == 0);
    int rc = store_digest_recompute(f->reader, &is);
    store_read_end(f->reader);
    if (rc)
        fail("a record is damaged", round);
    if (memcmp(&kept, &expected->digest, sizeof kept) || memcmp(&is, &kept, sizeof is))
        fail("another state than the checkpoint's", round);
    reached.images++;
    reached.light_images += (f->flags & STORE_LIGHT) != 0;
    store_contents_count(reached.cuts_with, decided.slots[f->slot].contents);
}

/* The replay of the slots above @checkpoint must have led to the state of the other hosts. */
static void check_replay(struct store_fixture *f, uint64_t checkpoint, uint64_t round)
{
    struct store_digest is = store_fixture_digest(f);
    const uint64_t *expected =
        f->flags & STORE_LIGHT ? light_digests[f->slot] : decided.slots[f->slot].digest;
    if (memcmp(is.digest, expected, sizeof is.digest))
        fail("the replay has led to a different state", round);
    for (uint64_t slot = checkpoint + 1; slot <= f->slot; slot++) {
        reached.slots_at_current_level += decided.slots[slot].level == level_known();
        reached.slots_at_old_levels += decided.slots[slot].level < level_known();
        reached.cuts_after_rise += slot == rise;
    }
}

/* Cut the power while a restarted store replays its log: again the same checkpoint. */
static void crash_in_replay(struct store_fixture *f, const struct version *image,
                            const struct expected *expected, struct prng *prng, uint64_t round)
{
    struct version versions[VERSIONS] = {*image};
    uint64_t sorts = reached.sorts;
    for (size_t i = 1; i < VERSIONS; i++) {
        uint64_t slots = (1 + prng_below(prng, 6)) * COMMANDS_PER_REPLAYED_BATCH;
        if (prng_below(prng, 2))
            sort_free_pages(f);
        commit_through(f, f->slot + slots, COMMANDS_PER_REPLAYED_BATCH);
        versions[i] = data_of(f);
    }
    reached.cuts_after_replayed_sorts += reached.sorts > sorts;
    check_replay(f, expected->digest.slot, round);
    struct version second = mix(prng, versions, VERSIONS);
    struct store_fixture again;
    open_image(&again, &second, expected, round);
    store_fixture_deinit(&again);
    free(second.bytes);
    for (size_t i = 1; i < VERSIONS; i++)
        free(versions[i].bytes);
}

static void crash(const struct version *versions, size_t count, const struct expected *expected,
                  struct prng *prng, uint64_t round)
{
    struct version image = mix(prng, versions, count);
    struct store_fixture f;
    open_image(&f, &image, expected, round);
    crash_in_replay(&f, &image, expected, prng, round);
    store_fixture_deinit(&f);
    free(image.bytes);
}

/* ---- a checkpoint that is cut short ---- */

static const char *cut_at;

static int cut(const char *step, const char *path)
{
    (void)path;
    return strcmp(step, cut_at) == 0 ? -EIO : 0;
}

/* A second checkpoint gets as far as @step. Returns whether its file is in place. */
static bool second_checkpoint(struct store_fixture *f, const char *step)
{
    struct store_checkpoint *c;
    ASSERT(store_checkpoint_begin(f->store, &c) == 0);
    cut_at = step;
    disk_hook = cut;
    ASSERT(store_checkpoint_finish(f->store, c) == -EIO);
    disk_hook = NULL;
    reached.cuts_in_checkpoints++;
    return strcmp(step, "sync-dir") == 0;
}

/* @f becomes a store that got its state from another one, at the moment of the install. */
static void init_installed(struct store_fixture *f, uint64_t slot, bool is_light)
{
    struct store_fixture donor;
    init_at_slot_0(&donor, 0);
    commit_through(&donor, slot, COMMANDS_PER_BATCH);
    init_at_slot_0(f, is_light ? STORE_LIGHT : 0);
    if (is_light)
        stub_copy_transfer(f, &donor);
    else
        store_fixture_install(f, &donor);
    store_fixture_deinit(&donor);
}

/* Applies the whole history to a light store that never crashes. */
static void record_light_digests(uint64_t checkpoint)
{
    struct store_fixture f;
    init_at_slot_0(&f, STORE_LIGHT);
    for (uint64_t slot = checkpoint; slot <= decided.last; slot++) {
        commit_through(&f, slot, DECIDED_SLOTS_MAX);
        struct store_digest digest = store_fixture_digest(&f);
        memcpy(light_digests[slot], digest.digest, sizeof digest.digest);
    }
    store_fixture_deinit(&f);
}

/* As after a checkpoint, so after an install. */
static void run_install_round(uint64_t round, bool is_light)
{
    struct prng prng = {seed + round * 7919 + 1};
    struct store_fixture f;
    init_installed(&f, begin_history(&prng), is_light);
    if (is_light)
        record_light_digests(f.slot);
    struct expected expected = expect(&f);
    struct version versions[VERSIONS] = {data_of(&f)};
    for (size_t i = 1; i < VERSIONS; i++) {
        commit_batches(&f, 1 + prng_below(&prng, 10));
        versions[i] = data_of(&f);
    }
    for (int i = 0; i < IMAGES_PER_ROUND; i++)
        crash(versions, VERSIONS, &expected, &prng, round);
    for (size_t i = 0; i < VERSIONS; i++)
        free(versions[i].bytes);
    free(expected.checkpoint.bytes);
    store_fixture_deinit(&f);
    decided_log_deinit(&decided);
    reached.cuts_after_installs += IMAGES_PER_ROUND;
}

static void run_round(uint64_t round)
{
    static const char *const steps[] = {NULL, "write", "rename", "sync-dir"};
    struct prng prng = {seed + round * 7919};
    struct store_fixture f;
    uint64_t checkpoint = begin_history(&prng);
    init_at_slot_0(&f, 0);
    for (uint64_t i = prng_below(&prng, 3); i > 0; i--) { /* some life before */
        commit_through(&f, f.slot + prng_below(&prng, checkpoint - f.slot), COMMANDS_PER_BATCH);
        store_fixture_checkpoint(&f);
    }
    commit_through(&f, checkpoint, COMMANDS_PER_BATCH);
    store_fixture_checkpoint(&f);
    struct expected first = expect(&f), second = {.checkpoint = {NULL, 0}};

    const char *step = steps[round / 4 % ARRAY_COUNT(steps)];
    bool is_second_there = false;
    uint64_t sorts = reached.sorts;
    struct version versions[VERSIONS] = {data_of(&f)};
    for (size_t i = 1; i < VERSIONS; i++) {
        commit_batches(&f, 1 + prng_below(&prng, 10));
        if (i == 2 && step) {
            struct store_digest digest = store_fixture_digest(&f);
            is_second_there = second_checkpoint(&f, step);
            second = expect(&f);
            second.digest = digest;
        }
        versions[i] = data_of(&f);
    }
    reached.cuts_after_sorts += reached.sorts > sorts ? IMAGES_PER_ROUND : 0;
    for (int i = 0; i < IMAGES_PER_ROUND; i++) {
        crash(versions, VERSIONS, &first, &prng, round);
        if (!is_second_there)
            continue;
        /* Whether the rename lasted or not; what was synced before it has arrived. */
        struct version synced[2] = {versions[2], versions[3]};
        crash(synced, 2, &second, &prng, round);
    }
    for (size_t i = 0; i < VERSIONS; i++)
        free(versions[i].bytes);
    free(first.checkpoint.bytes);
    free(second.checkpoint.bytes);
    store_fixture_deinit(&f);
    decided_log_deinit(&decided);
}

static bool has_reached_minimums(void)
{
    bool is_mostly_current = !tests_oldest_levels();
    EXPECT_REACHED(images, 160);
    EXPECT_REACHED(torn_images, 160);
    EXPECT_REACHED(light_images, 16);
    EXPECT_REACHED(cuts_in_checkpoints, 6);
    EXPECT_REACHED(cuts_after_installs, 24);
    EXPECT_REACHED(cuts_after_rise, 12);
    EXPECT_REACHED(cuts_after_sorts, 40);
    EXPECT_REACHED(cuts_after_replayed_sorts, 40);
    EXPECT_REACHED(slots_at_current_level, is_mostly_current ? 2400 : 400);
    EXPECT_REACHED(slots_at_old_levels, 900);
    if (is_mostly_current) /* the old levels lack some contents */
        store_contents_expect(reached.cuts_with, 4);
    return reached_all();
}

int main(int argc, char **argv)
{
    uint64_t rounds = ROUNDS;
    seed = test_seed();
    for (int i = 1; i + 1 < argc; i += 2) {
        if (strcmp(argv[i], "--seed") == 0)
            seed = strtoull(argv[i + 1], NULL, 0);
        if (strcmp(argv[i], "--rounds") == 0)
            rounds = strtoull(argv[i + 1], NULL, 0);
    }
    printf("seed=0x%" PRIx64 " rounds=%" PRIu64 "\n", seed, rounds);
    fflush(stdout);
    /* Reusing the memory of the stores and the images saves page faults. */
    mallopt(M_MMAP_THRESHOLD, 32 * 1024 * 1024);
    mallopt(M_TRIM_THRESHOLD, 1024 * 1024 * 1024);
    for (uint64_t round = 0; round < rounds; round++) {
        if (round % 4 == 3)
            run_install_round(round, false);
        else
            run_round(round);
        if (round % 8 == 3)
            run_install_round(round, true);
    }
    return rounds < ROUNDS || has_reached_minimums() ? 0 : 1;
}
