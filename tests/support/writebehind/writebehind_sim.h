/* tests/support/writebehind/writebehind_sim.h: one host with the real write-behind module, on a
 * simulated log.
 *
 * The host has real clients, reads, a store and a write buffer. The test replaces consensus: it
 * decides when each command is proposed, passes, is decided and is applied. A second store, the
 * reference, applies each slot when it passes. Every reply is checked against the reference:
 *
 *   - A change returns only after the reference has applied it, and with the outcome it had there.
 *   - No change is applied twice, or after a failure, or while an earlier returned one is missing.
 *   - An error or a read shows a state that the reference had during the call.
 *   - fsync returns only after all earlier changes are decided. The host sees a decided slot as
 *     chosen, and may reply before it has applied the slot.
 *   - A loss is recorded exactly if sim_forget() took a confirmed change away; all calls then fail.
 *   - The data of a stream is applied once and in order, and no later call or yield overtakes it.
 *     Its close succeeds only after the reference has that data.
 *
 * With the mount option `relaxed`, writebehind_sim_early.c has the exceptions and further checks.
 *
 * A failed check aborts the program. Link with --wrap=clock_now_ns,--wrap=mdb_txn_commit. */
#ifndef SUPPORT_WRITEBEHIND_SIM_H
#define SUPPORT_WRITEBEHIND_SIM_H

#include "fs/writebehind/claimer.h"
#include "node/writebehind/writebehind.h"
#include "tests/support/store_ops.h"

enum {
    SIM_HOST = 1,
    SIM_OTHER = 2,
    SIM_DIRS = 2,    /* each has one file */
    SIM_STREAMS = 2, /* further files in the first directory */
    SIM_CALLS_MAX = 8192,
    SIM_SLOTS_MAX = 32768,
    SIM_SENT_MAX = 2048,
    SIM_ID_SIZE = 8, /* the bytes that a call writes */
};

enum sim_kind {
    SIM_APPEND,    /* the call's ID to the file */
    SIM_DURABLE,   /* the same with O_SYNC */
    SIM_OVERWRITE, /* the first ID of the file; this and the next two need sim_is_relaxed */
    SIM_TOUCH,     /* sets the file's atime to the call's ID */
    SIM_RENAME,    /* the file, to the name that it has */
    SIM_LINK,      /* a symbolic link to the call's ID, under a name that other calls use too */
    SIM_READ,      /* the size of the file and its last ID */
    SIM_FSYNC,
};

struct sim_call {
    struct request request;
    uint64_t id;
    enum sim_kind kind;
    int dir;
    char name[24];
    uint64_t offset;       /* of an append, as the kernel assumes it */
    uint64_t mount;        /* through which it was made; 0: by the other host */
    uint64_t began, ended; /* in the order of all such events; 0: not yet */
    int error;             /* as a positive errno */
    bool is_submitted, is_cancelled, began_stopped;
    bool is_fetching;
    _Atomic bool is_held;           /* a read in WAIT_CONFIRMATION */
    uint64_t size_before;           /* of the file in the reference, when a read began */
    uint64_t streamed[SIM_STREAMS]; /* the returned bytes when it began */

    uint64_t slot;               /* in which the reference has applied it; 0: none */
    uint64_t generation, result; /* of its last application: the offset or the inode */
    uint64_t returned;           /* the result that the caller got */
    bool was_forgotten;          /* sim_forget() has taken its slot away */
    bool is_lost;                /* a recorded loss includes it */
    bool is_excused;             /* its loss cannot be detected */

    /* With sim_is_relaxed. */
    bool is_resent;
    bool is_marked;         /* as EARLY_ALLOWED, when it was last executed in the write buffer */
    uint64_t executed_slot; /* that the store had then */
    uint64_t queued_in;     /* the generation of that execution */
    uint64_t passed;        /* the event at which it got its `slot` */
    bool is_late;           /* `slot` has its late change or, with `is_skipped`, its FS_SKIP */
    bool is_skipped;
    int refusal; /* of its late change */
};

/* A descriptor that the mount option `buffered` covers. */
struct sim_stream {
    struct request request;
    uint64_t ino, call;
    uint64_t returned, passed;     /* bytes */
    uint64_t earlier[SIM_STREAMS]; /* the returned bytes when its call began */
    bool is_busy, closes, is_resent;
    int error; /* of its last call */
};

/* The events of a file with early changes; 0: never. */
struct sim_file {
    uint64_t refused, acknowledged, reopened;
    uint64_t locks_broken;
};

