/* The invalidation, gate and restraint rules of fs/fuse/cache/kcache.h, one case at a time. The
 * patches in tests/mutants/cache name these tests. */
#include <criterion/criterion.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "fs/fuse/cache/kcache.h"

enum { DIR = 7, OTHER_DIR = 8, A_FILE = 20, OTHER_FILE = 21, THREAD = 100, OTHER_THREAD = 101 };

static struct kcache *cache;
static uint64_t now_ns;

static void start(void)
{
    cache = kcache_new();
    cr_assert(cache);
    now_ns = 1000 * NS_PER_S;
}

static void stop(void)
{
    kcache_free(cache);
}

TestSuite(kcache, .init = start, .fini = stop);

static bool is_blocked(uint64_t dir, pid_t asking)
{
    (void)kcache_on_getattr(cache, asking);
    return kcache_is_blocked(cache, dir, now_ns);
}

static void pass(uint64_t ms)
{
    now_ns += ms * NS_PER_MS;
}

static bool grant_target(uint64_t parent, const char *name, struct kcache_target target)
{
    struct touched_name entry = {parent, name, (uint32_t)strlen(name), false};
    return kcache_grant_entry(cache, &entry, &target, true, now_ns);
}

static bool grant_name(uint64_t parent, const char *name, uint64_t ino)
{
    return grant_target(parent, name, (struct kcache_target){.ino = ino, .mode = S_IFREG | 0644});
}

static struct kcache_invalidation announce(uint64_t slot, bool is_own, const struct touched *t)
{
    return kcache_invalidate(cache, &(struct kcache_change){slot, is_own, 0, now_ns}, t);
}

/* Reply to @thread with the attributes as of @slot. Returns true if they are granted. */
static bool reply(uint64_t ino, uint64_t slot, pid_t thread, bool is_new)
{
    struct kcache_attr attr = {.ino = ino, .slot = slot, .thread = thread, .is_new = is_new};
    struct kcache_grant grant;
    bool is_granted = kcache_grant_attr(cache, &attr, now_ns, &grant);
    kcache_on_reply(cache, &attr, now_ns);
    kcache_end_grants(cache, &grant, is_granted, true);
    return is_granted;
}

static struct kcache_invalidation change(uint64_t slot, bool is_own, uint64_t ino)
{
    struct touched t = {.inos = {ino}};
    return announce(slot, is_own, &t);
}

static struct kcache_invalidation remove_name(uint64_t slot, bool is_own, uint64_t parent,
                                              const char *name)
{
    struct touched t = {.inos = {parent}, .names = {{parent, name, (uint32_t)strlen(name), true}}};
    return announce(slot, is_own, &t);
}

static bool is_losing_name(uint64_t ino, const char *name)
{
    struct touched_name n = {DIR, name, (uint32_t)strlen(name), false};
    return kcache_is_losing_name(cache, ino, &n);
}

/* Send the next notification. Returns its name, "" if it only waits, or NULL if none is due. */
static const char *notify(void)
{
    static struct kcache_notification due;
    if (!kcache_next_notification(cache, &due))
        return NULL;
    due.name[due.size] = '\0';
    kcache_on_notified(cache, &due);
    return due.name;
}

Test(kcache, granted_attributes_are_invalidated_once)
{
    cr_expect(grant_name(DIR, "f", A_FILE));
    cr_expect(reply(A_FILE, 1, THREAD, true));
    struct kcache_invalidation stale = change(2, false, A_FILE);
    cr_assert_eq(stale.count, 1);
    cr_expect_eq(stale.inos[0], A_FILE);
    cr_expect_eq(change(3, false, A_FILE).count, 0,
                 "a needless notification discards newer replies");
    cr_expect_eq(change(4, false, OTHER_FILE).count, 0);
}

Test(kcache, a_removed_name_invalidates_its_inode)
{
    grant_name(DIR, "f", A_FILE);
    reply(A_FILE, 1, THREAD, true);
    pass(5000); /* the kernel may process a reply late */
    struct kcache_invalidation stale = remove_name(2, false, DIR, "f");
    cr_assert_eq(stale.count, 1);
    cr_expect_eq(stale.inos[0], A_FILE);
}

Test(kcache, attributes_need_a_recorded_name)
{
    cr_expect_not(reply(A_FILE, 1, THREAD, true));
    cr_expect(reply(FS_ROOT_INO, 1, THREAD, true), "the root has no name");
}

