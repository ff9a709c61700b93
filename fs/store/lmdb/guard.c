#include "fs/store/lmdb/guard.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "fs/store/lmdb/calls.h"
#include "fs/store/lmdb/cold_pages.h"
#include "fs/store/lmdb/transaction.h"

enum {
    DEPTH_MAX = TRANSACTION_DEPTH_MAX,
    RECENT_PAGES = 128,
    CHANGE_PAGES = 64, /* more than one change and the commit allocate for tree pages */
    RUN_SEARCH = 4096, /* an estimate of the free pages examined for each page of a longer value */
    FEW_CHILDREN = 4,  /* a branch with more is not rebalanced when it loses one */
};

struct guard {
    struct watched_file file;
    const uint8_t *map;
    uint32_t page_size;
    /* Of the write transaction: the free pages whose lists are verified, and the pages that it may
     * have taken from the lists beyond transaction_dirty_count(). */
    uint64_t free_verified, free_searched;
};

/* The pages that this thread has verified in its current epoch. */
static thread_local struct {
    uint64_t epoch;
    bool has_meta;
    struct {
        uint64_t epoch, number, version;
    } pages[RECENT_PAGES];
} recent = {.epoch = 1};

/* One check of one tree. */
struct search {
    struct guard *guard;
    MDB_txn *txn;
    MDB_dbi dbi;
    uint64_t corrupt; /* the result */
    uint32_t depth;   /* of the path; 0 if the tree is empty */
    struct page pages[DEPTH_MAX];
    uint32_t children[DEPTH_MAX];
};

enum side { LEFT, RIGHT };

static struct guard *guard_of(MDB_txn *txn)
{
    return mdb_env_get_userctx(mdb_txn_env(txn));
}

int guard_attach(MDB_env *env, const uint8_t *map, struct checksums *c)
{
    MDB_txn *txn;
    struct guard *g = calloc(1, sizeof *g);
    if (!g || mdb_env_get_fd(env, &g->file.fd) || mdb_txn_begin(env, NULL, MDB_RDONLY, &txn)) {
        free(g);
        checksums_free(c);
        return -ENOMEM;
    }
    ASSERT(transaction_has_known_layout(txn) && !transaction_writes(txn));
    mdb_txn_abort(txn);
    g->file.checksums = c;
    g->map = map;
    g->page_size = checksums_page_size(c);
    calls_watch(&g->file);
    (void)mdb_env_set_userctx(env, g);
    guard_accept_metas(env);
    return 0;
}

void guard_accept_metas(MDB_env *env)
{
    const struct guard *g = mdb_env_get_userctx(env);
    for (uint64_t i = 0; g && i < 2; i++)
        checksums_remember_meta(g->file.checksums, i,
                                g->map + i * g->page_size + PAGE_META_SIZE - CHECKSUMS_META_SIZE);
}

void guard_detach(MDB_env *env)
{
    struct guard *g = mdb_env_get_userctx(env);
    if (!g)
        return;
    (void)mdb_env_set_userctx(env, NULL);
    calls_unwatch(&g->file);
    checksums_free(g->file.checksums);
    free(g);
}

struct checksums *guard_checksums(MDB_env *env)
{
    const struct guard *g = mdb_env_get_userctx(env);
    return g ? g->file.checksums : NULL;
}

void guard_begin(MDB_txn *txn)
{
    struct guard *g = guard_of(txn);
    if (!g)
        return;
    recent.epoch++;
    recent.has_meta = false;
    if (transaction_writes(txn))
        g->free_verified = g->free_searched = 0;
}

/* ---- single pages ---- */

static bool fail(struct search *s, uint64_t number)
{
    s->corrupt = number + 1;
    return false;
}

static bool is_intact(const struct search *s, uint64_t number, const uint8_t *bytes)
{
    const struct checksums *c = s->guard->file.checksums;
    uint64_t version = checksums_version(c, number);
    __auto_type seen = &recent.pages[number % RECENT_PAGES];
    if (seen->epoch == recent.epoch && seen->number == number && seen->version == version)
        return true;
    (void)cold_pages_note(bytes, s->guard->page_size);
    /* The values of LMDB's own trees have no checksums. */
    if (!checksums_match_tree(c, number, bytes, s->dbi > TRANSACTION_MAIN_DBI))
        return false;
    seen->epoch = recent.epoch;
    seen->number = number;
    seen->version = version;
    return true;
}

