/* tests/unit/node/scrubber.c: a pass of the scrubber continues after a restart. */
#include "node/engine/scrubber.h"

#include <criterion/criterion.h>
#include <string.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/note.h"
#include "fs/store/records/damage.h"
#include "node/engine/scrub_position.h"
#include "tests/support/store_ops.h"

enum { FILE_MIB = 6 };

static struct store_fixture f;

static void setup(void)
{
    static uint8_t bytes[MIB];
    memset(bytes, 'x', sizeof bytes);
    store_fixture_init(&f);
    uint64_t ino = op_create(&f, FS_ROOT_INO, "file", 0644, 0).attr.ino;
    for (uint64_t i = 0; i < FILE_MIB; i++)
        cr_assert_eq(op_write(&f, ino, i * MIB, bytes, sizeof bytes, 0).error, 0);
}

static void teardown(void)
{
    store_fixture_deinit(&f);
}

TestSuite(scrubber, .init = setup, .fini = teardown);

static struct scrub await_progress(struct scrubber *s, uint64_t bytes)
{
    struct scrub view;
    do {
        usleep(1000);
        scrubber_view(s, &view);
    } while (view.bytes < bytes && view.passes == 0);
    return view;
}

/* Saves the position after about half of the store. */
static struct scrub save_half(void)
{
    struct scrub half = {0};
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_not(store_scrub(f.reader, &half, FILE_MIB / 2 * MIB));
    store_read_end(f.reader);
    cr_assert_eq(scrub_position_save(f.dir, &half), 0);
    return half;
}

Test(scrubber, saves_its_position_while_it_runs)
{
    struct scrub saved;
    struct scrubber *s = scrubber_start(f.store, f.dir, 1);
    await_progress(s, 1);
    bool is_saved = scrub_position_load(f.dir, &saved);
    struct scrub view = await_progress(s, 1);
    cr_expect((is_saved && saved.bytes > 0) || view.bytes >= FILE_MIB * MIB);
    scrubber_stop(s);
}

Test(scrubber, continues_from_the_saved_position)
{
    struct scrub half = save_half(), whole = half;
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert(store_scrub(f.reader, &whole, UINT64_MAX));
    store_read_end(f.reader);

    enum { MARK = 1000000 }; /* a pass from the beginning would not count these */
    half.records += MARK;
    cr_assert_eq(scrub_position_save(f.dir, &half), 0);
    struct scrubber *s = scrubber_start(f.store, f.dir, SCRUB_SAVE_STEPS);
    struct scrub view = await_progress(s, UINT64_MAX);
    cr_expect_eq(view.records, whole.records + MARK);
    cr_expect_eq(view.bytes, whole.bytes);
    cr_expect_not(scrubber_has_read_all(s), "this daemon has read only the second half");
    scrubber_stop(s);
    cr_expect_not(has_file(f.dir, "scrub"), "the next pass would skip the first half");
}

Test(scrubber, does_not_save_a_position_after_corruption_was_found)
{
    struct scrub half = save_half(), saved;
    damage_note_text(f.store, "a corrupt record");
    struct scrubber *s = scrubber_start(f.store, f.dir, 1);
    await_progress(s, half.bytes + 1);
    scrubber_stop(s);
    scrub_position_load(f.dir, &saved);
    cr_expect_leq(saved.bytes, half.bytes);
}

Test(scrubber, an_invalid_position_means_the_beginning)
{
    const char *texts[] = {"", "db=99\nbytes=1\nrecords=1\nkey=\n",
                           "db=1\nbytes=1\nrecords=1\nkey=0\n", "db=1\nbytes=x\nrecords=1\nkey=\n"};
    for (size_t i = 0; i < ARRAY_COUNT(texts); i++) {
        struct scrub scrub;
        cr_assert_eq(note_write(f.dir, "scrub", texts[i]), 0);
        cr_expect_not(scrub_position_load(f.dir, &scrub), "%s", texts[i]);
        cr_expect_eq(scrub.db + scrub.bytes, 0);
    }
}
