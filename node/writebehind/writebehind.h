/* node/writebehind/writebehind.h: replying to a change before it is on disk.
 *
 * A synchronous change waits for the disks of a majority and for the local store. In a directory
 * that this host has claimed, no other host can interfere, so the outcome can be computed here
 * first. The change is executed in the write buffer and submitted to the log, and its call returns
 * as soon as a majority has accepted it in memory. See docs/internals/write-behind.md.
 *
 * Every change of the mount passes through this module on its way to node/engine/clients.h. The
 * decisions are made by the pure modules in fs/writebehind. One lock protects the state. Reads do
 * not take it, and replies are sent without it. */
#ifndef NODE_WRITEBEHIND_H
#define NODE_WRITEBEHIND_H

#include "fs/request.h"
#include "fs/writebehind/refusals.h"
#include "fs/writebehind/write_buffer.h"
#include "node/engine/clients.h"
#include "node/engine/reads.h"

#define WRITEBEHIND_MEMORY_MAX (64 * MIB)

struct writebehind;

struct writebehind_edges {
    struct store *store;
    struct clients *clients;
    struct reads *reads;
    struct refusals_memory *refusals; /* NULL: there will be no next daemon */
    void *context;
    /* The command of a slot that has passed, as paxos_command(). Loop thread. */
    const struct command *(*passed_command)(void *context, uint64_t slot);
    /* The last @changes confirmed changes of @generation are lost. Must make that durable before it
     * returns. Called under the lock, and possibly again after a restart of the daemon. */
    void (*record_loss)(void *context, uint64_t generation, uint64_t changes);
    /* writebehind_is_stopped() has become true. Loop thread, without the lock. */
    void (*on_stopped)(void *context);
    /* Optional; any thread, without the lock. A late change of @ino was refused. Returns the
     * descriptors that the file has. */
    struct refused_descriptors (*on_refused)(void *context, uint64_t ino);
    /* Likewise. This host has locks on @ino that make it the main file of an open database. */
    bool (*is_database)(void *context, uint64_t ino);
    /* On a light member: fetches the span in r->fetch, and then calls writebehind_on_fetched().
     * Any thread, without the lock. */
    void (*fetch)(void *context, struct request *r);
};

/* To be called before the store changes. @memory: a memfd that the next daemon will inherit, and
 * that the caller keeps; -1: there is none, and all changes are synchronous. 0 or -errno. */
int writebehind_new(const struct writebehind_edges *edges, uint64_t node, int memory,
                    struct writebehind **out);
void writebehind_free(struct writebehind *w);
/* For a daemon that takes over no mount, before its session opens. The new session frees this
 * host's locks, but the inherited queue is applied later. This frees the locks that it takes. */
void writebehind_drop_inherited_locks(struct writebehind *w);

/* ---- requests; any thread ---- */

/* As clients_submit() and clients_cancel(). A request without bytes is a barrier: it ends once all
 * earlier changes are applied, or, if it is an fsync, once they are chosen. */
void writebehind_submit(struct writebehind *w, struct request *r);
void writebehind_cancel(struct writebehind *w, struct request *r);
void writebehind_on_fetched(struct writebehind *w, struct request *r);
/* The kernel will resend no more requests of the previous daemon. */
void writebehind_on_resent(struct writebehind *w, bool is_mount_gone);
/* The previous daemon had submitted or buffered a change for the resent request @call. */
bool writebehind_has_call(struct writebehind *w, uint64_t call);

/* ---- early changes; any thread ---- */

struct refusals *writebehind_refusals(struct writebehind *w);
/* The highest slot that this host may acknowledge as the holder of a read lease. A no-op is decided
 * only after the earlier early changes have their slots, so a snapshot that follows it has their
 * data. */
uint64_t writebehind_ack_limit(struct writebehind *w);
/* Changes that have returned early are being written late, so a later command of this host may
 * overtake them. */
bool writebehind_has_late_changes(struct writebehind *w);

/* ---- reads; any thread ---- */

struct write_buffer *writebehind_buffer(struct writebehind *w);
/* This host may read the directories that it has claimed. Check after reading, before replying. */
bool writebehind_may_read_own(struct writebehind *w);
/* A counter that is odd while a change is being buffered. The kernel must not cache the result of a
 * read during which it changed. */
uint64_t writebehind_changes(struct writebehind *w);
/* Confirmed changes were lost, and the filesystem has not been mounted again since. */
bool writebehind_is_stopped(struct writebehind *w);

/* ---- events; loop thread unless stated ---- */

/* The buffer outlives this daemon. */
bool writebehind_can(const struct writebehind *w);
/* Whether this host may claim directories; initially it may not. It then yields those it has. */
void writebehind_allow(struct writebehind *w, bool is_allowed);
/* The filesystem is about to be mounted, which ends a stop. */
void writebehind_on_mount(struct writebehind *w);
/* Every few milliseconds. */
void writebehind_tick(struct writebehind *w);
/* After every wake-up of the loop. */
void writebehind_drain(struct writebehind *w);
/* @slot is decided, with this host's FS_AHEAD or request for a sync. True: no call needs it to be
 * applied. */
bool writebehind_on_decided(struct writebehind *w, uint64_t slot, const struct fs_command *own);
/* True: a call, or the yield of an idle claimer, waits for something that applying a slot may
 * bring about. */
bool writebehind_needs_store(struct writebehind *w);
/* After every step of the core: confirms the changes whose slots have passed, and replies. */
void writebehind_on_view(struct writebehind *w, const struct paxos_view *view);
/* A command that touches @touched is proposed for @slot, and not yet acknowledged. True: it may end
 * a generation in which this host has made changes. */
bool writebehind_on_pending(struct writebehind *w, uint64_t slot, const struct touched *touched);
/* A slot with this timestamp is proposed. */
void writebehind_on_time(struct writebehind *w, uint64_t time_ns);
/* After each commit or installed snapshot, before its results are announced. The store thread, or
 * another thread while the store thread is paused. */
void writebehind_on_applied(struct writebehind *w);

/* ---- stopping ---- */

/* The queue is empty. Any thread. */
bool writebehind_is_sent(struct writebehind *w);
/* The queue is empty, and this host has no claims. Any thread. */
bool writebehind_has_left(struct writebehind *w);
/* The core has stopped. Fails all requests, also later ones, and saves the queue on disk. */
void writebehind_close(struct writebehind *w);

/* ---- reports ---- */

struct writebehind_view {
    bool is_allowed, is_stopped;
    uint32_t queued;      /* changes that are not applied yet */
    uint32_t unconfirmed; /* queued changes that a majority has not confirmed */
    uint64_t queued_bytes;
    uint64_t oldest_ns;                    /* when the oldest of them was made; 0: there is none */
    uint32_t returned;                     /* unconfirmed changes that have returned early */
    uint64_t buffered_bytes;               /* their size */
    uint64_t oldest_buffer_ns;             /* when the oldest of them was made; 0: there is none */
    struct barrier_position last_returned; /* the newest of them; zeros: there is none */
    /* Since the daemon started. */
    uint64_t changes_total, bytes_total, yields_total, buffered_total, early_total, late_total;
};
/* Any thread. */
void writebehind_view(struct writebehind *w, struct writebehind_view *view);

#endif
