/* consensus/state/membership.h: the replicated list of members: who may vote from which slot on, where
 * each is reached, who was invited, who has retired.
 *
 * Changed only by commands of the log, the same on every replica; the core learns the voters from
 * it (membership_configuration). A joiner comes as a learner, by invitation; it is promoted, or
 * replaces a voter, by a command of its own. A change of voters in slot s governs from s + WINDOW
 * on; until then another one is refused. Node ids are never used again: who has left stays
 * `retired`. Pure and deterministic; no allocation. Used by fs/ at apply and by the simulator. */
#ifndef CONSENSUS_MEMBERSHIP_H
#define CONSENSUS_MEMBERSHIP_H

#include <stddef.h>

#include "consensus/configuration.h"
#include "consensus/state/fences.h"
#include "consensus/state/key_id.h"

enum {
    VOTERS_MAX = 7,
    INVITATIONS_MAX = 16,
    RETIRED_MAX = 64, /* the last ones; of older ones nobody knows that they were members */
    SECRET_SIZE = KEY_ID_SIZE,
    ADDED_TOKENS_MAX = 3, /* of one invitation */
};

enum member_role {
    MEMBER_FREE,
    MEMBER_VOTER,
    MEMBER_LEARNER,
    MEMBER_LEAVING, /* votes on slots below `from`, then has left */
};

struct member {
    uint64_t node;         /* 0: the seat is free */
    enum member_role role; /* from slot `from` on */
    bool is_arbiter;       /* it has no store; this never changes */
    bool is_light; /* a learner without file data; never changes */
    bool was_voter;        /* on slots below `from` */
    bool wants_vote;       /* a learner to be promoted once it has caught up ... */
    uint64_t replaces;     /* ... in the place of this voter; 0: besides the others */
    char name[MEMBER_NAME_MAX + 1];
    char address[ADDRESS_MAX + 1]; /* "": nobody dials it */
    struct fences fences;
    struct public_keys keys; /* none: not registered yet, or the cluster uses plain text */
};

/* The member stores the data of all files. Only such a member counts as a copy, and is a source for
 * transfers and repairs. */
static inline bool member_has_files(const struct member *m)
{
    return !m->is_arbiter && !m->is_light;
}

/* The member applies every slot. It can mount, has a session and a write buffer, and can lag. */
static inline bool member_applies_slots(const struct member *m)
{
    return !m->is_arbiter;
}

struct invitation {
    /* Identifies its token. From LEVEL_HOST_KEYS on, this and every @secret below is not the
     * token's secret, but the ID of the public key that is derived from it. */
    uint8_t secret[SECRET_SIZE];
    struct key_id added[ADDED_TOKENS_MAX]; /* the tokens of repeated requests, newest first */
    uint64_t expires_ns; /* by the time of slots; 0: free */
    char name[MEMBER_NAME_MAX + 1];
    bool wants_vote;
    bool is_arbiter;
    bool is_light;
    /* Its member was removed for it, and no host has joined yet. It is kept after it has expired,
     * and a new invitation of the name continues it. */
    bool is_vacancy;
    uint64_t replaces;
    uint64_t used_by; /* node id; 0: not yet. The same node may come again */
};

/* Whether hosts change what they have claimed ahead of the log (fs/store/claims.h). */
enum membership_ahead {
    AHEAD_UNDECIDED, /* as off: of a cluster that began before hosts could */
    AHEAD_ON,
    AHEAD_OFF, /* each change is durable when its call returns */
};

/* Who may enter MNT/.paxfs/stale. The numbers are stored. */
enum stale_access {
    STALE_ACCESS_UNDECIDED, /* all users, because the cluster is older than the setting */
    STALE_ACCESS_ROOT,
    STALE_ACCESS_ALL,
};

