/* node/locks/locks.h: answers `paxfs locks` (rpc/admin.h): locks {} -> {locks: [...]}, and
 * lock_break {inode} -> {broken}: how many. Loop thread. */
#ifndef NODE_REPORT_LOCKS_H
#define NODE_REPORT_LOCKS_H

#include "node/host/host.h"

/* Packs the answer to `locks`. 0 or -errno. */
int locks_pack(const struct host *h, struct buffer *b);
typedef bool locks_filter(void *context, struct store_reader *reader, uint64_t ino);
/* Like locks_pack(), but only for the files that @filter accepts. */
int locks_pack_some(const struct host *h, locks_filter *filter, void *context, struct buffer *b);
/* `locks` and `lock_break`; @host: a struct host. */
void locks_on_request(void *host, struct admin_request *r, const msgpack_object *params);
void locks_on_break(void *host, struct admin_request *r, const msgpack_object *params);

#endif
