/* node/members/keys.h: stores this host's keys when they change, and drives the modules in keys/.
 * Below LEVEL_HOST_KEYS it also distributes the shared keys: each host sends its stored ones to the
 * others, adopts newer ones, and retires old ones (rpc/tls/keyring.h has the rules). Secret keys
 * never pass through the log, the store or a backup. Loop thread. */
#ifndef NODE_MEMBERS_KEYS_H
#define NODE_MEMBERS_KEYS_H

#include "node/members/keys/renewal.h"

struct keys {
    struct host *host; /* its config has the keys in use */
    struct renewal renewal;
    struct credentials next; /* being written */
    uint64_t changes;        /* the host's key_changes that `next` includes */
    bool is_writing;
    uv_work_t work;
    int rc, error;                 /* result of the last write, and the last logged error */
    struct admin_request *request; /* to rotate the shared key; NULL: none */
    uint64_t wanted;               /* the number of its key; 0: not made yet */
};

/* Handles the keys that member @seat has sent. */
void keys_on_message(void *keys, uint32_t seat, const struct peer_message *m);
void keys_send_to_peers(struct host *h);
/* Finds the invitation secret with @id, for the transport; @host: a struct host. */
bool keys_find_invitation(void *host, const uint8_t id[SECRET_ID_SIZE], struct secret *out);
/* `paxfs keys rotate` */
void keys_on_rotate(void *keys, struct admin_request *r, const msgpack_object *params);
/* Returns the bit mask of members that do not have the newest key yet. */
uint32_t keys_missing(const struct host *h);
/* Twice a second; @keys: a struct keys. */
void keys_tick(void *keys);
/* Fails a pending `paxfs keys rotate` because the daemon is stopping. */
void keys_stop(struct keys *k);

#endif
