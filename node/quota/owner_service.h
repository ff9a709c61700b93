/* node/quota/owner_service.h: serves the requests of volumes/ownership.h.
 *
 *   quota_owner {inode, action, generation, force} -> {result, exclusive, owner, local, generation}
 *
 * `action` is query, take, release or clear. A change applies only to the given generation.
 * `result` is done, busy, changed, again, missing or fenced. The other fields describe the quota
 * at a time between the request and the reply.
 *
 *   quota_owner {inode, action: "bar", host, epoch, age_ns} -> {result}
 *   quota_owner {inode, action: "unbar"} -> {result}
 *
 * `bar` bars `host` if it is silent (node/quota/presence.h). The result is also done if that host
 * was healthy within the last `age_ns`, or can make no changes at all. It is busy if the host has
 * just returned, and again if its state is not known yet. `unbar` ends this host's bar.
 *
 * Loop thread. @service is a struct owner_service. */
#ifndef NODE_QUOTA_OWNER_SERVICE_H
#define NODE_QUOTA_OWNER_SERVICE_H

#include "fs/store/records/quota.h"
#include "node/host/host.h"
#include "node/quota/presence.h"

enum { OWNER_REQUESTS_MAX = 2 * ADMIN_CLIENTS_MAX };

/* A request is in use while its reply or its command is outstanding. */
struct owner_request {
    struct host *host;
    struct admin_request *reply;
    bool is_submitted;
    enum fs_op op;  /* FS_FORGET: a query */
    uint32_t flags; /* of FS_QUOTA_OWNER */
    uint64_t node;  /* of FS_QUOTA_BAR */
    uint64_t ino, generation, since_ns;
};

struct owner_service {
    struct host *host;
    bool is_reopening;             /* a command that reopens the session is in flight */
    _Atomic uint64_t session_slot; /* a recent slot in which the session was open */
    struct owner_request requests[OWNER_REQUESTS_MAX];
    struct presence members[MEMBERS_MAX];
};

void owner_service_on_request(void *service, struct admin_request *r, const msgpack_object *params);
/* Submits the requests for which the mount has been drained, and reopens the session of an idle
 * mount. Call it after frontend_tick(). */
void owner_service_tick(void *service);
/* Reopens the expired session of a quota's owner, and observes the sessions of the other hosts. */
void owner_service_renew(void *service);
/* Returns true if @reader shows that this daemon has no open session. Other hosts can then free the
 * files that its programs have open, or bar it. Any thread. */
bool owner_service_lacks_session(struct owner_service *s, struct store_reader *reader);
/* Returns true if the mount lacks a session, and ensures that a later slot opens one. */
bool owner_service_await_session(struct owner_service *s);
/* Adds `exclusive`, `owner` and `generation` to a map. */
void owner_service_pack(struct buffer *b, const struct host *h, const struct quota_owner *owner);

#endif