Test(kcache, only_received_attributes_are_granted)
{
    grant_name(DIR, "f", A_FILE);
    cr_expect_not(reply(A_FILE, 1, THREAD, false));
    cr_expect_not(reply(A_FILE, 1, OTHER_THREAD, false), "the first reply may be in flight");
    cr_expect(reply(A_FILE, 1, OTHER_THREAD, false));
    cr_expect(reply(A_FILE, 1, THREAD, false), "the kernel has them for all threads");
    cr_expect_not(reply(A_FILE, 2, THREAD, false), "the inode has changed");
    grant_name(DIR, "f", A_FILE);
    pass(1000);
    cr_expect(reply(A_FILE, 2, OTHER_THREAD, false));
}

Test(kcache, the_first_reply_after_an_invalidation_does_not_count)
{
    grant_name(DIR, "f", A_FILE);
    cr_expect(reply(A_FILE, 1, THREAD, true));
    cr_expect_eq(change(2, false, A_FILE).count, 1);
    cr_expect_not(reply(A_FILE, 2, THREAD, false));
    cr_expect_not(reply(A_FILE, 2, THREAD, false));
    cr_expect(reply(A_FILE, 2, THREAD, false));
}

Test(kcache, an_invalidation_waits_for_open_grants)
{
    for (int is_sent = 0; is_sent < 2; is_sent++) {
        struct kcache_attr attr = {.ino = A_FILE, .slot = 1, .is_new = true};
        struct kcache_grant grant;
        grant_name(DIR, "f", A_FILE);
        cr_expect(kcache_grant_attr(cache, &attr, now_ns, &grant));
        struct kcache_invalidation stale = change(2, false, A_FILE);
        cr_expect_eq(stale.count, 1);
        cr_expect(stale.has_open_grants);
        kcache_end_grants(cache, &grant, 1, is_sent);
        cr_expect_eq(change(3, false, A_FILE).count, 0, "already invalidated");
    }
}

Test(kcache, a_block_lasts_until_the_dentry_is_invalidated)
{
    cr_expect(grant_name(DIR, "f", A_FILE));
    remove_name(2, false, DIR, "f");
    cr_expect(is_blocked(DIR, 0));
    cr_expect_not(is_blocked(OTHER_DIR, 0));
    cr_expect_not(kcache_on_applied(cache, 1, false));
    cr_expect_null(notify(), "not before the command is applied");
    kcache_on_removed(cache, 2);
    cr_expect(kcache_on_applied(cache, 2, false));
    cr_expect(is_blocked(DIR, 0));
    cr_expect_str_eq(notify(), "f");
    cr_expect_not(is_blocked(DIR, 0));
}

Test(kcache, a_failed_command_invalidates_no_dentry)
{
    grant_name(DIR, "f", A_FILE);
    remove_name(2, false, DIR, "f");
    kcache_on_applied(cache, 2, false);
    cr_expect_str_eq(notify(), "");
    remove_name(3, false, DIR, "f");
    cr_expect(is_blocked(DIR, 0), "the dentry is still cached");
}

Test(kcache, a_cached_listing_blocks_but_invalidates_no_dentry)
{
    grant_name(OTHER_DIR, "d", DIR);
    kcache_on_pages_dropped(cache, DIR, 1);
    remove_name(2, false, DIR, "unknown");
    cr_expect(is_blocked(DIR, 0));
    kcache_on_applied(cache, 2, false);
    cr_expect_str_eq(notify(), "");
}

Test(kcache, a_local_change_invalidates_only_if_unawaited)
{
    for (int is_unawaited = 0; is_unawaited < 2; is_unawaited++) {
        uint64_t slot = 2 + (uint64_t)is_unawaited;
        pass(5000);
        cr_expect(grant_name(DIR, "f", A_FILE));
        remove_name(slot, true, DIR, "f");
        kcache_on_removed(cache, slot);
        kcache_on_applied(cache, slot, is_unawaited);
        cr_expect_str_eq(notify(), is_unawaited ? "f" : "");
    }
}

