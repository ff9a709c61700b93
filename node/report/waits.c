#include "node/report/waits.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "fs/store/read/claim_query.h"
#include "fs/store/read/lock_query.h"
#include "node/host/roster.h"
#include "node/writebehind/writebehind.h"

#define CAUSE_SIZE 512

/* Where a call's request is. */
enum place {
    PLACE_ELSEWHERE,   /* in no list: it is being worked on, or waits for room */
    PLACE_WAITING,     /* for its sequence number */
    PLACE_FULL,        /* for space */
    PLACE_NUMBERED,    /* the core has it */
    PLACE_READ,        /* in the reads, at `stage` */
    PLACE_CLAIMED,     /* until `claimed` is over */
    PLACE_UNCONFIRMED, /* until a majority has accepted a write-behind change */
    PLACE_BUFFERED,    /* until earlier write-behind changes are applied */
};

struct wait {
    struct frontend_wait call;
    enum place place;
    struct command command; /* if numbered: its session and sequence */
    enum read_stage stage;
    uint64_t slot; /* the slot that a read waits for */
    struct claimed claimed;
    const char *operation;
    uint64_t ino; /* of the directory, if there is a name */
    char name[FILE_NAME_MAX + 1];
};

struct waits {
    const struct host *host;
    struct store_reader *reader; /* NULL: the store cannot be read */
    uint32_t entries;            /* names that may still be looked at */
    uint32_t count;
    struct wait list[WAITS_MAX];
    struct wait *by_request[WAITS_MAX];
};

/* ---- gathering ---- */

static int compare(const void *a, const void *b)
{
    const struct request *x = (*(struct wait *const *)a)->call.request;
    const struct request *y = (*(struct wait *const *)b)->call.request;
    return (x > y) - (x < y);
}

static struct wait *find(struct waits *w, const struct request *r)
{
    struct wait key = {.call.request = r}, *key_at = &key;
    struct wait **found =
        bsearch(&key_at, w->by_request, w->count, sizeof w->by_request[0], compare);
    return found ? *found : NULL;
}

static void on_change(void *context, const struct request *r, const struct command *numbered,
                      const uint8_t *bytes, uint32_t size)
{
    struct wait *wait = find(context, r);
    struct fs_command c;
    if (!wait || fs_command_decode(bytes, size, &c) < 0)
        return;
    wait->claimed = r->claimed;
    wait->place = numbered          ? PLACE_NUMBERED
                  : r->claimed.term ? PLACE_CLAIMED
                  : r->full_ns      ? PLACE_FULL
                                    : PLACE_WAITING;
    if (numbered)
        wait->command = (struct command){
            .node = numbered->node, .epoch = numbered->epoch, .sequence = numbered->sequence};
    wait->operation = fs_op_name(c.op);
    wait->ino = c.parent ? c.parent : c.ino;
    if (c.parent && c.name_size <= FILE_NAME_MAX)
        memcpy(wait->name, c.name, c.name_size);
}

static void on_write_behind(void *context, const struct request *r, bool is_unconfirmed)
{
    struct wait *wait = find(context, r);
    if (!wait)
        return;
    if (r->bytes)
        on_change(context, r, NULL, r->bytes, r->size);
    wait->place = is_unconfirmed ? PLACE_UNCONFIRMED : PLACE_BUFFERED;
}

static void on_read(void *context, const struct request *r, enum read_stage stage, uint64_t slot)
{
    struct wait *wait = find(context, r);
    if (!wait)
        return;
    wait->place = stage == READ_CLAIMED       ? PLACE_CLAIMED
                  : stage == READ_UNCONFIRMED ? PLACE_UNCONFIRMED
                                              : PLACE_READ;
    wait->claimed = r->claimed;
    wait->stage = stage;
    wait->slot = slot;
}

