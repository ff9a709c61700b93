/* fs/store/lmdb/page.h: one tree page of an LMDB 0.9 file, looked at before LMDB believes it.
 *
 * Numbers are as the machine has them. A page: its number (8 bytes), a pad (2), flags (2), the end
 * of the offsets that follow (2) and the begin of the nodes (2); from byte 16 on the offsets (2
 * each) of its nodes, in the order of their keys; the nodes fill the rest up to the page's end,
 * each with an even size.
 *
 * A node: the size of its value (4), flags (2), the size of its key (2), the key, then the value,
 * or the number (8) of the first page that holds it. In a branch the first six bytes are the number
 * of the page below, and there is no value. */
#ifndef FS_PAGE_H
#define FS_PAGE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    PAGE_HEAD_SIZE = 16,
    PAGE_SIZE_LEAST = 512,
    PAGE_SIZE_MOST = 32768, /* offsets have 16 bits */
    PAGE_KEY_MAX = 511,
};

struct page {
    const uint8_t *bytes;
    uint32_t size, count; /* count: of its nodes */
    bool is_branch;
};

struct page_node {
    const uint8_t *key;
    size_t key_size;
    uint64_t below;       /* in a branch: the page */
    const uint8_t *value; /* in a leaf; NULL: it has pages of its own */
    size_t value_size;
    uint64_t pages; /* the first page of such a value */
    bool is_tree;   /* the value is a tree's */
};

/* See that @bytes are the page @number, and that every node of it lies where it should. NULL, or
 * what is wrong. */
const char *page_read(const uint8_t *bytes, uint32_t size, uint64_t number, struct page *page);
/* As page_read(), without any check. */
struct page page_view(const uint8_t *bytes, uint32_t size);
/* Returns true if @head is the header of a branch or a leaf. */
bool page_is_of_tree(const uint8_t head[PAGE_HEAD_SIZE]);
/* The offset at which the nodes begin. */
uint32_t page_nodes_start(const struct page *page);
/* The node at @index, which is in the page. */
struct page_node page_node(const struct page *page, uint32_t index);
/* How many pages of its own a value takes. */
uint64_t page_count_of(uint64_t value_size, uint32_t page_size);
/* @head names the page @number and @count, as it must where a value has pages of its own: LMDB
 * frees the pages that it names. */
bool page_is_of_value(const uint8_t head[PAGE_HEAD_SIZE], uint64_t number, uint64_t count);
/* Returns true if @head is exactly the header of the branch or leaf @number. No single flipped bit
 * turns the header of a value into that. */
bool page_is_tree_page(const uint8_t head[PAGE_HEAD_SIZE], uint64_t number);
/* The page number that @head names. */
uint64_t page_number_of(const uint8_t head[PAGE_HEAD_SIZE]);
/* Writes the header that page_is_of_value() accepts. */
void page_make_value_head(uint8_t head[PAGE_HEAD_SIZE], uint64_t number, uint32_t count);

/* A tree, as the file describes it. */
enum { PAGE_TREE_SIZE = 48 };
#define PAGE_NONE UINT64_MAX /* the root of an empty tree */

struct page_tree {
    uint16_t flags, depth;
    uint64_t branches, leaves, value_pages, entries, root;
};
struct page_tree page_tree_read(const uint8_t bytes[PAGE_TREE_SIZE]);

/* The head of the file, which has it twice: in pages 0 and 1. The later one counts. */
struct page_meta {
    uint32_t page_size;
    struct page_tree freed, main;
    uint64_t last, transaction; /* last: the greatest number of a page */
};
enum { PAGE_META_SIZE = PAGE_HEAD_SIZE + 24 + 2 * PAGE_TREE_SIZE + 16 };
enum { PAGE_META_FLAG = 8, PAGE_META_FORMAT = 1 };
#define PAGE_META_MAGIC UINT32_C(0xBEEFC0DE)
/* False: @bytes are no such head. */
bool page_meta_read(const uint8_t bytes[PAGE_META_SIZE], struct page_meta *meta);

#endif
