/* node/host/room.h: free space on this host's disk. Loop thread. */
#ifndef NODE_HOST_ROOM_H
#define NODE_HOST_ROOM_H

#include "node/host/host.h"

/* Measures the disk and divides it into shares. Call first. Returns 0 or -errno. */
int room_open(struct host *h);
/* Measures the disk again, and adapts the shares to a new size or limit. Returns false if the
 * measurement failed. */
bool room_measure(struct host *h);
/* Returns the bounds of the store thread that the shares require. */
struct store_thread_bounds room_store_bounds(const struct host *h);
/* Call after each room_measure() of a running host. Where the free space is reported late, it belongs
 * to one of the recent sizes of this host's files. The capacity changes only if none of them
 * explains the measurement; otherwise it would swing with the growth of the store and the log. */
void room_observe(struct host *h);
/* Returns true if the core is paused for lack of space; its messages are then dropped. */
bool room_is_paused(const struct host *h);
/* Returns the capacity of this host, as fs/store/space.h counts it, or 0 (unknown) while a second
 * store is being written. */
uint64_t room_for_files(const struct host *h);
struct room_mark room_mark(const struct host *h);
/* Returns true if a long read transaction that began at @mark must end, because it makes the store's
 * file grow into space that this host needs. */
bool room_is_needed(const struct host *h, struct room_mark mark);
/* Returns the used space and the capacity of the filesystem; zeros if the store cannot be read. */
struct store_usage room_usage(const struct host *h);
/* Estimates the bytes of a snapshot, backup or compacted copy of this host's store. */
uint64_t room_snapshot_size(const struct host *h);

/* Returns true if @free bytes of remaining capacity are enough for write-behind. */
bool room_allows_ahead(const struct host *h, uint64_t free);

#endif