Test(kcache, a_create_invalidates_a_negative_dentry)
{
    cr_expect(grant_name(DIR, "f", 0));
    struct touched make = {.inos = {DIR}, .names = {{DIR, "f", 1, false}}, .makes = true};
    announce(2, false, &make);
    cr_expect(is_blocked(DIR, 0));
    kcache_on_applied(cache, 2, false);
    cr_expect_str_eq(notify(), "f");
}

Test(kcache, a_rename_moves_the_grant)
{
    cr_expect(grant_name(DIR, "a", A_FILE));
    struct touched rename = {.inos = {DIR, OTHER_DIR},
                             .names = {{DIR, "a", 1, true}, {OTHER_DIR, "b", 1, true}}};
    announce(2, true, &rename);
    kcache_on_removed(cache, 2);
    kcache_on_applied(cache, 2, false);
    while (notify()) {
    }
    cr_expect_not(is_blocked(OTHER_DIR, 0));
    remove_name(3, false, OTHER_DIR, "b");
    cr_expect(is_blocked(OTHER_DIR, 0));
}

Test(kcache, a_rename_out_of_an_alias_invalidates_only_the_source)
{
    cr_expect(grant_name(DIR, "a", A_FILE));
    struct touched rename = {.inos = {DIR, OTHER_DIR},
                             .names = {{DIR, "a", 1, true}, {OTHER_DIR, "b", 1, true}}};
    kcache_invalidate_alias(cache, 2, &rename.names[0], now_ns);
    announce(2, true, &rename);
    cr_expect_not(is_blocked(OTHER_DIR, 0));
    kcache_on_removed(cache, 2);
    kcache_on_applied(cache, 2, false);
    cr_expect_str_eq(notify(), "a");
}

Test(kcache, a_block_ends_when_the_dentry_expires)
{
    grant_name(DIR, "f", A_FILE);
    remove_name(2, false, DIR, "f");
    pass(KCACHE_TIMEOUT_NS / NS_PER_MS);
    cr_expect(is_blocked(DIR, 0));
    pass(101);
    cr_expect_not(is_blocked(DIR, 0));
}

Test(kcache, a_busy_directory_grants_no_entries)
{
    cr_expect(grant_name(DIR, "f", A_FILE));
    remove_name(2, false, DIR, "other");
    cr_expect_not(is_blocked(DIR, 0), "that name was not cached");
    cr_expect_not(grant_name(DIR, "f", A_FILE));
    pass(999);
    cr_expect_not(grant_name(DIR, "f", A_FILE));
    pass(1);
    cr_expect(grant_name(DIR, "f", A_FILE));
}

Test(kcache, a_stale_second_name_is_detected)
{
    grant_name(DIR, "a", A_FILE);
    struct touched rename = {.inos = {DIR, DIR},
                             .names = {{DIR, "a", 1, true}, {DIR, "b", 1, true}}};
    announce(2, false, &rename);
    cr_expect(is_losing_name(A_FILE, "b"));
    cr_expect_not(is_losing_name(A_FILE, "a"));
    cr_expect_not(is_losing_name(OTHER_FILE, "b"));
}

static void remove_write_behind(pid_t thread, const char *name)
{
    struct touched t = {.inos = {DIR}, .names = {{DIR, name, (uint32_t)strlen(name), true}}};
    kcache_invalidate(cache, &(struct kcache_change){0, true, thread, now_ns}, &t);
}

Test(kcache, write_behind_blocks_only_other_threads)
{
    cr_expect(grant_name(DIR, "a", A_FILE));
    cr_expect(grant_name(DIR, "b", OTHER_FILE));
    remove_write_behind(THREAD, "a");
    cr_expect_null(notify(), "no request is waiting");
    cr_expect_not(is_blocked(DIR, THREAD));
    remove_write_behind(THREAD, "b");
    cr_expect(is_blocked(DIR, OTHER_THREAD), "the reply may be in flight");
    cr_expect_str_eq(notify(), "");
    cr_expect_not(is_blocked(DIR, OTHER_THREAD));
    remove_write_behind(THREAD, "b");
    remove_write_behind(OTHER_THREAD, "a");
    cr_expect(is_blocked(DIR, THREAD), "the other change is in flight");
    cr_expect_not(is_blocked(DIR, OTHER_THREAD));
    cr_expect_null(notify());
}

