#include "fs/store/lmdb/page.h"

#include <string.h>

#include "base/assert.h"

enum {
    FLAGS_AT = 10, /* in a page */
    OFFSETS_END_AT = 12,
    NODES_AT = 14,
    FLAG_BRANCH = 1,
    FLAG_LEAF = 2,
    FLAG_VALUE = 4,
    VALUE_COUNT_AT = 12,

    NODE_HEAD_SIZE = 8, /* in a node */
    NODE_FLAGS_AT = 4,
    NODE_KEY_SIZE_AT = 6,
    NODE_ON_PAGES = 1, /* flags */
    NODE_IS_TREE = 2,
};

static uint16_t u16_at(const uint8_t *bytes)
{
    uint16_t value;
    memcpy(&value, bytes, sizeof value);
    return value;
}

static uint32_t u32_at(const uint8_t *bytes)
{
    uint32_t value;
    memcpy(&value, bytes, sizeof value);
    return value;
}

static uint64_t u64_at(const uint8_t *bytes)
{
    uint64_t value;
    memcpy(&value, bytes, sizeof value);
    return value;
}

uint64_t page_count_of(uint64_t value_size, uint32_t page_size)
{
    return (PAGE_HEAD_SIZE + value_size + page_size - 1) / page_size;
}

bool page_is_of_value(const uint8_t head[PAGE_HEAD_SIZE], uint64_t number, uint64_t count)
{
    return u64_at(head) == number && u16_at(head + FLAGS_AT) == FLAG_VALUE &&
           u32_at(head + VALUE_COUNT_AT) == count;
}

bool page_is_tree_page(const uint8_t head[PAGE_HEAD_SIZE], uint64_t number)
{
    uint16_t flags = u16_at(head + FLAGS_AT);
    return u64_at(head) == number && (flags == FLAG_BRANCH || flags == FLAG_LEAF);
}

uint64_t page_number_of(const uint8_t head[PAGE_HEAD_SIZE])
{
    return u64_at(head);
}

void page_make_value_head(uint8_t head[PAGE_HEAD_SIZE], uint64_t number, uint32_t count)
{
    const uint16_t flags = FLAG_VALUE;
    memset(head, 0, PAGE_HEAD_SIZE);
    memcpy(head, &number, sizeof number);
    memcpy(head + FLAGS_AT, &flags, sizeof flags);
    memcpy(head + VALUE_COUNT_AT, &count, sizeof count);
}

/* ---- nodes ---- */

static uint32_t offset_of(const struct page *p, uint32_t index)
{
    return u16_at(p->bytes + PAGE_HEAD_SIZE + 2 * (size_t)index);
}

/* Bytes of the node at @offset, rounded up; 0: its head does not fit into the page, or it cannot be
 * one. */
static uint64_t node_size(const struct page *p, uint32_t offset)
{
    if (offset + NODE_HEAD_SIZE > p->size)
        return 0;
    const uint8_t *node = p->bytes + offset;
    uint64_t size = NODE_HEAD_SIZE + (uint64_t)u16_at(node + NODE_KEY_SIZE_AT);
    if (p->is_branch)
        return size + size % 2;
    uint16_t flags = u16_at(node + NODE_FLAGS_AT);
    if (flags != 0 && flags != NODE_ON_PAGES && flags != NODE_IS_TREE)
        return 0;
    if (flags == NODE_IS_TREE && u32_at(node) != PAGE_TREE_SIZE)
        return 0;
    size += flags == NODE_ON_PAGES ? sizeof(uint64_t) : u32_at(node);
    return size + size % 2;
}

/* Walk through the nodes as they lie: each must begin where an offset says, and end where the next
 * one begins. */
static const char *check_nodes(const struct page *p, uint32_t first)
{
    uint8_t starts[PAGE_SIZE_MOST / 2 / 8];
    memset(starts, 0, p->size / 2 / 8);
    for (uint32_t i = 0; i < p->count; i++) {
        uint32_t at = offset_of(p, i) / 2;
        if (offset_of(p, i) % 2 || offset_of(p, i) < first || offset_of(p, i) >= p->size)
            return "a node offset is out of bounds";
        if (starts[at / 8] >> at % 8 & 1)
            return "two nodes have the same offset";
        starts[at / 8] |= (uint8_t)(1u << at % 8);
    }
    uint32_t at = first, found = 0;
    while (at < p->size) {
        uint64_t size = node_size(p, at);
        bool is_start = starts[at / 2 / 8] >> at / 2 % 8 & 1;
        if (!is_start || size == 0 || size > p->size - at)
            return "the node sizes do not match the node offsets";
        at += (uint32_t)size;
        found++;
    }
    return found == p->count ? NULL : "nodes overlap";
}

