#include "node/watch/watch_names.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/lock_order.h"
#include "base/queue.h"
#include "base/tally.h"
#include "fs/store/read/name_query.h"

enum {
    BUCKET_BITS = 14,
    PRUNE_GROWTH_MIN = 1024,
    READS_PER_TRANSACTION = 4096, /* a few milliseconds; an open transaction makes the store grow */
};

enum state {
    REQUESTED,
    SEARCHING, /* the scan has yet to find all its names */
    SCANNED,
    RESOLVED,
};

struct name {
    struct watch_name public;
    bool is_decided, existed; /* while the inode is being resolved */
    char text[];
};

struct entry {
    struct entry *next; /* in the bucket */
    uint64_t ino;
    enum state state;
    uint64_t directory; /* to scan; 0: all */
    struct watch_name *names;
};

struct watch_names {
    struct watch_log *log;
    struct store *store;
    const atomic_bool *is_cancelled;
    size_t count, count_after_pruning;
    struct entry **open; /* the entries that are not RESOLVED */
    size_t open_count, open_room;
    uint64_t slot_read; /* of the latest read transaction */
    struct entry *buckets[1 << BUCKET_BITS];
};

/* All watchers together use one read transaction at a time, and leave the others to the mount. */
static pthread_mutex_t reading = PTHREAD_MUTEX_INITIALIZER;

/* ---- the table ---- */

static size_t bucket_of(uint64_t ino)
{
    return (size_t)(ino * UINT64_C(0x9e3779b97f4a7c15) >> (64 - BUCKET_BITS));
}

static struct entry *find(const struct watch_names *n, uint64_t ino)
{
    struct entry *e = n->buckets[bucket_of(ino)];
    while (e && e->ino != ino)
        e = e->next;
    return e;
}

/* Adds @ino in @state, unless the cache has it. */
static int add(struct watch_names *n, uint64_t ino, enum state state)
{
    if (find(n, ino))
        return 0;
    if (n->open_count == n->open_room) {
        size_t room = n->open_room ? 2 * n->open_room : 64;
        struct entry **open =
            tally_reallocarray(TALLY_WATCHERS, n->open, room, sizeof(struct entry *));
        if (!open)
            return -ENOMEM;
        n->open = open;
        n->open_room = room;
    }
    struct entry *e = tally_calloc(TALLY_WATCHERS, 1, sizeof *e);
    struct entry **bucket = &n->buckets[bucket_of(ino)];
    if (!e)
        return -ENOMEM;
    *e = (struct entry){.next = *bucket, .ino = ino, .state = state};
    *bucket = e;
    n->count++;
    if (state != RESOLVED)
        n->open[n->open_count++] = e;
    return 0;
}

/* Returns the link to @name in the list of @e, or the link at the end of that list. */
static struct watch_name **link_to(struct entry *e, const struct fs_event_name *name)
{
    struct watch_name **link = &e->names;
    while (*link && !((*link)->name.parent == name->parent && (*link)->name.size == name->size &&
                      memcmp((*link)->name.text, name->text, name->size) == 0))
        link = &(*link)->next;
    return link;
}

/* Finds or adds @name. Returns NULL without memory. */
static struct name *put_name(struct watch_names *n, struct entry *e,
                             const struct fs_event_name *name)
{
    struct watch_name **link = link_to(e, name);
    if (*link)
        return container_of(*link, struct name, public);
    struct name *added = tally_calloc(TALLY_WATCHERS, 1, sizeof *added + name->size);
    if (!added)
        return NULL;
    *added = (struct name){.public.name = {name->parent, added->text, name->size}, .existed = true};
    memcpy(added->text, name->text, name->size);
    *link = &added->public;
    n->count++;
    return added;
}

static void drop_name(struct watch_names *n, struct watch_name **link)
{
    struct name *dropped = container_of(*link, struct name, public);
    *link = dropped->public.next;
    tally_free(TALLY_WATCHERS, dropped);
    n->count--;
}

struct watch_names *watch_names_new(struct watch_log *log, struct store *store,
                                    const atomic_bool *is_cancelled)
{
    struct watch_names *n = tally_calloc(TALLY_WATCHERS, 1, sizeof *n);
    if (n) {
        n->log = log;
        n->store = store;
        n->is_cancelled = is_cancelled;
    }
    return n;
}

void watch_names_clear(struct watch_names *n)
{
    for (size_t i = 0; i < ARRAY_COUNT(n->buckets); i++) {
        while (n->buckets[i]) {
            struct entry *e = n->buckets[i];
            n->buckets[i] = e->next;
            while (e->names)
                drop_name(n, &e->names);
            tally_free(TALLY_WATCHERS, e);
        }
    }
    n->count = n->count_after_pruning = n->open_count = 0;
}

