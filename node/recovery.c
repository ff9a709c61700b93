#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>

#include "base/assert.h"
#include "base/escape.h"
#include "base/level.h"
#include "base/log.h"
#include "base/text/advice.h"
#include "fs/store/lmdb/fault.h"
#include "migrate/old_directory.h"
#include "node/takeover.h"
#include "node/host/room.h"
#include "node/members/arbiter.h"
#include "node/members/forming.h"
#include "node/members/members.h"
#include "node/node.h"
#include "node/transfer/install_note.h"

enum { REPLAY_BATCH_BYTES = 16 << 20, REPLAY_BATCH_SLOTS = 256, COMEBACKS_MAX = 2 };

/* ---- replaying the log into the store ---- */

struct replay {
    struct store *store;
    uint64_t next;  /* slot */
    uint32_t count; /* applied in this batch */
    struct node *node;
    uint64_t told; /* after a takeover, the kernel must be notified of slots after this slot */
};

static int replay_one(void *context, const struct pvalue *pvalue)
{
    struct replay *r = context;
    int rc = 1; /* a gap ends the replay: other members have the later slots */
    if (pvalue->slot == r->next && r->count < REPLAY_BATCH_SLOTS) {
        struct store_applied result;
        rc = store_apply(r->store, pvalue->slot, pvalue->time_ns, pvalue->command, &result,
                         pvalue->slot > r->told ? takeover_on_replayed : NULL, r->node);
        r->next += rc == 0;
        r->count += rc == 0;
        if (rc == 0 && store_batch_is_full(r->store) && (rc = store_commit(r->store)) == 0)
            rc = store_begin(r->store);
    }
    command_unref(pvalue->command);
    return rc;
}

/* Applies the decided slots of the log that the store does not have. 0 or -errno. */
static int replay_decided(struct node *n, struct wal *wal)
{
    const struct host *h = &n->host;
    bool has_mount = h->takeover && n->heritage.device >= 0;
    struct replay r = {.store = h->store,
                       .next = store_applied(h->store) + 1,
                       .node = n,
                       .told = has_mount ? h->takeover->told : UINT64_MAX};
    uint64_t first = r.next;
    n->heritage.applied = store_applied(h->store);
    do {
        int rc = store_begin(h->store);
        if (rc < 0)
            return rc;
        r.count = 0;
        if (r.next <= n->recovered.decided_through)
            rc = wal_read(wal, r.next, n->recovered.decided_through, REPLAY_BATCH_BYTES, replay_one,
                          &r);
        if (rc < 0) {
            store_abort(h->store);
            return rc;
        }
        rc = store_commit(h->store);
        if (rc < 0)
            return rc;
    } while (r.count > 0);
    if (r.next > first)
        log_event(LOG_INFO, "event=replayed first=%llu last=%llu", (unsigned long long)first,
                  (unsigned long long)(r.next - 1));
    return 0;
}

static int gather_accepted(void *context, const struct pvalue *pvalue)
{
    struct accepted *a = context;
    /* The core never votes further above its applied slot, which it records in the log. */
    ASSERT(a->count < SLOTS_HELD_MAX);
    a->pvalues[a->count++] = *pvalue;
    return 0;
}

/* Detects a lost log before a new log is created: a host that has voted must not forget its votes.
 * The check relies on files that survive a start; otherwise a second start would find the new log
 * and miss the loss. */
static int find_loss(struct node *n, const char *log_dir, char *error, size_t error_size)
{
    struct host *h = &n->host;
    int rc = config_life(h->state_dir, &h->life);
    if (rc < 0) {
        snprintf(error, error_size, "cannot read the file 'life': %s",
                 rc == -EBADMSG ? "it is corrupt" : strerror(-rc));
        return rc;
    }
    bool has_state = h->store && store_applied(h->store) > 0;
    if (!wal_is_born(log_dir) && (h->config.has_taken_part || has_state)) {
        snprintf(error, error_size, "the log is missing, including this host's Paxos promises");
        return -EBADMSG;
    }
    if (h->life == 0 && h->config.has_taken_part) {
        snprintf(error, error_size, "the file 'life' is missing");
        return -EBADMSG;
    }
    return 0;
}

