/* fs/fuse/tables/page_bases.h: the contents of cached pages that the store may not have.
 *
 * The base of a cached page is what it held when it was last clean. Normally the store has the same
 * bytes. From another host's change until the drop of the affected pages it does not, so this table
 * keeps their bases for that time. A light member can lose a chunk from its cache at any time, and
 * therefore also keeps spare bases, for as long as there is room.
 *
 * Invariant: if the kernel has a page for a block of this table, the block is that page's base. The
 * table cannot know which pages exist, so every fill and every write must update it.
 *
 * All functions are thread-safe, and none blocks. */
#ifndef FS_FUSE_TABLES_PAGE_BASES_H
#define FS_FUSE_TABLES_PAGE_BASES_H

#include <stddef.h>
#include <stdint.h>

/* Every page size of Linux is a multiple of this. */
constexpr uint64_t BASE_BLOCK = 4096;

struct overlap;
struct page_bases;

struct base_range {
    uint64_t ino, from, to;
};

/* Returns nullptr without memory. The bases take at most @size_max bytes. */
struct page_bases *page_bases_new(size_t size_max, bool keeps_spares);
void page_bases_free(struct page_bases *t);
/* False: fills and writes of @ino need not be reported, except for fills that give spare bases. */
bool page_bases_have(struct page_bases *t, uint64_t ino);

/* ---- changes of other hosts ---- */

/* The change of @range in @slot is about to be committed. Until its drop, the bases of that range
 * stay, and all fills of the file add theirs. */
void page_bases_on_change(struct page_bases *t, struct base_range range, uint64_t slot,
                          uint64_t now_ns);
/* Adds the bases that the table lacks in @range, which consists of whole blocks, for the latest
 * change. Returns false if there is no room. */
bool page_bases_add(struct page_bases *t, struct base_range range, const uint8_t *bytes);
/* Takes the allocated @o until the drop of the change in @slot. */
void page_bases_attach(struct page_bases *t, struct overlap *o, uint64_t slot);
/* The kernel has no page of @ino that precedes a change up to @slot. Returns the entries that were
 * attached to those changes, linked by `next_ready`. */
struct overlap *page_bases_on_drop(struct page_bases *t, uint64_t ino, uint64_t slot);

/* ---- this host's pages ---- */

/* Pages are filled with the whole blocks of @range. */
void page_bases_on_fill(struct page_bases *t, struct base_range range, const uint8_t *bytes);
/* This host has written @bytes to @range, or zeros if that is nullptr. */
void page_bases_on_write(struct page_bases *t, struct base_range range, const uint8_t *bytes);
/* This host has written unknown bytes to @range. */
void page_bases_forget(struct page_bases *t, struct base_range range);
/* Copies the known bases of @range to their places in @bytes. */
void page_bases_read(struct page_bases *t, struct base_range range, uint8_t *bytes);

/* ---- cleaning up ---- */

struct base_file {
    uint64_t ino;
    bool is_overdue;
};

/* Returns the *@count files of the table, or none without memory. The caller frees them. A file is
 * overdue if it has waited for a drop since before @before_ns, and then not again until a drop. */
struct base_file *page_bases_list(struct page_bases *t, uint64_t before_ns, size_t *count);
/* No mapping can modify @ino, so it needs no spare bases. */
void page_bases_on_unmapped(struct page_bases *t, uint64_t ino);

#endif
