#include "fs/fuse/tables/inode_refs.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/scoped_lock.h"

/* uthash would exit() where memory ends; this way it leaves the entry out, with a NULL hh.tbl. */
#define HASH_NONFATAL_OOM              1
#define HASH_FUNCTION(key, size, hash) ((hash) = (unsigned)(mix(*(const uint64_t *)(key)) >> 32))
#include <uthash.h>
#include <utlist.h>

#define INDEX_COUNT (1 << 14) /* values between the inode number and NODE_TWIN */
#define SHARD_COUNT INODE_REFS_SHARDS

/* Only for an inode that is an orphan, or is held and has more state than its count. */
struct inode_ref {
    UT_hash_handle hh;
    struct inode_ref *prev, *next; /* among the released */
    uint64_t ino;
    uint64_t aliases;  /* bit i: the kernel holds the alias with index i */
    uint64_t released; /* gather number at which the orphan was last seen not held */
    struct inode_moves moves;
    uint16_t index; /* of the real node ID; nonzero if the directory was renumbered */
    bool orphan;
};

struct shard {
    pthread_mutex_t lock;
    struct inode_counts counts; /* the kernel's; none is 0 */
    struct inode_ref *table;
    struct inode_ref *released; /* orphans with count 0, longest ago first */
    uint64_t marked[2];         /* see inode_refs_mark(); the newer one first */
} __attribute__((aligned(64)));

struct inode_refs {
    struct shard shards[SHARD_COUNT];
    _Atomic uint64_t gathers;
    _Atomic uint64_t mount;      /* whose counts these are; the end of a mount advances it too */
    _Atomic bool is_uncounted;   /* the kernel holds inodes that are not in the table */
    struct takeover_mount *kept; /* of the current mount, or NULL */
    struct inode_refs_shared *shared; /* or NULL */
    bool has_inherited;
};

static uint64_t mix(uint64_t ino)
{
    return ino * UINT64_C(0x9e3779b97f4a7c15); /* Fibonacci hashing: numbers come in a row */
}

static struct shard *shard_of(struct inode_refs *refs, uint64_t ino)
{
    return &refs->shards[mix(ino) >> 58];
}
static_assert(SHARD_COUNT == UINT64_C(1) << (64 - 58), "shard_of uses the top bits");

struct inode_refs *inode_refs_new(void)
{
    struct inode_refs *refs = aligned_alloc(_Alignof(struct inode_refs), sizeof(*refs));
    if (!refs)
        return NULL;
    *refs = (struct inode_refs){0};
    for (size_t i = 0; i < SHARD_COUNT; i++)
        pthread_mutex_init(&refs->shards[i].lock, NULL);
    return refs;
}

static void remove_ref(struct shard *s, struct inode_ref *ref)
{
    HASH_DEL(s->table, ref);
    free(ref);
}

void inode_refs_free(struct inode_refs *refs)
{
    for (size_t i = 0; i < SHARD_COUNT; i++) {
        struct shard *s = &refs->shards[i];
        while (s->table)
            remove_ref(s, s->table);
        inode_counts_deinit(&s->counts);
        pthread_mutex_destroy(&s->lock);
    }
    free(refs);
}

static void set_complete(struct inode_refs *refs, bool is_complete)
{
    if (refs->shared)
        atomic_store(&refs->shared->is_complete, is_complete);
}

void inode_refs_share(struct inode_refs *refs, struct inode_refs_shared *shared, bool inherits)
{
    refs->shared = shared;
    refs->has_inherited = inherits && shared->is_complete;
    for (size_t i = 0; i < SHARD_COUNT; i++)
        refs->has_inherited &= shared->shards[i].bits != 0;
    set_complete(refs, refs->has_inherited);
    for (size_t i = 0; i < SHARD_COUNT; i++) {
        struct inode_counts *counts = &refs->shards[i].counts;
        bool has_table = inode_counts_share(counts, &shared->shards[i], refs->has_inherited);
        ASSERT(has_table == refs->has_inherited);
    }
}

static bool is_held(const struct shard *s, uint64_t ino)
{
    return inode_counts_find(&s->counts, ino) != NULL;
}

