#include "fs/store/lmdb/lookahead.h"

#include <sys/mman.h>
#include <unistd.h>

enum {
    LEAD = 2048,               /* pages or records; LMDB's copy buffers 512 pages */
    STEP = 256,                /* the same, requested together */
    RUN_BYTES_MAX = 128 << 10, /* the kernel may shorten a longer request */
};

static void flush(struct lookahead *l)
{
    uint64_t from = l->run_first * l->page_size, end = l->run_end * l->page_size;
    from -= from % (uint64_t)getpagesize();
    if (l->run_end > l->run_first)
        (void)madvise((void *)(l->map + from), end - from, MADV_WILLNEED);
    l->run_first = l->run_end;
}

static void request(struct lookahead *l, uint64_t first, uint64_t count)
{
    if (first >= l->page_count || count > l->page_count - first)
        return;
    if (first != l->run_end || (first + count - l->run_first) * l->page_size > RUN_BYTES_MAX) {
        flush(l);
        l->run_first = first;
    }
    l->run_end = first + count;
}

static void enter(struct lookahead *l, uint64_t number)
{
    struct page page;
    if (number >= l->page_count)
        return;
    l->pages++;
    if (l->depth == TRANSACTION_DEPTH_MAX ||
        page_read(l->map + number * l->page_size, l->page_size, number, &page))
        return;
    l->path[l->depth++] = (struct lookahead_level){.page = page};
    if (!page.is_branch)
        return;
    for (uint32_t i = 0; i < page.count; i++)
        request(l, page_node(&page, i).below, 1);
    flush(l);
}

static void enter_root(struct lookahead *l, uint64_t root)
{
    request(l, root, 1);
    flush(l);
    enter(l, root);
}

static void step(struct lookahead *l)
{
    struct lookahead_level *level = &l->path[l->depth - 1];
    if (level->next == level->page.count) {
        l->depth--;
        return;
    }
    struct page_node node = page_node(&level->page, level->next++);
    if (level->page.is_branch) {
        enter(l, node.below);
        return;
    }
    l->records++;
    if (node.is_tree) {
        enter_root(l, page_tree_read(node.value).root);
    } else if (!node.value) {
        uint64_t count = page_count_of(node.value_size, l->page_size);
        request(l, node.pages, count);
        l->pages += count;
    }
}

/* @passed is one of the counters of @l. The limit on the pages ends a cycle in a corrupt tree. */
static void advance(struct lookahead *l, const uint64_t *passed, uint64_t read)
{
    if (*passed >= read + LEAD)
        return;
    while (l->depth > 0 && *passed < read + LEAD + STEP && l->pages <= l->page_count)
        step(l);
    flush(l);
}

void lookahead_begin(struct lookahead *l, MDB_txn *txn, MDB_dbi dbi, const uint8_t *map,
                     uint32_t page_size)
{
    *l = (struct lookahead){
        .map = map, .page_size = page_size, .page_count = transaction_page_count(txn)};
    enter_root(l, transaction_root(txn, dbi));
}

void lookahead_after_pages(struct lookahead *l, uint64_t pages)
{
    advance(l, &l->pages, pages);
}

void lookahead_after_records(struct lookahead *l, uint64_t records)
{
    advance(l, &l->records, records);
}
