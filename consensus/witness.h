/* consensus/witness.h: learning that a slot is safe before it is decided.
 *
 * A decision waits for the disks of a majority. Write-behind needs less: a command that a majority
 * has accepted in memory is found by phase 1 of every later leader, unless one of those acceptors
 * forgets its vote in a crash. So an acceptor reports such a vote to the command's author before
 * it syncs the vote, in a `held` message. held(ballot, through) means: I have promised no higher
 * ballot, and every slot up to `through` is decided or has my vote at this ballot.
 *
 * A slot has *passed* on the author when all earlier slots have passed and it is either decided, or
 * the author holds it at its promised ballot and a majority of the slot's voters has reported it at
 * that ballot. A passed slot will be decided with the command that the author holds. Decisions
 * never rest on a report. Reports are not resent: the author then waits for the decision.
 *
 * A command can also ask for a sync. Each acceptor that reports it, and the author itself, then
 * sends a second report, `is_synced`, which leaves only when the votes are on disk. A passed slot
 * is *chosen* when all earlier slots are, and it is either decided, or a majority that includes the
 * author has sent such a report for it at the author's ballot. No crash can change a chosen slot.
 *
 * A restarted voter may have forgotten a vote that it reported. It therefore takes no part in
 * phase 1 until a command that it first submitted after the restart is decided, because every slot
 * that it reported precedes that one. If no leader exists, a majority is faulty, and the voter
 * stops waiting after WITNESS_RECOVERY_NS.
 *
 * Pure. */
#ifndef CONSENSUS_WITNESS_H
#define CONSENSUS_WITNESS_H

#include "consensus/configuration.h"
#include "consensus/outbox.h"
#include "consensus/pvalue_table.h"

#define WITNESS_RECOVERY_NS (3 * NS_PER_S)

/* The content of a `held` message. */
struct witness_report {
    struct ballot ballot;
    uint64_t through;
};

struct witness {
    /* The acceptor's side. */
    struct witness_report own;
    uint32_t authors;              /* mask of members that wait for a report */
    uint64_t awaited[MEMBERS_MAX]; /* per author: the last of its slots that needs a report */
    uint64_t sent[MEMBERS_MAX];    /* per author: `through` of the last report at this ballot */
    uint32_t sync_authors;         /* mask of members that wait for a synced report */
    uint64_t sync_awaited[MEMBERS_MAX]; /* per author: the last of its slots that asks for one */

    /* The author's side. A report may outlive its sender's membership: it ends within WINDOW slots
     * of the removal, and the next node with that member index votes only on later slots. */
    struct witness_report reports[MEMBERS_MAX]; /* the best report of each other member */
    struct witness_report synced[MEMBERS_MAX];  /* the best synced report of each member */
    uint64_t passed, chosen;                    /* valid for own.ballot */
};

/* The parts of the node's state that the witness reads. */
struct witness_view {
    const struct configuration *configuration;
    const struct pvalue_table *held;
    struct ballot promised;
    uint64_t decided;
    uint64_t limit; /* no slot above this one is reported or passes, unless it is decided */
    uint32_t self;
};

/* Whether a node must recover first if it restarts with @promised on disk and @applied slots
 * replayed, in configuration @c. It can have reported only slots that have the same voters as slot
 * @applied + 1, or decided ones. With fewer than three voters every quorum contains all of them, so
 * one forgotten vote is harmless. */
bool witness_must_recover(const struct configuration *c, struct ballot promised, uint64_t applied);

/* The member @author waits for a report of the vote in @slot. */
void witness_on_vote(struct witness *w, uint32_t author, uint64_t slot,
                     const struct witness_view *v);
/* After witness_on_vote(): the command in @slot asks for a sync. */
void witness_on_sync_request(struct witness *w, uint32_t author, uint64_t slot,
                             const struct witness_view *v);
void witness_on_report(struct witness *w, uint32_t from, const struct message *m);

/* Updates `own`, `passed` and `chosen`. To be called after every event. */
void witness_advance(struct witness *w, const struct witness_view *v);
/* Sends the reports that are due: at most 2 * MEMBERS_MAX SENDs. */
void witness_flush(struct witness *w, const struct witness_view *v, struct outbox *o);

#endif
