#include "node/members/own_address.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "node/members/copies.h"
#include "node/state/names.h"
#include "rpc/resolve.h"

int own_address_listen(struct host *h, const char *address)
{
    int rc = transport_listen(h->transport, address);
    if (rc < 0 || h->address_error == 0)
        return rc;
    log_event(LOG_INFO, "event=address_arrived address=%s", address);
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
                  "the daemon can listen on this address; see paxfs status\"",
                  h->config.listen, strerror(-error));
    h->address_error = error;
}

int own_address_open(struct host *h, char *error, size_t error_size)
{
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
                       "this host: paxfs member set-addr %s ADDR:PORT",
                       h->config.listen, strerror(-rc),
                       rc == -EADDRNOTAVAIL ? "assign the address" : "free the port",
                       h->config.name);
    return rc;
}

void own_address_tick(void *host)
{
    struct host *h = host;
    int rc = h->address_error && h->stop_phase == STOP_NOT ? listen_as_registered(h) : 0;
    if (rc < 0)
        set_error(h, rc);
}

void own_address_on_request(void *host, struct admin_request *r, const msgpack_object *params)
{
    struct host *h = host;
    char address[ADDRESS_MAX + 1];
    bool was_waiting = h->address_error != 0;
    admin_get_text(params, "address", address, sizeof address, "");
    int rc = was_waiting ? config_set_listen(h->state_dir, address) : 0;
    if (was_waiting && rc == 0) {
        memcpy(h->config.listen, address, sizeof h->config.listen);
        own_address_tick(h);
    }
    struct buffer result = {0};
    pack_map(&result, 3);
    pack_key_bool(&result, "was_waiting", was_waiting);
    pack_key_bool(&result, "is_listening", h->address_error == 0);
    pack_key_u64(&result, "errno", (uint64_t)-rc);
    admin_reply(r, &result);
    buffer_deinit(&result);
}