static struct inode_ref *find(struct shard *s, uint64_t ino)
{
    struct inode_ref *ref;
    HASH_FIND(hh, s->table, &ino, sizeof(ino), ref);
    return ref;
}

static struct inode_ref *find_or_add(struct shard *s, uint64_t ino)
{
    struct inode_ref *ref = find(s, ino);
    if (ref)
        return ref;
    ref = calloc(1, sizeof(*ref));
    if (!ref)
        return NULL;
    ref->ino = ino;
    HASH_ADD(hh, s->table, ino, sizeof(ref->ino), ref);
    if (ref->hh.tbl)
        return ref;
    free(ref);
    return NULL;
}

/* NULL: the kernel does not hold @ino, or there is no memory. */
static struct inode_ref *find_held(struct shard *s, uint64_t ino)
{
    return is_held(s, ino) ? find_or_add(s, ino) : NULL;
}

static void release(struct inode_refs *refs, struct shard *s, struct inode_ref *ref)
{
    ref->released = atomic_load(&refs->gathers);
    DL_APPEND(s->released, ref);
}

/* The node ID that the directory @ino got when it was renumbered is no longer in use. */
static void forget_moves(struct takeover_mount *kept, uint64_t ino,
                         const struct takeover_node *except)
{
    for (size_t i = 0; i < KEPT_NODES_MAX; i++) {
        if (kept->nodes[i].ino == ino && &kept->nodes[i] != except)
            kept->nodes[i].ino = 0;
    }
}

/* The count is 0 from now on; may free @ref. */
static void reset_ref(struct inode_refs *refs, struct shard *s, struct inode_ref *ref)
{
    if (ref->index && refs->kept)
        forget_moves(refs->kept, ref->ino, NULL);
    ref->index = 0;
    ref->aliases = 0;
    ref->moves = (struct inode_moves){0};
    if (ref->orphan)
        release(refs, s, ref);
    else
        remove_ref(s, ref);
}

static void let_go(struct inode_refs *refs, struct shard *s, struct inode_count *held)
{
    struct inode_ref *ref = find(s, held->ino);
    inode_counts_remove(&s->counts, held);
    if (ref)
        reset_ref(refs, s, ref);
}

static void let_go_of_shard(struct inode_refs *refs, struct shard *s, uint64_t mount)
{
    struct inode_ref *ref, *after;
    LOCK_UNTIL_RETURN(s);
    if (refs->mount != mount) /* the next mount has begun, and the counts may be its own */
        return;
    HASH_ITER(hh, s->table, ref, after)
    {
        if (is_held(s, ref->ino))
            reset_ref(refs, s, ref);
    }
    inode_counts_clear(&s->counts);
}

/* Set `mount` to @mount first: a late call for the former mount checks it under a shard's lock. */
static void let_go_of_all(struct inode_refs *refs, uint64_t mount)
{
    for (size_t i = 0; i < SHARD_COUNT; i++)
        let_go_of_shard(refs, &refs->shards[i], mount);
}

uint64_t inode_refs_begin(struct inode_refs *refs, struct takeover_mount *kept)
{
    uint64_t mount = atomic_fetch_add(&refs->mount, 1) + 1;
    let_go_of_all(refs, mount);
    inode_refs_counted(refs);
    refs->kept = kept;
    for (size_t i = 0; kept && i < KEPT_NODES_MAX; i++)
        kept->nodes[i].ino = 0;
    return mount;
}

void inode_refs_end(struct inode_refs *refs, uint64_t mount)
{
    if (!atomic_compare_exchange_strong(&refs->mount, &mount, mount + 1))
        return;
    set_complete(refs, false);
    let_go_of_all(refs, mount + 1);
}

/* NULL: no memory. */
static struct inode_count *count_one(struct shard *s, uint64_t ino)
{
    struct inode_count *held = inode_counts_add(&s->counts, ino);
    struct inode_ref *ref = held && held->count++ == 0 ? find(s, ino) : NULL;
    if (ref && ref->orphan)
        DL_DELETE(s->released, ref);
    return held;
}

