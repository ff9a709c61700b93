/* rpc/strangers.c: who has dialled and not yet shown to be a member: how many there may be, and
 * what the log says of those who were not let in. */
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "rpc/address.h"
#include "rpc/transport_internal.h"

#define LOG_EVERY_NS (10 * NS_PER_S)
#define FOREIGNER_NS (5 * BACKOFF_NS_MAX) /* the longest pause in a series of attempts */

enum { LOG_LINES_MAX = 5 }; /* in LOG_EVERY_NS */

static uint32_t seat_of_ip(const struct transport *t, const struct sockaddr_storage *from)
{
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        if (t->peers[i].has_address && i != t->self &&
            address_is_same_ip(&t->peers[i].address, from))
            return i;
    return NOBODY;
}

/* Members dial from the IP that they are reached at: however many others dial, they find room. */
bool strangers_admit(struct transport *t, struct connection *c, const struct sockaddr_storage *from)
{
    c->from = from ? seat_of_ip(t, from) : NOBODY;
    uint32_t max = c->from == NOBODY ? STRANGERS_MAX : STRANGERS_FROM_MAX;
    return ++t->strangers[c->from] <= max;
}

void strangers_leave(struct transport *t, const struct connection *c)
{
    t->strangers[c->from]--;
}

/* Bounds the log lines: an attacker who varies them could fill the disk. */
static bool may_log(struct transport *t)
{
    uint64_t now = clock_now_ns();
    if (now - t->refusals.since_ns >= LOG_EVERY_NS) {
        if (t->refusals.unsaid)
            log_event(LOG_WARN, "event=connections_refused more=%u", t->refusals.unsaid);
        t->refusals.since_ns = now;
        t->refusals.lines = t->refusals.unsaid = 0;
    }
    if (t->refusals.lines < LOG_LINES_MAX) {
        t->refusals.lines++;
        return true;
    }
    t->refusals.unsaid++;
    return false;
}

static void print_ip(const struct connection *c, char *ip, size_t size)
{
    const char *port = strrchr(c->remote, ':');
    snprintf(ip, size, "%.*s", port ? (int)(port - c->remote) : (int)size - 1, c->remote);
}

void strangers_note_foreigner(struct transport *t, const struct connection *c)
{
    uint64_t now = clock_now_ns();
    if (t->foreigner.last_ns == 0 || now - t->foreigner.last_ns > FOREIGNER_NS) {
        t->foreigner.first_ns = now;
        print_ip(c, t->foreigner.ip, sizeof t->foreigner.ip);
    }
    t->foreigner.last_ns = now;
}

const char *transport_foreigner(const struct transport *t)
{
    bool persists = t->foreigner.last_ns - t->foreigner.first_ns >= BACKOFF_NS_MAX;
    return persists && clock_now_ns() - t->foreigner.last_ns <= FOREIGNER_NS ? t->foreigner.ip
                                                                             : NULL;
}

void strangers_note(struct transport *t, const struct connection *c, const char *name,
                    const char *reason)
{
    char ip[sizeof c->remote], text[sizeof t->refusals.last];
    if (c->channel && channel_has_foreign_key(c->channel))
        strangers_note_foreigner(t, c);
    print_ip(c, ip, sizeof ip);
    snprintf(text, sizeof text, "remote=%s name=\"%s\" reason=\"%s\"", ip, name, reason);
    if (strcmp(text, t->refusals.last) == 0 || !may_log(t))
        return;
    memcpy(t->refusals.last, text, sizeof text);
    log_event(LOG_WARN, "event=connection_refused %s", text);
}
