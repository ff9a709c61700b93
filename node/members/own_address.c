#include "node/members/own_address.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/escape.h"
#include "base/log.h"
#include "base/text/advice.h"
#include "node/members/copies.h"
#include "rpc/resolve.h"
#include "state/names.h"

#define DIAL_BACK_NS (5 * NS_PER_S)

int own_address_listen(struct host *h, const char *address)
{
    const char *local = h->config.local[0] ? h->config.local : address;
    int rc = transport_listen(h->transport, local);
    if (rc < 0 || h->address_error == 0)
        return rc;
    log_event(LOG_INFO, "event=address_arrived address=%s", local);
    h->address_error = 0;
    /* The other members can only now tell this host that its state is outdated. */
    h->recovery.began_ns = clock_now_ns();
    copies_begin(h);
    return 0;
}

/* Prefers the address that the members know to the one on which this host last listened. */
static int listen_as_registered(struct host *h)
{
    const char *registered = h->membership.members[h->self].address;
    if (h->membership.version && own_address_listen(h, registered) == 0)
        return 0;
    return own_address_listen(h, h->config.listen);
}

/* Resolves this host's name, if it was registered by name. Can block. */
static int listen_by_name(struct host *h)
{
    char address[ADDRESS_MAX + 1];
    struct names names;
    names_read(h->state_dir, &names);
    const char *name = names_find(&names, h->config.name);
    if (!name || resolve_again(name, true, h->config.listen, address) < 0)
        return -EADDRNOTAVAIL;
    int rc = own_address_listen(h, address);
    if (rc == 0)
        memcpy(h->config.listen, address, sizeof h->config.listen);
    return rc;
}

static void set_error(struct host *h, int error)
{
    if (error != h->address_error)
        log_event(LOG_WARN,
                  "event=address_awaited address=%s error=\"%s\" what_to_do=\"calls wait until "
                  "the daemon can listen on this address; see %s\"",
                  config_local(&h->config), strerror(-error), ESCAPED_IN_QUOTES(COMMAND("status")));
    h->address_error = error;
}

int own_address_open(struct host *h, char *error, size_t error_size)
{
    char move[CONFIG_MOVE_SIZE];
    const char *registered = h->membership.members[h->self].address;
    /* If config.listen differs, a translation was set up and still has to be registered. */
    if (h->membership.version && strcmp(registered, h->config.listen) == 0)
        own_address_on_registered(h, registered);
    int rc = listen_as_registered(h);
    if (rc == -EADDRNOTAVAIL)
        rc = listen_by_name(h);
    if (rc == -EADDRNOTAVAIL && (h->config.has_taken_part || h->is_asking_back)) {
        set_error(h, rc);
        return 0;
    }
    if (rc < 0)
        (void)snprintf(error, error_size,
                       "cannot listen on %s: %s; %s. If this host's address has changed, run on "
                       "this host: %s%s",
                       config_local(&h->config), strerror(-rc),
                       rc == -EADDRNOTAVAIL ? "assign the address" : "free the port",
                       config_advise_move(&h->config, move),
                       rc == -EADDRNOTAVAIL && !h->config.local[0]
                           ? ". If it is translated (NAT), put --advertise before it"
                           : "");
    return rc;
}

bool own_address_is_unreached(const struct host *h)
{
    const struct dial_back *d = transport_dial_back(h->transport);
    return d->is_awaited && d->asked_ns && clock_now_ns() - d->asked_ns > DIAL_BACK_NS;
}

void own_address_tick(void *host)
{
    struct host *h = host;
    transport_set_translated(h->transport, h->config.local[0] != '\0');
    if (transport_dial_back(h->transport)->is_awaited)
        h->recovery.began_ns = clock_now_ns();
    int rc = h->address_error && h->stop_phase == STOP_NOT ? listen_as_registered(h) : 0;
    if (rc < 0)
        set_error(h, rc);
}

void own_address_on_registered(struct host *h, const char *address)
{
    if (!h->config.local[0] || strcmp(h->config.local, address) != 0)
        return;
    int rc = config_set_local(h->state_dir, &h->config, "");
    if (rc < 0)
        log_event(LOG_WARN, "event=config_not_written error=\"%s\"", strerror(-rc));
}

/* Prepares a listening host for the registration of @address. A translation ends only when that is
 * committed, so that the host can restart if the registration fails. */
static int move_listener(struct host *h, const char *address, const char *local)
{
    bool is_translated = strcmp(address, local) != 0;
    if (!is_translated && !h->config.local[0])
        return 0; /* node/members/members.c follows the registered address */
    if (h->stop_phase != STOP_NOT)
        return -ESHUTDOWN;
    bool ends = !is_translated && strcmp(address, h->membership.members[h->self].address) == 0;
    int rc = transport_listen(h->transport, local);
    if (rc == 0)
        rc = config_set_local(h->state_dir, &h->config, ends ? "" : local);
    if (rc < 0)
        (void)own_address_listen(h, h->config.listen);
    return rc;
}

void own_address_on_test(void *host, struct admin_request *r, const msgpack_object *params)
{
    (void)params;
    const struct host *h = host;
    transport_test_port(h->transport);
    admin_reply(r, NULL);
}

void own_address_on_request(void *host, struct admin_request *r, const msgpack_object *params)
{
    struct host *h = host;
    char address[ADDRESS_MAX + 1];
    char local[ADDRESS_MAX + 1];
    bool was_waiting = h->address_error != 0;
    admin_get_text(params, "address", address, sizeof address, "");
    admin_get_text(params, "local", local, sizeof local, address);
    int rc = was_waiting ? config_set_addresses(h->state_dir, &h->config, address, local)
                         : move_listener(h, address, local);
    if (rc == 0) {
        own_address_tick(h);
        transport_await_dial_back(h->transport, false);
    }
    struct buffer result = {0};
    pack_map(&result, 3);
    pack_key_bool(&result, "was_waiting", was_waiting);
    pack_key_bool(&result, "is_listening", h->address_error == 0);
    pack_key_u64(&result, "errno", (uint64_t)-rc);
    admin_reply(r, &result);
    buffer_deinit(&result);
}