struct sim_command {
    uint64_t node, epoch, sequence, low;
    uint64_t daemon; /* that submitted it; 0: none of this host */
    uint32_t size;
    const uint8_t *bytes; /* from sim_keep() */
};

struct sim {
    uint64_t seed, now_ns, events;
    uint64_t dirs[SIM_DIRS], files[SIM_DIRS];
    uint64_t appended[SIM_DIRS]; /* the size that the host's kernel assumes for each file */

    /* The log. decided <= reference.slot (passed) <= proposed. */
    struct sim_command sent[SIM_SENT_MAX]; /* not proposed yet */
    uint32_t sent_count;
    struct sim_command slots[SIM_SLOTS_MAX];
    uint64_t decided, proposed, other_sequence;
    uint64_t overtaking, overtaking_in; /* the first change of the last batch that came too early */
    uint64_t ever_proposed;             /* the highest slot that any leader has used */
    struct ballot ballot;
    struct store_fixture reference;

    /* The host. */
    struct store_fixture own;
    struct writebehind *writebehind;
    uint64_t daemon, mount, node;
    struct chunk_cache *cache; /* NULL: it is a full member */
    bool has_lease;
    uint64_t bound;
    bool is_buffer_full;      /* every commit of the buffer fails */
    uint32_t kill_in;         /* the daemon dies at this commit or reply from now; 0: never */
    bool drops_early;         /* it may give up early changes although no slot was forgotten */
    bool is_dead;             /* it has died so, and must be restarted */
    uint64_t unguarded_mount; /* the latest one that may have lost a lock without a fence */

    struct sim_call calls[SIM_CALLS_MAX]; /* by ID, from 1 */
    uint64_t call_count, first_open;
    struct sim_stream streams[SIM_STREAMS];
    struct sim_file file_events[SIM_DIRS];
    uint64_t queue[CLAIMER_QUEUE_MAX]; /* the ID of change n, at n % CLAIMER_QUEUE_MAX */

    struct {
        uint64_t buffered, early, errors, held_reads, resent, losses, early_syncs, fetches;
        uint64_t early_returns, early_reads, late, moved_appends, resent_late, recalls_by_late;
        uint64_t overtaken, abandoned, late_after_mount, skipped_behind, failed_calls;
        uint64_t batches, joined, resent_batches, late_streamed;
    } seen;
};

extern struct sim sim;
/* Set before sim_init(): the files are in the root directory. */
extern bool sim_claims_files;
/* Set before sim_init(): the cluster begins at LEVEL_FLOOR, not at the current feature level. */
extern bool sim_begins_old;
/* Set before sim_init(): the mount has the option `relaxed`. */
extern bool sim_is_relaxed;

void sim_check(bool condition, const char *what);

/* With STORE_LIGHT in @store_flags, the host is a light member with a cache of one chunk. */
void sim_init_with(uint64_t seed, unsigned store_flags);
void sim_init(uint64_t seed);
/* Runs without faults until nothing is left to do, checks that every call has ended, and frees the
 * simulation. */
void sim_finish(void);
/* Runs without faults until the log and the host are idle. */
void sim_settle(void);

/* ---- the log (writebehind_sim_log.c) ---- */

void sim_log_init(unsigned store_flags);
/* Proposes sent[@index] in the next slot. @keeps: it may be proposed again. */
void sim_propose(uint32_t index, bool keeps);
/* The other host proposes a command in the next slot. */
void sim_propose_other(const struct fs_command *c);
void sim_propose_end(void);
/* The other host claims the file of @dir, or gives up all its claims. */
void sim_propose_other_claim(int dir);
void sim_propose_other_yield(void);
void sim_propose_expiry(void);
/* Proposes the rise to the current feature level. It fails while a claim generation is open. */
void sim_propose_rise(void);
void sim_pass(uint64_t slot);
void sim_decide(uint64_t slot);
/* A new leader: the slots that have not passed are free again. */
void sim_elect(void);
/* The residual case: likewise, but also for the slots that have passed and are not decided. */
void sim_forget(void);
/* The host's generation in the reference; NULL: none is open. */
const struct host_term *sim_generation(void);
struct command sim_command_of(const struct sim_command *s);
/* Returns a copy of @bytes that lasts until the next sim_init(). */
const uint8_t *sim_keep(const void *bytes, size_t size);
void sim_send(const struct sim_command *s);

/* ---- the host (writebehind_sim_host.c) ---- */