static bool load(struct search *s, uint64_t number, struct page *page)
{
    const uint8_t *bytes = transaction_dirty_page(s->txn, number);
    if (!bytes) {
        if (number >= transaction_page_count(s->txn))
            return fail(s, number);
        bytes = s->guard->map + number * s->guard->page_size;
        if (!is_intact(s, number, bytes))
            return fail(s, number);
    }
    *page = page_view(bytes, s->guard->page_size);
    return true;
}

/* ---- paths ---- */

static int compare(MDB_val key, struct page_node n)
{
    int order = memcmp(key.mv_data, n.key, key.mv_size < n.key_size ? key.mv_size : n.key_size);
    return order ? order : (key.mv_size > n.key_size) - (key.mv_size < n.key_size);
}

/* The last node whose key is at most @key, or the first node. */
static uint32_t node_for(const struct page *p, MDB_val key)
{
    uint32_t low = 0;
    for (uint32_t end = p->count; end - low > 1;) {
        uint32_t middle = (low + end) / 2;
        if (compare(key, page_node(p, middle)) >= 0)
            low = middle;
        else
            end = middle;
    }
    return low;
}

static uint32_t outer_node(const struct page *p, enum side side)
{
    return side == LEFT ? 0 : p->count - 1;
}

/* Verifies the pages from @number down to the outermost leaf on @side. */
static bool follow_edge(struct search *s, uint64_t number, enum side side)
{
    for (uint32_t depth = 0; number != PAGE_NONE; depth++) {
        struct page p;
        if (depth == DEPTH_MAX)
            return fail(s, number);
        if (!load(s, number, &p))
            return false;
        number = p.is_branch ? page_node(&p, outer_node(&p, side)).below : PAGE_NONE;
    }
    return true;
}

/* Verifies and records the path to the leaf for @key. Returns false if there is none. */
static bool follow_key(struct search *s, MDB_val key)
{
    uint64_t number = transaction_root(s->txn, s->dbi);
    for (s->depth = 0; number != PAGE_NONE; s->depth++) {
        if (s->depth == DEPTH_MAX)
            return fail(s, number);
        struct page *p = &s->pages[s->depth];
        if (!load(s, number, p))
            return false;
        s->children[s->depth] = p->is_branch ? node_for(p, key) : 0;
        number = p->is_branch ? page_node(p, s->children[s->depth]).below : PAGE_NONE;
    }
    return s->depth > 0 && s->pages[s->depth - 1].count > 0;
}

static int compare_with_edge(const struct search *s, MDB_val key, enum side side)
{
    const struct page *leaf = &s->pages[s->depth - 1];
    return compare(key, page_node(leaf, outer_node(leaf, side)));
}

/* Verifies the path to the leaf next to the recorded one. */
static bool follow_neighbor(struct search *s, enum side side)
{
    for (uint32_t level = s->depth - 1; level-- > 0;) {
        const struct page *p = &s->pages[level];
        uint32_t child = s->children[level];
        if (side == LEFT ? child > 0 : child + 1 < p->count)
            return follow_edge(s, page_node(p, side == LEFT ? child - 1 : child + 1).below,
                               side == LEFT ? RIGHT : LEFT);
    }
    return true;
}

/* Returns false if there is no guard, or if a page that leads to the tree's root is corrupt. */
static bool start(struct search *s, MDB_txn *txn, MDB_dbi dbi)
{
    s->guard = guard_of(txn);
    s->txn = txn;
    s->corrupt = 0;
    if (!s->guard)
        return false;
    if (!recent.has_meta) {
        uint64_t commit = mdb_txn_id(txn) - transaction_writes(txn);
        if (!checksums_match_meta(s->guard->file.checksums, commit, s->guard->map))
            return fail(s, commit % 2);
        recent.has_meta = true;
    }
    s->dbi = TRANSACTION_MAIN_DBI; /* its few records fit on one page */
    bool has_roots = follow_edge(s, transaction_root(txn, TRANSACTION_MAIN_DBI), LEFT);
    s->dbi = dbi;
    return has_roots;
}

