/* tests/support/store_diff.h: an incremental transfer between two store fixtures, without a network
 * or threads. */
#ifndef SUPPORT_STORE_DIFF_H
#define SUPPORT_STORE_DIFF_H

#include "fs/store/catch_up/diff.h"
#include "tests/support/store_fixture.h"

struct store_diff {
    struct diff_donor *donor;
    struct diff *diff;
    uint64_t bytes; /* of all questions and answers */
    size_t question_size, answer_size;
    uint8_t question[DIFF_QUESTION_MAX], answer[DIFF_ANSWER_MAX];
};

/* A cluster of FIXTURE_HOSTS members at test_level(LEVEL_FIFTH), with complete range sums. */
void store_diff_init_fixture(struct store_fixture *f);
void store_diff_build_sums(struct store_fixture *f);

void store_diff_begin(struct store_diff *t, struct store_fixture *from, struct store_fixture *to);
/* Gets the answer to the next question. Returns 1; 0 if there is no question; or -errno. */
int store_diff_ask(struct store_diff *t);
/* Asks and takes answers, at most @rounds times. Returns 0 or the first error. */
int store_diff_fetch(struct store_diff *t, uint32_t rounds);
void store_diff_end(struct store_diff *t);
/* All steps and the installation. Returns 0 or the first error, which must not be final. */
int store_diff_run(struct store_diff *t, struct store_fixture *from, struct store_fixture *to);

#endif