Test(kcache, unawaited_write_behind_invalidates_the_dentry)
{
    cr_expect(grant_name(DIR, "a", A_FILE));
    struct touched t = {.inos = {DIR}, .names = {{DIR, "a", 1, true}}};
    announce(0, false, &t);
    cr_expect(is_blocked(DIR, THREAD));
    cr_expect_str_eq(notify(), "a");
    cr_expect_not(is_blocked(DIR, THREAD));
}

Test(kcache, write_behind_by_one_thread_keeps_granting)
{
    cr_expect(grant_name(OTHER_DIR, "d", DIR));
    reply(DIR, 1, THREAD, false);
    cr_expect(reply(DIR, 1, THREAD, false));
    remove_write_behind(THREAD, "a");
    cr_expect(grant_name(DIR, "c", A_FILE));
    cr_expect(reply(DIR, 2, OTHER_THREAD, false), "the permissions are unchanged");
    remove_write_behind(THREAD, "b");
    cr_expect_eq(change(3, true, DIR).count, 0, "already invalidated");
    cr_expect_not(reply(DIR, 3, THREAD, false), "the permissions may have changed");

    remove_name(4, true, DIR, "a");
    remove_write_behind(THREAD, "a");
    pass(999);
    cr_expect_not(grant_name(DIR, "c", A_FILE));
}

Test(kcache, the_writers_next_request_wakes_the_waiters)
{
    cr_expect(grant_name(DIR, "a", A_FILE));
    remove_write_behind(THREAD, "a");
    cr_expect(is_blocked(DIR, OTHER_THREAD));
    cr_expect(kcache_on_getattr(cache, THREAD), "the other thread must be woken");
}

/* The next holder of the directory's lock keeps the notification out. */
Test(kcache, a_request_for_any_directory_ends_the_blocks_of_its_thread)
{
    cr_expect(grant_name(DIR, "a", A_FILE));
    remove_write_behind(THREAD, "a");
    cr_expect_not(is_blocked(OTHER_DIR, THREAD));
    cr_expect_not(is_blocked(DIR, OTHER_THREAD));
    for (uint64_t slot = 2; slot <= 3; slot++) {
        bool is_own = slot == 2;
        pass(5000);
        cr_expect(grant_name(DIR, "a", A_FILE));
        remove_name(slot, is_own, DIR, "a");
        kcache_on_own_reply(cache, slot + 1, THREAD);
        cr_expect(is_blocked(DIR, THREAD) && is_blocked(DIR, 0));
        kcache_on_own_reply(cache, slot, THREAD);
        cr_expect(is_blocked(DIR, OTHER_THREAD));
        cr_expect_eq(kcache_on_getattr(cache, THREAD), is_own);
        cr_expect_eq(is_blocked(DIR, OTHER_THREAD), !is_own);
    }
}

Test(kcache, write_behind_by_two_threads_stops_grants)
{
    kcache_on_mkdir(cache, DIR, now_ns);
    cr_expect_not(grant_name(DIR, "new", 0), "it is about to be created");
    remove_write_behind(THREAD, "a");
    cr_expect(grant_name(DIR, "b", A_FILE));
    for (int i = 0; i < 4; i++) {
        remove_write_behind(i % 2 ? THREAD : OTHER_THREAD, "b");
        pass(600);
        cr_expect_not(grant_name(DIR, "b", A_FILE), "%d", i);
    }
    pass(400);
    cr_expect(grant_name(DIR, "new", 0));
}

Test(kcache, a_local_claim_resumes_grants)
{
    remove_name(2, true, DIR, "a");
    cr_expect_not(grant_name(DIR, "b", A_FILE));
    kcache_on_claim(cache, DIR);
    cr_expect(grant_name(DIR, "b", A_FILE));
}

Test(kcache, a_changing_directory_caches_no_listing)
{
    cr_expect_eq(kcache_on_opendir(cache, DIR, 1, now_ns), LISTING_RENEWED);
    for (int is_write_behind = 0; is_write_behind < 2; is_write_behind++) {
        if (is_write_behind)
            remove_write_behind(THREAD, "a");
        else
            remove_name(2, false, DIR, "a");
        pass(999);
        cr_expect_eq(kcache_on_opendir(cache, DIR, 1, now_ns), LISTING_UNCACHED);
        pass(1);
        cr_expect_eq(kcache_on_opendir(cache, DIR, 1, now_ns), LISTING_RENEWED);
    }
}