void watch_names_prune(struct watch_names *n)
{
    ASSERT(n->open_count == 0);
    if (n->count < 2 * n->count_after_pruning + PRUNE_GROWTH_MIN)
        return;
    for (size_t i = 0; i < ARRAY_COUNT(n->buckets); i++) {
        for (struct entry **link = &n->buckets[i]; *link;) {
            struct entry *e = *link;
            if (e->names || e->ino == FS_ROOT_INO) {
                link = &e->next;
                continue;
            }
            *link = e->next;
            tally_free(TALLY_WATCHERS, e);
            n->count--;
        }
    }
    n->count_after_pruning = n->count;
}

void watch_names_free(struct watch_names *n)
{
    if (!n)
        return;
    watch_names_clear(n);
    tally_free(TALLY_WATCHERS, n->open);
    tally_free(TALLY_WATCHERS, n);
}

size_t watch_names_count(const struct watch_names *n)
{
    return n->count;
}

const struct watch_name *watch_names_of(const struct watch_names *n, uint64_t ino)
{
    const struct entry *e = find(n, ino);
    return e ? e->names : NULL;
}

/* ---- the effect of an event ---- */

typedef int name_change(struct watch_names *n, struct entry *e, const struct fs_event_name *name,
                        bool is_added);

/* Calls @change for each name that @event adds to a cached inode or removes from it. */
static int each_change(struct watch_names *n, const struct fs_event *event, name_change *change)
{
    if (!fs_event_changes_names(event))
        return 0;
    struct entry *e = find(n, event->ino), *other = find(n, event->other_ino);
    int rc = 0;
    if (e)
        rc = change(n, e, &event->name,
                    event->kind == FS_EVENT_CREATE || event->kind == FS_EVENT_LINK);
    if (rc == 0 && e && fs_event_has_new_name(event))
        rc = change(n, e, &event->new_name, true);
    if (rc == 0 && other)
        rc = change(n, other, &event->new_name, false);
    if (rc == 0 && other && event->kind == FS_EVENT_EXCHANGE)
        rc = change(n, other, &event->name, true);
    return rc;
}

static int redo(struct watch_names *n, struct entry *e, const struct fs_event_name *name,
                bool is_added)
{
    if (is_added)
        return put_name(n, e, name) ? 0 : -ENOMEM;
    struct watch_name **link = link_to(e, name);
    if (*link)
        drop_name(n, link);
    return 0;
}

int watch_names_advance(struct watch_names *n, const struct fs_event *e)
{
    return each_change(n, e, redo);
}

int watch_names_request(struct watch_names *n, const struct fs_event *e)
{
    if (!fs_event_changes_names(e))
        return add(n, e->ino, REQUESTED);
    int rc = add(n, e->name.parent, REQUESTED);
    if (rc == 0 && fs_event_has_new_name(e))
        rc = add(n, e->new_name.parent, REQUESTED);
    if (rc == 0 && e->kind == FS_EVENT_CREATE) /* it had no names before */
        rc = add(n, e->ino, RESOLVED);
    return rc;
}

/* ---- step 1: the store ---- */

/* A sequence of reads, divided into short transactions. */
struct search {
    struct watch_names *names;
    struct store_reader *reader; /* NULL between two transactions */
    uint32_t reads_left;
    uint64_t directory; /* that is being scanned; 0: all */
    size_t missing;     /* inodes that this scan is searching for */
    int rc;
};

static void end_transaction(struct search *s)
{
    if (!s->reader)
        return;
    store_look_end(s->reader);
    s->reader = NULL;
    pthread_mutex_unlock(&reading);
}

/* Ensures that a transaction is open, and may be used for another read. */
static int prepare_read(struct search *s)
{
    struct watch_names *n = s->names;
    struct store_reader *reader;
    if (s->reader && s->reads_left > 0)
        return 0;
    end_transaction(s);
    if (n->is_cancelled && atomic_load(n->is_cancelled))
        return -ECANCELED;
    uint64_t applied = store_applied(n->store);
    lock_order_set(&reading, LOCK_WATCH_NAMES);
    pthread_mutex_lock(&reading);
    int rc = store_look(n->store, &reader);
    if (rc) {
        pthread_mutex_unlock(&reading);
        return rc;
    }
    s->reader = reader;
    s->reads_left = READS_PER_TRANSACTION;
    n->slot_read = store_read_slot(reader);
    return n->slot_read < applied ? -ESTALE : 0; /* the store is being replaced */
}

