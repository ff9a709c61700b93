#include "node/report/waits.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "fs/store/read/claim_query.h"
#include "fs/store/read/lock_query.h"
#include "node/host/quorum.h"
#include "node/host/roster.h"
#include "node/light/light.h"
#include "base/text/advice.h"

#define CAUSE_SIZE 512

struct waits {
    const struct host *host;
    struct store_reader *reader; /* NULL: the store cannot be read */
    uint32_t entries;            /* names that may still be looked at */
    struct frontend_wait list[WAITS_MAX];
};

/* ---- causes ---- */

struct cause {
    const char *code;
    uint64_t slot; /* 0: none */
    char text[CAUSE_SIZE];
};

__attribute__((format(printf, 3, 4))) static void say(struct cause *c, const char *code,
                                                      const char *format, ...)
{
    va_list arguments;
    c->code = code;
    va_start(arguments, format);
    vsnprintf(c->text, sizeof c->text, format, arguments);
    va_end(arguments);
}

static uint32_t voters_away(const struct host *h, uint32_t voters)
{
    uint32_t away = quorum_stuck(h);
    EACH_SEAT (h, i)
        away |= (uint32_t)!roster_is_up(h, i) << i;
    return away & voters;
}

/* Explains what stops all calls that need other hosts. False: nothing does. */
static bool explain_standstill(const struct host *h, struct cause *c)
{
    char text[ROSTER_NAMES_SIZE];
    uint32_t voters = roster_voters(h), away = voters_away(h, voters);
    if (!h->driver)
        say(c, "not_formed", "the cluster to form; not connected: %s", roster_names(h, away, text));
    else if (h->room.is_short)
        say(c, "disk_short", "free space on this host's disk");
    else if (!quorum_is_reachable(h))
        say(c, "no_majority", "a majority of the voters; not connected%s: %s",
            quorum_stuck(h) & voters ? ", or unable to write the log" : "",
            roster_names(h, away, text));
    else if (h->is_quarantined || driver_view(h->driver)->needs_snapshot)
        say(c, "needs_snapshot", "a state transfer from another host");
    else if (driver_view(h->driver)->leader == 0)
        say(c, "no_leader", "the election of a leader");
    else
        return false;
    return true;
}

static void explain_leader(const struct host *h, struct cause *c)
{
    const struct paxos_view *v = driver_view(h->driver);
    const char *leader = roster_name(h, v->leader);
    if (v->role == ROLE_LEADER)
        say(c, "lease", "a majority to confirm that this host is the leader");
    else
        say(c, "leader", "a reply from the leader, %s", leader ? leader : "-");
}

/* @slot, proposed by this host, has votes of @voted. */
static void explain_votes(const struct host *h, uint64_t slot, uint32_t voted, struct cause *c)
{
    char text[ROSTER_NAMES_SIZE];
    uint32_t voters = roster_voters(h), missing = voters & ~voted;
    if (configuration_is_majority(voted & voters, voters))
        say(c, "lease",
            "an earlier slot, or the expiry of an unresponsive host's read lease (slot %llu)",
            (unsigned long long)slot);
    else if (missing == UINT32_C(1) << h->self)
        say(c, "log_disk", "this host's log to be synced (slot %llu)", (unsigned long long)slot);
    else
        say(c, "votes", "votes for slot %llu from: %s", (unsigned long long)slot,
            roster_names(h, missing, text));
}

static void explain_numbered(struct host *h, const struct frontend_wait *w, struct cause *c)
{
    uint32_t voted;
    bool is_decided;
    const struct command command = {
        .node = h->clients.node_id, .epoch = w->epoch, .sequence = w->sequence};
    c->slot = history_find(h->history, store_applied(h->store), &command, &voted, &is_decided);
    if (c->slot && is_decided)
        say(c, "apply", "slot %llu to be applied on this host", (unsigned long long)c->slot);
    else if (explain_standstill(h, c))
        return;
    else if (c->slot && driver_view(h->driver)->role == ROLE_LEADER)
        explain_votes(h, c->slot, voted, c);
    else if (driver_view(h->driver)->role == ROLE_LEADER)
        say(c, "window", "a free slot: too many slots are not yet applied");
    else
        explain_leader(h, c);
}

