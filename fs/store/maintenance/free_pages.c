#include "fs/store/maintenance/free_pages.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/disk_space.h"
#include "base/log.h"
#include "fs/store/lmdb/format.h"
#include "fs/store/lmdb/transaction.h"
#include "fs/store/records/local.h"
#include "fs/store/records/tree.h"
#include "fs/store/store.h"

enum {
    LIST_ENTRIES = (FORMAT_PAGE_SIZE - PAGE_HEAD_SIZE) / sizeof(uint64_t) - 1, /* in one page */
    /* A sort frees the pages that hold its lists, and a few above them. Their list must fit one
     * page too. This limits a sort to about 950 MiB. */
    LIST_PAGES_MAX = 480,
    PAGES_MAX = LIST_PAGES_MAX * LIST_ENTRIES,
    /* For each list, LMDB scans and moves all pages that it has merged so far. */
    WORK_MAX = 80 * 1000 * 1000,
    SEARCH_LISTS = 60,     /* LMDB gives up after this many lists for each page of a value */
    PLANS_MAX = 4,         /* attempts to narrow the window */
    /* Before LMDB stores a value of about 256 MiB, it writes the transaction's earlier values to
     * the disk, and version 0.9.24 leaks 1 MiB (ITS#9155). No reservation is longer than this. */
    RUN_PAGES_MAX = 250 * (1 << 20) / FORMAT_PAGE_SIZE,
    /* A sort must remove a quarter of the runs, and one run for this many pages. */
    PAGES_PER_SAVED_RUN = 64,
    SAVED_RUNS_MIN = 16,
    GROWTH_BYTES = 1 << 20,
};

/* Adjacent free pages. */
struct run {
    uint64_t first;
    uint32_t count;
    uint32_t lists; /* LMDB finds the run after it has loaded this many lists */
};

/* The oldest lists. */
struct window {
    struct run *runs; /* room for PAGES_MAX */
    size_t run_count;
    uint64_t lists, pages;
    uint64_t usable_lists;  /* the next list would complete a run of more than RUN_PAGES_MAX */
    uint64_t unsorted_runs; /* in the order in which LMDB would use the pages without a sort */
    bool has_work_left;     /* WORK_MAX has excluded further lists */
};

/* ---- the lists that may be reused ---- */

/* mdb_reader_list() ends the line of an active reader with its commit. */
static int note_reader(const char *line, void *context)
{
    uint64_t *oldest = context;
    const char *word = strrchr(line, ' ');
    uint64_t commit = word ? strtoull(word, NULL, 10) : 0;
    if (commit > 0 && commit < *oldest)
        *oldest = commit;
    return 0;
}

/* Returns the oldest commit that a reader or the checkpoint pins. LMDB reuses only the pages that
 * were freed before it. */
static uint64_t oldest_pinned(const struct store *s)
{
    MDB_envinfo info;
    uint64_t oldest = mdb_env_info(s->env, &info) == 0 ? info.me_last_txnid : 0;
    (void)mdb_reader_list(s->env, note_reader, &oldest);
    return oldest;
}

static uint64_t number_at(MDB_val value, size_t index)
{
    uint64_t number;
    memcpy(&number, (const uint8_t *)value.mv_data + index * sizeof number, sizeof number);
    return number;
}

/* A list has its length, and then its pages in descending order. */
static void add_list(struct window *w, MDB_val list)
{
    w->lists++;
    for (size_t i = number_at(list, 0); i > 0; i--) {
        if (w->pages++ == 0)
            continue; /* the sort copies the page of the main database there */
        uint64_t page = number_at(list, i);
        struct run *last = w->run_count ? &w->runs[w->run_count - 1] : NULL;
        bool is_adjacent = last && last->first + last->count == page;
        w->unsorted_runs += !is_adjacent;
        if (is_adjacent && last->lists == w->lists)
            last->count++;
        else
            w->runs[w->run_count++] = (struct run){page, 1, (uint32_t)w->lists};
    }
}

static uintptr_t page_of(MDB_val value)
{
    return (uintptr_t)value.mv_data / FORMAT_PAGE_SIZE;
}

/* A short list is in the leaf with its key, and a longer one has its own page. A leaf counts twice,
 * because LMDB copies it before it deletes the lists, and then frees the copy too. */
static int read_lists(const struct store *s, MDB_cursor *cursor, uint64_t lists_max,
                      struct window *w)
{
    uint64_t list_pages_max =
        s->sorting.list_pages_max ? s->sorting.list_pages_max : LIST_PAGES_MAX;
    uint64_t oldest = oldest_pinned(s), list_pages = 0, work = 0;
    uintptr_t leaf = 0;
    MDB_val key, list;
    int rc = 0;
    while (w->lists < lists_max && (rc = mdb_cursor_get(cursor, &key, &list, MDB_NEXT)) == 0) {
        list_pages += page_of(key) != leaf ? 2 : 0;
        leaf = page_of(key);
        if (page_of(list) != leaf)
            list_pages += page_count_of(list.mv_size, FORMAT_PAGE_SIZE);
        if (number_at(key, 0) >= oldest || list_pages > list_pages_max ||
            number_at(list, 0) > PAGES_MAX - w->pages)
            break;
        work += w->pages;
        w->has_work_left = work > WORK_MAX;
        if (w->has_work_left)
            break;
        add_list(w, list);
    }
    return rc == MDB_NOTFOUND ? 0 : rc;
}