static int refuse_mismatch(struct node *n, char *error, size_t error_size)
{
    const struct host *h = &n->host;
    uint64_t applied = store_applied(h->store);
    if (n->recovered.collected > applied) {
        snprintf(error, error_size,
                 "the log was truncated through slot %llu but the store is at slot %llu: the store "
                 "is older than the log; restore the store that belongs to this log",
                 (unsigned long long)n->recovered.collected, (unsigned long long)applied);
        return -EBADMSG;
    }
    return 0;
}

bool recovery_is_blank(const struct node *n)
{
    const struct host *h = &n->host;
    if (h->config.is_arbiter)
        return false;
    return h->is_quarantined || (h->config.has_joined && store_membership_version(h->store) == 0);
}

/* Applies the decided slots of the log to the store, and gathers the votes for later slots. */
static int recover(struct node *n, struct wal *wal, char *error, size_t error_size)
{
    const struct host *h = &n->host;
    if (n->recovered.torn_bytes)
        log_event(LOG_WARN, "event=torn_tail bytes=%llu",
                  (unsigned long long)n->recovered.torn_bytes);
    int rc = refuse_mismatch(n, error, error_size);
    if (rc < 0)
        return rc;
    if (h->watch_log)
        store_set_event_sink(h->store, watch_log_sink(h->watch_log));
    rc = install_note_apply(h->state_dir, h->store, wal);
    if (rc == 0 && !recovery_is_blank(n))
        rc = replay_decided(n, wal);
    if (rc == 0)
        rc = wal_read(wal, store_applied(h->store) + 1, UINT64_MAX, UINT64_MAX, gather_accepted,
                      n->accepted);
    if (rc < 0)
        snprintf(error, error_size, "replaying the log failed: %s",
                 rc == -EPROTONOSUPPORT ? LEVEL_UNKNOWN : strerror(-rc));
    return rc;
}

/* In quarantine, opens a placeholder for the store, at the slot that this host had reached. */
static int open_placeholder_if_due(struct node *n, char *error, size_t error_size)
{
    struct host *h = &n->host;
    if (h->config.is_arbiter) {
        int rc = arbiter_open_placeholder(h, &n->recovered, &n->quarantine.membership);
        if (rc < 0)
            snprintf(error, error_size, "cannot write to the state directory: %s", strerror(-rc));
        return rc;
    }
    if (!h->is_quarantined)
        return 0;
    int rc = quarantine_open_store(&n->quarantine, &n->recovered);
    if (rc < 0)
        snprintf(error, error_size, "cannot move the damaged store aside: %s", strerror(-rc));
    return rc;
}

/* Handles a previous daemon's crash on a fault in the store's memory map. The first fault is
 * ignored, because the store may be intact, which store_open() verifies. A second fault means a bad
 * disk, and would recur: the store is quarantined, or, if it is already a placeholder, the daemon
 * refuses to start. */
static int handle_previous_fault(struct node *n, char *error, size_t error_size)
{
    const struct host *h = &n->host;
    char text[FAULT_TEXT_SIZE];
    if (!fault_was(h->state_dir, text))
        return 0;
    if (fault_forgive(h->state_dir)) {
        log_event(LOG_WARN, "event=fault_forgiven what=\"%s\"", text);
        return 0;
    }
    if (!h->is_quarantined && quarantine_begin_at_start(&n->quarantine, text)) {
        fault_forget(h->state_dir);
        return 0;
    }
    snprintf(error, error_size,
             "the previous daemon stopped because %s; check the disk and run `paxfs fsck %s`, then "
             "remove %s/fault to start anyway",
             text, h->state_dir, h->state_dir);
    return -EIO;
}

/* Appends the remedy for the case that no other host has the files. */
static void append_remedy(const struct node *n, char *error, size_t error_size)
{
    const struct host *h = &n->host;
    size_t size = strlen(error);
    snprintf(
        error + size, error_size - size,
        "; no other host has a copy. Run `paxfs fsck %s`, then restore a backup with paxfs restore",
        h->state_dir);
}

