/* fs/store/lmdb/cold_pages.h: lets a scan of the store leave the page cache as it found it.
 *
 * Between cold_pages_begin() and cold_pages_end(), a thread reports each range of the map before
 * it reads it. The pages that were not cached at that time are dropped again. O_DIRECT is no
 * alternative, because LMDB reads its trees through the map. Failures only leave pages cached. */
#ifndef FS_LMDB_COLD_PAGES_H
#define FS_LMDB_COLD_PAGES_H

#include <lmdb.h>
#include <stdint.h>

enum { COLD_RUNS_MAX = 512 };

struct cold_pages {
    const uint8_t *map;
    int fd;
    size_t count, size; /* of the runs, and of their bytes */
    struct cold_run {
        uint64_t from, end; /* offsets in the file */
    } runs[COLD_RUNS_MAX];
};

/* Turns this module off if mincore() would kill the process. A daemon can inherit such a system
 * call filter from the unit that started its holder. Call this before the store is opened. */
void cold_pages_probe(void);
/* Returns false if a system call filter denies mincore(). */
bool cold_pages_is_permitted(void);
/* Returns true if any of the @size bytes at @address may have to be read from the disk. Needs no
 * scan. */
bool cold_pages_exist(const void *address, size_t size);
/* @map is that of @env, or NULL. The calling thread has a read transaction until the end. */
void cold_pages_begin(struct cold_pages *c, MDB_env *env, const uint8_t *map);
/* This thread is about to read @size bytes at @address, which is in the map. Returns true if it is
 * in a scan, and some of them are not cached. */
bool cold_pages_note(const void *address, size_t size);
void cold_pages_end(struct cold_pages *c);

#endif
