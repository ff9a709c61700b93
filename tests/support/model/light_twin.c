#include "tests/support/model/light_twin.h"

#include <errno.h>
#include <inttypes.h>
#include <linux/falloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/assert.h"
#include "base/prng.h"
#include "fs/store/light_digest.h"
#include "fs/store/read/room_query.h"
#include "fs/store/records/record.h"
#include "migrate/old_levels.h"
#include "tests/support/store_checks.h"
#include "tests/support/stub_copy.h"

enum { SLOTS_MAX = 32768, SCAN_STEP_MAX = 5 };

struct logged_slot {
    struct command command;
    uint64_t pause_ns, deletions_max;
    uint64_t result_hash;
    uint32_t cases; /* a bit for each enum twin_case */
    uint8_t bytes[];
};

static struct store_fixture *full, light;
static struct logged_slot *slots[SLOTS_MAX];
static struct prng prng;
static uint64_t history_seed, stale_ranges, counts[TWIN_CASES];

static void check(bool condition, const char *problem)
{
    if (condition)
        return;
    fprintf(stderr, "FAILED: light twin: %s (slot %" PRIu64 ", PAXFS_SEED=0x%" PRIx64 ")\n",
            problem, light.slot, history_seed);
    abort();
}

static bool one_in(uint64_t count)
{
    return prng_below(&prng, count) == 0;
}

/* ---- the slots of the full store ---- */

static uint64_t hash_change(const struct fs_change *c, uint64_t hash)
{
    const uint64_t fields[] = {c->kind,           c->slot,         c->ino,       c->parent,
                               c->offset,         c->size,         c->nonce,     c->is_deleted,
                               c->is_renamed_dir, c->is_moved_dir, c->is_shrink, c->is_revoked,
                               c->attr.size,      c->attr.mode,    c->attr.uid,  c->attr.gid,
                               c->author,         c->node};
    hash = XXH3_64bits_withSeed(fields, sizeof fields, hash);
    return XXH3_64bits_withSeed(c->name, c->name_size, hash);
}

static uint64_t hash_result(const struct store_fixture *f, const struct store_applied *applied)
{
    uint8_t outcome[OUTCOME_SIZE_MAX];
    size_t size = fs_outcome_encode(&applied->outcome, outcome, sizeof outcome);
    ASSERT(size > 0);
    uint64_t hash = XXH3_64bits_withSeed(outcome, size, applied->verdict);
    for (uint32_t i = 0; i < f->change_count; i++)
        hash = hash_change(&f->changes[i], hash);
    return hash;
}

/* The cases of a command that has succeeded. */
static uint32_t cases_of(const struct fs_command *c, const struct fs_outcome *o)
{
    const struct store *s = full->store;
    const bool has_data = o->attr.blocks > 0, has_clones = s->published.level >= LEVEL_EIGHTH;
    const bool is_copy = c->op == FS_COPY && has_data && o->offset >= CHUNK_SIZE;
    const bool is_aligned = (c->offset | c->from_offset) % CHUNK_SIZE == 0;
    const bool occurs[TWIN_CASES] = {
        [TWIN_PARTIAL_WRITE] = c->op == FS_WRITE && c->data_size > 0 && o->offset % CHUNK_SIZE,
        [TWIN_TRUNCATION] = has_data && full->change_count > 0 && full->changes[0].is_shrink,
        [TWIN_HOLE] = c->op == FS_FALLOCATE && (c->mode & FALLOC_FL_PUNCH_HOLE) &&
                      s->meta.bytes < s->committed.bytes,
        [TWIN_STALE_RANGE_REAPED] =
            c->op == FS_REAP && record_count(s, s->txn, DB_STALE) < stale_ranges,
        [TWIN_ALIGNED_COPY] = is_copy && is_aligned && !has_clones,
        [TWIN_UNALIGNED_COPY] = is_copy && !is_aligned,
        [TWIN_CLONE] = is_copy && is_aligned && has_clones,
        [TWIN_SNAPSHOT_COPY] = c->op == FS_SNAPSHOT_COPY && has_data && o->offset > 0,
        [TWIN_SNAPSHOT_DELETION] = c->op == FS_SNAPSHOT_DELETE,
        [TWIN_SYMLINK] = c->op == FS_SYMLINK,
        [TWIN_WRITE_BEHIND] = c->op == FS_AHEAD && s->meta.bytes != s->committed.bytes,
        [TWIN_RISE_TO_CLONES] =
            !has_clones && s->membership.level >= LEVEL_EIGHTH && s->meta.bytes > 0,
        [TWIN_CHANGE_DURING_SCAN] = c->op == FS_WRITE && !store_fixture_is_scanned(full),
    };
    uint32_t cases = 0;
    for (unsigned i = 0; i < TWIN_CASES; i++)
        cases |= (uint32_t)occurs[i] << i;
    return cases;
}