static int open_store(struct node *n, char *error, size_t error_size)
{
    struct host *h = &n->host;
    int rc = quarantine_load(&n->quarantine);
    if (rc < 0) {
        snprintf(error, error_size, "cannot read the file 'quarantine': %s",
                 rc == -EBADMSG ? "it is corrupt" : strerror(-rc));
        return rc;
    }
    n->page_check.host = h;
    if (h->config.is_arbiter)
        return 0;
    char fault[FAULT_TEXT_SIZE];
    bool is_trusted = page_check_defer(&n->page_check, h, fault_was(h->state_dir, fault));
    rc = handle_previous_fault(n, error, error_size);
    if (rc < 0)
        return rc;
    unsigned flags = (is_trusted ? STORE_UNCHECKED : 0U) | (h->config.is_light ? STORE_LIGHT : 0U);
    if (!h->is_quarantined)
        rc = store_open_with(h->state_dir, flags, &h->store, error, error_size);
    if (rc == -EBADMSG && quarantine_begin_at_start(&n->quarantine, error))
        rc = 0;
    if (rc == -EBADMSG && !h->is_quarantined) {
        append_remedy(n, error, error_size);
        return -EIO; /* rejoining under a new node ID would not recover the files */
    }
    if (rc == -ENOENT)
        snprintf(error + strlen(error), error_size - strlen(error),
                 "; put its missing files back. If they are lost and other hosts have the data, "
                 "move the state directory aside, and run on a member: paxfs member remove %s, "
                 "then paxfs member add %s%s",
                 h->config.name, h->config.name, config_advise_role(&h->config));
    if (rc < 0)
        return rc;
    if (h->store && store_has_large_pages(h->store))
        log_event(LOG_WARN,
                  "event=large_pages what_to_do=\"run %s on this host to convert its store to "
                  "4 KiB pages\"",
                  ESCAPED_IN_QUOTES(COMMAND("compact")));
    if (h->store && config_is_formed(&h->config))
        rc = forming_begin_membership(h);
    if (rc < 0)
        snprintf(error, error_size, "store: %s",
                 rc == -EPROTO ? "created by an early paxfs version that did not store the member "
                                 "list; create a new cluster and copy the files"
                               : strerror(-rc));
    return rc;
}

/* The store or the log may be new to this directory. The floor keeps earlier programs out, on which
 * a migration relies (node/members/migration.h). */
static int note_level(struct host *h)
{
    uint32_t level = MAX(MAX(h->membership.level, h->config.level), LEVEL_FLOOR);
    int rc = old_directory_convert(h->state_dir, h->config.level);
    return rc < 0 ? rc : config_set_level(h->state_dir, &h->config, level);
}

static int begin_incarnation(struct node *n, const struct wal *wal)
{
    struct host *h = &n->host;
    struct wal_view log;
    wal_view(wal, &log);
    h->start_batch = log.batch_last;
    /* A last batch that was corrupted after its sync cannot be told from a torn one. */
    struct progress last = {h->life, log.batch_last + (n->recovered.torn_bytes > 0)};
    seen_read(h->state_dir, &h->seen);
    int rc = incarnations_begin(h->state_dir, &h->config, last, &h->incarnations, &h->life);
    if (rc == 0 && getrandom(&h->process, sizeof h->process, 0) != (ssize_t)sizeof h->process)
        rc = -EIO;
    return rc;
}