static size_t claim(uint64_t slot, uint64_t dir)
{
    size_t count;
    uint64_t *inos = kcache_invalidate_claimed(cache, slot, dir, now_ns, &count);
    cr_assert(inos);
    free(inos);
    return count;
}

Test(kcache, a_remote_claim_invalidates_all_entries)
{
    cr_expect(grant_name(DIR, "a", A_FILE));
    cr_expect(reply(A_FILE, 1, THREAD, true));
    cr_expect(grant_name(OTHER_DIR, "b", OTHER_FILE));
    cr_expect(reply(OTHER_FILE, 1, THREAD, true));
    cr_expect_eq(claim(2, DIR), 1);
    cr_expect_eq(claim(2, DIR), 0);
    cr_expect_eq(change(3, false, OTHER_FILE).count, 1);
    cr_expect_not(reply(A_FILE, 1, THREAD, true), "it may have another name by now");
    cr_expect(is_blocked(DIR, 0));
    cr_expect_not(is_blocked(OTHER_DIR, 0));
}

Test(kcache, a_claim_blocks_until_revalidation)
{
    struct kcache_revalidation r;
    cr_expect(grant_name(DIR, "a", A_FILE));
    cr_expect(grant_name(DIR, "b", 0));
    claim(5, DIR);
    cr_expect_not(kcache_begin_revalidation(cache, DIR, 4, now_ns, &r),
                  "the snapshot precedes the claim");
    cr_expect_not(kcache_begin_revalidation(cache, OTHER_DIR, 5, now_ns, &r));
    cr_expect(is_losing_name(A_FILE, "b"));
    cr_expect_not(is_losing_name(A_FILE, "a"));
    cr_expect_null(notify());

    cr_assert(kcache_begin_revalidation(cache, DIR, 5, now_ns, &r));
    cr_expect_eq(r.count, 2);
    for (size_t i = 0; i < r.count; i++)
        r.checks[i].current.ino = r.checks[i].ino;
    cr_expect_not(kcache_end_revalidation(cache, &r, now_ns));
    cr_expect_not(is_blocked(DIR, 0));

    claim(6, DIR);
    cr_assert(kcache_begin_revalidation(cache, DIR, 6, now_ns, &r));
    for (size_t i = 0; i < r.count; i++)
        r.checks[i].current.ino = A_FILE;
    cr_expect(kcache_end_revalidation(cache, &r, now_ns));
    cr_expect(is_blocked(DIR, 0));
    cr_expect_str_eq(notify(), "b");
    cr_expect_null(notify());
    cr_expect_not(is_blocked(DIR, 0));
}

Test(kcache, a_claim_blocks_only_while_dentries_are_cached)
{
    cr_expect(grant_name(DIR, "a", A_FILE));
    pass(KCACHE_TIMEOUT_NS / NS_PER_MS + 101);
    claim(2, DIR);
    cr_expect_not(is_blocked(DIR, 0));
    pass(1000);
    cr_expect(grant_name(DIR, "a", A_FILE));
    claim(3, DIR);
    cr_expect(is_blocked(DIR, 0));
    pass(KCACHE_TIMEOUT_NS / NS_PER_MS + 101);
    cr_expect_not(is_blocked(DIR, 0));
}

Test(kcache, all_attributes_can_be_invalidated)
{
    uint64_t *inos;
    size_t count;
    char name[16];
    for (uint64_t i = 0; i < 1000; i++) {
        snprintf(name, sizeof name, "%lu", i);
        cr_expect(grant_name(DIR, name, 1000 + i));
        cr_expect(reply(1000 + i, 1, THREAD, true));
    }
    inos = kcache_invalidate_all(cache, &count);
    cr_assert(inos);
    cr_expect_eq(count, 1000);
    free(inos);
    inos = kcache_invalidate_all(cache, &count);
    cr_assert(inos);
    cr_expect_eq(count, 0);
    free(inos);
}

Test(kcache, a_full_table_loses_no_grant)
{
    enum { MANY = 200000 };
    bool *is_granted = calloc(MANY, 1);
    char name[16];
    size_t count = 0;
    for (uint64_t i = 0; i < MANY; i++) {
        snprintf(name, sizeof name, "%lu", i);
        grant_name(DIR, name, 1000 + i);
        count += is_granted[i] = reply(1000 + i, 1, THREAD, true);
    }
    cr_expect_gt(count, 10000);
    cr_expect_lt(count, MANY);
    for (uint64_t i = 0; i < MANY; i++)
        cr_assert_eq(change(2, false, 1000 + i).count, is_granted[i], "%lu", i);
    free(is_granted);
}