/* Names the host that has claimed what the call is for; the term may be over by now. */
static void explain_claimed(const struct waits *w, const struct frontend_wait *wait,
                            struct cause *c)
{
    struct claims claims;
    const struct host_term *t = NULL;
    if (w->reader && store_claims(w->reader, &claims) == 0)
        t = claims_find(&claims, wait->generation);
    const char *host = t ? roster_name(w->host, t->node) : NULL;
    struct fs_attr attr;
    bool is_file =
        t && t->wanted && store_getattr(w->reader, t->wanted, &attr) == 0 && S_ISREG(attr.mode);
    say(c, "claimed", "%s to yield its claim on the %s", host ? host : "another host",
        is_file ? "file" : "directory");
}

/* Names the holder of the lock that is in the way; it may have gone meanwhile. */
static void explain_lock(const struct waits *w, const struct frontend_wait *wait, struct cause *c)
{
    struct lock found = {.node = 0};
    const struct lock asked = {.as = wait->lock, .node = w->host->config.node_id};
    int rc = w->reader ? store_lock_conflict(w->reader, wait->ino, &asked, &found) : -1;
    const char *host = roster_name(w->host, found.node);
    c->slot = found.slot;
    if (rc == 0 && found.node)
        say(c, "lock", "a lock held by process %u on %s", found.as.pid, host ? host : "-");
    else
        say(c, "lock", "a lock held by another process");
}

static void explain_fetch(const struct host *h, struct cause *c)
{
    char text[ROSTER_NAMES_SIZE];
    const struct fetch_sources sources = light_sources(h);
    if (sources.members)
        say(c, "fetch", "file data from one of: %s", roster_names(h, sources.members, text));
    else
        say(c, "fetch", "file data; not connected directly, or not ready: %s",
            roster_names(h, sources.absent, text));
}

/* The call is in none of the node's lists. */
static void explain_unqueued(struct host *h, const struct frontend_wait *wait, struct cause *c)
{
    if (wait->what && strcmp(wait->what, "unlock") == 0)
        say(c, "queue", "the pending calls of a killed process");
    else if (wait->what)
        say(c, "store", "a read from this host's store");
    else if (!explain_standstill(h, c))
        say(c, "queue", "buffer space: %llu MiB of this host's changes are queued",
            (unsigned long long)(clients_bytes(&h->clients) / MIB));
}

static void explain(struct host *h, const struct waits *w, const struct frontend_wait *wait,
                    struct cause *c)
{
    *c = (struct cause){.slot = 0};
    switch (wait->reason) {
    case WAIT_READ_INDEX:
    case WAIT_LEADER:
        if (!explain_standstill(h, c))
            explain_leader(h, c);
        break;
    case WAIT_APPLY:
        c->slot = wait->slot;
        say(c, "apply", "slot %llu to be applied on this host", (unsigned long long)wait->slot);
        break;
    case WAIT_REPAIR:
        say(c, "damaged", "the repair of a damaged record from another host");
        break;
    case WAIT_FETCH:
        explain_fetch(h, c);
        break;
    case WAIT_DIRECTORY:
        if (strcmp(wait->what, "read") == 0)
            say(c, "kernel", "an overlapping write on this host");
        else
            say(c, "kernel", "this host's kernel to invalidate a cached name");
        break;
    case WAIT_CLAIM:
        if (!explain_standstill(h, c))
            explain_claimed(w, wait, c);
        break;
    case WAIT_CONFIRMATION:
        if (!explain_standstill(h, c))
            say(c, "unconfirmed", "a majority of the voters to accept a write-behind change");
        break;
    case WAIT_BUFFER:
    case WAIT_BARRIER:
        if (!explain_standstill(h, c))
            say(c, "write_behind", "earlier write-behind changes to reach the disks of a majority");
        break;
    case WAIT_SEQUENCE:
        if (!explain_standstill(h, c))
            say(c, "queue", "a place in the queue: %d changes of this host are in progress",
                SESSION_OPEN_MAX);
        break;
    case WAIT_RESULT:
        explain_numbered(h, wait, c);
        break;
    case WAIT_SPACE:
        say(c, "full", "deleted files to be freed: the cluster or a quota is full; see %s",
            COMMAND("status"));
        break;
    case WAIT_LOCK:
        explain_lock(w, wait, c);
        break;
    case WAIT_PAGES:
        say(c, "kernel", "this host's kernel to drop cached pages of the file");
        break;
    case WAIT_HOSTS:
        say(c, "kernel", "the other hosts that may use the file to update their caches");
        break;
    case WAIT_FENCE:
        if (!explain_standstill(h, c))
            say(c, "lock", "the end of the fence of a service that has lost a lock");
        break;
    case WAIT_LOCK_WRITER:
        say(c, "lock", "an earlier request for an exclusive lock");
        break;
    case WAIT_DATABASE:
        say(c, "lock", "another host to close this SQLite database; see %s", COMMAND("locks"));
        break;
    case WAIT_LOCK_TURN:
        if (!explain_standstill(h, c))
            say(c, "lock", "earlier lock requests of this host for the same file");
        break;
    case WAIT_NONE:
    case WAIT_ABANDONED:
        explain_unqueued(h, wait, c);
        break;
    }
}

