/* fs/store/environment.h: the LMDB environment of a store, and its directory in the state
 * directory: store.N, where N grows by one with each snapshot that is installed. Store thread, or
 * whoever opens or imports; 0 or -errno. */
#ifndef FS_ENVIRONMENT_H
#define FS_ENVIRONMENT_H

#include <limits.h>

#include "fs/store/lmdb/pages.h"
#include "fs/store/records/state.h"

/* The directory an environment is made in before `checkpoint` names it. */
#define ENVIRONMENT_UNBORN "store.new"
#define ENVIRONMENT_FIRST  "store.1"

/* @table: an enum db, or DB_COUNT plus an enum local_table. */
const char *environment_table_name(unsigned table);

/* STATE/@name, or the file @file in it. */
int environment_path(char path[PATH_MAX], const struct store *s, const char *name,
                     const char *file);
/* N of "store.N"; 0: no such name. */
uint64_t environment_number(const char *name);
/* STATE/@name is there: 1; not there: 0. */
int environment_exists(const struct store *s, const char *name);
/* The greatest N there is a directory of; 0: none. */
int environment_last(const struct store *s, uint64_t *number);
/* Remove STATE/@name, if it is there. */
int environment_remove(const struct store *s, const char *name);
/* Remove all environments but s->name and s->spared. */
int environment_remove_others(const struct store *s);

/* Create @file as an empty environment (fs/store/lmdb/format.h). Not synced. */
int environment_create_file(const char *file);
/* Open STATE/@name as s->env; a directory without a data file gets an empty one. */
int environment_open(struct store *s, const char *name);
void environment_close(struct store *s);
/* Open the databases in the open batch. @flags: 0 or MDB_CREATE. -EBADMSG: one is missing. */
int environment_open_dbs(struct store *s, unsigned flags);
/* Read what @s keeps in memory from the environment just opened. */
int environment_load(struct store *s);

/* Before an environment is opened: walk the tree pages of its file @fd, as of the later one of
 * @metas (fs/store/lmdb/pages.h). -EBADMSG: a page is not as it must be, as @found says.
 * -EMEDIUMTYPE: see format_problem(). */
int environment_check_pages(int fd, const uint8_t *metas, uint32_t page_size,
                            struct pages_found *found);
/* The same for the file that @s opens next, which also learns the checksums of its pages. */
int environment_learn_pages(struct store *s, int fd, const uint8_t *metas, uint32_t page_size,
                            struct pages_found *found);
/* The same for the file that @s has open. -ECANCELED: @stop was due. */
int environment_check_pages_until(const struct store *s, int fd, const uint8_t *metas,
                                  const struct pages_stop *stop, struct pages_found *found);
/* The records loaded are those whose keys were @found. 0 or -EBADMSG. */
int environment_check_keys(const struct meta *meta, const struct pages_found *found);

#endif
