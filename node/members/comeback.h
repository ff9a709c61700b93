/* node/members/comeback.h: a host that lost its log, or finds damage in what it promised, comes
 * back as another node, by itself.
 *
 * The lost part may have held a promise or a vote for any open slot, so the host must never vote
 * again under its old id. Each step is durable before the next, and a restart goes on from it:
 *
 *   1. STATE/comeback names the old id, the new one, and the members to ask.
 *   2. All files are set aside (state/former.h); an empty store and log take their place.
 *   3. The host asks the members to let it back in, until one has put that into the log
 *      (FS_RETURN). Asking again changes nothing. No core runs before, and calls on the mount wait.
 *   4. `config` gets the new id and the members. The host has joined now, and gets a snapshot. Once
 *      it has caught up, the leader replaces its former self by it.
 *   5. With the snapshot here, the files set aside are deleted, and STATE/comeback.
 *
 * Without a majority the host waits, says so, and keeps all that it had. Loop thread. */
#ifndef NODE_MEMBERS_COMEBACK_H
#define NODE_MEMBERS_COMEBACK_H

#include "node/host/host.h"

enum { COMEBACK_REASON_SIZE = 200, COMEBACK_ANSWER_SIZE = 384 };

struct comeback {
    struct host *host; /* is_asking_back: `config` has yet to get the new id */
    bool is_on;        /* STATE/comeback is there */
    uint64_t former, node;
    char reason[COMEBACK_REASON_SIZE];
    uint32_t address_count; /* of the other members */
    char addresses[MEMBERS_MAX][ADDRESS_MAX + 1];
    struct asking *asking;             /* the thread that asks them all once; NULL: none */
    uint64_t again_ns;                 /* when to ask again */
    uint64_t pause_ns;                 /* between two rounds; doubles */
    char answer[COMEBACK_ANSWER_SIZE]; /* why it is not let in; "": nobody has said */
};

/* Goes on with a comeback that was begun: the host's config then has the id of now. First of all at
 * the start. 0; -EBADMSG: STATE/comeback is damaged; -errno; @error is for people. */
int comeback_resume(struct comeback *c, char *error, size_t error_size);
/* Durably begins a comeback at the start, when the state is unusable as @reason says. The store
 * must still be open, if it could be; then close all, and start again from the beginning. @known:
 * the members, if the store cannot tell. False: there is no other voter to ask (@reason then says
 * what to do), or the disk fails. */
bool comeback_begin(struct comeback *c, const struct membership *known, char *reason,
                    size_t reason_size);
/* Every tick; @comeback: a struct comeback. */
void comeback_tick(void *comeback);

#endif