enum sim_restart {
    SIM_KILL,      /* the mount and the memory stay, and the kernel resends its requests */
    SIM_STOP,      /* the daemon saves its queue, and the mount and the memory go */
    SIM_POWER_CUT, /* the mount and the memory go */
    SIM_REJOIN,    /* as SIM_KILL, under a new node ID. No call may be in flight */
};

void sim_host_init(void);
void sim_host_deinit(void);
void sim_restart(enum sim_restart how);
/* One turn of the loop: submitted commands go to `sent`. */
void sim_loop(void);
void sim_tick(uint64_t ns);
/* The core reports that the slots up to @slot have passed. */
void sim_view(uint64_t slot);
/* The store commits the slots up to @slot. sim_announce() then notifies the module and delivers the
 * results, or (@is_snapshot) only the state. */
void sim_commit(uint64_t slot);
void sim_announce(bool is_snapshot);
void sim_set_lease(bool has_lease);
void sim_on_proposed(uint64_t slot);
/* A point at which the daemon may die. True: it is dead. */
bool sim_dies(void);
struct reads *sim_reads(void);
/* On a reader thread: waits until the simulated loop lets it run. */
void sim_await_turn(void);
bool sim_is_inherited(const struct sim_call *call);
/* The kernel has resent all requests. */
void sim_on_resent(void);

/* ---- calls (writebehind_sim_calls.c) ---- */

struct sim_call *sim_call(enum sim_kind kind, int dir);
/* It uses write-behind if the other host has claimed the file. */
void sim_call_other(enum sim_kind kind, int dir);
void sim_cancel(struct sim_call *call);
enum sim_fetch { SIM_FETCH_CACHED, SIM_FETCH_EVICTED, SIM_FETCH_FAILED };
/* Ends the fetch of @call, if it has one. */
void sim_end_fetch(struct sim_call *call, enum sim_fetch result);
/* Submits the calls that a restart has left, tries waiting reads again, and completes fetches. */
void sim_resend(void);
uint32_t sim_open_calls(void);
/* Mounts again, if the mount is stopped and no call is in flight. */
void sim_remount(void);
/* The call that has made the change @c. */
struct sim_call *sim_call_of(const struct fs_command *c);
void sim_calls_on_restart(enum sim_restart how);
/* The reference has applied @c in its last slot. */
void sim_calls_on_applied(const struct fs_command *c, uint64_t generation);
void sim_calls_on_loss(void *context, uint64_t generation, uint64_t changes);
void sim_calls_on_fetch(void *context, struct request *r);
void sim_calls_check_end(void);

/* ---- buffered writes (writebehind_sim_streams.c); not with sim_forget() or a light member ---- */

/* Writes to a stream or closes a copy of its descriptor, unless its last call has not returned. */
struct sim_stream *sim_stream_call(size_t index, bool closes);
void sim_streams_resend(void);
void sim_streams_note(uint64_t sizes[SIM_STREAMS]);
/* Checks that the reference has the @sizes from sim_streams_note(). */
void sim_streams_check(const uint64_t sizes[SIM_STREAMS]);
/* Returns false if @c is not the write of a stream. */
bool sim_streams_on_applied(const struct fs_command *c);
void sim_streams_on_yield(void);
void sim_streams_on_stopped(void);

/* ---- early changes (writebehind_sim_early.c); only with sim_is_relaxed ---- */

enum { SIM_DATABASE_DIR = 1 }; /* SQLite has locks on its file */

struct sim_contents {
    uint64_t size, first_id, last_id, atime_id;
};

/* The program opens a file with an error again, and the administrator may acknowledge the error.
 * Does nothing while an early change is unconfirmed. */
void sim_early_reopen(int dir, bool acknowledges);
/* Completes the request of @call, as the mount does. */
void sim_early_prepare(struct sim_call *call);
/* The reference has applied the change @c of @call, which has its new `slot` and `result`. */
void sim_early_on_applied(struct sim_call *call, const struct fs_command *c);
/* The reference has executed the synchronous command @c. */
void sim_early_on_command(const struct fs_command *c, int error);
/* Returns true if the reply is one that only this option allows. */
bool sim_early_on_reply(struct sim_call *call, const struct fs_outcome *outcome);
void sim_early_check_read(const struct sim_call *call, const struct sim_contents *found);
/* Marks the early changes that the loss of @generation includes, and returns their number. */
uint64_t sim_early_on_loss(uint64_t generation);
struct refused_descriptors sim_early_on_refused(void *context, uint64_t ino);
bool sim_early_is_database(void *context, uint64_t ino);

#endif
