#include "node/transfer/compactions.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "fs/store/read/light_query.h"
#include "fs/store/records/damage.h"
#include "base/text/advice.h"
#include "node/transfer/compactor.h"

enum quiet { QUIET_NOT, QUIET_ASKED, QUIET_TOLD, QUIET_OVER };

struct compaction {
    struct admin_request *request;
    struct compactor *compactor;
    enum quiet quiet;
    uint64_t began_ns, asked_ns, quiet_ns;
};

/* ---- from the store thread ---- */

void compactions_on_applied(struct compactions *all, uint64_t slot, uint64_t time_ns,
                            struct command *command)
{
    pthread_mutex_lock(&all->lock);
    if (all->current)
        compactor_on_applied(all->current->compactor, slot, time_ns, command);
    pthread_mutex_unlock(&all->lock);
}

/* ---- loop ---- */

static void publish(struct compactions *all, struct compaction *c)
{
    pthread_mutex_lock(&all->lock);
    all->current = c;
    all->host->is_compacting = c != NULL;
    pthread_mutex_unlock(&all->lock);
}

/* The reason why no compaction can begin; NULL: one can. */
static const char *why_not(const struct compactions *all, char out[ADVICE_SIZE])
{
    const struct host *h = all->host;
    if (all->current)
        return "compact: another compaction is in progress; wait for it to finish";
    if (h->is_backed_up)
        return "compact: a backup is in progress; wait for it to finish";
    if (h->stop_phase != STOP_NOT)
        return "compact: the daemon is stopping; start it, then try again";
    if (!h->driver)
        return "compact: the cluster has not formed yet; start paxfsd on every host";
    if (h->is_quarantined || store_is_unsound(h->store))
        return advice_format(out,
                             "compact: this host's store is damaged; follow the advice of %s first",
                             COMMAND("status"));
    struct snapshot_receive_view snapshot;
    snapshot_receive_view(all->receive, &snapshot);
    if (snapshot.phase != SNAPSHOT_NONE || driver_view(h->driver)->needs_snapshot ||
        store_membership_version(h->store) == 0)
        return "compact: not needed, because this host is replacing its store with a copy "
               "that is already compact";
    return NULL;
}

/* The disk has room for the copy, which lies beside the store until it is whole. */
static bool has_room(const struct host *h, char *why, size_t size)
{
    uint64_t needed = store_file_size(h->store) - store_free_bytes(h->store) + STORE_IMPORT_ROOM;
    if (h->room.available + store_cache_used(h->store) >= needed)
        return true;
    snprintf(why, size,
             "compact: the disk of %s has %" PRIu64
             " MiB free, but the compaction temporarily needs %" PRIu64
             " MiB; free disk space first",
             h->state_dir, h->room.available / MIB, needed / MIB + 1);
    return false;
}

void compactions_on_request(void *compactions, struct admin_request *r,
                            const msgpack_object *params)
{
    (void)params;
    struct compactions *all = compactions;
    struct host *h = all->host;
    char text[4500];
    const char *why = why_not(all, text);
    if (!why && !has_room(h, text, sizeof text))
        why = text;
    if (why) {
        admin_reply_error(r, why);
        return;
    }
    struct compaction *c = calloc(1, sizeof *c);
    struct compactor *compactor = compactor_new(h->store, h->state_dir, host_wake, h);
    int rc = c && compactor ? 0 : -ENOMEM;
    if (rc == 0) {
        *c = (struct compaction){.request = r, .compactor = compactor, .began_ns = clock_now_ns()};
        publish(all, c);
        rc = compactor_start(compactor);
    }
    if (rc == 0)
        return;
    publish(all, NULL);
    if (compactor)
        compactor_free(compactor, NULL);
    free(c);
    admin_reply_error(r, "compact: out of memory or threads; try again later");
}

