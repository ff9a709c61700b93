/* fs/store/records/state.h: struct store from the inside: the environment, the open batch, and what the
 * batch keeps in memory until its commit. For fs/ alone; the store thread, but for what is said to
 * be any thread's. */
#ifndef FS_STATE_H
#define FS_STATE_H

#include <lmdb.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "consensus/state/membership.h"
#include "consensus/state/session.h"
#include "fs/store/records/meta.h"

/* Numbers enter the digest: never reuse one. */
enum db {
    DB_META = 0, /* in one tree with the sessions: both change with each commit, on one page */
    DB_INODES = 1,
    DB_DIRENTS = 2,
    DB_COOKIES = 3,
    DB_CHUNKS = 4,
    DB_XATTRS = 5,
    DB_ORPHANS = 6,
    DB_SESSIONS = 7,
    DB_STALE = 8,
    DB_LOCKS = 9,
    DB_COUNT,
    /* Shares the tree of the orphans, whose keys begin with other bytes (fs/store/records/past.h).
     * So all feature levels have the same trees, and whatever handles records covers snapshots. */
    DB_HISTORY = DB_ORPHANS,
};

enum { SESSION_KEY_SIZE = 8 }; /* no key of DB_META has this size */
/* The head is what the digest takes of a chunk. */
enum { CHUNK_HEAD_SIZE = CHUNK_HASH_SIZE + 8, CHUNK_KEY_SIZE = 16 };

/* See fs/store/records/local.h. */
enum local_table { LOCAL_BODIES, LOCAL_SUMS, LOCAL_COUNT };

/* A commit should free at most 510 pages, so that LMDB's list of them fits into one page. A batch
 * is full at this estimate, which leaves room for a slot that overwrites 1 MiB. */
enum { BATCH_PAGES_FULL = 160, BATCH_PAGES_MAX = 450 };

/* Records that one slot may delete besides those it names: what is more becomes garbage, which
 * FS_REAP frees in slots of its own. Every slot waits for the one before it, on every replica. */
enum { SLOT_DELETIONS_MAX = 1024 };

struct inode_cache;
struct locks_scratch;
struct cache_writes;
struct checksums;
struct chunk_cache;
struct chunk_scratch;
struct damage;
struct claims;
struct frozen;
struct fs_event_sink;
struct journal;
struct overlay;
struct past;
struct prefetch;
struct tree_snapshots;

/* Copies of an environment that are being written (store_export). */
struct exports {
    uint32_t count;  /* including other borrowers (fs/store/catch_up/view.h) */
    uint32_t copies; /* without them */
    MDB_env *left; /* no store uses it any more: the last one closes it */
};

struct store {
    char *state_dir;
    int directory; /* state_dir when the store was opened; -1 in a copy or a view */
    char name[32]; /* of the environment's directory in state_dir */
    bool is_light; /* it stores stubs (chunk_stub.h); false with `over` or `past` */
    /* The store thread, and any thread that holds `swap`: another environment takes the place of
     * this one only where that lock is held alone (fs/store/maintenance/import.c). */
    MDB_env *env;
    MDB_dbi dbis[DB_COUNT];
    _Atomic MDB_dbi local[LOCAL_COUNT]; /* 0 while the tables do not exist */
    _Atomic uint32_t page_size;
    const uint8_t *map; /* of its file; NULL: not known */
    _Atomic uint64_t map_size;
    struct checksums *learned; /* by the page walk, until the environment is opened */
    struct exports *exports; /* of env; under `lock` */

    struct overlay *over; /* its records lie over another store's; NULL: they are all */
    const struct past *past; /* it is a view of a snapshot in another store; NULL: it is not */

