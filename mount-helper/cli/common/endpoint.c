#include "mount-helper/cli/common/endpoint.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "mount-helper/cli/common/host.h"
#include "mount-helper/cli/common/naming.h"
#include "mount-helper/complain.h"
#include "rpc/address.h"

struct endpoint endpoint_of(const struct config *c)
{
    struct endpoint e;
    memcpy(e.local, config_local(c), sizeof e.local);
    memcpy(e.advertised, c->listen, sizeof e.advertised);
    return e;
}

bool endpoint_is_translated(const struct endpoint *e)
{
    return strcmp(e->local, e->advertised) != 0;
}

static int check_concrete(const char *verb, const char *address, const char *remedy)
{
    char canonical[ADDRESS_MAX + 1];
    if (config_address(address, canonical))
        return 0;
    complain("%s: %s is a wildcard address; %s", verb, address, remedy);
    return -EINVAL;
}

int endpoint_advertise(const char *verb, const char *advertise, bool is_default, struct endpoint *e)
{
    char given[NAMING_TEXT_SIZE];
    char numeric[ADDRESS_MAX + 1];
    memcpy(e->advertised, e->local, sizeof e->advertised);
    if (!advertise)
        return 0;
    int rc = check_concrete(verb, e->local, "omit it, or use an address of this host");
    if (rc == 0)
        rc = naming_resolve(verb, naming_with_port(advertise, e->local, given), false,
                            e->advertised);
    if (rc == 0)
        rc = check_concrete(verb, e->advertised, "advertise the address that other hosts dial");
    if (rc < 0 || !is_default || !address_is_here(e->advertised))
        return rc;
    memcpy(e->local, e->advertised, sizeof e->local);
    if (!config_address(given, numeric))
        complain("warning: %s resolves to %s, an address of this host; if other hosts dial a "
                 "different one, give that IP address to --advertise",
                 advertise, e->advertised);
    return 0;
}

static int choose_default(const char *verb, const char *previous, char local[ADDRESS_MAX + 1])
{
    if (previous && address_is_here(previous) && !address_is_loopback(previous)) {
        memcpy(local, previous, ADDRESS_MAX + 1);
        return 0;
    }
    int rc = host_address(NULL, local);
    if (rc < 0) {
        complain("%s: this host has only loopback addresses; configure the network, or specify an "
                 "address%s",
                 verb, previous ? "" : ": --listen ADDR");
    } else if (previous) {
        char *port = strrchr(local, ':');
        (void)snprintf(port, (size_t)(local + ADDRESS_MAX + 1 - port), "%s",
                       strrchr(previous, ':'));
    }
    return rc;
}

int endpoint_choose(const char *verb, const char *listen, const char *advertise,
                    const char *previous, struct endpoint *e)
{
    int rc = listen ? naming_resolve(verb, listen, true, e->local)
                    : choose_default(verb, previous, e->local);
    return rc < 0 ? rc : endpoint_advertise(verb, advertise, !listen, e);
}

int endpoint_save(const char *verb, const char *state_dir, struct config *c,
                  const struct endpoint *e)
{
    int rc = config_set_addresses(state_dir, c, e->advertised, e->local);
    if (rc < 0)
        complain("%s: cannot save this host's address in %s: %s; check the disk, then try again",
                 verb, state_dir, strerror(-rc));
    return rc;
}

const char *endpoint_text(const struct endpoint *e, char out[ENDPOINT_TEXT_SIZE])
{
    if (!endpoint_is_translated(e))
        return e->local;
    (void)snprintf(out, ENDPOINT_TEXT_SIZE, "%s (advertised as %s)", e->local, e->advertised);
    return out;
}