Test(kcache, an_invalidation_may_have_an_earlier_time_than_the_grant)
{
    cr_expect(grant_name(DIR, "a", A_FILE));
    now_ns--;
    remove_name(2, false, DIR, "a");
    cr_expect(is_blocked(DIR, THREAD));
}

Test(kcache, a_full_table_has_room_for_a_rename)
{
    cr_assert(grant_name(DIR, "a", A_FILE));
    for (int i = 0; i < 400000; i++) {
        char name[16];
        snprintf(name, sizeof name, "%d", i);
        (void)grant_name(DIR, name, 0);
    }
    struct touched t = {.inos = {DIR}, .names = {{DIR, "a", 1, true}, {DIR, "b", 1, true}}};
    kcache_invalidate(cache, &(struct kcache_change){0, true, THREAD, now_ns}, &t);
    cr_expect_not(is_blocked(OTHER_DIR, THREAD));
}

Test(kcache, a_blocked_directory_grants_nothing)
{
    cr_expect(grant_name(OTHER_DIR, "d", DIR));
    kcache_block_all(cache, now_ns);
    cr_expect(is_blocked(DIR, 0));
    cr_expect_not(reply(DIR, 1, THREAD, true));
    cr_expect_not(grant_name(DIR, "f", A_FILE));
    pass(500);
    cr_expect_not(is_blocked(DIR, 0));
    cr_expect(reply(DIR, 1, THREAD, true));
}

Test(kcache, too_many_blocks_block_all_directories)
{
    for (uint64_t dir = 100; dir < 110; dir++)
        cr_expect(grant_name(dir, "f", 0));
    for (uint64_t slot = 1; slot <= 5000; slot++)
        remove_name(slot, false, 100 + slot % 10, "f");
    cr_expect(is_blocked(OTHER_DIR, 0));
}

Test(kcache, too_many_blocks_of_one_directory_block_only_that_one_until_expiry)
{
    cr_expect(grant_name(DIR, "f", A_FILE));
    cr_expect(grant_name(OTHER_DIR, "g", OTHER_FILE));
    for (uint64_t slot = 1; slot < 5000; slot++)
        remove_name(slot, false, DIR, "f");
    cr_expect_not(is_blocked(OTHER_DIR, 0));
    remove_name(5000, false, OTHER_DIR, "g");
    cr_expect(is_blocked(OTHER_DIR, 0));
    cr_expect(kcache_on_applied(cache, 5000, false));
    while (notify()) {
    }
    cr_expect_not(is_blocked(OTHER_DIR, 0));
    cr_expect(is_blocked(DIR, 0));
    pass(500);
    cr_expect_not(is_blocked(DIR, 0));
}

Test(kcache, an_expired_record_grants_no_attributes)
{
    grant_name(DIR, "f", A_FILE);
    pass(1999);
    cr_expect(reply(A_FILE, 1, THREAD, true));
    pass(1999);
    cr_expect(reply(A_FILE, 1, THREAD, true), "the grant has renewed the record");
    pass(2000);
    cr_expect_not(reply(A_FILE, 1, THREAD, true));
}

Test(kcache, a_local_rename_of_a_replaced_source_invalidates_the_target)
{
    cr_expect(grant_name(DIR, "a", A_FILE));
    remove_name(2, false, DIR, "a");
    struct touched rename = {.inos = {DIR, OTHER_DIR},
                             .names = {{DIR, "a", 1, true}, {OTHER_DIR, "b", 1, true}}};
    announce(3, true, &rename);
    cr_assert(is_blocked(OTHER_DIR, 0));
    kcache_on_removed(cache, 3);
    kcache_on_applied(cache, 3, false);
    cr_expect_str_eq(notify(), "");
    cr_expect_str_eq(notify(), "b");
}

Test(kcache, a_claim_with_a_cached_listing_ends_with_a_notification)
{
    struct kcache_revalidation r;
    grant_name(OTHER_DIR, "d", DIR);
    kcache_on_pages_dropped(cache, DIR, 1);
    claim(2, DIR);
    cr_expect_not(kcache_tracks_listing(cache, DIR));
    cr_assert(kcache_begin_revalidation(cache, DIR, 2, now_ns, &r));
    cr_expect(kcache_end_revalidation(cache, &r, now_ns));
    cr_expect(is_blocked(DIR, 0));
}

