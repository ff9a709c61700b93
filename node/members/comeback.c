#include "node/members/comeback.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/note.h"
#include "state/former.h"
#include "node/members/members.h"
#include "rpc/join_client.h"

#define AGAIN_NS_MIN NS_PER_S
#define AGAIN_NS_MAX (8 * NS_PER_S)

enum { NOTE_SIZE_MAX = 512 + MEMBERS_MAX * (ADDRESS_MAX + 8) };

static const char note_name[] = "comeback";

/* ---- the file ---- */

static int save(const char *state_dir, const struct comeback *c)
{
    char text[NOTE_SIZE_MAX];
    size_t size = (size_t)snprintf(text, sizeof text,
                                   "former=%016" PRIx64 "\nnode=%016" PRIx64 "\nreason=%s\n",
                                   c->former, c->node, c->reason);
    for (uint32_t i = 0; i < c->address_count; i++)
        size += (size_t)snprintf(text + size, sizeof text - size, "ask=%s\n", c->addresses[i]);
    ASSERT(size < sizeof text);
    return note_write(state_dir, note_name, text);
}

static int parse(char *text, struct comeback *c)
{
    const char *former = note_next(&text, "former=");
    const char *node = former ? note_next(&text, "node=") : NULL;
    const char *reason = node ? note_next(&text, "reason=") : NULL;
    if (!reason || strlen(reason) >= sizeof c->reason ||
        sscanf(former, "%16" SCNx64, &c->former) != 1 || sscanf(node, "%16" SCNx64, &c->node) != 1)
        return -EBADMSG;
    strcpy(c->reason, reason);
    for (const char *ask; *text; c->address_count++) {
        ask = note_next(&text, "ask=");
        if (!ask || c->address_count == MEMBERS_MAX ||
            !config_address(ask, c->addresses[c->address_count]))
            return -EBADMSG;
    }
    return c->former != 0 && c->node != 0 && c->address_count > 0 ? 0 : -EBADMSG;
}

/* ---- beginning ---- */

static void add_address(struct comeback *c, const char *address)
{
    if (address[0] && c->address_count < MEMBERS_MAX)
        memcpy(c->addresses[c->address_count++], address, sizeof c->addresses[0]);
}

/* Lists the addresses of the other members as last known. False: no other member votes. */
static bool find_others(const struct host *h, const struct membership *known, struct comeback *next)
{
    struct membership m = *known;
    const struct config *c = &h->config;
    uint32_t voters = 0;
    if (h->store)
        store_membership(h->store, &m);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        bool is_other = m.members[i].node != 0 && m.members[i].node != c->node_id;
        voters += is_other && m.members[i].role == MEMBER_VOTER && !m.members[i].is_arbiter;
        if (is_other)
            add_address(next, m.members[i].address);
    }
    if (!membership_is_empty(&m))
        return voters > 0 && next->address_count > 0;
    for (uint32_t i = 0; i < c->member_count; i++)
        if (i != c->self)
            add_address(next, c->members[i].address);
    return next->address_count > 0;
}

/* Keeps the first line of @reason, without the path of the state directory. */
static void set_reason(struct comeback *c, const char *state_dir, const char *reason)
{
    size_t size = strlen(state_dir);
    if (strncmp(reason, state_dir, size) == 0 && reason[size] == '/')
        reason += size + 1;
    snprintf(c->reason, sizeof c->reason, "%.*s", (int)strcspn(reason, "\n"), reason);
}

/* Makes room to set the present files aside. If a comeback is under way already, they are only what
 * it has got so far, and go instead. */
static int make_room(const struct comeback *c)
{
    const char *state_dir = c->host->state_dir;
    if (c->is_on && former_exists(state_dir))
        return former_wipe_present(state_dir);
    return c->is_on ? 0 : former_remove(state_dir);
}

