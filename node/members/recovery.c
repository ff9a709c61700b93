#include "node/members/recovery.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/note.h"
#include "node/members/copies.h"
#include "state/predecessor.h"

#define STARTING_NS   (3 * NS_PER_S)     /* a leader of this age may have been elected just now */
#define LEADERLESS_NS (10 * NS_PER_S)    /* longer than the election of a working cluster */
#define LISTENING_NS  (1500 * NS_PER_MS) /* a running member connects and reports in this time */
#define STAYING_NS    (5 * NS_PER_S)     /* an old host that dials for this long has not stopped */

static const char time_label[] = " at time ";
static const char rival_name[] = "rival"; /* has the refusal that this host got while it worked */

/* The time of the latest slot that this host has applied, or knows another member to have. */
static uint64_t last_change_ms(const struct host *h, const struct positions *p)
{
    if (h->config.is_arbiter)
        return positions_latest_ns(p, 0, 0) / NS_PER_MS;
    return positions_latest_ns(p, store_applied(h->store), store_time_ns(h->store)) / NS_PER_MS;
}

/* ---- the recovered host ---- */

static void note_old_host(struct recovery_view *r, const struct peer_hello *hello)
{
    struct old_host *host = r->old_hosts; /* the one with this name, or else the oldest entry */
    for (struct old_host *o = r->old_hosts; o < r->old_hosts + MEMBERS_MAX; o++) {
        if (strcmp(host->name, hello->name) != 0 &&
            (strcmp(o->name, hello->name) == 0 || o->last_ns < host->last_ns))
            host = o;
    }
    host->last_ns = clock_now_ns();
    if (host->process != hello->process || strcmp(host->name, hello->name) != 0)
        host->first_ns = host->last_ns;
    host->process = hello->process;
    memcpy(host->name, hello->name, sizeof host->name);
}

static const char *refuse_old_host(void *host, const struct peer_hello *hello)
{
    struct host *h = host;
    if (hello->cluster_id != h->recovery.old_cluster_id || !config_name_is_valid(hello->name))
        return NULL;
    note_old_host(&h->recovery, hello);
    return h->recovery.refusal;
}

bool recovery_list_old_hosts(const struct host *h, char names[ROSTER_NAMES_SIZE])
{
    const struct old_host *hosts = h->recovery.old_hosts;
    size_t size = 0;
    static_assert(ROSTER_NAMES_SIZE >= MEMBERS_MAX * (MEMBER_NAME_MAX + 2), "all names fit");
    for (const struct old_host *o = hosts; o < hosts + MEMBERS_MAX; o++) {
        if (o->last_ns - o->first_ns >= STAYING_NS && clock_now_ns() - o->last_ns < PEER_IDLE_NS)
            size += (size_t)snprintf(names + size, ROSTER_NAMES_SIZE - size, "%s%s",
                                     size ? ", " : "", o->name);
    }
    return size > 0;
}

void recovery_begin(struct host *h, struct transport_config *config)
{
    struct recovery_view *r = &h->recovery;
    struct predecessor_cluster old;
    struct positions positions;
    r->began_ns = clock_now_ns();
    positions_read(h->state_dir, h->config.cluster_id, &positions);
    r->start_change_ms = last_change_ms(h, &positions);
    predecessor_read(h->state_dir, &old);
    /* A recovery that failed has returned the directory to its cluster. */
    if (old.cluster_id == 0 || old.cluster_id == h->config.cluster_id)
        return;
    r->old_cluster_id = old.cluster_id;
    (void)snprintf(r->refusal, sizeof r->refusal,
                   RECOVERY_REFUSAL "%016" PRIx64 "%s%" PRIu64 "; stop the hosts of the old one",
                   h->config.cluster_id, time_label, old.recovered_ms);
    config->outsider_keys = old.keys;
    config->callbacks.on_outsider = refuse_old_host;
}

/* ---- the old hosts ---- */

/* The file covers clocks that differ, and a crash before the next checkpoint. */
static bool has_worked_since(const struct host *h, const char *refusal, uint64_t changed_ms)
{
    char known[sizeof h->recovery.refusal + NOTE_CHECK_SIZE + 1];
    const char *time = strstr(refusal, time_label);
    if (time && changed_ms > strtoull(time + strlen(time_label), NULL, 10))
        return true;
    return note_read(h->state_dir, rival_name, known, sizeof known) == 0 &&
           strncmp(known, refusal, strcspn(known, "\n")) == 0;
}

static void continue_as_rival(struct host *h, const char *name, const char *refusal)
{
    char line[sizeof h->recovery.refusal + 1];
    (void)snprintf(line, sizeof line, "%.*s\n", (int)sizeof line - 2, refusal);
    int rc = note_write(h->state_dir, rival_name, line);
    log_event(LOG_WARN, "event=second_cluster member=%s noted=%d", name, rc == 0);
    h->recovery.is_rival = true;
    if (h->recovery.is_listening)
        h->unchecked_until_ns = 0;
    /* A slot with a later time shows the absent members that the cluster works. */
    if (host_has_leader(h) && !h->config.is_arbiter && h->stop_phase == STOP_NOT)
        host_submit(h, &FS_BARRIER, NULL, NULL);
}

/* The members that are running report their positions meanwhile. */
static void listen_to_members(struct host *h, uint64_t now_ns)
{
    h->recovery.is_listening = true;
    h->unchecked_until_ns = now_ns + LISTENING_NS + PEER_IDLE_NS; /* or until the next refusal */
}

void recovery_on_refused(struct host *h, uint32_t seat, const char *reason)
{
    struct recovery_view *r = &h->recovery;
    const char *name = h->membership.members[seat].name;
    uint64_t now_ns = clock_now_ns();
    if (r->is_rival || strncmp(reason, RECOVERY_REFUSAL, strlen(RECOVERY_REFUSAL)) != 0)
        return;
    if (r->refused_ns == 0 || now_ns - r->refused_ns > PEER_IDLE_NS)
        r->refused_since_ns = now_ns;
    r->refused_ns = now_ns;
    uint64_t refused_for_ns = now_ns - r->refused_since_ns;
    bool has_voted = copies_is_checked(h);
    bool ran_before = h->has_session || h->peers[seat].process != 0; /* it has met that member */
    /* The leader and the slots of such a host may stem from this very start. */
    bool is_fresh = has_voted && !ran_before && now_ns - r->began_ns < STARTING_NS;
    uint64_t changed_ms = is_fresh ? r->start_change_ms : last_change_ms(h, &h->positions);
    if ((host_has_leader(h) && !is_fresh) || has_worked_since(h, reason, changed_ms))
        continue_as_rival(h, name, reason);
    else if (is_fresh || refused_for_ns >= (r->is_listening ? LISTENING_NS : LEADERLESS_NS))
        copies_stop_as_superseded(h, name);
    else if (!has_voted)
        listen_to_members(h, now_ns);
}
