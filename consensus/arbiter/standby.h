/* consensus/arbiter/standby.h: the leader's decisions about the arbiter
 * (consensus/arbiter/README.md).
 *
 * An arbiter is an acceptor with a log and no store. The leader decides when it receives proposals,
 * and where its log begins. The arbiter reports the slots up to its *base* as decided and cannot
 * supply them, so a data voter can lead with it only if its own disk has those decisions. Each data
 * member therefore reports its *mark*, the last slot that its disk shows as decided, and the base
 * follows the lowest mark. It passes a voter's mark only when the arbiter's log is nearly full and
 * that voter has failed. The voter is then *outdated*. Pure. */
#ifndef CONSENSUS_ARBITER_STANDBY_H
#define CONSENSUS_ARBITER_STANDBY_H

#include "base/limits.h"

/* A failed voter's read lease delays decisions for longer than this. */
#define STANDBY_LATE_NS   (300 * NS_PER_MS)
#define STANDBY_LINGER_NS NS_PER_S        /* the arbiter stays in use after it was last needed */
#define STANDBY_FAILED_NS (10 * NS_PER_S) /* a voter whose mark stands still has failed */

enum {
    STANDBY_NEARLY_FULL_PERCENT = 75,
    STANDBY_MARK_BLANK = 1, /* the mark of a member that has no store; 0 means unknown */
};

/* Sent in each heartbeat. All zero in a cluster without an arbiter. */
struct standby_state {
    uint64_t base;
    uint64_t lowest_mark; /* of the data voters; 0: unknown */
    uint32_t outdated;    /* mask of the data voters whose mark is below the base, or unknown */
    uint32_t log_percent; /* of the arbiter's limit */
    bool is_used;         /* the arbiter receives proposals, and fetches the slots above its base */
};

/* Sent in each reply to a heartbeat. */
struct standby_report {
    uint64_t mark;        /* from an arbiter: the last `lowest_mark` that it has received */
    uint64_t base;        /* only from an arbiter */
    uint32_t log_percent; /* only from an arbiter */
};

struct standby_member {
    uint64_t mark;      /* 0: not reported to this leader */
    uint64_t sent_ns;   /* of the heartbeat that the mark replied to */
    uint64_t moved_ns;  /* when the mark last rose or was current */
    uint64_t voting_ns; /* when the member last voted or had nothing to vote on */
};

struct standby {
    struct standby_state state;
    uint64_t assumed_mark; /* for voters that have not reported: a previous leader's lowest mark */
    uint64_t wanted_base;  /* would make room in the arbiter's log; 0: it has enough */
    uint64_t used_until_ns;
    bool has_inherited;
    struct standby_report inherited; /* the arbiter's first report: the state before this leader */
    struct standby_member at[MEMBERS_MAX]; /* by member index */
};

/* Forgets the members in the mask @members. */
void standby_forget(struct standby *s, uint32_t members, uint64_t now_ns);
/* @decided is the leader's last decided slot. */
void standby_on_mark(struct standby *s, uint32_t member, uint64_t mark, uint64_t sent_ns,
                     uint64_t decided, uint64_t now_ns);
/* @decided is the arbiter's last decided slot. */
void standby_on_arbiter(struct standby *s, const struct standby_report *report, uint64_t decided);
/* Updates the base and the outdated voters for the next heartbeat of the leader @self. */
void standby_update_base(struct standby *s, uint32_t data_voters, uint32_t self, uint64_t now_ns);
/* Records that @member was voting at @voting_ns. Returns true if it has not been for too long. */
bool standby_is_late(struct standby *s, uint32_t member, uint64_t voting_ns, uint64_t now_ns);
/* Returns true if the use of the arbiter begins now. */
bool standby_update_use(struct standby *s, bool is_needed, uint64_t now_ns);

#endif