bool comeback_begin(struct comeback *c, const struct membership *known, char *reason,
                    size_t reason_size)
{
    struct host *h = c->host;
    struct comeback next = {.host = h, .is_on = true, .former = h->config.node_id};
    char why[COMEBACK_REASON_SIZE];
    if (h->is_asking_back) {           /* no member knows the new id yet: an empty log will do */
        h->config.node_id = c->former; /* as `config` on disk still has it */
        return former_wipe_present(h->state_dir) == 0;
    }
    set_reason(&next, h->state_dir, reason);
    if (!find_others(h, known, &next)) {
        memcpy(why, next.reason, sizeof why);
        snprintf(reason, reason_size,
                 "%s; there is no other voter to recover from. To continue with the files as last "
                 "stored, run paxfs recover --force-new-cluster --state %s",
                 why, h->state_dir);
        return false;
    }
    int rc = config_random_id(&next.node);
    if (rc == 0)
        rc = make_room(c);
    if (rc == 0)
        rc = save(h->state_dir, &next);
    if (rc < 0) {
        log_event(LOG_ERROR, "event=comeback_failed error=\"%s\"", strerror(-rc));
        return false;
    }
    log_event(LOG_ERROR,
              "event=comeback former=%016" PRIx64 " node=%016" PRIx64
              " reason=\"%s\" what_to_do=\"check this host's disk; the host stops voting under its "
              "old node ID and rejoins automatically under a new ID\"",
              next.former, next.node, next.reason);
    *c = next;
    h->is_asking_back = true;
    return true;
}

/* ---- the new id ---- */

/* Makes @c that of a host which is to join as @node_id, and knows no other member. It keeps the
 * level: another one would be written to `config`, and the new id with it. */
static void become(struct config *c, uint64_t node_id)
{
    struct config next = {.level = c->level,
                          .cluster_id = c->cluster_id,
                          .node_id = node_id,
                          .has_joined = true,
                          .is_arbiter = c->is_arbiter,
                          .is_light = c->is_light,
                          .keys = c->keys};
    memcpy(next.name, c->name, sizeof next.name);
    memcpy(next.listen, c->listen, sizeof next.listen);
    memcpy(next.local, c->local, sizeof next.local);
    next.member_count = 1;
    next.members[0].node_id = node_id;
    memcpy(next.members[0].name, c->name, sizeof next.members[0].name);
    memcpy(next.members[0].address, c->listen, sizeof next.members[0].address);
    *c = next;
}

int comeback_resume(struct comeback *c, char *error, size_t error_size)
{
    struct host *h = c->host;
    char text[NOTE_SIZE_MAX];
    *c = (struct comeback){.host = h};
    h->is_asking_back = false;
    int rc = note_read(h->state_dir, note_name, text, sizeof text);
    if (rc == -ENOENT)
        return 0;
    c->is_on = true;
    if (rc == 0)
        rc = parse(text, c);
    /* After a damaged note another comeback begins, as if this host had been let in. */
    h->is_asking_back = rc == 0 && h->config.node_id != c->node;
    if (h->is_asking_back) {
        rc = former_set_aside(h->state_dir, &h->config);
        become(&h->config, c->node);
    }
    if (rc < 0)
        snprintf(error, error_size, "cannot rejoin under a new node ID: %s",
                 rc == -EBADMSG ? "the file 'comeback' is corrupt" : strerror(-rc));
    return rc;
}

/* ---- asking ---- */

/* A round of questions. It belongs to its thread until is_done; a daemon that ends leaves it
 * behind. */
struct asking {
    struct peer_join join;
    struct credentials keys;
    uint32_t address_count;
    char addresses[MEMBERS_MAX][ADDRESS_MAX + 1];
    struct peer_joined joined;
    char answer[COMEBACK_ANSWER_SIZE]; /* why each member refused; "": one has let it in */
    bool was_removed;                  /* the former node, for good */
    _Atomic bool is_done;
};

/* Adds the leader's address and key, which a refusal tells: only the leader may let a member back
 * in. */
static void learn_address(struct asking *a)
{
    if (a->joined.member_keys.version > a->keys.members.version)
        a->keys.members = a->joined.member_keys;
    for (uint32_t seat = 0; seat < MEMBERS_MAX; seat++) {
        const char *address = a->joined.members[seat].address;
        bool is_other = address[0] && strcmp(address, a->join.address) != 0;
        uint32_t i = 0;
        while (i < a->address_count && strcmp(a->addresses[i], address) != 0)
            i++;
        if (is_other && i == a->address_count && i < MEMBERS_MAX)
            strcpy(a->addresses[a->address_count++], address);
    }
}

