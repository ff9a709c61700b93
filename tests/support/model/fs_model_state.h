/* tests/support/model/fs_model_state.h: the model from the inside, for the files fs_model*.c. */
#ifndef SUPPORT_FS_MODEL_STATE_H
#define SUPPORT_FS_MODEL_STATE_H

#include "base/assert.h"
#include "consensus/state/fences.h"
#include "fs/store/chunk.h"
#include "tests/support/fs_history.h"
#include "tests/support/model/fs_model.h"

enum {
    MODEL_NODES_MAX = 4096,
    MODEL_ENTRIES_MAX = 64,
    MODEL_XATTRS_MAX = 8,
    MODEL_HOSTS = 3,
    MODEL_SERVICES = 3, /* including SERVICE_ANY */
    MODEL_LOCKS_MAX = 256,
    MODEL_CHUNKS_MAX = 2 * MIB / CHUNK_SIZE,
};
static_assert(MODEL_CHUNKS_MAX * CHUNK_SIZE >= HISTORY_FILE_SIZE_MAX, "every file fits");

struct model_entry {
    char name[FILE_NAME_MAX + 1];
    uint64_t ino; /* 0: free */
};

struct model_xattr {
    char name[FILE_NAME_MAX + 1]; /* empty: free */
    uint8_t *value;
    size_t size;
};

/* The data of a chunk that has been copied. */
struct model_shared {
    size_t size;
    uint64_t references;
    bool is_counted; /* by model_space() */
};

struct model_node {
    struct fs_attr attr; /* ino 0: free */
    uint64_t up; /* a directory's parent; the one directory that has all names of a file, or 0 */
    uint64_t claimer;   /* the host that has claimed it, or 0 */
    bool has_own_claim; /* a file that is not claimed through its directory */
    struct model_entry entries[MODEL_ENTRIES_MAX];
    struct model_xattr xattrs[MODEL_XATTRS_MAX];
    uint8_t *data; /* MODEL_CHUNKS_MAX chunks, or NULL */
    size_t stored[MODEL_CHUNKS_MAX];
    size_t preallocated[MODEL_CHUNKS_MAX]; /* the first bytes of each chunk, stored or not */
    struct model_shared *shared[MODEL_CHUNKS_MAX]; /* NULL: the chunk is not a reference */
    uint64_t holders; /* of an orphan: a bit for each node id */
};

enum model_lock_state { MODEL_UNUSED, MODEL_HELD, MODEL_SILENT, MODEL_REVOKED, MODEL_RELEASED };

struct model_lock {
    enum model_lock_state state;
    uint64_t ino, node, handle;
    uint16_t service;
    bool is_exclusive;
    bool fences_service; /* false with the scope `file`, and after the end of its fence */
    bool is_ended;       /* it was lost with its mount */
    bool bars_host;
    bool passes_bars; /* it was granted under a bar */
};

struct model_host {
    uint64_t epoch;
    uint64_t leaves_ns; /* a removed member has left from this time on; 0: it is not removed */
    bool is_service_fenced[MODEL_SERVICES];
    bool is_fenced, needs_mount;
};

struct model {
    struct model_node *nodes[MODEL_NODES_MAX];
    size_t node_count; /* the later entries of `nodes` have never been used */
    struct model_lock *locks;
    size_t lock_count; /* the later entries of `locks` have never been used */
    struct model_host hosts[MODEL_HOSTS + 1];
    uint64_t open_sessions;
    uint64_t absent_since_ino[MODEL_HOSTS + 1]; /* see model_begin_absence() */
    uint64_t capacity;
    uint64_t now;
    uint64_t caller;
    uint64_t ino_made, inos[MODEL_NODES_MAX], ino_count; /* that were ever used */
    uint32_t level;
    const struct fs_command *c;
    struct fs_outcome out;
};

struct model_node *model_find(const struct model *m, uint64_t ino);
struct model_node *model_find_in(const struct model *m, uint64_t dir, const char *name,
                                 size_t size);
/* The session of @node ends, and no longer holds its orphans. */
void model_release_orphans(struct model *m, uint64_t node);
/* The session of @node expires. */
void model_leave_orphans(struct model *m, uint64_t node);

/* ---- fs_model_claims.c ---- */

/* The current command has changed @n. */
void model_rejoin_directory(struct model_node *n);

/* ---- fs_model_locks.c ---- */

/* The three clauses of a `for` statement. */
#define ALL_LOCKS(l, m)                                                                            \
    struct model_lock *(l) = (m)->locks;                                                           \
    (l) < (m)->locks + (m)->lock_count;                                                            \
    (l)++

bool model_lock_is_spent(const struct model_lock *l);
/* Returns the error of the current command. */
int model_apply_lock_or_fence(struct model *m);

#endif
