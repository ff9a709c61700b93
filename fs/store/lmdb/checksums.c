#include "fs/store/lmdb/checksums.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"

enum { BLOCK_PAGES = 1 << 16, BLOCKS = 1 << 16 }; /* 16 TiB in pages of 4 KiB */
enum { NODE_HEAD_SIZE = 8 };

/* An entry has the checksum of the page in its low half, which is never 0. The high half has the
 * outline of a leaf, the checksum of the start of a value, the label of a piece, or the transaction
 * of a meta page. */
typedef _Atomic uint64_t entry_t;

struct checksums {
    uint32_t page_size;
    entry_t metas[2];
    _Atomic(entry_t *) blocks[BLOCKS];
};

struct checksums *checksums_new(uint32_t page_size)
{
    struct checksums *c = calloc(1, sizeof *c);
    if (c)
        c->page_size = page_size;
    return c;
}

void checksums_free(struct checksums *c)
{
    for (size_t i = 0; c && i < BLOCKS; i++)
        free(atomic_load_explicit(&c->blocks[i], memory_order_relaxed));
    free(c);
}

uint32_t checksums_page_size(const struct checksums *c)
{
    return c->page_size;
}

uint64_t checksums_version(const struct checksums *c, uint64_t number)
{
    entry_t *block = number / BLOCK_PAGES < BLOCKS ? c->blocks[number / BLOCK_PAGES] : NULL;
    return block ? block[number % BLOCK_PAGES] : 0;
}

/* Without memory, the page stays unknown. */
static void set(struct checksums *c, uint64_t number, uint64_t entry, bool replaces)
{
    if (number / BLOCK_PAGES >= BLOCKS)
        return;
    _Atomic(entry_t *) *place = &c->blocks[number / BLOCK_PAGES];
    entry_t *block = *place;
    if (!block) {
        entry_t *made = calloc(BLOCK_PAGES, sizeof *made);
        if (atomic_compare_exchange_strong(place, &block, made))
            block = made;
        else
            free(made);
    }
    if (block && (replaces || block[number % BLOCK_PAGES] == 0))
        atomic_store_explicit(&block[number % BLOCK_PAGES], entry, memory_order_release);
}

/* ---- computing ---- */

static uint64_t entry_of(uint32_t high, uint32_t low)
{
    return (uint64_t)high << 32 | low;
}

static uint32_t hash(const uint8_t *bytes, size_t size)
{
    return (uint32_t)XXH3_64bits(bytes, size) | 1;
}

/* Leaves out the unused space in the middle of the page. */
static uint32_t hash_tree_page(const struct page *p)
{
    size_t head = PAGE_HEAD_SIZE + 2 * (size_t)p->count, nodes = page_nodes_start(p);
    if (head > nodes || nodes > p->size)
        return 0;
    uint64_t sum = XXH3_64bits(p->bytes, head) + XXH3_64bits(p->bytes + nodes, p->size - nodes);
    return (uint32_t)sum | 1;
}

/* A changed byte of a record's checksum changes only one byte of the outline. */
static uint32_t outline_of(const struct page *leaf)
{
    uint64_t keys = 0, ends = 0;
    for (uint32_t i = 0; i < leaf->count; i++) {
        struct page_node n = page_node(leaf, i);
        size_t size = NODE_HEAD_SIZE + n.key_size + (n.value ? 0 : sizeof n.pages);
        keys += XXH3_64bits_withSeed(n.key - NODE_HEAD_SIZE, size, i);
        uint64_t end = 0;
        if (n.value && n.value_size >= sizeof end)
            memcpy(&end, n.value + n.value_size - sizeof end, sizeof end);
        ends ^= end;
    }
    return (uint32_t)(keys ^ ends ^ ends >> 32);
}