/* ---- the plan ---- */

static int compare_addresses(const void *a, const void *b)
{
    const struct run *x = a, *y = b;
    return (x->first > y->first) - (x->first < y->first);
}

/* Whether the first @lists lists together contain a run of more than RUN_PAGES_MAX. The runs must
 * be in the order of their addresses, and not yet joined. */
static bool has_long_run(const struct window *w, uint64_t lists)
{
    uint64_t first = 0, end = 0;
    for (size_t i = 0; i < w->run_count && end - first <= RUN_PAGES_MAX; i++) {
        if (w->runs[i].lists > lists)
            continue;
        if (w->runs[i].first != end)
            first = w->runs[i].first;
        end = w->runs[i].first + w->runs[i].count;
    }
    return end - first > RUN_PAGES_MAX;
}

static uint64_t count_usable_lists(const struct window *w)
{
    uint64_t usable = 0, too_many = w->lists + 1;
    while (too_many - usable > 1) {
        uint64_t middle = (usable + too_many) / 2;
        if (has_long_run(w, middle))
            too_many = middle;
        else
            usable = middle;
    }
    return usable;
}

/* Joins adjacent runs, which must be in the order of their addresses. */
static void join_runs(struct window *w)
{
    size_t count = 0;
    for (size_t i = 0; i < w->run_count; i++) {
        struct run next = w->runs[i], *last = count ? &w->runs[count - 1] : NULL;
        if (last && last->first + last->count == next.first) {
            last->count += next.count;
            last->lists = next.lists > last->lists ? next.lists : last->lists;
        } else {
            w->runs[count++] = next;
        }
    }
    w->run_count = count;
}

/* LMDB lets only a read transaction open the lists. */
static int read_window(const struct store *s, uint64_t lists_max, struct window *w)
{
    *w = (struct window){.runs = w->runs};
    MDB_txn *txn;
    MDB_cursor *cursor;
    int rc = mdb_txn_begin(s->env, NULL, MDB_RDONLY, &txn);
    if (rc)
        return store_errno(rc);
    rc = mdb_cursor_open(txn, TRANSACTION_FREE_DBI, &cursor);
    if (rc == 0) {
        rc = read_lists(s, cursor, lists_max, w);
        mdb_cursor_close(cursor);
    }
    mdb_txn_abort(txn);
    qsort(w->runs, w->run_count, sizeof *w->runs, compare_addresses);
    w->usable_lists = count_usable_lists(w);
    join_runs(w);
    return store_errno(rc);
}

/* The records of this many reservations fit into the only page of the main database. */
static constexpr uint8_t RESERVATIONS_MAX = 32;

/* The longest runs, in descending order. */
struct reservations {
    struct run runs[RESERVATIONS_MAX];
    uint8_t count;
};

/* Of two equally long runs, LMDB finds first the one that needs fewer lists. */
static bool is_found_before(struct run a, struct run b)
{
    return a.count != b.count ? a.count > b.count : a.lists < b.lists;
}

static void find_longest(const struct window *w, struct run longest[RESERVATIONS_MAX])
{
    for (size_t i = 0; i < w->run_count; i++) {
        size_t at = RESERVATIONS_MAX;
        while (at > 0 && is_found_before(w->runs[i], longest[at - 1]))
            at--;
        if (at == RESERVATIONS_MAX)
            continue;
        memmove(longest + at + 1, longest + at, (RESERVATIONS_MAX - 1 - at) * sizeof *longest);
        longest[at] = w->runs[i];
    }
}

/* Returns the number of lists that LMDB loads for @r. If it cannot find even the longest run, that
 * is the number at which it would give up. */
static uint64_t choose_reservations(const struct window *w, struct reservations *r)
{
    *r = (struct reservations){0};
    find_longest(w, r->runs);
    uint64_t loaded = 0;
    for (; r->count < RESERVATIONS_MAX; r->count++) {
        struct run next = r->runs[r->count];
        if (next.count < 2 || next.lists > loaded + (uint64_t)SEARCH_LISTS * next.count)
            break;
        loaded = next.lists > loaded ? next.lists : loaded;
    }
    return r->count > 0 ? loaded : (uint64_t)SEARCH_LISTS * r->runs[0].count;
}