/* A slot of an aborted batch is replaced later. */
static void on_slot(const struct command *command, const struct store_applied *applied)
{
    struct store *s = full->store;
    struct logged_slot *slot = malloc(sizeof *slot + command->size);
    ASSERT(slot && full->slot < SLOTS_MAX);
    *slot = (struct logged_slot){*command, full->pause_ns, s->deletions_max,
                                 hash_result(full, applied), 0};
    slot->command.bytes = memcpy(slot->bytes, command->bytes, command->size);
    free(slots[full->slot]);
    slots[full->slot] = slot;

    struct fs_command c;
    const int error = applied->outcome.error;
    if (error == ENOSPC || error == EDQUOT)
        slot->cases = 1U << (error == ENOSPC ? TWIN_ENOSPC : TWIN_EDQUOT);
    else if (!error && applied->verdict == SESSION_NEW &&
             fs_command_decode(command->bytes, command->size, &c) == 0)
        slot->cases = cases_of(&c, &applied->outcome);
    stale_ranges = record_count(s, s->txn, DB_STALE);
    check(light_digest_scan(s, 1 + prng_below(&prng, SCAN_STEP_MAX)) == 0, "the scan fails");
}

/* ---- the light store ---- */

/* Leaves the batch open. */
static void apply_missing_slots(void)
{
    store_fixture_begin(&light);
    while (light.slot < full->slot) {
        const struct logged_slot *slot = slots[light.slot + 1];
        /* Most writes arrive stripped, and some in full, like a light member's own. */
        light.unstripped_node = light.slot % 4 == 0 ? slot->command.node : 0;
        light.pause_ns = slot->pause_ns;
        store_fixture_limit(&light, slot->deletions_max);
        const struct store_applied applied = store_fixture_apply_bytes(&light, &slot->command);
        check(hash_result(&light, &applied) == slot->result_hash,
              "the verdicts, outcomes or changes differ");
    }
}

static void disturb(void)
{
    if (one_in(400))
        store_fixture_checkpoint(&light);
    if (one_in(1000)) {
        store_fixture_reopen(&light);
        counts[TWIN_RESTART]++;
    }
    if (one_in(30)) {
        apply_missing_slots();
        store_fixture_abort(&light);
        counts[TWIN_ABORT]++;
    }
    if (one_in(300) && light.slot < full->slot && !membership_is_empty(&full->store->membership)) {
        stub_copy_transfer(&light, full);
        counts[TWIN_TRANSFER]++;
    }
}

static void on_commit(void)
{
    for (uint64_t slot = light.slot + 1; slot <= full->slot; slot++)
        for (unsigned i = 0; i < TWIN_CASES; i++)
            counts[i] += slots[slot]->cases >> i & 1;
    disturb();
    apply_missing_slots();
    store_fixture_commit(&light);
    if (!store_fixture_is_scanned(full))
        return;
    check(same_light_digest(full, &light), "the light digests differ");
    counts[TWIN_DIGEST_COMPARISON]++;
    if (one_in(100)) /* the scan starts again */
        full->store->meta.light = full->store->committed.light = (struct light_sum){.next = {0, 0}};
}

static void compare_file(uint64_t ino)
{
    struct store_file_room a = {0}, b = {0};
    int rc = store_file_room(full->reader, ino, 0, UINT64_MAX, &a);
    check(store_file_room(light.reader, ino, 0, UINT64_MAX, &b) == rc && a.quota == b.quota &&
              a.is_new == b.is_new && a.freed == b.freed && a.next == b.next &&
              a.freed_shared == b.freed_shared,
          "the space of a file differs");
    int whence = SEEK_DATA;
    for (int64_t offset = 0; offset >= 0; whence = whence == SEEK_DATA ? SEEK_HOLE : SEEK_DATA) {
        const int64_t next = store_seek(full->reader, ino, (uint64_t)offset, whence);
        check(store_seek(light.reader, ino, (uint64_t)offset, whence) == next,
              "the holes of a file differ");
        offset = next;
    }
}

void light_twin_check(void)
{
    check(store_fixture_problems(full) == 0, "the full store is corrupt");
    check(store_fixture_problems(&light) == 0, "the light store is corrupt");
    store_fixture_scan(full, UINT64_MAX); /* its commit compares the light digests */
    ASSERT(store_read_begin(full->reader) == 0 && store_read_begin(light.reader) == 0);
    for (uint64_t ino = 0; store_inodes(full->reader, ino + 1, &ino, 1) == 1;)
        compare_file(ino);
    store_read_end(light.reader);
    store_read_end(full->reader);
}

void light_twin_attach(struct store_fixture *f, uint64_t seed)
{
    ASSERT(!full && f->slot <= 1);
    full = f;
    prng.state = history_seed = seed;
    store_fixture_init_with(&light, STORE_LIGHT);
    ASSERT(store_begin_membership(light.store, &f->store->membership) == 0);
    if (f->slot == 1)
        store_fixture_session(&light, 1, 1);
    store_fixture_checkpoint(&light);
    f->on_slot = on_slot;
    f->on_commit = on_commit;
}

void light_twin_detach(void)
{
    light_twin_check();
    full->on_slot = NULL;
    full->on_commit = NULL;
    full = NULL;
    for (size_t slot = 0; slot < SLOTS_MAX; slot++) {
        free(slots[slot]);
        slots[slot] = NULL;
    }
    store_fixture_deinit(&light);
}

uint64_t light_twin_count(enum twin_case c)
{
    return counts[c];
}