static void answer_error(struct compaction *c, const struct compactor_result *result)
{
    char text[ADMIN_ERROR_SIZE];
    if (result->error == -ECANCELED)
        snprintf(text, sizeof text,
                 "compact: aborted because the daemon is stopping, needs a state transfer, or has "
                 "too little disk space; see %s",
                 COMMAND("status"));
    else if (result->error == -EOVERFLOW)
        snprintf(text, sizeof text,
                 "compact: aborted because the copy fell more than %d MiB behind the store; try "
                 "again under a lighter write load",
                 (int)(COMPACTOR_BYTES / MIB));
    else if (result->error == -EBADMSG)
        snprintf(text, sizeof text,
                 "compact: could not %s, because the store is corrupt or was being repaired; it is "
                 "unchanged. See %s, then try again",
                 result->doing, COMMAND("status"));
    else
        snprintf(text, sizeof text, "compact: could not %s: %s; the store is unchanged",
                 result->doing, strerror(-result->error));
    admin_reply_error(c->request, text);
}

static void answer(struct compaction *c, const struct compactor_result *result)
{
    if (result->error < 0) {
        answer_error(c, result);
        return;
    }
    struct buffer b = {0};
    pack_map(&b, 4);
    pack_key_u64(&b, "bytes_before", result->bytes_before);
    pack_key_u64(&b, "bytes_after", result->bytes_after);
    pack_key_u64(&b, "ms", (clock_now_ns() - c->began_ns) / NS_PER_MS);
    pack_key_u64(&b, "quiet_us", c->quiet_ns / 1000);
    admin_reply(c->request, &b);
    buffer_deinit(&b);
}

static void end(struct compactions *all)
{
    struct compaction *c = all->current;
    struct compactor_result result;
    publish(all, NULL);
    compactor_free(c->compactor, &result);
    log_event(result.error < 0 ? LOG_WARN : LOG_INFO,
              "event=compacted bytes_before=%" PRIu64 " bytes_after=%" PRIu64 " ms=%" PRIu64
              " quiet_us=%" PRIu64 " error=\"%s\"",
              result.bytes_before, result.bytes_after, (clock_now_ns() - c->began_ns) / NS_PER_MS,
              c->quiet_ns / 1000, result.error < 0 ? strerror(-result.error) : "");
    if (result.is_final)
        host_fail(all->host, result.doing, result.error);
    answer(c, &result);
    free(c);
}

static void ask_for_quiet(struct host *h, struct compaction *c)
{
    if (driver_logged(h->driver) < compactor_slot(c->compactor))
        return; /* a restart would find slots that the log lacks */
    c->quiet = QUIET_ASKED;
    c->asked_ns = clock_now_ns();
    store_thread_pause(h->store_thread);
}

/* Also after a failure: the store thread has paused for this compaction alone. */
static void take_quiet(struct host *h, struct compaction *c)
{
    if (!atomic_exchange(&h->store_is_quiet, false))
        return;
    c->quiet = QUIET_TOLD;
    compactor_on_quiet(c->compactor);
}

void compactions_drain(struct compactions *all)
{
    struct host *h = all->host;
    struct compaction *c = all->current;
    if (!c || h->stop_phase == STOP_CLOSING)
        return;
    enum compactor_phase phase = compactor_phase(c->compactor);
    if (phase == COMPACTOR_SETTLED && c->quiet == QUIET_NOT)
        ask_for_quiet(h, c);
    if (c->quiet == QUIET_ASKED)
        take_quiet(h, c);
    bool is_over = phase != COMPACTOR_COPYING && phase != COMPACTOR_SETTLED;
    if (is_over && c->quiet == QUIET_TOLD) {
        store_thread_resume(h->store_thread);
        c->quiet = QUIET_OVER;
        c->quiet_ns = clock_now_ns() - c->asked_ns;
    }
    if ((phase == COMPACTOR_DONE || phase == COMPACTOR_FAILED) && c->quiet != QUIET_ASKED)
        end(all);
}

bool compactions_progress(const struct compactions *all, uint64_t *bytes, uint64_t *since_ns)
{
    if (!all->current)
        return false;
    *bytes = compactor_copied(all->current->compactor);
    *since_ns = all->current->began_ns;
    return true;
}

void compactions_cancel(struct compactions *all)
{
    if (all->current)
        compactor_cancel(all->current->compactor);
}

void compactions_stop(struct compactions *all)
{
    compactions_cancel(all);
    if (all->current)
        end(all);
}