/* ---- whole trees, and the lists of free pages ---- */

struct walk {
    uint64_t wanted, listed; /* free pages */
    bool is_done;
};

static bool add_free_lists(struct search *s, const struct page *leaf, struct walk *w)
{
    const struct guard *g = s->guard;
    w->is_done = w->listed >= w->wanted; /* LMDB may merge this leaf with the previous one */
    for (uint32_t i = 0; i < leaf->count && w->listed < w->wanted; i++) {
        struct page_node n = page_node(leaf, i);
        if (!n.value) {
            if (n.pages + page_count_of(n.value_size, g->page_size) >
                transaction_page_count(s->txn))
                return fail(s, n.pages);
            n.value = g->map + n.pages * g->page_size + PAGE_HEAD_SIZE;
            (void)cold_pages_note(n.value, n.value_size);
            if (!checksums_match_value(g->file.checksums, n.pages, n.value, n.value_size))
                return fail(s, n.pages);
        }
        uint64_t count;
        memcpy(&count, n.value, sizeof count);
        w->listed += count;
    }
    return true;
}

/* Verifies the pages in the order of their keys, until @w is done. */
static bool walk_tree(struct search *s, struct walk *w)
{
    uint64_t number = transaction_root(s->txn, s->dbi);
    for (s->depth = 0; number != PAGE_NONE && !w->is_done;) {
        if (s->depth == DEPTH_MAX)
            return fail(s, number);
        struct page *p = &s->pages[s->depth];
        if (!load(s, number, p))
            return false;
        if (p->is_branch)
            s->children[s->depth++] = 0;
        else if (s->dbi == TRANSACTION_FREE_DBI && !add_free_lists(s, p, w))
            return false;
        while (s->depth > 0 && s->children[s->depth - 1] == s->pages[s->depth - 1].count)
            s->depth--;
        number = s->depth == 0
                     ? PAGE_NONE
                     : page_node(&s->pages[s->depth - 1], s->children[s->depth - 1]++).below;
    }
    return true;
}

/* A corrupt list would make LMDB overwrite pages that are in use. It takes pages from the first
 * lists, and a commit appends one. */
static bool verify_free_lists(struct search *s, uint64_t searched)
{
    struct guard *g = s->guard;
    g->free_searched += searched;
    uint64_t needed = transaction_dirty_count(s->txn) + g->free_searched + CHANGE_PAGES;
    if (needed <= g->free_verified)
        return true;
    MDB_dbi dbi = s->dbi;
    struct walk w = {.wanted = 2 * needed};
    s->dbi = TRANSACTION_FREE_DBI;
    if (!walk_tree(s, &w) || !follow_edge(s, transaction_root(s->txn, s->dbi), RIGHT))
        return false;
    s->dbi = dbi;
    g->free_verified = w.listed < w.wanted ? UINT64_MAX : w.listed;
    return true;
}

static bool verify_free_pages(struct search *s, size_t value_size)
{
    uint64_t pages = page_count_of(value_size, s->guard->page_size);
    return verify_free_lists(s, pages > 1 ? pages * RUN_SEARCH : 0);
}

uint64_t guard_free_lists(MDB_txn *txn, uint64_t pages)
{
    struct search s;
    if (start(&s, txn, TRANSACTION_MAIN_DBI))
        (void)verify_free_lists(&s, pages);
    return s.corrupt;
}

uint64_t guard_tree(MDB_txn *txn, MDB_dbi dbi)
{
    struct search s;
    if (start(&s, txn, dbi))
        (void)walk_tree(&s, &(struct walk){.wanted = UINT64_MAX});
    return s.corrupt;
}

/* ---- reads ---- */

uint64_t guard_roots(MDB_txn *txn)
{
    struct search s;
    (void)start(&s, txn, TRANSACTION_MAIN_DBI);
    return s.corrupt;
}

uint64_t guard_get(MDB_txn *txn, MDB_dbi dbi, MDB_val key)
{
    struct search s;
    if (start(&s, txn, dbi))
        (void)follow_key(&s, key);
    return s.corrupt;
}

