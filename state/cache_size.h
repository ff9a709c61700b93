/* state/cache_size.h: the setting `cache-size` of a light member, which `paxfs config` saves
 * in the state directory. */
#ifndef STATE_CACHE_SIZE_H
#define STATE_CACHE_SIZE_H

#include <stdint.h>

#define CACHE_SIZE_AUTO   "auto"
#define CACHE_SIZE_VALUES "a size from 32K to 1T, " CACHE_SIZE_AUTO

enum { CACHE_SIZE_TEXT_SIZE = 64 };

/* Sets *@bytes to a number of whole chunks, or to 0 for "auto". Returns 0 or -EINVAL. */
int cache_size_parse(const char *text, uint64_t *bytes);
/* Returns 0 or -errno; -EINVAL if @text is not a value of the setting. */
int cache_size_save(const char *state_dir, const char *text);
/* Reads the value, such as "auto" or "4G". Returns 0 or -errno. */
int cache_size_load(const char *state_dir, char text[CACHE_SIZE_TEXT_SIZE]);
/* The size of the cache on a disk of @disk_total bytes, if the setting is @bytes. */
uint64_t cache_size_on_disk(uint64_t bytes, uint64_t disk_total);

#endif
