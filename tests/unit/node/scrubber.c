/* tests/unit/node/scrubber.c: when the scrubber makes its passes, and what they leave in memory. */
#include "node/integrity/scrubber.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/note.h"
#include "fs/store/lmdb/cold_pages.h"
#include "fs/store/maintenance/audit.h"
#include "fs/store/records/damage.h"
#include "node/integrity/scrub_position.h"
#include "node/integrity/scrub_schedule.h"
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

/* ---- the schedule ---- */

Test(scrubber, passes_begin_a_week_apart_with_a_pause_between_them)
{
    const uint64_t day = NS_PER_S * 24 * 3600;
    cr_expect_eq(scrub_schedule_next_ns(day, 3 * day, true), 8 * day);
    cr_expect_eq(scrub_schedule_next_ns(day, 9 * day, true), 9 * day + SCRUB_PAUSE_NS);
    cr_expect_eq(scrub_schedule_next_ns(day, 3 * day, false), 3 * day + SCRUB_PAUSE_NS);
}

Test(scrubber, a_suspend_delays_a_pass_by_one_pause_at_most)
{
    uint64_t now_ns = scrub_schedule_now_ns();
    cr_expect_eq(scrub_schedule_sleep_ns(now_ns + SCRUB_PERIOD_NS), SCRUB_PAUSE_NS);
    cr_expect_eq(scrub_schedule_sleep_ns(now_ns), 0);
}

/* The first call must precede scrubber_start(). */
static void set_clock_ahead(uint64_t ns)
{
    char path[PATH_MAX + 8];
    (void)snprintf(path, sizeof path, "%s/clock", f.dir);
    cr_assert_eq(setenv("PAXFS_TEST_SCRUB_CLOCK", path, 0), 0);
    int fd = open(path, O_WRONLY | O_CREAT, 0600);
    cr_assert_eq(ftruncate(fd, (off_t)(ns / NS_PER_S)), 0);
    close(fd);
}

Test(scrubber, a_whole_pass_follows_a_continued_one, .timeout = 120)
{
    set_clock_ahead(0);
    (void)save_half();
    struct scrubber *s = scrubber_start(f.store, f.dir, SCRUB_SAVE_STEPS);
    await_progress(s, UINT64_MAX);
    set_clock_ahead(SCRUB_PAUSE_NS);
    while (!scrubber_has_read_all(s))
        usleep(1000);
    scrubber_stop(s);
}

Test(scrubber, an_omitted_audit_is_made_without_another_pass, .timeout = 120)
{
    struct store_damage damage;
    set_clock_ahead(0);
    f.store->meta.sum[0]++; /* as if a write had been lost; the next commit stores it */
    op_create(&f, FS_ROOT_INO, "other", 0644, 0);
    damage_note_text(f.store, "a record that is being repaired");
    struct scrubber *s = scrubber_start(f.store, f.dir, SCRUB_SAVE_STEPS);
    await_progress(s, UINT64_MAX);
    damage_forget(f.store);
    set_clock_ahead(SCRUB_PAUSE_NS);
    while (!store_damage(f.store, &damage))
        usleep(1000);
    cr_expect_eq(await_progress(s, 0).passes, 1);
    scrubber_stop(s);
}

/* ---- the page cache ---- */

enum { PAGE = 4096, PAGES_MAX = 65536 };

static size_t find_cached(unsigned char states[PAGES_MAX])
{
    size_t count = store_file_size(f.store) / PAGE, cached = 0;
    cr_assert_leq(count, PAGES_MAX);
    cr_assert_eq(mincore((void *)f.store->map, count * PAGE, states), 0);
    for (size_t i = 0; i < count; i++)
        cached += states[i] &= 1;
    return cached;
}

/* Leaves every fifth page cached, and mapped. */
static void evict_most(void)
{
    static unsigned char states[PAGES_MAX];
    int fd;
    store_fixture_checkpoint(&f);
    cr_assert_eq(mdb_env_get_fd(f.store->env, &fd), 0);
    cr_assert_eq(madvise((void *)f.store->map, store_file_size(f.store), MADV_DONTNEED), 0);
    cr_assert_eq(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
    if (getpagesize() != PAGE || find_cached(states) > store_file_size(f.store) / PAGE / 2)
        cr_skip_test("the filesystem of the temporary directory keeps its files in memory");
    for (uint64_t at = 0; at < store_file_size(f.store); at += UINT64_C(5) * PAGE)
        (void)*(const volatile uint8_t *)(f.store->map + at);
}

Test(scrubber, a_pass_and_an_audit_leave_the_page_cache_as_it_was)
{
    enum { FILES = 500, ROOT_PAGES = 8 /* those that every transaction reads at its beginning */ };
    static unsigned char before[PAGES_MAX], after[PAGES_MAX], bytes[10000];
    for (size_t i = 0; i < FILES; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "%zu", i);
        uint64_t ino = made(op_create(&f, FS_ROOT_INO, name, 0644, 0));
        cr_assert_eq(op_write(&f, ino, 0, bytes, 1 + i * 14, 0).error, 0);
        cr_assert_eq(op_setxattr(&f, ino, "user.a", bytes, i * 20, 0).error, 0);
    }
    evict_most();
    size_t cached = find_cached(before), dropped = 0;
    struct scrub scrub = {0};
    for (bool is_end = false; !is_end;) {
        cr_assert_eq(store_read_begin(f.reader), 0);
        is_end = store_scrub(f.reader, &scrub, SCRUB_STEP_BYTES);
        store_read_end(f.reader);
        cr_assert_leq(find_cached(after), cached + ROOT_PAGES);
    }
    cr_expect(scrub.errors == 0 && scrub.bytes > FILE_MIB * MIB);
    _Atomic bool is_cancelled = false;
    cr_expect_eq(store_audit(f.store, &is_cancelled), 0);
    cr_expect_leq(find_cached(after), cached + ROOT_PAGES + 16); /* its last paths stay */
    for (size_t i = 0; i < PAGES_MAX; i++)
        dropped += before[i] && !after[i];
    cr_expect_eq(dropped, 0);
}

Test(scrubber, an_audit_survives_the_system_call_filter_of_an_old_unit)
{
    struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_mincore, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_KILL_PROCESS),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    const struct sock_fprog filter = {ARRAY_COUNT(rules), rules};
    store_fixture_checkpoint(&f);
    cr_assert_eq(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), 0);
    if (prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) < 0)
        cr_skip_test("the kernel or the emulator has no system call filters");
    cold_pages_probe();
    _Atomic bool is_cancelled = false;
    cr_expect_eq(store_audit(f.store, &is_cancelled), 0);
}