const char *page_read(const uint8_t *bytes, uint32_t size, uint64_t number, struct page *page)
{
    ASSERT(size >= PAGE_SIZE_LEAST && size <= PAGE_SIZE_MOST);
    uint16_t flags = u16_at(bytes + FLAGS_AT);
    uint32_t end = u16_at(bytes + OFFSETS_END_AT), first = u16_at(bytes + NODES_AT);
    *page = (struct page){.bytes = bytes, .size = size, .is_branch = flags == FLAG_BRANCH};
    if (u64_at(bytes) != number)
        return "the header has the wrong page number";
    if (flags != FLAG_BRANCH && flags != FLAG_LEAF)
        return "not a branch or leaf page";
    if (end <= PAGE_HEAD_SIZE || end % 2 || first < end || first > size || first % 2)
        return "the free space bounds are invalid";
    page->count = (end - PAGE_HEAD_SIZE) / 2;
    return check_nodes(page, first);
}

struct page page_view(const uint8_t *bytes, uint32_t size)
{
    return (struct page){.bytes = bytes,
                         .size = size,
                         .count = ((uint32_t)u16_at(bytes + OFFSETS_END_AT) - PAGE_HEAD_SIZE) / 2,
                         .is_branch = u16_at(bytes + FLAGS_AT) & FLAG_BRANCH};
}

bool page_is_of_tree(const uint8_t head[PAGE_HEAD_SIZE])
{
    return u16_at(head + FLAGS_AT) & (FLAG_BRANCH | FLAG_LEAF);
}

uint32_t page_nodes_start(const struct page *page)
{
    return u16_at(page->bytes + NODES_AT);
}

struct page_node page_node(const struct page *page, uint32_t index)
{
    ASSERT(index < page->count);
    const uint8_t *node = page->bytes + offset_of(page, index);
    struct page_node n = {.key = node + NODE_HEAD_SIZE,
                          .key_size = u16_at(node + NODE_KEY_SIZE_AT)};
    uint16_t flags = u16_at(node + NODE_FLAGS_AT);
    if (page->is_branch) {
        n.below = u32_at(node) | (uint64_t)flags << 32;
        return n;
    }
    n.value_size = u32_at(node);
    n.is_tree = flags == NODE_IS_TREE;
    if (flags == NODE_ON_PAGES)
        n.pages = u64_at(n.key + n.key_size);
    else
        n.value = n.key + n.key_size;
    return n;
}

/* ---- trees ---- */

struct page_tree page_tree_read(const uint8_t bytes[PAGE_TREE_SIZE])
{
    return (struct page_tree){.flags = u16_at(bytes + 4), /* behind a pad */
                              .depth = u16_at(bytes + 6),
                              .branches = u64_at(bytes + 8),
                              .leaves = u64_at(bytes + 16),
                              .value_pages = u64_at(bytes + 24),
                              .entries = u64_at(bytes + 32),
                              .root = u64_at(bytes + 40)};
}

bool page_meta_read(const uint8_t bytes[PAGE_META_SIZE], struct page_meta *meta)
{
    const uint8_t *at = bytes + PAGE_HEAD_SIZE;
    if (!(u16_at(bytes + FLAGS_AT) & PAGE_META_FLAG) || u32_at(at) != PAGE_META_MAGIC ||
        u32_at(at + 4) != PAGE_META_FORMAT)
        return false;
    at += 24;                     /* behind an address and the size of a map */
    meta->page_size = u32_at(at); /* the pad of the first tree */
    meta->freed = page_tree_read(at);
    meta->main = page_tree_read(at + PAGE_TREE_SIZE);
    meta->last = u64_at(at + 2 * PAGE_TREE_SIZE);
    meta->transaction = u64_at(at + 2 * PAGE_TREE_SIZE + 8);
    uint32_t size = meta->page_size;
    return size >= PAGE_SIZE_LEAST && size <= PAGE_SIZE_MOST && (size & (size - 1)) == 0;
}