static uint64_t guard_edge(MDB_txn *txn, MDB_dbi dbi, enum side side)
{
    struct search s;
    if (start(&s, txn, dbi))
        (void)follow_edge(&s, transaction_root(txn, dbi), side);
    return s.corrupt;
}

static uint64_t guard_step(MDB_cursor *cursor, enum side side)
{
    MDB_txn *txn = mdb_cursor_txn(cursor);
    MDB_dbi dbi = mdb_cursor_dbi(cursor);
    const struct guard *g = guard_of(txn);
    if (!g)
        return 0;
    struct cursor_path path = transaction_cursor_path(cursor);
    if (path.depth == 0)
        return guard_edge(txn, dbi, side == LEFT ? RIGHT : LEFT);
    uint32_t index = path.indexes[path.depth - 1];
    if (side == LEFT ? index > 0
                     : index + 1 < page_view(path.pages[path.depth - 1], g->page_size).count)
        return 0;
    struct search s;
    if (!start(&s, txn, dbi))
        return s.corrupt;
    for (s.depth = 0; s.depth < path.depth; s.depth++) {
        s.pages[s.depth] = page_view(path.pages[s.depth], g->page_size);
        s.children[s.depth] = path.indexes[s.depth];
    }
    (void)follow_neighbor(&s, side);
    return s.corrupt;
}

uint64_t guard_move(MDB_cursor *cursor, const MDB_val *key, MDB_cursor_op op)
{
    if (op == MDB_NEXT || op == MDB_PREV)
        return guard_step(cursor, op == MDB_PREV ? LEFT : RIGHT);
    MDB_txn *txn = mdb_cursor_txn(cursor);
    MDB_dbi dbi = mdb_cursor_dbi(cursor);
    if (op == MDB_FIRST || op == MDB_LAST)
        return guard_edge(txn, dbi, op == MDB_FIRST ? LEFT : RIGHT);
    ASSERT(op == MDB_SET || op == MDB_SET_KEY || op == MDB_SET_RANGE);
    struct search s;
    if (start(&s, txn, dbi) && follow_key(&s, *key) && op == MDB_SET_RANGE &&
        compare_with_edge(&s, *key, RIGHT) > 0)
        (void)follow_neighbor(&s, RIGHT);
    return s.corrupt;
}

/* ---- changes ---- */

uint64_t guard_put(MDB_txn *txn, MDB_dbi dbi, MDB_val key, size_t size)
{
    struct search s;
    if (start(&s, txn, dbi) && verify_free_pages(&s, size))
        (void)follow_key(&s, key);
    return s.corrupt;
}

/* LMDB rebalances a leaf that is less than a quarter full. */
static bool may_become_thin(const struct page *leaf, MDB_val key)
{
    struct page_node n = page_node(leaf, node_for(leaf, key));
    size_t freed = n.key_size + (n.value ? n.value_size : sizeof n.pages);
    return leaf->size - page_nodes_start(leaf) + 2 * (size_t)leaf->count < freed + leaf->size / 3;
}

/* Rebalancing copies records from a sibling, and reads the first key below a branch. */
static void follow_siblings(struct search *s)
{
    bool is_thin = true;
    for (uint32_t level = s->depth - 1; is_thin && level-- > 0;) {
        const struct page *p = &s->pages[level];
        uint32_t child = s->children[level];
        is_thin = p->count <= FEW_CHILDREN;
        uint32_t first = is_thin || child == 0 ? 0 : child - 1;
        uint32_t end = is_thin || child + 1 == p->count ? p->count : child + 2;
        for (uint32_t i = first; i < end; i++)
            if (!follow_edge(s, page_node(p, i).below, LEFT))
                return;
    }
}

uint64_t guard_delete(MDB_txn *txn, MDB_dbi dbi, MDB_val key)
{
    struct search s;
    if (!start(&s, txn, dbi) || !verify_free_pages(&s, 0) || !follow_key(&s, key))
        return s.corrupt;
    /* Cursors at a deleted record move to the next one. */
    bool is_sound = compare_with_edge(&s, key, RIGHT) != 0 || follow_neighbor(&s, RIGHT);
    if (is_sound && may_become_thin(&s.pages[s.depth - 1], key))
        follow_siblings(&s);
    return s.corrupt;
}