/* Brings the store and the membership up to date with the log, and begins a new incarnation. */
static int settle(struct node *n, struct wal *wal, char *error, size_t error_size)
{
    struct host *h = &n->host;
    int rc = takeover_restore_votes(n, wal, error, error_size);
    if (rc == 0)
        rc = open_placeholder_if_due(n, error, error_size);
    if (rc == 0)
        rc = recover(n, wal, error, error_size);
    if (rc == -EBADMSG && !h->is_quarantined && quarantine_begin_at_start(&n->quarantine, error)) {
        store_close(h->store);
        h->store = NULL;
        rc = open_placeholder_if_due(n, error, error_size);
        if (rc == 0)
            rc = recover(n, wal, error, error_size);
    }
    if (rc == 0) {
        rc = members_open(h, error, error_size);
        h->has_left = rc == -EPERM;
    }
    if (rc < 0)
        return rc;
    rc = note_level(h);
    if (rc < 0) {
        snprintf(error, error_size, "cannot record the feature level: %s", strerror(-rc));
        return rc;
    }
    rc = begin_incarnation(n, wal);
    if (rc < 0)
        snprintf(error, error_size, "cannot write the file 'life': %s", strerror(-rc));
    return rc;
}

int recovery_run(struct node *n, struct wal **out, char *error, size_t error_size)
{
    struct host *h = &n->host;
    char dir[4096];
    struct wal *wal;
    int rc = comeback_resume(&n->comeback, error, error_size);
    if (rc == 0)
        rc = open_store(n, error, error_size);
    if (rc < 0)
        return rc;
    snprintf(dir, sizeof dir, "%s/wal", h->state_dir);
    rc = find_loss(n, dir, error, error_size);
    struct wal_options options = {.segment_size = h->room.shares.segment,
                                  .summaries = h->takeover ? &h->takeover->hints.log : NULL,
                                  .checkpointed = h->store ? store_checkpointed(h->store) : 0};
    if (rc == 0)
        rc = wal_open_sized(dir, &options, &wal, &n->recovered, error, error_size);
    if (rc < 0)
        return rc;
    struct wal_view log;
    wal_view(wal, &log);
    shares_take_segment(&h->room.shares, log.segment_size);
    rc = settle(n, wal, error, error_size);
    if (rc < 0) {
        wal_close(wal);
        return rc;
    }
    *out = wal;
    return 0;
}

static int start_wal_thread(struct node *n, struct wal *wal, char *error, size_t error_size)
{
    struct host *h = &n->host;
    struct wal_thread_callbacks wal_thread = threads_wal_callbacks(n);
    struct wal_bound bound = {.bytes = h->room.shares.log, .slots = LOG_SLOTS_MAX};
    int rc = wal_thread_start_with(wal, &bound, &wal_thread, &h->wal_thread);
    if (rc < 0)
        snprintf(error, error_size, "cannot start the log thread: %s", strerror(-rc));
    return rc;
}

void recovery_forget_accepted(struct node *n)
{
    for (uint32_t i = 0; i < n->accepted->count; i++)
        command_unref(n->accepted->pvalues[i].command);
    n->accepted->count = 0;
}

int recovery_open(struct node *n, char *error, size_t error_size)
{
    struct host *h = &n->host;
    n->accepted = calloc(1, sizeof *n->accepted);
    h->pending = pending_new();
    h->history = history_new();
    if (!n->accepted || !h->pending || !h->history)
        return -ENOMEM;
    pending_tell(h->pending, threads_on_pending, n);
    int rc = room_open(h);
    if (rc < 0) {
        snprintf(error, error_size, "cannot get the free space of the disk: %s", strerror(-rc));
        return rc;
    }
    h->watch_log = watch_log_open(h->state_dir, h->config.cluster_id, h->room.shares.watch);
    if (!h->watch_log)
        return -ENOMEM;
    /* -EBADMSG means damage that a snapshot cannot repair, so this host rejoins empty under a new
     * node ID. If the disk damages the new state too, the daemon gives up. */
    struct wal *wal = NULL;
    rc = recovery_run(n, &wal, error, error_size);
    for (int again = 0; rc == -EBADMSG && again < COMEBACKS_MAX; again++) {
        if (!comeback_begin(&n->comeback, &n->quarantine.membership, error, error_size))
            break;
        recovery_forget_accepted(n);
        store_close(h->store);
        h->store = NULL;
        rc = recovery_run(n, &wal, error, error_size);
    }
    return rc < 0 ? rc : start_wal_thread(n, wal, error, error_size);
}
