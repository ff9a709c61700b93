#include "tests/support/store_checks.h"

#include <stdio.h>

#include "base/assert.h"
#include "base/clock.h"
#include "fs/store/light_digest.h"
#include "fs/store/maintenance/audit.h"
#include "fs/store/maintenance/fsck.h"
#include "fs/store/maintenance/scrub.h"

bool store_fixture_has_damage(const struct store_fixture *f)
{
    struct store_damage damage;
    return store_damage(f->store, &damage);
}

bool store_fixture_find_damaged(const struct store_fixture *f, struct damaged *record)
{
    if (store_is_unsound(f->store))
        return store_damaged(f->store, record);
    const struct lost_totals lost = lost_set_totals(damage_lost_chunks(f->store));
    *record = damage_of_chunk(lost.first);
    return lost.count > 0;
}

void store_fixture_fail_repairs(const struct store_fixture *f)
{
    struct lost_set *lost = damage_lost_chunks(f->store);
    struct chunk_position chunk;
    uint64_t later_ns = clock_now_ns() + (3600 * NS_PER_S);
    while (lost_set_next(lost, later_ns, &chunk))
        (void)lost_set_give_up(lost, chunk, later_ns);
}

uint64_t store_fixture_scrub(struct store_fixture *f)
{
    struct scrub scrub = {0};
    ASSERT(store_read_begin(f->reader) == 0);
    while (!store_scrub(f->reader, &scrub, MIB))
        continue;
    store_read_end(f->reader);
    return scrub.errors;
}

static void print_problem(void *context, const char *sentence)
{
    (void)context;
    fprintf(stderr, "fsck: %s\n", sentence);
}

uint64_t store_fixture_problems(struct store_fixture *f)
{
    static const _Atomic bool never;
    struct store_fsck fsck = {.say = print_problem, .checks_snapshots = true};
    uint64_t problems = store_fixture_scrub(f);
    problems += store_audit(f->store, &never) != 0;
    store_fixture_checkpoint(f);
    ASSERT(store_fsck(f->dir, &fsck) == 0);
    store_fixture_reopen(f); /* fsck changes this process's map of the file */
    return problems + fsck.problems;
}

void store_fixture_scan(struct store_fixture *f, uint64_t count)
{
    store_fixture_begin(f);
    ASSERT(light_digest_scan(f->store, count) == 0);
    store_fixture_commit(f);
}

static struct store_digest light_digest_of(const struct store_fixture *f)
{
    struct store_digest d = {.slot = f->store->meta.applied};
    light_digest_fold(&f->store->meta, d.digest);
    return d;
}

bool store_fixture_is_scanned(const struct store_fixture *f)
{
    const struct store_digest d = light_digest_of(f);
    return d.digest[0] || d.digest[1];
}

bool same_light_digest(const struct store_fixture *full, struct store_fixture *light)
{
    const struct store_digest d = store_fixture_digest(light);
    return same_digest(light_digest_of(full), d) && same_digest(light_digest_of(light), d);
}