static void *ask_all(void *context)
{
    struct asking *a = context;
    bool is_let_in = false;
    size_t size = 0;
    for (uint32_t i = 0; i < a->address_count && !is_let_in; i++) {
        int rc = join_client_ask_with_keys(a->addresses[i], &a->keys, &a->join, &a->joined);
        is_let_in = rc == 0 && !a->joined.refused[0];
        if (rc == 0 && !is_let_in)
            learn_address(a);
        a->was_removed |=
            rc == 0 && strcmp(a->joined.refused, membership_reason(MEMBERSHIP_RETIRED)) == 0;
        if (!is_let_in && size < sizeof a->answer)
            size += (size_t)snprintf(a->answer + size, sizeof a->answer - size, "%s%s replied: %s",
                                     i ? "; " : "", a->addresses[i],
                                     rc < 0 ? strerror(-rc) : a->joined.refused);
    }
    if (is_let_in)
        a->answer[0] = '\0';
    atomic_store(&a->is_done, true);
    return NULL;
}

static void ask(struct comeback *c)
{
    const struct host *h = c->host;
    struct asking *a = calloc(1, sizeof *a);
    pthread_t thread;
    if (!a)
        return;
    a->join = (struct peer_join){
        .cluster_id = h->config.cluster_id, .node_id = c->node, .former = c->former};
    memcpy(a->join.name, h->config.name, sizeof a->join.name);
    memcpy(a->join.address, h->config.listen, sizeof a->join.address);
    a->keys = h->config.keys;
    a->address_count = c->address_count;
    memcpy(a->addresses, c->addresses, sizeof a->addresses);
    if (pthread_create(&thread, NULL, ask_all, a) != 0) {
        free(a);
        return;
    }
    pthread_detach(thread);
    c->asking = a;
}

/* ---- answers ---- */

static int take_part(struct host *h, const struct peer_joined *joined)
{
    bool is_sealed = credentials_are_encrypted(&h->config.keys);
    config_note_members(&h->config, joined);
    int rc = config_finish_join(h->state_dir, &h->config);
    if (rc < 0)
        return rc;
    h->is_asking_back = false;
    if (is_sealed) /* the keys may have been replaced while it was away */
        transport_set_keys(h->transport, &h->config.keys);
    rc = former_keep_log(h->state_dir);
    if (rc < 0) /* the files only take room: finish() deletes them */
        log_event(LOG_WARN, "event=former_files_stay error=\"%s\"", strerror(-rc));
    return members_begin(h);
}

static void on_answer(struct comeback *c, const struct asking *a)
{
    struct host *h = c->host;
    if (a->answer[0] && a->was_removed) {
        members_leave(h);
        return;
    }
    if (a->answer[0]) {
        if (strcmp(a->answer, c->answer) != 0)
            log_event(LOG_WARN,
                      "event=comeback_waits answer=\"%s\" what_to_do=\"make sure that a majority "
                      "of the hosts is up; this host needs them to rejoin\"",
                      a->answer);
        memcpy(c->answer, a->answer, sizeof c->answer);
        return;
    }
    log_event(LOG_INFO, "event=comeback_let_in node=%016" PRIx64, c->node);
    int rc = take_part(h, &a->joined);
    if (rc < 0)
        host_fail(h, "rejoin under a new node ID", rc);
}

/* ---- done ---- */

static void finish(struct comeback *c)
{
    struct host *h = c->host;
    int rc = former_remove(h->state_dir);
    if (rc == 0)
        rc = note_remove(h->state_dir, note_name);
    if (rc < 0) {
        log_event(LOG_WARN, "event=comeback_files_stay error=\"%s\"", strerror(-rc));
        return;
    }
    log_event(LOG_INFO, "event=came_back node=%016" PRIx64, c->node);
    *c = (struct comeback){.host = h};
}

void comeback_tick(void *comeback)
{
    struct comeback *c = comeback;
    const struct host *h = c->host;
    uint64_t now = c->is_on ? clock_now_ns() : 0;
    if (!c->is_on || h->stop_phase != STOP_NOT || atomic_load(&h->failure) || now < c->again_ns)
        return;
    if (!h->is_asking_back) {
        c->again_ns = now + AGAIN_NS_MIN;
        if (h->membership.version > 0)
            finish(c);
        return;
    }
    if (!c->asking) {
        if (!h->address_error && !transport_dial_back(h->transport)->is_awaited)
            ask(c);
        return;
    }
    if (!atomic_load(&c->asking->is_done))
        return;
    struct asking *done = c->asking;
    c->asking = NULL;
    c->pause_ns = c->pause_ns ? 2 * c->pause_ns : AGAIN_NS_MIN;
    if (c->pause_ns > AGAIN_NS_MAX)
        c->pause_ns = AGAIN_NS_MAX;
    c->again_ns = now + c->pause_ns;
    on_answer(c, done);
    free(done);
}