/* Announce @command for A_FILE. Returns the number of directories that it blocks. */
static int change_inode(bool is_own, struct fs_command command)
{
    command.ino = A_FILE;
    struct touched t = touched_by(&command);
    struct kcache_invalidation stale = announce(2, is_own, &t);
    int count = 0;
    while (!is_own && count < 10 && kcache_invalidate_owner(cache, &t, now_ns, &stale))
        count++;
    return count;
}

static struct fs_command chmod_to(uint32_t mode)
{
    return (struct fs_command){.op = FS_SETATTR, .set = FS_SET_MODE, .mode = mode};
}

static const struct fs_command chown_command = {.op = FS_SETATTR, .set = FS_SET_UID, .set_uid = 5};

static void grant_mode(uint32_t mode)
{
    pass(5000);
    cr_assert(grant_target(DIR, "f", (struct kcache_target){.ino = A_FILE, .mode = mode}));
}

Test(kcache, a_remote_chown_blocks_each_parent_until_the_dentry_expires)
{
    cr_expect(grant_name(DIR, "a", A_FILE));
    cr_expect(grant_name(OTHER_DIR, "b", A_FILE));
    cr_expect_eq(change_inode(false, chown_command), 2);
    kcache_on_applied(cache, 2, false);
    cr_expect_null(notify(), "an invalidation would detach mounts");
    pass(499);
    cr_expect(is_blocked(DIR, 0) && is_blocked(OTHER_DIR, 0));
    pass(1);
    cr_expect_not(is_blocked(DIR, 0));
    cr_expect_not(grant_name(DIR, "a", A_FILE), "a second chown would block again");
}

Test(kcache, a_lookup_that_overlaps_a_remote_chown_grants_no_dentry)
{
    cr_expect(grant_name(DIR, "f", A_FILE));
    pass(600);
    cr_expect_eq(change_inode(false, chown_command), 0);
    cr_expect_not(grant_name(DIR, "f", A_FILE));
}

Test(kcache, a_remote_chown_invalidates_the_parent)
{
    struct touched t = {.inos = {A_FILE}, .given = A_FILE};
    struct kcache_invalidation stale;
    grant_name(OTHER_DIR, "d", DIR);
    cr_expect(reply(DIR, 1, THREAD, true));
    cr_expect(grant_name(DIR, "f", A_FILE));
    cr_assert(kcache_invalidate_owner(cache, &t, now_ns, &stale));
    cr_assert_eq(stale.count, 1);
    cr_expect_eq(stale.inos[0], DIR);
}

Test(kcache, a_remote_chmod_blocks_only_for_special_modes)
{
    static const struct {
        uint32_t before, after;
        int blocks;
    } cases[] = {
        {S_IFREG | 0644, 0600, 0},  {S_IFREG | 0666, 04666, 1},  {S_IFREG | 04666, 0666, 1},
        {S_IFREG | 0666, 02666, 0}, {S_IFREG | 02666, 02676, 1}, {S_IFREG | 0666, 01666, 0},
        {S_IFDIR | 0777, 01777, 1}, {S_IFDIR | 01777, 0777, 1},  {S_IFDIR | 02775, 02770, 0},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        grant_mode(cases[i].before);
        cr_expect_eq(change_inode(false, chmod_to(cases[i].after)), cases[i].blocks, "%o to %o",
                     cases[i].before, cases[i].after);
    }
}

Test(kcache, a_remote_chmod_blocks_if_the_kernel_has_an_acl)
{
    grant_mode(S_IFREG | 0644);
    kcache_on_acl(cache, now_ns);
    cr_expect_eq(change_inode(false, chmod_to(0600)), 1);
}

Test(kcache, a_special_mode_is_remembered_after_a_local_chmod_and_rename)
{
    struct touched rename = {.inos = {DIR, OTHER_DIR},
                             .names = {{DIR, "f", 1, true}, {OTHER_DIR, "g", 1, true}}};
    grant_mode(S_IFREG | 0666);
    change_inode(true, chmod_to(04666));
    announce(3, true, &rename);
    change_inode(false, chmod_to(0666));
    cr_expect(is_blocked(OTHER_DIR, 0));
}

