/* tests/support/store_checks.h: the integrity checks and the light digest of a store fixture. */
#ifndef SUPPORT_STORE_CHECKS_H
#define SUPPORT_STORE_CHECKS_H

#include "fs/store/records/damage.h"
#include "tests/support/store_fixture.h"

/* True if the store has noted corruption. */
bool store_fixture_has_damage(const struct store_fixture *f);
/* Finds a corrupt record, or else a lost chunk. */
bool store_fixture_find_damaged(const struct store_fixture *f, struct damaged *record);
/* No other host has the chunks that are known to be lost. That holds for the rest of the test. */
void store_fixture_fail_repairs(const struct store_fixture *f);
/* Returns the number of corrupt records that one pass finds. */
uint64_t store_fixture_scrub(struct store_fixture *f);
/* Returns the number of problems that scrubbing, the audit and fsck find. Reopens the store. */
uint64_t store_fixture_problems(struct store_fixture *f);

/* Commits one step of the scan for the light digest, of up to @count chunks. */
void store_fixture_scan(struct store_fixture *f, uint64_t count);
bool store_fixture_is_scanned(const struct store_fixture *f);
/* True if the light digest of @full is the digest of the light store @light. */
bool same_light_digest(const struct store_fixture *full, struct store_fixture *light);

#endif
