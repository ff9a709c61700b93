#include "migrate/backup/page_scan.h"

#include <errno.h>
#include <string.h>

#include "fs/store/environment.h"
#include "fs/store/records/head.h"

enum { META_PAGES = 2, CHECKSUM_SIZE = 8, PIECE_KEY_SIZE = 8 + 2 };

struct scan {
    const uint8_t *file;
    size_t size;
    uint32_t page_size;
    struct loader *to;
    uint64_t sum[2];
    struct meta meta;
    bool has_meta, has_damage, has_duplicate;
};

uint32_t page_scan_page_size(const uint8_t *file, size_t size)
{
    struct page page;
    for (size_t at = 0; at < size; at += FORMAT_PAGE_SIZE)
        for (uint32_t each = FORMAT_PAGE_SIZE; each <= PAGE_SIZE_MOST; each *= 2)
            if (at % each == 0 && each <= size - at &&
                !page_read(file + at, each, at / each, &page))
                return each;
    return 0;
}

static bool find_value(const struct scan *s, const struct page_node *n, MDB_val *value)
{
    *value = record_val(n->value, n->value_size);
    if (n->value)
        return true;
    if (n->pages >= s->size / s->page_size || n->value_size > BODY_SIZE_MAX)
        return false;
    size_t at = n->pages * s->page_size + PAGE_HEAD_SIZE;
    *value = record_val(s->file + at, n->value_size);
    return n->value_size <= s->size - at;
}

static bool is_record_of(enum db db, MDB_val key, MDB_val stored, struct record *r)
{
    if (stored.mv_size < CHECKSUM_SIZE + record_prefix_size(db))
        return false;
    *r = (struct record){.size = stored.mv_size - CHECKSUM_SIZE, .bytes = stored.mv_data};
    r->term = record_term(db, key, record_val(r->bytes, r->size));
    return record_key_read_u64(r->bytes + r->size) == r->term.half[0] ||
           head_decode(db, key, stored, r);
}

/* The description of a table has no checksum, so its fields must agree with each other. */
static void take_table(struct scan *s, const struct page_node *n)
{
    const struct page_tree tree = page_tree_read(n->value);
    for (unsigned table = 1; table < DUMP_TABLES; table++) {
        const char *name = environment_table_name(table);
        if (n->key_size == strlen(name) && memcmp(n->key, name, n->key_size) == 0 &&
            (tree.entries == 0) == (tree.root == PAGE_NONE))
            s->to->expected[table] = tree.entries;
    }
}

/* Returns 1 if @n is a record with a correct checksum, 0 if it is not, or -errno. */
static int take_node(struct scan *s, const struct page_node *n)
{
    MDB_val key = record_val(n->key, n->key_size), value;
    struct record r;
    if (n->key_size == 0 || n->key_size > PAGE_KEY_MAX || !find_value(s, n, &value))
        return 0;
    for (unsigned db = DB_META; db < DB_COUNT; db++) {
        if (!is_record_of((enum db)db, key, value, &r))
            continue;
        if (db == DB_META && meta_is_key(n->key, n->key_size))
            s->has_meta = !r.body.number && meta_decode(r.bytes, r.size, &s->meta) == 0;
        else
            term_add(s->sum, r.term);
        int rc = loader_put(s->to, db == DB_META ? DB_SESSIONS : db, key, value);
        s->has_duplicate |= rc == -EEXIST;
        return rc == 0 || rc == -EEXIST ? 1 : rc;
    }
    /* A piece of a body is verified later, by the hash in its head. */
    int rc = n->key_size == PIECE_KEY_SIZE ? loader_put(s->to, DUMP_BODIES, key, value) : 0;
    return rc == -EEXIST ? 0 : rc;
}

static int take_leaf(struct scan *s, const struct page *leaf)
{
    uint32_t verified = 0;
    for (uint32_t i = 0; i < leaf->count; i++) {
        const struct page_node n = page_node(leaf, i);
        if (n.is_tree)
            take_table(s, &n);
        int rc = take_node(s, &n);
        if (rc < 0)
            return rc;
        verified += (uint32_t)rc;
    }
    s->has_damage |= verified > 0 && verified < leaf->count;
    return 0;
}

/* Returns the number of pages of the large value that begins at page @number, or 0. */
static uint64_t count_value_pages(const struct scan *s, uint64_t number)
{
    for (uint64_t count = 1; count <= page_count_of(BODY_SIZE_MAX, s->page_size); count++)
        if (page_is_of_value(s->file + number * s->page_size, number, count))
            return count;
    return 0;
}

int page_scan(const uint8_t *file, size_t size, struct loader *to, bool *is_mixed)
{
    struct scan s = {
        .file = file, .size = size, .page_size = page_scan_page_size(file, size), .to = to};
    int rc = 0;
    for (uint64_t number = META_PAGES; rc == 0 && s.page_size && number < size / s.page_size;) {
        struct page page;
        uint64_t count = 1;
        if (page_read(file + number * s.page_size, s.page_size, number, &page))
            count = count_value_pages(&s, number);
        else if (!page.is_branch)
            rc = take_leaf(&s, &page);
        s.has_damage |= count == 0;
        number += count ? count : 1;
    }
    /* The tables are described in the last page, which a truncated file lacks. */
    bool seems_complete = s.has_meta && !s.has_damage && to->expected[DB_INODES] != LOADER_UNKNOWN;
    *is_mixed = s.has_duplicate || (seems_complete && memcmp(s.sum, s.meta.sum, sizeof s.sum) != 0);
    return rc;
}