int inode_refs_get(struct inode_refs *refs, uint64_t mount, uint64_t ino)
{
    struct shard *s = shard_of(refs, ino);
    LOCK_UNTIL_RETURN(s);
    for (size_t i = 0; i < ARRAY_COUNT(s->marked); i++)
        if (s->marked[i] == ino)
            s->marked[i] = 0;
    return refs->mount != mount || count_one(s, ino) ? 0 : -ENOMEM;
}

void inode_refs_mark(struct inode_refs *refs, uint64_t ino)
{
    struct shard *s = shard_of(refs, ino);
    LOCK_UNTIL_RETURN(s);
    s->marked[1] = s->marked[0];
    s->marked[0] = ino;
}

bool inode_refs_is_marked(struct inode_refs *refs, uint64_t ino)
{
    struct shard *s = shard_of(refs, ino);
    LOCK_UNTIL_RETURN(s);
    return s->marked[0] == ino || s->marked[1] == ino;
}

/* The bit of @node in `aliases`; 0 if it is no alias of a directory. */
static uint64_t alias_bit(uint64_t node)
{
    uint64_t index = (node >> NODE_INO_BITS) % INDEX_COUNT;
    return (node & NODE_TWIN) && index > 0 && index <= INODE_ALIASES_MAX ? UINT64_C(1) << index : 0;
}

bool inode_refs_put(struct inode_refs *refs, uint64_t mount, uint64_t node, uint64_t count)
{
    uint64_t ino = NODE_INO(node);
    struct shard *s = shard_of(refs, ino);
    LOCK_UNTIL_RETURN(s);
    struct inode_count *held = inode_counts_find(&s->counts, ino);
    /* The root is held without a lookup, and may be forgotten so. */
    if (refs->mount != mount || !held || count == 0)
        return false;
    if (held->is_supposed && count >= held->count) /* it may be held under another node ID */
        count = held->count - 1;
    if (count >= held->count) {
        let_go(refs, s, held);
        return false;
    }
    struct inode_ref *ref = find_or_add(s, ino);
    if (ref) {
        ref->aliases &= ~alias_bit(node);
        ref->moves.forgets += !(node & NODE_TWIN);
    }
    held->count = (held->count - count) & INT64_MAX;
    return held->is_supposed && held->count == 1;
}

/* A copy of the entry of @ino; all zeros if there is none. */
static struct inode_ref copy_of(struct inode_refs *refs, uint64_t ino)
{
    struct shard *s = shard_of(refs, ino);
    LOCK_UNTIL_RETURN(s);
    const struct inode_ref *ref = find(s, ino);
    return ref ? *ref : (struct inode_ref){0};
}

bool inode_refs_holds(struct inode_refs *refs, uint64_t ino)
{
    struct shard *s = shard_of(refs, ino);
    LOCK_UNTIL_RETURN(s);
    return atomic_load(&refs->is_uncounted) || is_held(s, ino);
}

/* A former daemon may have answered lookups of it. False: no memory. */
static bool suppose(struct shard *s, uint64_t ino)
{
    struct inode_count *held = inode_counts_find(&s->counts, ino);
    if (!held || !held->is_supposed)
        held = count_one(s, ino);
    if (held)
        held->is_supposed = true;
    return held != NULL;
}

/* ---- moves and node IDs ---- */

void inode_refs_moved(struct inode_refs *refs, uint64_t ino, uint64_t parent)
{
    struct shard *s = shard_of(refs, ino);
    LOCK_UNTIL_RETURN(s);
    if (atomic_load(&refs->is_uncounted))
        (void)suppose(s, ino);
    struct inode_ref *ref = find_held(s, ino);
    if (ref) {
        if (ref->moves.first_parent == 0)
            ref->moves.first_parent = parent;
        ref->moves.count++;
    }
}

void inode_refs_placed(struct inode_refs *refs, uint64_t ino, uint32_t count)
{
    struct shard *s = shard_of(refs, ino);
    LOCK_UNTIL_RETURN(s);
    struct inode_ref *ref = find(s, ino);
    if (ref && ref->moves.count == count)
        ref->moves.first_parent = 0;
}