    MDB_txn *txn;            /* the open batch, or NULL */
    struct meta meta;        /* as of the last applied command */
    struct meta committed;   /* as of the last commit: an aborted batch goes back to it */
    uint64_t deletions_max;  /* SLOT_DELETIONS_MAX; fewer in tests: the same on all replicas */
    uint64_t deletions_left; /* in the slot being applied */
    uint64_t pages_replaced; /* an estimate of the pages that the open batch frees */
    bool has_released;       /* bodies may be waiting for their deletion */
    bool cannot_reap;        /* see store_try_reap() */
    bool is_inconsistent;    /* a patch has failed and was not undone: no batch may begin */
    struct {
        uint64_t space;          /* the lowest meta.space since a sort was last due */
        uint64_t declined;       /* the oldest pinned commit when a sort last did nothing */
        uint64_t list_pages_max; /* a lower limit for tests, or 0 */
    } sorting;                   /* see fs/store/maintenance/free_pages.h */
    struct journal *journal;
    struct fs_event_sink *events; /* NULL: no change events are produced */
    struct session_table *sessions;
    struct claims *claims;
    struct tree_snapshots *snapshots;
    _Atomic uint64_t claimed_through; /* no snapshot above this slot has a term that goes on */
    struct membership membership; /* as of the last applied command */
    bool membership_changed;      /* `membership` is not `published` yet */
    struct inode_cache *inodes;
    struct chunk_scratch *scratch;
    struct locks_scratch *locks;
    struct damage *damage;     /* any thread */
    struct prefetch *prefetch; /* any thread */
    struct chunk_cache *cache; /* of a light member, otherwise NULL; any thread */
    struct cache_writes *cache_writes; /* NULL without `cache` */

    _Atomic uint64_t applied, time_ns, checkpointed; /* committed; any thread */

    MDB_txn *pinned; /* keeps the pages of the last durable checkpoint; see fs/store/checkpoint.h */
    MDB_txn *pinned_in_doubt;   /* likewise, of a checkpoint that failed: a restart may find it */
    _Atomic bool checkpointing; /* between begin and finish; for ever after a failure */
    _Atomic bool hurry;         /* the one under way is waited for */
    _Atomic bool importing;
    _Atomic bool is_refused; /* nothing is read; see fs/store/maintenance/placeholder.h */
    bool is_placeholder;
    char spared[32]; /* a damaged environment, which environment_remove_others() leaves */
    _Atomic uint64_t pages;           /* of the file */
    _Atomic uint64_t pages_free;      /* that held nothing at the last checkpoint */
    _Atomic uint64_t overhead;        /* see fs/store/overhead.h */
    _Atomic uint64_t pages_held_back; /* freed since the latest checkpoint began */

    _Atomic uint64_t membership_version; /* of `published` */
    _Atomic uint64_t swap_wanted_ns;     /* since when a writer waits for `swap`, or 0 */
    pthread_rwlock_t swap;               /* held, not alone, by each read */
    pthread_mutex_t lock;                /* of what follows */
    struct membership published;         /* changed by the store thread alone */
    struct frozen *frozen; /* NULL, or what readers see; changed with `swap` held alone too */
    struct store_reader *readers;        /* all there are */
};

/* See fs/store/reader.h. */
struct store_reader {
    struct store *s;
    MDB_txn *txn; /* reset between end and begin; NULL: to be made */
    bool is_open;
    struct frozen *frozen;            /* NULL, or where `txn` is borrowed from */
    MDB_txn *own;                     /* the reader's own transaction meanwhile */
    struct store_reader *prev, *next; /* of s->readers */
    /* LMDB's ID of the snapshot, or 0 in a view; the slot of that snapshot, or 0 if not read yet. */
    uint64_t commit, slot;
};

/* The one border where LMDB's codes become -errno. MDB_NOTFOUND is -ENOENT. */
int store_errno(int code);
/* The numbers of the state in a snapshot, or as the batch found them. 0, -EBADMSG, -errno. */
int store_meta_read(const struct store *s, MDB_txn *txn, struct meta *meta);
/* Commits the open batch with current range sums, but announces nothing. 0 or -errno. */
int store_commit_hidden(struct store *s);
/* Commits the open batch, which has changed no record. 0 or -errno. */
int store_commit_unchanged(struct store *s);
/* Between batches: makes the range sums of the last commit current. 0 or -errno. */
int store_write_sums(struct store *s);
/* A store with nothing in it and no environment; NULL: no memory. */
struct store *store_new(const char *state_dir);
/* Learn how many pages the file has, and its overhead. */
void store_count_pages(struct store *s);
/* Learn how many of them the last commit freed. */
void store_count_freed(struct store *s);
/* Learn how many of them are free in a snapshot. */
void store_count_free(struct store *s, MDB_txn *txn);

#endif
