/* migrate/store/repage.h: copies an LMDB file into one with another page size. Versions up
 * to 0.3.0 used the system's page size, and LMDB's own copies keep it. Any thread. */
#ifndef MIGRATE_REPAGE_H
#define MIGRATE_REPAGE_H

#include <stdint.h>

/* Copies all named databases of the file @from, whose pages must have been checked, into the empty
 * environment in the file @to. Returns 0 or -errno; -ENOSPC if fewer than @room_left bytes would
 * stay free on the disk. */
int repage(const char *from, const char *to, uint64_t room_left);

#endif