struct membership {
    uint64_t version;                    /* grows with each change */
    uint32_t level;                      /* base/level.h; 0: never begun */
    enum membership_ahead ahead;
    uint32_t lock_timeout_s;             /* 0: the default */
    enum stale_access stale_access;
    uint64_t from, clock_from, clock_ns; /* see struct configuration */
    struct member members[MEMBERS_MAX];  /* by seat */
    struct invitation invitations[INVITATIONS_MAX];
    uint64_t retired[RETIRED_MAX]; /* newest last; 0: none */
    /* Their names; "" for those that left before names were stored. */
    char retired_names[RETIRED_MAX][MEMBER_NAME_MAX + 1];
};

enum membership_verdict {
    MEMBERSHIP_DONE,
    MEMBERSHIP_ALREADY, /* it is so; nothing changed */
    MEMBERSHIP_BUSY,    /* the change before does not govern yet: try again in a moment */
    MEMBERSHIP_UNKNOWN, /* no such member */
    MEMBERSHIP_NAME_TAKEN,
    MEMBERSHIP_ADDRESS_TAKEN,
    MEMBERSHIP_FULL,        /* no seat is free */
    MEMBERSHIP_VOTERS_FULL, /* VOTERS_MAX: stay a learner */
    MEMBERSHIP_LAST_VOTER,
    MEMBERSHIP_RETIRED, /* that node id has left for ever */
    MEMBERSHIP_NOT_LEARNER,
    MEMBERSHIP_NOT_VOTER,
    MEMBERSHIP_NOT_INVITED,
    MEMBERSHIP_EXPIRED,
    MEMBERSHIP_USED,     /* by another node */
    MEMBERSHIP_TOO_MANY, /* invitations */
    MEMBERSHIP_OUTDATED, /* its program does not know the level */
    MEMBERSHIP_ARBITER,  /* see membership_admits_voter() */
    MEMBERSHIP_LIGHT,    /* a light member cannot vote */
    MEMBERSHIP_VERDICT_COUNT
};

/* Why, as a person reads it: a part of a sentence. */
const char *membership_reason(enum membership_verdict verdict);

/* A cluster begins: @members, sorted by name, are voters in the seats 0, 1, ... Its feature level
 * is OLD_UNSTATED_LEVEL (migrate/old_formats.h) until the caller sets one. */
void membership_begin(struct membership *m, const struct member *members, uint32_t count);
bool membership_is_empty(const struct membership *m); /* never begun */

/* Before the command of each slot: what changes at @slot of itself (who was leaving has left).
 * True when something did. */
bool membership_advance(struct membership *m, uint64_t slot);

/* Ask @invitation in (used_by 0); one with the same secret is ALREADY. Expired ones make room. */
enum membership_verdict membership_invite(struct membership *m, const struct invitation *invitation,
                                          uint64_t time_ns);
/* Removes @node, and invites a host with its role, or does neither. @token has the secret, the
 * expiry time, and the name that @node must still have. */
enum membership_verdict membership_reinvite(struct membership *m, uint64_t slot, uint64_t node,
                                            const struct invitation *token, uint64_t time_ns);
/* Cancels an invitation that no host has used. */
enum membership_verdict membership_uninvite(struct membership *m,
                                            const uint8_t secret[SECRET_SIZE]);
/* Gives the open invitation of @name one more token. The oldest added one makes room. */
enum membership_verdict membership_add_token(struct membership *m, const char *name,
                                             const struct key_id *token, uint64_t time_ns);
/* Returns the invitation with the token @secret, even if it is used or has expired, or NULL. */
const struct invitation *membership_invitation(const struct membership *m,
                                               const uint8_t secret[SECRET_SIZE]);
/* Returns the unfinished replacement of the member @name, or NULL. */
const struct invitation *membership_vacancy(const struct membership *m, const char *name);
/* @node comes with @secret: becomes a learner. The same node again: ALREADY; its address is set.
 * @name is the invitation's. Whoever is to replace a member may have that one's address. */
enum membership_verdict membership_join(struct membership *m, uint64_t time_ns,
                                        const uint8_t secret[SECRET_SIZE], uint64_t node,
                                        const char *name, const char *address);
