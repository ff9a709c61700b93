/* rpc/port_test.c: tests whether a translated host could rejoin after a stop.
 *
 * It would need a connection from a member (rpc/dial_back.c), but its existing connections keep
 * working when its advertised port is closed. It cannot dial that address itself, because many
 * routers do not forward a host's packets back to it. It therefore asks the members for probes. */
#include "rpc/transport_internal.h"

#define VALID_NS    (10 * NS_PER_S)
#define UNPROVED_NS (5 * NS_PER_S)
#define CLOSED_NS   (15 * NS_PER_S)

void transport_set_translated(struct transport *t, bool is_translated)
{
    t->is_translated = is_translated;
}

static bool can_test(const struct transport *t)
{
    bool has_link = false;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        has_link |= t->peers[i].live != NULL;
    return has_link && t->is_translated;
}

static bool has_free_link(const struct transport *t)
{
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        const struct connection *c = t->peers[i].live;
        if (c && !c->is_writing && !connection_is_congested(c))
            return true;
    }
    return false;
}

void transport_test_port(struct transport *t)
{
    t->port_test.has_passed = false;
    t->port_test.valid_ns = 0;
}

bool transport_port_is_unproved(const struct transport *t)
{
    return can_test(t) && (!t->port_test.has_passed || t->port_test.waited_ns > UNPROVED_NS);
}

void port_test_on_reached(struct transport *t)
{
    t->port_test = (struct port_test){.has_passed = true, .valid_ns = VALID_NS};
}

void port_test_tend(struct transport *t, uint64_t elapsed_ns)
{
    struct port_test *test = &t->port_test;
    if (!can_test(t)) {
        *test = (struct port_test){0};
    } else if (test->valid_ns > elapsed_ns) {
        test->valid_ns -= elapsed_ns;
    } else {
        test->valid_ns = 0;
        test->waited_ns += elapsed_ns;
        test->uncongested_ns += has_free_link(t) ? elapsed_ns : 0;
    }
}

enum port_proof port_test_result(const struct transport *t)
{
    if (t->port_test.uncongested_ns > CLOSED_NS)
        return PORT_CLOSED;
    return t->port_test.waited_ns > 0 ? PORT_TESTING : PORT_OPEN;
}