struct inode_moves inode_refs_moves(struct inode_refs *refs, uint64_t ino)
{
    struct inode_ref ref = copy_of(refs, ino);
    ref.moves.has_alias = ref.aliases != 0;
    return ref.moves;
}

void inode_refs_renumber(struct inode_refs *refs, uint64_t ino)
{
    struct shard *s = shard_of(refs, ino);
    LOCK_UNTIL_RETURN(s);
    struct inode_ref *ref = find_held(s, ino);
    if (!ref)
        return;
    ref->index = (uint16_t)(ref->index % (INDEX_COUNT - 1) + 1);
    ref->moves.first_parent = 0; /* the new kernel inode has no dentry to move */
    if (!refs->kept)
        return;
    struct takeover_node *node = &refs->kept->nodes[refs->kept->node_next++ % KEPT_NODES_MAX];
    node->ino = 0;
    node->moves = ref->index;
    node->ino = ino;
    forget_moves(refs->kept, ino, node); /* last, so that a crash cannot restart the numbers */
}

uint64_t inode_refs_node(struct inode_refs *refs, uint64_t ino)
{
    return ino | (uint64_t)copy_of(refs, ino).index << NODE_INO_BITS;
}

bool inode_refs_has_alias(struct inode_refs *refs, uint64_t ino)
{
    struct inode_ref ref = copy_of(refs, ino);
    return ref.aliases || ref.index;
}

size_t inode_refs_nodes(struct inode_refs *refs, uint64_t ino, uint64_t nodes[INODE_NODES_MAX])
{
    struct inode_ref ref = copy_of(refs, ino);
    size_t count = 0;
    if (ref.index)
        nodes[count++] = ino | (uint64_t)ref.index << NODE_INO_BITS;
    nodes[count++] = ino;
    for (uint64_t left = ref.aliases; left; left &= left - 1)
        nodes[count++] = ino | NODE_TWIN | (uint64_t)__builtin_ctzll(left) << NODE_INO_BITS;
    return count;
}

uint64_t inode_refs_new_alias(struct inode_refs *refs, uint64_t ino)
{
    struct shard *s = shard_of(refs, ino);
    uint64_t index = 1;
    LOCK_UNTIL_RETURN(s);
    struct inode_ref *ref = find_held(s, ino);
    while (ref && index < INODE_ALIASES_MAX && (ref->aliases >> index & 1))
        index++;
    if (ref)
        ref->aliases |= UINT64_C(1) << index;
    return ino | NODE_TWIN | index << NODE_INO_BITS;
}

void inode_refs_saw_alias(struct inode_refs *refs, uint64_t node)
{
    struct shard *s = shard_of(refs, NODE_INO(node));
    LOCK_UNTIL_RETURN(s);
    struct inode_ref *ref = find(s, NODE_INO(node));
    if (alias_bit(node) && !(ref && (ref->aliases & alias_bit(node))))
        ref = suppose(s, NODE_INO(node)) ? find_held(s, NODE_INO(node)) : NULL;
    if (ref)
        ref->aliases |= alias_bit(node);
}

/* ---- what a former daemon gave to the kernel ---- */

int inode_refs_suppose(struct inode_refs *refs, uint64_t ino)
{
    struct shard *s = shard_of(refs, ino);
    LOCK_UNTIL_RETURN(s);
    return suppose(s, ino) ? 0 : -ENOMEM;
}

void inode_refs_deny(struct inode_refs *refs, uint64_t ino)
{
    struct shard *s = shard_of(refs, ino);
    LOCK_UNTIL_RETURN(s);
    struct inode_count *held = inode_counts_find(&s->counts, ino);
    if (held && held->is_supposed) {
        held->is_supposed = false;
        if (held->count > 1)
            held->count--;
        else
            let_go(refs, s, held);
    }
}

bool inode_refs_is_supposed(struct inode_refs *refs, uint64_t ino)
{
    struct shard *s = shard_of(refs, ino);
    LOCK_UNTIL_RETURN(s);
    const struct inode_count *held = inode_counts_find(&s->counts, ino);
    return held && held->is_supposed;
}

bool inode_refs_has_inherited(const struct inode_refs *refs)
{
    return refs->has_inherited;
}

