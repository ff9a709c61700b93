/* tests/model/page_cache/model_internal.h: the state of the model, and its steps.
 *
 * A step returns its description, or NULL if it cannot run. The state is then thrown away. */
#ifndef TESTS_MODEL_PAGE_CACHE_MODEL_INTERNAL_H
#define TESTS_MODEL_PAGE_CACHE_MODEL_INTERNAL_H

#include <stddef.h>

#include "tests/model/page_cache/model.h"

enum { PAGES = 2, PAGE_BYTES = 2, BYTES = PAGES * PAGE_BYTES, ALL_PAGES = BIT(PAGES) - 1 };
enum { THREADS = 2, VERSIONS = 10, INO = 7 };

/* A state of the file. Each write stores a new value. */
struct version {
    uint8_t size, mtime, mode;
    uint8_t bytes[BYTES];
};

enum page_state { ABSENT, LOCKED, UPTODATE };

enum stage {
    IDLE,
    SENT,     /* the request is on its way to the daemon */
    SERVED,   /* the daemon has read or changed the store */
    HELD,     /* the reply waits for a job */
    REPLIED,  /* the caller has not run since the reply */
    DROPPING, /* the caller drops pages because of the reply */
    FINDING,  /* the caller looks for its page */
    COPYING,
};

struct message {
    uint8_t stage;
    uint8_t version; /* of the reply */
    bool is_void;    /* the inode's attr_version has risen since the request */
};

/* A READ, indexed by its first page. */
struct fill {
    struct message request;
    uint8_t count, thread;
};

struct thread {
    struct message request;
    uint8_t call;  /* enum event */
    uint8_t first; /* the version at the start of the call */
    uint8_t job, epoch;
    uint8_t change;           /* for pages_end_refresh() */
    uint8_t offset, from, to; /* of a write: the kernel's offset, and the range to drop */
    uint8_t drops;            /* BIT(page) */
    uint8_t page[PAGE_BYTES]; /* the page that a read has found */
    bool is_early;     /* after an outage, its reply or one that overtook it precedes the drop */
    bool is_contested; /* something else can void that reply */
    bool is_preempted; /* after its reply, throughout a takeover or an installation */
    bool meets_drop;   /* REOPEN overlaps a drop from before its close */
    bool stats_first;  /* REOPEN has a further path walk to make */
    bool is_opening;   /* REOPEN has finished its path walk */
};

/* The remaining effects of a daemon thread's notifications, in their order. */
struct notifications {
    uint8_t size; /* NOTIFY_STORE */
    bool voids;   /* NOTIFY_INVAL_INODE */
    uint8_t drops;
};

enum job { NO_JOB, FOR_REPLY, FOR_SIZE, FOR_KEEPING, FOR_WRITE, FOR_LOCK, IN_BACKGROUND };
enum announcement { ANNOUNCED, BEFORE_COMMIT, AFTER_COMMIT, AFTER_INSTALL };
enum sweep { SETTLED, WILL_PROBE, WILL_DROP, SWEPT };

/* A change that only a reply can convey: a truncation, or new permissions. */
struct news {
    bool is_pending;
    uint8_t excused_calls; /* after a race */
};

struct world {
    unsigned used; /* of scenario.once */
    struct version versions[VERSIONS];
    uint8_t now; /* the committed version */

    struct version kernel; /* its attributes, and the contents of its pages */
    uint8_t pages[PAGES];
    struct fill fills[PAGES];
    struct thread threads[THREADS];

    uint8_t announcement;
    uint8_t job, job_step, job_thread;
    struct notifications dropper, sweeper;
    uint8_t sweep, sweeps;
    bool is_polled, is_inherited;

    struct news truncation, permissions;
    struct news setattr; /* the file has changed while the reply to a SETATTR was in flight */
    uint8_t truncated;   /* the version of a truncation that no later call has asked for; 0: none */
    bool is_written;     /* by another host, since the last truncation */
    bool lacks_record;   /* the daemon may not know of a truncation */
    uint8_t own_truncation; /* the version of the last one; 0: none */
    uint8_t readers;        /* BIT(thread) of those that have read; only with CHMOD */
    uint8_t findings;

    uint8_t table[400];
};

extern const struct scenario *scenario;

static inline bool is_own_change(enum event e)
{
    return e >= OWN_APPEND && e <= OWN_CHMOD;
}

static inline bool is_notifying(const struct notifications *n)
{
    return n->size || n->voids || n->drops;
}

static inline unsigned count_calls(const struct world *w)
{
    unsigned count = 0;
    for (const struct thread *t = w->threads; t < w->threads + THREADS; t++)
        count += t->call != NO_EVENT;
    return count;
}

/* kernel.c */
bool kernel_begin(struct world *w, struct thread *t, enum event call);
/* @splits: read-ahead sends one READ for each page. */
const char *kernel_continue(struct world *w, struct thread *t, bool splits);
const char *kernel_end_fill(struct world *w, unsigned page);
const char *kernel_notify(struct world *w, struct notifications *n);

/* daemon.c */
void daemon_start(struct world *w);
bool daemon_begin(struct world *w, enum event e);
void daemon_close(struct world *w);
bool daemon_write_back(struct world *w);
const char *daemon_serve(struct world *w, struct thread *t);
const char *daemon_fill(struct world *w, unsigned page);
const char *daemon_announce(struct world *w);
const char *daemon_drop(struct world *w);
const char *daemon_sweep(struct world *w);

/* table.c */
/* The real table, in the state that @w has. Call table_save() at the end of the step. */
struct page_table *table_of(const struct world *w);
void table_save(struct world *w);
bool table_lose_record(const struct world *w);
void table_replace(const struct world *w, bool is_takeover);

/* checks.c */
void check_change(struct world *w, const struct version *next);
void check_outage(struct world *w, enum event e);
void check_call(struct world *w, const struct thread *t);
void check_walk(struct world *w, const struct thread *t);
void check_extension(struct world *w, uint8_t size);
void check_late_drop(struct world *w);
void check_state(struct world *w);

#endif
