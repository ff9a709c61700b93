/* rpc/tls/key_list.h: the public keys that a host trusts, by node ID. Pure.
 *
 * The list follows the membership, but a host keeps it apart from the store, because it needs the
 * list to obtain a store. An entry without a key is a node that another member reports as removed.
 * It is never trusted again. */
#ifndef RPC_TLS_KEY_LIST_H
#define RPC_TLS_KEY_LIST_H

#include "consensus/state/membership.h"

struct listed_keys {
    uint64_t node;
    struct public_keys keys;
};

struct key_list {
    /* Of the membership from which it was last changed. 0: the hosts have told each other their
     * keys, and the cluster has not formed or risen yet. */
    uint64_t version;
    uint32_t count;
    struct listed_keys at[MEMBERS_MAX];
};

/* Returns nullptr if @node has no entry. */
[[nodiscard]] const struct public_keys *key_list_find(const struct key_list *l, uint64_t node);
[[nodiscard]] bool key_list_holds(const struct key_list *l, uint64_t node, const struct key_id *id);
/* Returns true if @id is a key of any node. */
[[nodiscard]] bool key_list_has(const struct key_list *l, const struct key_id *id);
[[nodiscard]] bool key_list_excludes(const struct key_list *l, uint64_t node);

/* Each of the following functions returns true if it has changed @l. */

/* Enters the @keys that @node has reported. If the list is full, a node that is not in @m makes
 * room. Does nothing once the list follows a membership. */
bool key_list_pin(struct key_list *l, const struct membership *m, uint64_t node,
                  const struct public_keys *keys);
/* Takes the members of @m, unless @m is older than @l. One whose keys are not registered yet keeps
 * its entry. */
bool key_list_follow(struct key_list *l, const struct membership *m);
/* Excludes the hosts that the newer list @other lacks. It takes no key from @other, whose sender
 * may itself have been removed. */
bool key_list_exclude_missing(struct key_list *l, const struct key_list *other);

#endif