uint64_t inode_refs_resume(struct inode_refs *refs, struct takeover_mount *kept)
{
    uint64_t mount = atomic_fetch_add(&refs->mount, 1) + 1;
    if (!refs->has_inherited)
        let_go_of_all(refs, mount);
    refs->kept = kept;
    atomic_store(&refs->is_uncounted, true);
    for (size_t i = 0; i < KEPT_NODES_MAX; i++) {
        uint64_t ino = kept->nodes[i].ino;
        struct shard *s = shard_of(refs, ino);
        pthread_mutex_lock(&s->lock);
        struct inode_ref *ref = ino && suppose(s, ino) ? find_held(s, ino) : NULL;
        if (ref)
            ref->index = (uint16_t)(kept->nodes[i].moves % INDEX_COUNT);
        pthread_mutex_unlock(&s->lock);
    }
    return mount;
}

void inode_refs_counted(struct inode_refs *refs)
{
    set_complete(refs, true);
    atomic_store(&refs->is_uncounted, false);
}

int inode_refs_orphaned(struct inode_refs *refs, uint64_t ino)
{
    struct shard *s = shard_of(refs, ino);
    LOCK_UNTIL_RETURN(s);
    struct inode_ref *ref = find_or_add(s, ino);
    if (ref && !ref->orphan) {
        ref->orphan = true;
        if (!is_held(s, ino))
            release(refs, s, ref);
    }
    return ref ? 0 : -ENOMEM;
}

void inode_refs_adopted(struct inode_refs *refs, uint64_t ino)
{
    struct shard *s = shard_of(refs, ino);
    LOCK_UNTIL_RETURN(s);
    struct inode_ref *ref = find(s, ino);
    if (ref && ref->orphan && !is_held(s, ino)) {
        DL_DELETE(s->released, ref);
        remove_ref(s, ref);
    } else if (ref) {
        ref->orphan = false;
    }
}

static size_t gather_shard(struct shard *s, uint64_t gather, uint64_t *inos, size_t room)
{
    size_t count = 0;
    LOCK_UNTIL_RETURN(s);
    while (count < room && s->released && s->released->released < gather) {
        struct inode_ref *ref = s->released;
        inos[count++] = ref->ino;
        DL_DELETE(s->released, ref);
        remove_ref(s, ref);
    }
    return count;
}

size_t inode_refs_gather(struct inode_refs *refs, uint64_t *inos, size_t room)
{
    if (atomic_load(&refs->is_uncounted))
        return 0;
    uint64_t gather = atomic_fetch_add(&refs->gathers, 1);
    size_t count = 0;
    for (size_t i = 0; i < SHARD_COUNT && count < room; i++)
        count += gather_shard(&refs->shards[i], gather, inos + count, room - count);
    return count;
}

/* Append what one shard holds. */
static int list_shard(struct shard *s, bool only_supposed, uint64_t **inos, size_t *count)
{
    LOCK_UNTIL_RETURN(s);
    if (s->counts.used == 0)
        return 0;
    uint64_t *list = reallocarray(*inos, *count + s->counts.used, sizeof *list);
    if (!list)
        return -ENOMEM;
    *inos = list;
    *count += inode_counts_list(&s->counts, only_supposed, list + *count);
    return 0;
}

int inode_refs_list_supposed(struct inode_refs *refs, size_t shard, uint64_t **inos, size_t *count)
{
    *inos = NULL;
    *count = 0;
    return list_shard(&refs->shards[shard], true, inos, count);
}

int inode_refs_list(struct inode_refs *refs, uint64_t **inos, size_t *count)
{
    *inos = NULL;
    *count = 0;
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < SHARD_COUNT; i++)
        rc = list_shard(&refs->shards[i], false, inos, count);
    if (rc < 0)
        free(*inos);
    return rc;
}

uint64_t inode_refs_count(struct inode_refs *refs)
{
    uint64_t count = 0;
    for (struct shard *s = refs->shards; s < refs->shards + SHARD_COUNT; s++) {
        pthread_mutex_lock(&s->lock);
        count += s->counts.used;
        pthread_mutex_unlock(&s->lock);
    }
    return count;
}