static void add(struct checksums *c, const uint8_t *pages, uint64_t count, bool replaces)
{
    uint64_t number = page_number_of(pages);
    if (page_is_of_tree(pages)) {
        struct page p = page_view(pages, c->page_size);
        set(c, number, entry_of(p.is_branch ? 0 : outline_of(&p), hash_tree_page(&p)), replaces);
        return;
    }
    uint32_t start = hash(pages + PAGE_HEAD_SIZE, CHECKSUMS_START_SIZE);
    for (uint64_t i = 0; i < count; i++)
        set(c, number + i, entry_of(start, hash(pages + i * c->page_size, c->page_size)), replaces);
}

void checksums_remember(struct checksums *c, const uint8_t *pages, uint64_t count)
{
    add(c, pages, count, true);
}

void checksums_learn(struct checksums *c, const uint8_t *pages, uint64_t count)
{
    add(c, pages, count, false);
}

void checksums_set_label(struct checksums *c, uint64_t number, const uint8_t *value, uint32_t label)
{
    uint32_t known = (uint32_t)checksums_version(c, number);
    set(c, number, entry_of(label, known ? known : hash(value - PAGE_HEAD_SIZE, c->page_size)),
        true);
}

void checksums_remember_meta(struct checksums *c, uint64_t number, const uint8_t *fields)
{
    uint64_t transaction;
    memcpy(&transaction, fields + CHECKSUMS_META_SIZE - sizeof transaction, sizeof transaction);
    c->metas[number] = entry_of((uint32_t)transaction, hash(fields, CHECKSUMS_META_SIZE));
}

/* ---- comparing ---- */

static bool is_within_one_byte(uint32_t bits)
{
    return bits == 0 || bits >> (__builtin_ctz(bits) & ~7) <= UINT8_MAX;
}

bool checksums_match_tree(const struct checksums *c, uint64_t number, const uint8_t *page,
                          bool ignores_values)
{
    uint64_t entry = checksums_version(c, number);
    struct page p = page_view(page, c->page_size);
    if (entry && hash_tree_page(&p) == (uint32_t)entry)
        return true;
    if (page_read(page, c->page_size, number, &p))
        return false;
    return entry == 0 || (ignores_values && !p.is_branch &&
                          is_within_one_byte(outline_of(&p) ^ (uint32_t)(entry >> 32)));
}

bool checksums_match_value(const struct checksums *c, uint64_t number, const uint8_t *value,
                           size_t size)
{
    const uint8_t *pages = value - PAGE_HEAD_SIZE;
    for (uint64_t i = 0; i < page_count_of(size, c->page_size); i++) {
        uint64_t entry = checksums_version(c, number + i);
        if (entry && hash(pages + i * c->page_size, c->page_size) != (uint32_t)entry)
            return false;
    }
    return true;
}

bool checksums_match_label(const struct checksums *c, uint64_t number, const uint8_t *value,
                           uint32_t label)
{
    uint64_t entry = checksums_version(c, number);
    return entry >> 32 == label && (uint32_t)entry == hash(value - PAGE_HEAD_SIZE, c->page_size);
}

bool checksums_match_start(const struct checksums *c, uint64_t number, const uint8_t *value)
{
    uint64_t entry = checksums_version(c, number);
    return entry == 0 || hash(value, CHECKSUMS_START_SIZE) == entry >> 32;
}

/* The entry changes before the page does, so it is loaded after the page was read. */
bool checksums_match_meta(const struct checksums *c, uint64_t transaction, const uint8_t *map)
{
    const uint8_t *page = map + transaction % 2 * c->page_size;
    uint32_t found = hash(page + PAGE_META_SIZE - CHECKSUMS_META_SIZE, CHECKSUMS_META_SIZE);
#ifndef __SANITIZE_THREAD__ /* which does not support fences */
    atomic_thread_fence(memory_order_acquire);
#endif
    uint64_t entry = c->metas[transaction % 2];
    return entry >> 32 != (uint32_t)transaction || (uint32_t)entry == found;
}
