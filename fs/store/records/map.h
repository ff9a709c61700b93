/* fs/store/records/map.h: access to the values that have pages of their own in the store's map.
 *
 * The map is advised as randomly accessed, so a page fault reads a single page. Code that needs
 * more pages requests those first. Values of the open batch lie outside the map; every
 * function accepts them. Any thread. */
#ifndef FS_MAP_H
#define FS_MAP_H

#include <sys/uio.h>

#include "fs/store/records/page_runs.h"
#include "fs/store/records/state.h"

/* Turns the kernel's read-ahead on or off for a whole map. @map may be NULL. */
void map_set_read_ahead(const uint8_t *map, uint64_t size, bool is_on);

bool map_contains(const struct store *s, const void *address);
/* The number of the page at @address; meaningless if the map does not contain it. */
uint64_t map_page_of(const struct store *s, const void *address);
/* Returns true if @value begins on a page of its own in the map. Does not read it. */
bool map_has_pages(const struct store *s, MDB_val value);
/* Returns false if the header of the first page of @value is corrupt. Such a value must not be
 * replaced or deleted, because LMDB frees the pages that the header names. */
bool map_is_header_sound(const struct store *s, MDB_val value);
/* Returns true if map_restore_header() accepts @piece. Its page belongs to no other value: the page
 * walk finds any page that is used twice (fs/store/lmdb/pages.h), and the guard has verified the
 * leaf that names it. Only a page that claims to be part of a tree is left alone. */
bool map_can_restore_header(const struct store *s, MDB_val piece);
/* Makes it safe to replace or delete @piece, a value of one page: if its header is corrupt, writes
 * that to the file again. Returns 0, -errno, or -EBADMSG if it cannot be restored. */
int map_restore_header(const struct store *s, MDB_val piece);

/* Returns true if @values can be read without the disk. Their leaf has been read. */
bool map_is_in_memory(const struct store *s, const struct iovec *values, size_t count);
/* Adds the pages of @values to @wanted, and calls map_prefetch() whenever that is full. */
void map_want(const struct store *s, struct page_runs *wanted, const struct iovec *values,
              size_t count);
/* Starts to read the pages of @wanted that are not in memory, and empties it. */
void map_prefetch(const struct store *s, struct page_runs *wanted);
/* Copies @values to @to, one after the other, with system calls: a scan of the store then builds no
 * page tables, and gets the file's read-ahead unless it uses fs/store/lmdb/cold_pages.h. Returns 0,
 * -EBADMSG for a corrupt page header, or -EIO. */
int map_copy(const struct store *s, const struct iovec *values, size_t count, uint8_t *to);

#endif