/* Merging many short lists is useful by itself, because the next step then reaches further. */
static bool is_worth_sorting(const struct window *w, bool has_work_left)
{
    uint64_t saved = w->unsorted_runs - w->run_count;
    return (saved >= SAVED_RUNS_MIN && saved >= w->unsorted_runs / 4 &&
            saved >= w->pages / PAGES_PER_SAVED_RUN) ||
           (has_work_left && w->lists > w->pages / LIST_ENTRIES + LIST_PAGES_MAX / 4);
}

/* Narrows the window to the lists that LMDB will load, because only their gain counts. Returns 1 if
 * a sort is useful, 0, or -errno. */
static int plan(const struct store *s, struct window *w, struct reservations *r)
{
    uint64_t lists = UINT64_MAX;
    bool has_work_left = false;
    for (int i = 0; i < PLANS_MAX; i++) {
        int rc = read_window(s, lists, w);
        has_work_left = has_work_left || w->has_work_left;
        if (rc || !is_worth_sorting(w, has_work_left))
            return rc;
        lists = w->usable_lists < w->lists ? w->usable_lists : choose_reservations(w, r);
        if (lists >= w->lists)
            return r->count > 0;
    }
    return 0;
}

/* ---- the sort ---- */

/* Each value fills one of the longest remaining runs exactly, so it cannot split a later one.
 * Returns LMDB's code, or MDB_NOTFOUND if LMDB has extended the file, contrary to the plan. */
static int reserve_and_delete(const struct store *s, const struct reservations *r)
{
    MDB_envinfo info;
    int rc = mdb_env_info(s->env, &info);
    for (uint8_t key = 0; rc == 0 && key < r->count; key++) { /* no table has a name of one byte */
        MDB_val value = {.mv_size = (size_t)r->runs[key].count * FORMAT_PAGE_SIZE - PAGE_HEAD_SIZE};
        rc = mdb_put(s->txn, TRANSACTION_MAIN_DBI, &(MDB_val){1, &key}, &value, MDB_RESERVE);
        if (rc == 0 &&
            page_number_of((uint8_t *)value.mv_data - PAGE_HEAD_SIZE) > info.me_last_pgno)
            rc = MDB_NOTFOUND;
    }
    for (uint8_t key = 0; rc == 0 && key < r->count; key++)
        rc = mdb_del(s->txn, TRANSACTION_MAIN_DBI, &(MDB_val){1, &key}, NULL);
    return rc;
}

/* Returns 1 if the open batch is to be committed, 0, or -errno. */
static int sort_in_batch(struct store *s, struct window *w)
{
    struct reservations r;
    int rc = store_errno(tree_check_free_lists(s, PAGES_MAX));
    if (rc == 0)
        rc = plan(s, w, &r);
    if (rc <= 0)
        return rc;
    rc = reserve_and_delete(s, &r);
    return rc == MDB_NOTFOUND ? 0 : rc ? store_errno(rc) : 1;
}

/* In an emptied store, a large file takes 5 to 10 disk requests per MiB instead of 130 to 230. */
int free_pages_sort(struct store *s)
{
    /* A light store has no file data. Without bodies, LMDB searches for runs by itself. */
    if (s->is_light || !local_exists(s) || store_has_large_pages(s) || !store_has_room(s))
        return 0;
    uint64_t began_ns = clock_now_ns();
    struct window w = {.runs = malloc(PAGES_MAX * sizeof *w.runs)};
    int rc = w.runs ? store_begin(s) : -ENOMEM;
    if (rc == 0)
        rc = sort_in_batch(s, &w);
    free(w.runs);
    if (rc <= 0) {
        if (s->txn)
            mdb_txn_abort(s->txn);
        s->txn = NULL;
        return rc;
    }
    rc = store_commit_unchanged(s);
    if (rc)
        return rc;
    log_event(LOG_DEBUG,
              "event=free_pages_sorted lists=%" PRIu64 " pages=%" PRIu64 " runs_before=%" PRIu64
              " runs=%zu took_us=%" PRIu64,
              w.lists, w.pages, w.unsorted_runs, w.run_count, (clock_now_ns() - began_ns) / 1000);
    return 1;
}

int free_pages_sort_if_due(struct store *s, bool is_bulk)
{
    uint64_t space = s->committed.space;
    if (space < s->sorting.space)
        s->sorting.space = space;
    if (!is_bulk && space - s->sorting.space < GROWTH_BYTES)
        return 0;
    s->sorting.space = space;
    uint64_t oldest = oldest_pinned(s);
    if (oldest == s->sorting.declined)
        return 0;
    int rc = free_pages_sort(s);
    if (rc <= 0)
        s->sorting.declined = oldest;
    /* The guard has noted any corruption, and the batch itself waits for space. */
    bool is_postponed = rc == -ENOMEM || rc == -EMFILE || rc == -EBADMSG || disk_space_ran_out(rc);
    return rc > 0 || is_postponed ? 0 : rc;
}
