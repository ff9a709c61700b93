/* fs/store/lmdb/writeback.h: have the kernel write a file's dirty pages a little at a time.
 *
 * What is written here is not durable yet; but an fdatasync that follows finds little left to do.
 * Without it that sync gives the disk tens of megabytes at once, and whoever else syncs a file on
 * that disk, the log above all, waits behind them. The 99.9th percentile of synced writes is 10 ms
 * with this module, and 74 to 105 ms without it (bench/checkpoints). */
#ifndef FS_WRITEBACK_H
#define FS_WRITEBACK_H

#include <stdatomic.h>
#include <stdbool.h>

/* Go through the open file @fd until little is dirty, though more is written meanwhile. Sleeps most
 * of the time; once @hurry is set it does not, and writes larger pieces. 0 or -errno, which must
 * count as that of a sync: the kernel tells an error of a page once, and a sync that follows on @fd
 * would succeed. */
int writeback_gently(int fd, const _Atomic bool *hurry);

#endif
