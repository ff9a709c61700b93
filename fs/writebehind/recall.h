/* fs/writebehind/recall.h: when to end another host's claim generation ("term").
 *
 * A host that waits for a generation submits FS_WANT, and the claimer normally yields. If the
 * claimer makes no progress, the waiting host ends the generation with FS_END. That is always safe
 * for confirmed changes, but patience lets the claimer resend its queue after several simultaneous
 * faults. Time in which the log itself stalls, as during an election, does not count: the waiting
 * host repeats FS_WANT, and detects a stall by how long the result takes.
 *
 * Only a new leader can drop a confirmed change. A generation that began after the latest election
 * therefore has none to resend, and is ended as soon as its host is silent. Pure. */
#ifndef FS_RECALL_H
#define FS_RECALL_H

#include <stdint.h>

#include "base/limits.h"

/* How long a generation may make no progress. */
#define RECALL_PATIENCE_NS NS_PER_S
/* The same, if its host has already been silent for RECALL_PATIENCE_NS. */
#define RECALL_LITTLE_NS (300 * NS_PER_MS)
/* The silence after which a generation that began after the latest election is ended. */
#define RECALL_SILENCE_NS (500 * NS_PER_MS)
/* The interval between two FS_WANT commands. */
#define RECALL_AGAIN_NS (200 * NS_PER_MS)
/* A result that takes longer shows that the log has stalled. */
#define RECALL_STALL_NS (400 * NS_PER_MS)
/* How long to wait for the next daemon after the claimer's connection has closed. */
#define RECALL_RESTART_NS (1400 * NS_PER_MS)

/* A generation that a call on this host waits for, as the local store has it. */
struct recalled {
    uint64_t term, ahead; /* its number, and how many of its changes are applied */
    bool is_wanted;
    bool is_after_election; /* it is known to have begun under the current leader */
    uint64_t silent_ns;     /* since the last message from its host */
    uint64_t away_ns;       /* since the connection to its host closed; 0: it is open */
};

enum recall_step {
    RECALL_WAIT,
    RECALL_WANT, /* send FS_WANT */
    RECALL_END,  /* send FS_END, with the `ahead` that was given */
};

struct recall {
    struct recall_entry {
        uint64_t term, ahead;
        uint64_t progress_ns;  /* when it was last seen to make progress */
        uint64_t submitted_ns; /* when the last command was submitted, or the entry was made */
        uint64_t answered_ns;  /* when the last result arrived */
        uint64_t took_ns;      /* how long the last command took */
        uint64_t due_ns;       /* of the first RECALL_END; 0: there was none */
        bool is_in_flight;     /* a command is in flight */
        bool was_disconnected; /* the connection to its host has been closed */
        bool has_reconnected;  /* a reconnection counts as progress, but only once */
    } entries[SESSIONS_MAX];
};

/* To be called several times a second while a call waits for the generation. */
enum recall_step recall_next(struct recall *r, const struct recalled *t, uint64_t now_ns);
/* After RECALL_END: when that step was first returned for @term. */
uint64_t recall_due_ns(struct recall *r, uint64_t term);
/* After RECALL_END: returns the step to take instead, if the generation must not end yet. */
enum recall_step recall_postpone(struct recall *r, uint64_t term, uint64_t now_ns);
/* The command that was submitted for @term is applied here. */
void recall_on_answer(struct recall *r, uint64_t term, uint64_t now_ns);

#endif