/* ---- the answer ---- */

/* The path of the file that a call is for; NULL: there is none, or it would take long. */
static const char *path_of(struct waits *w, const struct frontend_wait *wait, char out[4096])
{
    const size_t room = 4096 - sizeof wait->name - 1;
    if (!w->reader || wait->ino == 0 || store_path(w->reader, wait->ino, &w->entries, out, room))
        return NULL;
    size_t size = strlen(out);
    if (wait->name[0] || size == 0)
        snprintf(out + size, 4096 - size, "/%s", wait->name);
    return out;
}

static void pack_wait(struct buffer *b, struct host *h, struct waits *w,
                      const struct frontend_wait *wait, uint64_t now_ns)
{
    char path[4096];
    struct cause cause;
    explain(h, w, wait, &cause);
    const char *found = path_of(w, wait, path);
    pack_map(b, 8);
    pack_key_text(b, "operation", wait->what ? wait->what : "change");
    pack_key_u64(b, "inode", wait->ino);
    if (found)
        pack_key_name(b, "path", found);
    else
        pack_key_text(b, "path", NULL);
    pack_key_u64(b, "pid", (uint64_t)wait->thread);
    pack_key_u64(b, "age_ms", now_ns > wait->since_ns ? (now_ns - wait->since_ns) / NS_PER_MS : 0);
    pack_key_text(b, "cause", cause.code);
    pack_key_text(b, "waits_for", cause.text);
    pack_text(b, "slot");
    if (cause.slot)
        pack_u64(b, cause.slot);
    else
        pack_nil(b);
}

static void pack_waits(struct buffer *b, struct host *h, struct waits *w)
{
    uint64_t now_ns = clock_now_ns();
    uint32_t count = h->mount.frontend ? frontend_waits(h->mount.frontend, w->list, WAITS_MAX) : 0;
    uint32_t listed = count < WAITS_MAX ? count : WAITS_MAX;
    pack_map(b, 3);
    pack_key_text(b, "mount", h->mount.frontend ? h->mount.dir : NULL);
    pack_key_u64(b, "count", count);
    pack_text(b, "waits");
    pack_array(b, listed);
    for (uint32_t i = 0; i < listed; i++)
        pack_wait(b, h, w, &w->list[i], now_ns);
}

void waits_pack(struct host *h, struct buffer *b)
{
    struct waits *w = calloc(1, sizeof *w);
    if (!w) {
        pack_nil(b);
        return;
    }
    w->host = h;
    w->entries = WAITS_ENTRIES_MAX;
    if (store_look(h->store, &w->reader) < 0)
        w->reader = NULL;
    pack_waits(b, h, w);
    if (w->reader)
        store_look_end(w->reader);
    free(w);
}

void waits_on_request(void *host, struct admin_request *r, const msgpack_object *params)
{
    (void)params;
    struct buffer b = {0};
    waits_pack(host, &b);
    admin_reply(r, &b);
    buffer_deinit(&b);
}