Test(kcache, a_remote_write_blocks_only_if_it_clears_setuid)
{
    struct fs_command write = {.op = FS_WRITE, .flags = FS_WRITE_KILL_PRIV};
    grant_mode(S_IFREG | 0666);
    cr_expect_eq(change_inode(false, write), 0);
    grant_mode(S_IFREG | 04666);
    cr_expect_eq(change_inode(false, (struct fs_command){.op = FS_WRITE}), 0);
    cr_expect_eq(change_inode(false, write), 1);
}

/* Another host claims DIR and changes its only cached entry. */
static bool is_blocked_after_claim(uint32_t uid, uint32_t mode, bool has_acl)
{
    struct kcache_revalidation r;
    claim(5, DIR);
    cr_assert(kcache_begin_revalidation(cache, DIR, 6, now_ns, &r));
    cr_assert_eq(r.count, 1);
    r.checks[0].current = (struct kcache_target){A_FILE, uid, 0, S_IFREG | mode};
    r.checks[0].is_changed = true;
    r.checks[0].has_acl = has_acl;
    cr_expect_not(kcache_end_revalidation(cache, &r, now_ns));
    return is_blocked(DIR, 0);
}

Test(kcache, revalidation_detects_a_new_owner_acl_or_special_mode)
{
    static const struct {
        uint32_t before, uid, after;
        bool has_acl, blocks;
    } cases[] = {
        {0644, 0, 0600, false, false}, {0644, 5, 0644, false, true},  {0644, 0, 0644, true, true},
        {0666, 0, 04666, false, true}, {04666, 0, 0666, false, true},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        grant_mode(S_IFREG | cases[i].before);
        cr_expect_eq(is_blocked_after_claim(cases[i].uid, cases[i].after, cases[i].has_acl),
                     cases[i].blocks, "case %zu", i);
    }
}

Test(kcache, revalidation_detects_that_a_local_chown_was_undone)
{
    grant_mode(S_IFREG | 0644);
    change_inode(true, chown_command);
    cr_expect(is_blocked_after_claim(0, 0644, false));
}

Test(kcache, a_name_that_is_recorded_for_a_descriptor_serves_one_reply)
{
    struct kcache_name_hint hint;
    struct kcache_grant grant;
    const struct kcache_attr attr = {A_FILE, 1, .thread = THREAD, .is_named = true};
    cr_assert(grant_name(DIR, "f", A_FILE) && reply(A_FILE, 1, THREAD, true));
    cr_expect_not(kcache_needs_name(cache, A_FILE, now_ns, &hint));
    pass(3000);
    cr_assert(kcache_needs_name(cache, A_FILE, now_ns, &hint));
    cr_expect(hint.parent == DIR && hint.size == 1 && hint.name[0] == 'f');
    cr_assert(kcache_record_name(cache, &(struct touched_name){DIR, "f", 1, false}, A_FILE, now_ns));
    cr_assert(kcache_grant_attr(cache, &attr, now_ns, &grant));
    kcache_end_grants(cache, &grant, 1, true);
    cr_expect_not(reply(A_FILE, 1, THREAD, false));
    cr_expect_eq(remove_name(2, false, DIR, "f").inos[0], A_FILE);
}

Test(kcache, a_descriptor_does_not_take_the_record_of_another_file)
{
    struct kcache_name_hint hint;
    const struct touched_name name = {DIR, "f", 1, false};
    cr_assert(grant_name(DIR, "f", OTHER_FILE) && reply(OTHER_FILE, 1, THREAD, true));
    cr_assert(kcache_needs_name(cache, A_FILE, now_ns, &hint));
    cr_expect_not(kcache_record_name(cache, &name, A_FILE, now_ns));
    cr_expect_eq(remove_name(2, false, DIR, "f").inos[0], OTHER_FILE);
}

Test(kcache, the_scans_for_a_name_grow_with_the_requests)
{
    struct kcache_name_hint hint;
    uint32_t total = 0;
    for (uint32_t requests = 1; requests <= 1024; requests++) {
        cr_assert(kcache_needs_name(cache, A_FILE, now_ns, &hint));
        total += hint.entries;
        cr_assert_leq(total, 256 * requests);
    }
    cr_expect_geq(hint.entries, 100000);
}