/* Finds the directory of each requested inode, and requests that directory too. */
static int locate(struct search *s)
{
    struct watch_names *n = s->names;
    for (size_t i = 0; i < n->open_count; i++) {
        struct entry *e = n->open[i];
        struct name_location location;
        int rc = prepare_read(s);
        if (rc == 0)
            rc = store_locate_names(s->reader, e->ino, &location);
        if (rc == 0 && location.directory)
            rc = add(n, location.directory, REQUESTED);
        if (rc)
            return rc;
        s->reads_left--;
        e->directory = location.directory;
        e->state = location.count > 0 ? SEARCHING : SCANNED;
    }
    return 0;
}

static bool on_scanned(void *context, uint64_t ino, const struct fs_event_name *name)
{
    struct search *s = context;
    struct entry *e = find(s->names, ino);
    struct name_location location = {.count = 0};
    if (e && e->state == SEARCHING && e->directory == s->directory)
        s->rc =
            put_name(s->names, e, name) ? store_locate_names(s->reader, ino, &location) : -ENOMEM;
    if (e && location.count == 1) { /* any other name has changed, so the history has it */
        e->state = SCANNED;
        s->missing--;
    }
    return --s->reads_left == 0 || s->missing == 0 || s->rc;
}

static int scan_directory(struct search *s)
{
    struct name_scan scan = {.directory = s->directory, .continues = s->directory == 0};
    int rc = 1;
    while (rc == 1 && s->missing > 0 && s->rc == 0) {
        rc = prepare_read(s);
        if (rc == 0)
            rc = store_scan_names(s->reader, &scan, on_scanned, s);
    }
    return rc < 0 ? rc : s->rc;
}

static int by_directory(const void *a, const void *b)
{
    uint64_t x = (*(struct entry *const *)a)->directory, y = (*(struct entry *const *)b)->directory;
    return (x > y) - (x < y);
}

/* Scans each directory once, for all its requested inodes. */
static int search_store(struct watch_names *n)
{
    struct search s = {.names = n};
    int rc = locate(&s);
    if (rc == 0)
        qsort(n->open, n->open_count, sizeof(struct entry *), by_directory);
    for (size_t i = 0; rc == 0 && i < n->open_count;) {
        s.directory = n->open[i]->directory;
        for (s.missing = 0; i < n->open_count && n->open[i]->directory == s.directory; i++)
            s.missing += n->open[i]->state == SEARCHING;
        rc = scan_directory(&s);
    }
    end_transaction(&s);
    return rc;
}

/* ---- step 2: the history ---- */

static int undo(struct watch_names *n, struct entry *e, const struct fs_event_name *name,
                bool is_added)
{
    if (e->state == RESOLVED)
        return 0;
    struct name *changed = put_name(n, e, name);
    if (!changed)
        return -ENOMEM;
    if (!changed->is_decided)
        changed->existed = !is_added;
    changed->is_decided = true;
    return 0;
}

static bool on_later_event(void *context, const struct fs_event *e)
{
    struct search *s = context;
    s->rc = each_change(s->names, e, undo);
    return s->rc == 0;
}

static int search_history(struct watch_names *n, struct fs_position position,
                          struct watch_block *scratch)
{
    struct search s = {.names = n};
    struct watch_range later = {position, fs_position_after_slot(n->slot_read)};
    int rc = watch_log_read(n->log, later, scratch, on_later_event, &s);
    return rc ? rc : s.rc;
}

/* Keeps the names that existed, and requests their directories, in which the inodes may no longer
 * be. These requests remain as the open entries. */
static int conclude(struct watch_names *n)
{
    size_t count = n->open_count;
    for (size_t i = 0; i < count; i++) {
        struct entry *e = n->open[i];
        e->state = RESOLVED;
        for (struct watch_name **link = &e->names; *link;) {
            if (!container_of(*link, struct name, public)->existed) {
                drop_name(n, link);
                continue;
            }
            int rc = add(n, (*link)->name.parent, REQUESTED);
            if (rc)
                return rc;
            link = &(*link)->next;
        }
    }
    n->open_count -= count;
    memmove(n->open, n->open + count, n->open_count * sizeof(struct entry *));
    return 0;
}

int watch_names_resolve(struct watch_names *n, struct fs_position position,
                        struct watch_block *scratch)
{
    int rc = 0;
    while (rc == 0 && n->open_count > 0) { /* each round climbs at least one directory */
        rc = search_store(n);
        if (rc == 0)
            rc = search_history(n, position, scratch);
        if (rc == 0)
            rc = conclude(n);
    }
    return rc;
}
