#include "node/watch/watch_reader.h"

#include <errno.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/tally.h"

enum {
    BATCH_EVENTS = 16384,
    CACHE_MAX = 131072, /* inodes and names; a larger cache is emptied before the next batch */
    PAUSE_MS_MAX = 1000,
};

struct watch_reader {
    struct watch_log *log;
    struct store *store;
    struct watch_reader_callbacks callbacks;
    struct watch_names *names;
    struct fs_position position;

    /* the current batch */
    struct fs_position last;
    uint32_t count;
    int rc;
    struct watch_block block;
};

struct watch_reader *watch_reader_new(struct watch_log *log, struct store *store,
                                      struct fs_position position,
                                      const struct watch_reader_callbacks *callbacks)
{
    struct watch_reader *r = tally_calloc(TALLY_WATCHERS, 1, sizeof *r);
    if (!r)
        return NULL;
    r->log = log;
    r->store = store;
    r->callbacks = *callbacks;
    r->position = position;
    r->names = watch_names_new(log, store, callbacks->is_cancelled);
    if (!r->names) {
        tally_free(TALLY_WATCHERS, r);
        return NULL;
    }
    return r;
}

void watch_reader_free(struct watch_reader *r)
{
    if (r)
        watch_names_free(r->names);
    tally_free(TALLY_WATCHERS, r);
}

struct fs_position watch_reader_position(const struct watch_reader *r)
{
    return r->position;
}

const struct watch_name *watch_reader_names(const struct watch_reader *r, uint64_t ino)
{
    return watch_names_of(r->names, ino);
}

static bool request(void *context, const struct fs_event *e)
{
    struct watch_reader *r = context;
    r->rc = watch_names_request(r->names, e);
    if (++r->count == BATCH_EVENTS)
        r->last = e->position;
    return r->rc == 0 && r->count < BATCH_EVENTS;
}

static bool deliver(void *context, const struct fs_event *e)
{
    struct watch_reader *r = context;
    struct fs_event named = *e;
    const struct watch_name *first =
        fs_event_changes_names(e) ? NULL : watch_names_of(r->names, e->ino);
    if (first)
        named.name = first->name;
    bool continues = r->callbacks.on_event(r->callbacks.context, &named);
    if (!continues)
        r->last = e->position;
    r->rc = watch_names_advance(r->names, e);
    return continues && r->rc == 0;
}

static int read_batch(struct watch_reader *r, bool (*each)(void *, const struct fs_event *))
{
    r->rc = 0;
    int rc = watch_log_read(r->log, (struct watch_range){r->position, r->last}, &r->block, each, r);
    return rc ? rc : r->rc;
}

/* The history is written before the commit, so the store limits what may be delivered. */
static struct fs_position committed(const struct watch_reader *r)
{
    return fs_position_after_slot(store_applied(r->store));
}

int watch_reader_poll(struct watch_reader *r)
{
    r->last = committed(r);
    r->count = 0;
    if (!fs_position_is_before(r->position, r->last))
        return 0;
    watch_names_prune(r->names);
    if (watch_names_count(r->names) > CACHE_MAX)
        watch_names_clear(r->names);

    uint64_t start_ns = clock_now_ns();
    int rc = read_batch(r, request);
    if (rc == 0)
        rc = watch_names_resolve(r->names, r->position, &r->block);
    uint64_t resolve_ms = (clock_now_ns() - start_ns) / NS_PER_MS;
    if (rc == 0)
        rc = read_batch(r, deliver);
    if (rc == 0) {
        r->position = r->last;
    } else {
        watch_names_clear(r->names);
        if (rc != -ECANCELED) {
            r->position = committed(r);
            r->callbacks.on_reset(r->callbacks.context, r->position);
        }
    }
    return resolve_ms < PAUSE_MS_MAX ? (int)resolve_ms : PAUSE_MS_MAX;
}

bool watch_reader_has_backlog(const struct watch_reader *r)
{
    return r->count == BATCH_EVENTS;
}
