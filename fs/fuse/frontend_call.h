/* fs/fuse/frontend_call.h: a kernel request that waits for the node, answered exactly once: by the
 * node's callback, by INTERRUPT, by timeo or by the end of the frontend (EIO); whoever
 * claims it. Answered early, it is also taken back from the node, if it is not ordered yet.
 *
 * fs/fuse/system/interruption.h decides whether an INTERRUPT ends the call.
 *
 * Two references: whoever answers drops one, the node's callback the other. A lock that is queued
 * has only the one: its answer comes with another slot (fs/fuse/locks/frontend_lock.c). */
#ifndef FS_FRONTEND_CALL_H
#define FS_FRONTEND_CALL_H

#include "base/clock.h"
#include "base/limits.h"
#include "fs/exchange/exchange.h"
#include "fs/fuse/read_op.h"

typedef void answer_fn(struct call *c, const struct fs_outcome *outcome);
typedef void resume_fn(struct call *c, const struct fs_outcome *outcome);
typedef void verdict_fn(struct call *change, int error);

/* How a change and its reply affect the kernel's cached pages. */
enum change_pages {
    CHANGE_KEEPS_PAGES,
    CHANGE_WRITES_DIRECT,
    CHANGE_WRITES_CACHED,
    CHANGE_WRITES_BACK,
    CHANGE_ZEROES,
    CHANGE_SETS_ATTRIBUTES,
    CHANGE_TRUNCATES,
};

/* The state of a change or a lock request in fs/fuse/locks/fencing.h. */
struct call_fence {
    bool applies;      /* a fence can refuse this kind of call */
    bool is_writeback; /* it has no caller, so `service` is that of its handle */
    uint16_t service;
    uint64_t handle; /* of a change; 0: it uses a path */
    /* call_number(); 0 if the call counts as earlier than every close. That is true of modified
     * pages, and of a resent call, because the previous daemon's closes are not known. */
    uint64_t number;
    bool is_named; /* its command has the service */
    _Atomic uint16_t named_service; /* that service, for other threads; until then SERVICE_ANY */
    uint8_t *bytes;      /* a copy of the named command while that is submitted, or NULL */
    uint64_t ended_news; /* ended_locks.news when the call was last held for a round; 0: never */
    uint64_t settled_news; /* ended_locks.settled_news before the call was checked or submitted */
    uint64_t held_ns;
    bool are_closes_known;
    _Atomic bool awaits_end; /* it is held until its fence has ended */
};

typedef void lock_complete_fn(struct request *request, int error, const struct fs_outcome *outcome);

/* The state of a lock request in fs/fuse/sqlite/turns.h. */
struct call_turn {
    lock_complete_fn *complete; /* of the lock's command; NULL: the request takes no turns */
    uint64_t until_ns;          /* the end of its wait */
    uint64_t opening_ns;        /* since when other hosts seem to be opening the database; or 0 */
    uid_t user;                 /* of its caller */
    bool has_yielded;           /* it has met another host that uses the database */
    bool is_retry;              /* its descriptor has just been refused, so it must not wait */
};

struct call {
    struct request request;
    struct frontend *frontend;
    fuse_req_t fuse;
    pid_t caller;                     /* the thread that waits; 0: unknown */
    struct call **list, *prev, *next; /* list: one of the frontend's, or NULL */
    uint64_t since_ns;
    enum fs_op op; /* of its command; 0: it has none */
    _Atomic bool is_claimable;
    _Atomic bool interrupted; /* by a signal that its caller may survive */
    bool is_certain; /* an unlock: it happens, whoever still waits for it, and never fails */
    int early_error; /* while answer_due() has claimed it */
    uint32_t signal_round;    /* in which its caller's signals were last read; under calls.lock */
    bool is_lock;
    bool is_sync;      /* neither change nor read, of `u.read`: it waits for what is ahead */
    bool is_close;     /* a process that was killed closes its files without an INTERRUPT */
    bool is_text;       /* of a pseudo file: it waits for no other host, and is not counted */
    bool awaits_cluster; /* a read whose wait only other hosts can end */
    bool awaits_gate;    /* a GETATTR in WAIT_DIRECTORY, or a held reply during a pause */
    bool is_abandoned;  /* answered before the node has ended it */
    _Atomic bool holds_unlocks; /* it is counted in calls.abandoned */
    _Atomic bool is_applied;    /* see call_on_applied() */
    struct call *later; /* the next one that waits as call_submit_unlock() says, or is held */
    struct call_fence fence;
    struct overlap overlap;
    resume_fn *on_turn; /* continues the call when `overlap` need not wait any longer */
    _Atomic uint32_t refs;
    union {
        struct {
            answer_fn *answer;
            void (*begin)(struct call *c); /* lets the encoded change wait, and submits it */
            uint64_t ino;    /* 0: it changes names */
            uint64_t parent; /* the directory of `name`; 0: there is none */
            uint64_t new_parent;
            uint64_t offset; /* of a WRITE, as the kernel has it */
            uint64_t removed; /* of an RMDIR or RENAME: renamed_dirs_key() of the name that it
                                 replaces */
            uint64_t pid_lock; /* of an UNLINK: the owner of the PID lock that ends with it */
            uint32_t size;
            int open_flags;   /* of a CREATE */
            uint16_t opener;  /* of a CREATE: the service for its handle */
            bool look_again;  /* EEXIST becomes ESTALE */
            bool is_resent;
            bool locks_no_page; /* a cached WRITE whose reply can wait for a drop */
            bool met_pages;     /* a direct WRITE that began while pages may have been modified */
            enum change_pages pages;
            /* fs/fuse/held_changes.h */
            enum exchange_question question;
            uint64_t known_slot;    /* the store had it when the call began */
            uint64_t allocated_end; /* of an fallocate that may raise the size */
            bool is_forced;         /* the reply is a struct forced_reply */
            bool may_be_running;    /* a truncation that must first ask the other hosts */
            uint64_t loss;           /* of a refused writeback: the result of refused_pages_add() */
            atomic_bool may_withdraw; /* that is recorded, or the writeback has been applied */
        } change;
        struct {
            struct fs_lock as;
            uint64_t ino, epoch; /* epoch: of the session in which it is queued; 0: it is not */
            uint64_t revocations; /* for locked_renew() */
            uint64_t last_returned; /* of early changes, when an unlock began */
            uint64_t patience_ns; /* of a request without FS_LOCK_WAIT */
            struct call *change;  /* that follows this PID lock or probe; this call owns it */
            verdict_fn *on_verdict; /* receives `change` */
            char unit[LOCK_UNIT_SIZE];
            struct call_turn turn;
            bool cancelling;
            bool awaits_local; /* it is queued only on this host (fs/fuse/sqlite/) */
            bool is_memorys; /* refused while another host has it (fs/fuse/locks/host_memory.h) */
            bool is_repeat;  /* a former daemon asked for it too */
            void (*abandoned)(struct call *c, uint64_t epoch); /* answered early: nobody waits */
        } lock;
        struct read_op read;
        struct { /* an OPEN of a pseudo file, or a READ of a text that a former daemon had */
            struct pseudo_text text;
            uint64_t handle, offset; /* of a READ; handle 0: an OPEN */
            size_t size;
            uid_t user;
        } pseudo;
    } u;
    char name[]; /* of a read or a change; u.read.name points here */
};

