/* fs/store/lmdb/checksums.h: a checksum, in memory, of each page of an open store.
 *
 * LMDB's pages have no checksums, and those of the records cannot reveal that a record is missing,
 * or that a lost write has left an earlier version of it. So the daemon remembers each page as LMDB
 * writes it (calls.h) or as the page walk reads it (pages.h). This takes 8 bytes for each page.
 *
 * A corrupt value can be repaired alone, so a leaf also has an *outline*: a checksum of its keys,
 * combined with the record checksums at the ends of its values. It tells such a leaf from one that
 * has different records.
 *
 * A page is remembered only while no transaction can read it, or while it cannot change, so any
 * thread may call these functions. */
#ifndef FS_LMDB_CHECKSUMS_H
#define FS_LMDB_CHECKSUMS_H

#include "fs/store/lmdb/page.h"

enum {
    CHECKSUMS_START_SIZE = 24, /* the start of a value that is also remembered alone */
    CHECKSUMS_META_SIZE = 120, /* the last bytes of a meta page's fields, which a commit writes */
};

struct checksums;

/* Returns NULL if there is no memory. */
struct checksums *checksums_new(uint32_t page_size);
void checksums_free(struct checksums *c);
uint32_t checksums_page_size(const struct checksums *c);

/* Remembers one tree page, or the @count pages of one value. The header names the first page. */
void checksums_remember(struct checksums *c, const uint8_t *pages, uint64_t count);
/* The same for pages that were read from the file. A page that is known keeps its checksum. */
void checksums_learn(struct checksums *c, const uint8_t *pages, uint64_t count);
/* Gives the page @number, which has only the piece @value of a body, a label until it is written
 * again. The caller has just verified @value. An unknown page also gets its checksum. */
void checksums_set_label(struct checksums *c, uint64_t number, const uint8_t *value,
                         uint32_t label);
/* Remembers the fields of the meta page @number. */
void checksums_remember_meta(struct checksums *c, uint64_t number, const uint8_t *fields);

/* Returns a number that changes when the page is written; 0 if the page is unknown. */
uint64_t checksums_version(const struct checksums *c, uint64_t number);

/* The page @number with @value has @label, and its checksum. An unknown page fails. */
bool checksums_match_label(const struct checksums *c, uint64_t number, const uint8_t *value,
                           uint32_t label);

/* The following functions compare pages with their checksums. Unknown pages pass, except for a tree
 * page with an invalid structure. */

/* With @ignores_values, a leaf passes if only the checksums of its records can be wrong. */
bool checksums_match_tree(const struct checksums *c, uint64_t number, const uint8_t *page,
                          bool ignores_values);
/* @value has pages of its own, which begin with the page @number, and lies in the map. */
bool checksums_match_value(const struct checksums *c, uint64_t number, const uint8_t *value,
                           size_t size);
/* Compares only CHECKSUMS_START_SIZE bytes of such a value, which may be a copy. */
bool checksums_match_start(const struct checksums *c, uint64_t number, const uint8_t *value);
/* Compares the meta page of the commit @transaction, unless a later commit has replaced it. */
bool checksums_match_meta(const struct checksums *c, uint64_t transaction, const uint8_t *map);

#endif