/* The host that was @former lost its log, and with it what it promised: it votes no more under that
 * id, and comes back as @node, by itself. The new learner has the @name, which must be that one's,
 * and the part it had. A voter goes on as "NAME~", at no address, until the learner replaces it; a
 * learner leaves at once, as does one that had come back for the same voter before, so there is one
 * at most. The same two ids again: ALREADY. Whether @former takes part still is for the caller. */
enum membership_verdict membership_return(struct membership *m, uint64_t former, uint64_t node,
                                          const char *name, const char *address);
/* The member in @seat is a learner that has come back thus, and replaces its former self. */
bool membership_has_returned(const struct membership *m, uint32_t seat);

/* Whether a new voter may be added, or replace the node @replaces. Every majority must contain a
 * member with a store. So one arbiter can be added, to exactly two data voters, and there are at
 * most two data voters beside it. */
bool membership_admits_voter(const struct membership *m, bool is_arbiter, uint64_t replaces);

/* Changes of voters, decided in @slot. A removed learner leaves at once. */
enum membership_verdict membership_promote(struct membership *m, uint64_t slot, uint64_t node);
enum membership_verdict membership_replace(struct membership *m, uint64_t slot, uint64_t voter,
                                           uint64_t learner);
enum membership_verdict membership_remove(struct membership *m, uint64_t slot, uint64_t node);
enum membership_verdict membership_set_address(struct membership *m, uint64_t node,
                                               const char *address);
/* Returns the members other than @node that must leave @address before @node can have it, as a mask
 * of member indexes. */
uint32_t membership_occupants(const struct membership *m, uint64_t node, const char *address);
/* Like membership_set_address(), but gives the occupants of @address the previous address of
 * @node. */
enum membership_verdict membership_take_address(struct membership *m, uint64_t node,
                                                const char *address);

/* Returns true if @keys are the first keys of @member, add a next key, or put the next key in place
 * of the present one. Any other change is from a command that is late. */
bool membership_accepts_keys(const struct member *member, const struct public_keys *keys);
/* Registers the keys of @node. ALREADY: they are not accepted. */
enum membership_verdict membership_set_keys(struct membership *m, uint64_t node,
                                            const struct public_keys *keys);

/* From the next slot on the state is of a higher level. The rise to LEVEL_HOST_KEYS erases all
 * tokens. */
void membership_raise_level(struct membership *m, uint32_t level);
/* False: it is so already. */
bool membership_set_ahead(struct membership *m, enum membership_ahead ahead);
/* Decided in @slot: the clocks say @clock_ns, and the times of slots have been ahead. False: a
 * change before does not govern yet. */
bool membership_follow_clocks(struct membership *m, uint64_t slot, uint64_t clock_ns);
/* The time went back by @by_ns: invitations last no longer for it. */
void membership_shift_time(struct membership *m, uint64_t by_ns);

/* The seconds of silence after which a session expires. */
uint32_t membership_lock_timeout_s(const struct membership *m);

bool membership_has_retired(const struct membership *m, uint64_t node);
/* Returns true if a retired member had @name, or if the name of one was not recorded. */
bool membership_may_have_retired(const struct membership *m, const char *name);
/* @node has left for good: another host says so, and the log has not told it here. */
void membership_retire(struct membership *m, uint64_t node);
/* Seat; MEMBERS_MAX: none. */
uint32_t membership_seat(const struct membership *m, uint64_t node);
/* The member in @seat is dialed at its address: it has one, and nobody who is to take its place, or
 * has taken it, is there by now. No two members share one that this holds for. */
bool membership_is_at_home(const struct membership *m, uint32_t seat);
uint32_t membership_seat_by_name(const struct membership *m, const char *name);
struct configuration membership_configuration(const struct membership *m);

/* Canonical bytes (equal memberships give equal bytes), as its level has them. Returns the size. */
#define MEMBERSHIP_ENCODED_MAX 9216
size_t membership_encode(const struct membership *m, void *bytes);
/* 0; -EBADMSG; -EPROTONOSUPPORT: of a level that has another format. Whether this program knows the
 * level is for the caller to see. */
int membership_decode(const void *bytes, size_t size, struct membership *m);

#endif
