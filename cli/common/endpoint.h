/* cli/common/endpoint.h: this host's two addresses, from --listen and --advertise. */
#ifndef CLI_COMMON_ENDPOINT_H
#define CLI_COMMON_ENDPOINT_H

#include "cli/common/naming.h"
#include "state/config.h"

/* The addresses differ only behind address translation. */
struct endpoint {
    char local[ADDRESS_MAX + 1];      /* the daemon listens here */
    char advertised[ADDRESS_MAX + 1]; /* the member list has this one, and other hosts dial it */
};

#define ENDPOINT_USAGE                                                                             \
    "  --advertise ADDR[:PORT]   behind address translation (NAT): the address or host name\n"     \
    "                            that other hosts dial instead; give PORT if it is translated\n"

struct endpoint endpoint_of(const struct config *c);
bool endpoint_is_translated(const struct endpoint *e);

/* Returns @advertise, which may be NULL. If the host of @c (optional) is already behind address
 * translation, a missing port becomes the one that it advertises. */
const char *endpoint_keep_port(const char *advertise, const struct config *c,
                               char out[NAMING_TEXT_SIZE]);
/* Checks and resolves the value of --advertise. The default port is that of the address @port_of.
 * Returns 0, or -errno after printing an error prefixed with @verb. */
int endpoint_resolve(const char *verb, const char *advertise, const char *port_of,
                     char out[ADDRESS_MAX + 1]);
/* Completes @e, whose local address is set, from the value of --advertise, which may be NULL. A
 * local address that @is_default gives way to an advertised address that this host has. Returns as
 * above. */
int endpoint_advertise(const char *verb, const char *advertise, bool is_default,
                       struct endpoint *e);
/* Fills @e from the values of --listen and --advertise, each of which may be NULL. The default
 * local address is @previous (optional) if this host has it, or otherwise the host's own IP address
 * with the port of @previous. Returns as above. */
int endpoint_choose(const char *verb, const char *listen, const char *advertise,
                    const char *previous, struct endpoint *e);
/* Saves the addresses in @state_dir, of @c. Returns as above. */
int endpoint_save(const char *verb, const char *state_dir, struct config *c,
                  const struct endpoint *e);

enum { ENDPOINT_TEXT_SIZE = 2 * ADDRESS_MAX + 32 };
/* Returns the text that follows "listening on". */
const char *endpoint_text(const struct endpoint *e, char out[ENDPOINT_TEXT_SIZE]);

#endif