/* Lists the calls that wait, WAITS_MAX at most. Returns how many there are in all. */
static uint32_t gather(struct host *h, struct waits *w)
{
    struct frontend_wait *calls = calloc(WAITS_MAX, sizeof *calls);
    if (!calls || !h->mount.frontend) {
        free(calls);
        return 0;
    }
    uint32_t count = frontend_waits(h->mount.frontend, calls, WAITS_MAX);
    w->count = count < WAITS_MAX ? count : WAITS_MAX;
    for (uint32_t i = 0; i < w->count; i++) {
        struct wait *wait = w->by_request[i] = &w->list[i];
        wait->call = calls[i];
        wait->operation = calls[i].what;
        wait->ino = calls[i].ino;
        memcpy(wait->name, calls[i].name, sizeof wait->name);
    }
    free(calls);
    qsort(w->by_request, w->count, sizeof w->by_request[0], compare);
    writebehind_each(h->writebehind, on_write_behind, w);
    clients_each(&h->clients, on_change, w);
    reads_each(&h->reads, on_read, w);
    return count;
}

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
    uint32_t away = 0;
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
    else if (!configuration_is_majority(voters & ~away, voters))
        say(c, "no_majority", "a majority of the voters; not connected: %s",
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

static void explain_numbered(struct host *h, const struct wait *w, struct cause *c)
{
    uint32_t voted;
    bool is_decided;
    c->slot = history_find(h->history, store_applied(h->store), &w->command, &voted, &is_decided);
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

static void explain_read(const struct host *h, const struct wait *w, struct cause *c)
{
    c->slot = w->slot;
    if (w->stage == READ_INDEXED)
        say(c, "apply", "slot %llu to be applied on this host", (unsigned long long)w->slot);
    else if (w->stage == READ_DAMAGED)
        say(c, "damaged", "the repair of a damaged record from another host");
    else if (w->stage == READ_KEPT_OUT && strcmp(w->call.what, "read") == 0)
        say(c, "kernel", "an overlapping write on this host");
    else if (w->stage == READ_KEPT_OUT)
        say(c, "kernel", "this host's kernel to invalidate a cached name");
    else if (!explain_standstill(h, c))
        explain_leader(h, c);
}

/* Names the host that has claimed what the call is for; the term may be over by now. */
static void explain_claimed(const struct waits *w, const struct wait *wait, struct cause *c)
{
    struct claims claims;
    const struct host_term *t = NULL;
    if (w->reader && store_claims(w->reader, &claims) == 0)
        t = claims_find(&claims, wait->claimed.term);
    const char *host = t ? roster_name(w->host, t->node) : NULL;
    say(c, "claimed", "%s to yield its claim on the directory", host ? host : "another host");
}

/* Names the holder of the lock that is in the way; it may have gone meanwhile. */
static void explain_lock(const struct waits *w, const struct wait *wait, struct cause *c)
{
    struct lock found = {.node = 0};
    const struct lock asked = {.as = wait->call.lock, .node = w->host->config.node_id};
    int rc = w->reader ? store_lock_conflict(w->reader, wait->ino, &asked, &found) : -1;
    const char *host = roster_name(w->host, found.node);
    c->slot = found.slot;
    if (rc == 0 && found.node)
        say(c, "lock", "a lock held by process %u on %s", found.as.pid, host ? host : "-");
    else
        say(c, "lock", "a lock held by another process");
}

static void explain(struct host *h, const struct waits *w, const struct wait *wait, struct cause *c)
{
    *c = (struct cause){.slot = 0};
    if (wait->call.is_queued)
        explain_lock(w, wait, c);
    else if (wait->place == PLACE_NUMBERED)
        explain_numbered(h, wait, c);
    else if (wait->place == PLACE_READ)
        explain_read(h, wait, c);
    else if (wait->place == PLACE_CLAIMED && !explain_standstill(h, c))
        explain_claimed(w, wait, c);
    else if (wait->place == PLACE_UNCONFIRMED && !explain_standstill(h, c))
        say(c, "unconfirmed", "a majority of the voters to accept a write-behind change");
    else if (wait->place == PLACE_BUFFERED && !explain_standstill(h, c))
        say(c, "write_behind", "earlier write-behind changes to reach the disks of a majority");
    else if (wait->place == PLACE_WAITING && !explain_standstill(h, c))
        say(c, "queue", "a place in the queue: %d changes of this host are in progress",
            SESSION_OPEN_MAX);
    else if (wait->place == PLACE_FULL)
        say(c, "full", "deleted files to be freed: the cluster or a quota is full; see paxfs status");
    else if (wait->place == PLACE_ELSEWHERE && !wait->operation && !explain_standstill(h, c))
        say(c, "queue", "buffer space: %llu MiB of this host's changes are queued",
            (unsigned long long)(clients_bytes(&h->clients) / MIB));
    else if (wait->place != PLACE_ELSEWHERE || !wait->operation)
        return; /* explain_standstill() has given the cause */
    else if (strcmp(wait->operation, "unlock") == 0)
        say(c, "queue", "the pending calls of a killed process");
    else
        say(c, "store", "a read from this host's store");
}

/* ---- the answer ---- */

/* The path of the file that a call is for; NULL: there is none, or it would take long. */
static const char *path_of(struct waits *w, const struct wait *wait, char out[4096])
{
    const size_t room = 4096 - sizeof wait->name - 1;
    if (!w->reader || wait->ino == 0 || store_path(w->reader, wait->ino, &w->entries, out, room))
        return NULL;
    size_t size = strlen(out);
    if (wait->name[0] || size == 0)
        snprintf(out + size, 4096 - size, "/%s", wait->name);
    return out;
}

static void pack_wait(struct buffer *b, struct host *h, struct waits *w, const struct wait *wait,
                      uint64_t now_ns)
{
    char path[4096];
    struct cause cause;
    explain(h, w, wait, &cause);
    const char *found = path_of(w, wait, path);
    pack_map(b, 8);
    pack_key_text(b, "operation", wait->operation ? wait->operation : "change");
    pack_key_u64(b, "inode", wait->ino);
    if (found)
        pack_key_name(b, "path", found);
    else
        pack_key_text(b, "path", NULL);
    pack_key_u64(b, "pid", (uint64_t)wait->call.thread);
    pack_key_u64(b, "age_ms",
                 now_ns > wait->call.since_ns ? (now_ns - wait->call.since_ns) / NS_PER_MS : 0);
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
    uint32_t count = gather(h, w);
    pack_map(b, 3);
    pack_key_text(b, "mount", h->mount.frontend ? h->mount.dir : NULL);
    pack_key_u64(b, "count", count);
    pack_text(b, "waits");
    pack_array(b, w->count);
    for (uint32_t i = 0; i < w->count; i++)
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
