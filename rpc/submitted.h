/* rpc/submitted.h: lets a p2a name a large command that its receiver submitted, instead of sending
 * the bytes back.
 *
 * Both ends remember the large commands of a `submit`. The leader names each one once, by its
 * session, its sequence number and the hash of its bytes. The author's decoder replaces the name
 * with the command, so the core only ever sees complete values. If the author no longer has the
 * command, it drops the message. To the core that is a lost p2a, and the leader resends it in full.
 *
 * Loop thread only. */
#ifndef RPC_SUBMITTED_H
#define RPC_SUBMITTED_H

#include "base/limits.h"
#include "consensus/message.h"

enum { SUBMITTED_SIZE_MIN = 16 * 1024 }; /* smaller commands are always sent in full */

/* A set of commands, with one reference to each. Zero-initialised. */
struct submitted {
    uint32_t count;
    struct command *commands[SUBMITS_MAX]; /* oldest first */
};

/* Stands for a command on the wire. `command` has the session and the numbers, but no bytes. */
struct command_name {
    struct command command;
    uint64_t hash;
};

/* A copy of a p2a in which some commands are names. It borrows the other commands. */
struct abridged_p2a {
    struct message message;
    struct pvalue pvalues[ENTRIES_MAX];
    struct command_name names[ENTRIES_MAX];
};

/* If @m is a submit, adds its large commands of node @author. A full set forgets its oldest one.
 * Commands without `release` are left out, because a reference does not keep them alive. */
void submitted_add(struct submitted *s, const struct message *m, uint64_t author);
/* Forgets the commands to which the set has the only reference, so that it uses no memory alone. */
void submitted_sweep(struct submitted *s);
void submitted_clear(struct submitted *s);

/* The leader: copies @m to @out, with names for the commands in @s, and removes these from @s.
 * False: @m is not a p2a, or has no such command. */
bool submitted_abridge(struct submitted *s, const struct message *m, struct abridged_p2a *out);
/* The author: the command that @name stands for, borrowed; NULL if it is not in @s. */
struct command *submitted_find(const struct submitted *s, const struct command_name *name);

/* The name that @c is a part of; NULL if @c is an ordinary command. */
const struct command_name *command_as_name(const struct command *c);

#endif