/* NULL: no memory, which @fuse was answered. */
struct call *call_new(struct frontend *f, fuse_req_t fuse, size_t name_room);
/* The same, with a copy of @op. */
struct call *call_new_read(const struct read_op *op);
/* Let @c wait: from here on it may be interrupted. True: hand it to the node. False: it is answered
 * and gone. */
bool call_wait(struct call *c);
/* The right, and duty, to answer @c->fuse, which nothing else touches from now on. False: answered.
 * For the node's callback, whose reference is then the only one that it has to drop. */
bool call_claim(struct call *c);
void call_unref(struct call *c);
/* A pause need not wait for @c, if the kernel can resend it. */
void call_leave_open(struct call *c);
/* The node has ended @c: reply with the errno @error or 0, unless @c is answered already. */
void call_complete(struct call *c, int error);
/* Reply with the errno @error to a call that the node never got, and free it. */
void call_discard(struct call *c, int error);
/* @c is about to fail with the errno @error. If it is a writeback, its pages are lost
 * (fs/fuse/refused_pages.h). */
void call_note_refusal(struct call *c, int error, bool is_fenced);
/* The change @c has been applied, but was answered early. If it is a writeback, nothing is lost. */
void call_note_late_success(struct call *c);
/* Hand the change of @c to the node. */
void call_submit(struct call *c);

/* Answer what waited longer than @timeo_ns with EIO; 0: everything. */
void calls_fail(struct call_lists *l, uint64_t now_ns, uint64_t timeo_ns);
/* The same, only for changes, locks and syncs, and not for the writeback of mappings. */
void calls_fail_changes(struct call_lists *l, uint64_t now_ns, uint64_t limit_ns);
/* The same for each call that @matches accepts, which runs under the lock of @l. */
void calls_fail_matching(struct call_lists *l, bool (*matches)(const struct call *c, const void *context),
                         const void *context);
/* Ends the wait of each read for which @is_due returns true, and passes it to @serve. */
void calls_restart_reads(struct frontend *f, bool (*is_due)(const struct call *c, uint64_t now_ns),
                         uint64_t now_ns, void (*serve)(const struct read_op *op));
/* As call_claim(), under calls.lock, which keeps @c there; call_disarm() is then to come, without
 * the lock, before the answer, and call_unref() after it. */
bool call_claim_locked(struct call *c);
void call_disarm(struct call *c);
/* Move @c into another list of the frontend's. Under calls.lock. */
void call_move_locked(struct call *c, struct call **list);
/* Hand an unlock to the node, once it has ended every change that was answered early: what a
 * process that was killed still had under way must not come after the lock that guarded it. */
void call_submit_unlock(struct call *c);
/* Describes a request through the descriptor @handle of @ino, which may be 0. */
struct request_early call_descriptor(uint64_t ino, uint64_t handle);
/* Any thread. Returns the errno of data that the descriptor has lost, or 0. */
int call_descriptor_error(const struct frontend *f, uint64_t ino, uint64_t handle);
/* Any thread. Stands for the changes that have returned early up to now. */
uint64_t calls_last_returned(const struct frontend *f);
/* Any thread. A majority lacks one of those changes, which may still be written late. */
bool calls_are_unconfirmed(const struct frontend *f, uint64_t last_returned);
/* The errno with which the unlock @c must end now, although it takes effect: earlier early
 * changes are not confirmed, or it is the close of a descriptor whose data was refused. Otherwise 0.
 */
int call_unlock_error(const struct call *c);
/* The change @c is applied, but its reply waits for a drop of its file's pages. If it is answered
 * early, only the unlocks of that file wait for it from now on. */
void call_on_applied(struct call *c);
/* A change begins, or has ended, that unlocks wait for as for changes that were answered early. */
void unlocks_hold(struct call_lists *l);
void unlocks_let_go(struct call_lists *l);

/* Add the calls that wait to @view, whose figures for them are 0. */
void calls_view(struct call_lists *l, struct frontend_view *view);
/* Ends the calls that the signals of their callers end by now. */
void calls_interrupt(struct call_lists *l, uint64_t now_ns);

#endif
