#include "cli/common/endpoint.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/text/complain.h"
#include "cli/common/host.h"
#include "cli/common/naming.h"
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

const char *endpoint_keep_port(const char *advertise, const struct config *c,
                               char out[NAMING_TEXT_SIZE])
{
    return advertise && c && c->local[0] ? naming_with_port(advertise, c->listen, out) : advertise;
}

static int check_concrete(const char *verb, const char *address, const char *remedy)
{
    char canonical[ADDRESS_MAX + 1];
    if (config_address(address, canonical))
        return 0;
    complain("%s: %s is a wildcard address; %s", verb, address, remedy);
    return -EINVAL;
}

/* The kernel refuses to connect to the broadcast address of a local subnet without SO_BROADCAST.
 * Nothing is sent. */
static bool is_subnet_broadcast(const struct sockaddr_in *address)
{
    const struct sockaddr *to = (const struct sockaddr *)address;
    int on = 1;
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return false;
    bool is_broadcast = connect(fd, to, sizeof *address) < 0 && errno == EACCES &&
                        setsockopt(fd, SOL_SOCKET, SO_BROADCAST, &on, sizeof on) == 0 &&
                        connect(fd, to, sizeof *address) == 0;
    close(fd);
    return is_broadcast;
}

/* bind() accepts such an address, so address_is_here() does too. */
static bool is_multicast_or_broadcast(const char *text)
{
    union {
        struct sockaddr_storage any;
        struct sockaddr_in four;
        struct sockaddr_in6 six;
    } address;
    if (address_parse(text, &address.any) < 0)
        return false;
    if (address.any.ss_family == AF_INET6)
        return IN6_IS_ADDR_MULTICAST(&address.six.sin6_addr);
    uint32_t ip = ntohl(address.four.sin_addr.s_addr);
    return IN_MULTICAST(ip) || ip == INADDR_BROADCAST || is_subnet_broadcast(&address.four);
}

/* Rejects an empty host, and the forms of inet_aton(3) that turn a typo into another address. */
static int check_spelling(const char *verb, const char *advertise)
{
    char host[NAMING_TEXT_SIZE];
    struct in_addr ip;
    (void)snprintf(host, sizeof host, "%.*s", (int)strcspn(advertise, ":"), advertise);
    if (!host[0] && !strstr(advertise, "::"))
        complain("%s: --advertise has no address; give the address or host name that other hosts "
                 "dial",
                 verb);
    else if (inet_aton(host, &ip) && inet_pton(AF_INET, host, &ip) != 1 && !strstr(advertise, "::"))
        complain("%s: \"%.80s\" is not a valid IPv4 address; give --advertise four decimal numbers "
                 "without leading zeros",
                 verb, host);
    else
        return 0;
    return -EINVAL;
}

int endpoint_resolve(const char *verb, const char *advertise, const char *port_of,
                     char out[ADDRESS_MAX + 1])
{
    static const char remedy[] = "advertise the address that other hosts dial";
    char given[NAMING_TEXT_SIZE];
    int rc = check_spelling(verb, advertise);
    if (rc == 0)
        rc = naming_resolve(verb, naming_with_port(advertise, port_of, given), false, out);
    if (rc == 0)
        rc = check_concrete(verb, out, remedy);
    if (rc < 0)
        return rc;
    if (is_multicast_or_broadcast(out)) {
        complain("%s: %s is a multicast or broadcast address; %s", verb, out, remedy);
        return -EINVAL;
    }
    if (address_is_loopback(out))
        complain("warning: %s is a loopback address, so other machines cannot connect or join; %s",
                 out, remedy);
    return 0;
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
        rc = endpoint_resolve(verb, advertise, e->local, e->advertised);
    if (rc == 0 && !is_default && address_is_loopback(e->local) &&
        !address_is_loopback(e->advertised))
        complain("warning: %s is a loopback address, so connections to %s do not reach it; listen "
                 "on another address of this host (see ip address)",
                 e->local, e->advertised);
    if (rc < 0 || !is_default || !address_is_here(e->advertised))
        return rc;
    memcpy(e->local, e->advertised, sizeof e->local);
    if (!config_address(naming_with_port(advertise, e->local, given), numeric))
        complain("warning: %s resolves to %s, an address of this host; if other hosts dial a "
                 "different one, give that IP address to --advertise",
                 advertise, e->advertised);
    return 0;
}

static int choose_default(const char *verb, const char *previous, char local[ADDRESS_MAX + 1])
{
    if (previous && address_is_here(previous) && !address_is_loopback(previous) &&
        !is_multicast_or_broadcast(previous)) {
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
