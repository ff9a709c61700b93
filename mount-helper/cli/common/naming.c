#include "mount-helper/cli/common/naming.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "mount-helper/cli/common/host.h"
#include "mount-helper/complain.h"
#include "node/state/names.h"
#include "rpc/address.h"

/* "10.0.0.1" and "[fe80::1]" have no port. "fe80::1" is rejected later, by the parser. */
bool naming_has_port(const char *text)
{
    const char *colon = strrchr(text, ':');
    return text[0] == '[' ? text[strlen(text) - 1] != ']' : colon != NULL;
}

const char *naming_with_port(const char *given, const char *address, char out[NAMING_TEXT_SIZE])
{
    (void)snprintf(out, NAMING_TEXT_SIZE, "%s%s", given,
                   naming_has_port(given) ? "" : strrchr(address, ':'));
    return out;
}

static bool add_port(const char *given, char out[HOST_NAME_SIZE])
{
    return snprintf(out, HOST_NAME_SIZE, "%s%s", given,
                    naming_has_port(given) ? "" : ":" HOST_PORT) < HOST_NAME_SIZE;
}

/* Whether @given is meant to be reachable from other hosts. Such a name can still resolve to
 * loopback, because Debian's installer maps the host's own name to 127.0.1.1. */
static bool is_name_for_others(const char *given)
{
    return !address_is_loopback(given) && strncmp(given, "localhost", strlen("localhost")) != 0;
}

int naming_resolve(const char *verb, const char *given, bool is_own, char out[ADDRESS_MAX + 1])
{
    char text[HOST_NAME_SIZE];
    int rc = add_port(given, text) ? resolve(text, is_own, out) : -EINVAL;
    if (rc < 0)
        complain(
            "%s: \"%.80s\" %s", verb, given,
            rc == -EINVAL ? "is not a valid address; use HOST:PORT, IPV4:PORT or [IPV6]:PORT"
            : rc == -EAGAIN
                ? "cannot be resolved: no name server responded; try again, or use an IP address"
                : "is not a known host name; check DNS and /etc/hosts, or use an IP address");
    if (rc == 0 && address_is_loopback(out) && is_name_for_others(given)) {
        complain("%s: \"%.80s\" resolves to the loopback address %s, which other hosts cannot "
                 "reach; check /etc/hosts, or use an IP address",
                 verb, given, out);
        rc = -EADDRNOTAVAIL;
    }
    return rc;
}

void naming_note(const char *state_dir, const char *member, const char *given)
{
    char text[HOST_NAME_SIZE];
    int rc = add_port(given, text) ? names_note(state_dir, member, text) : -EINVAL;
    if (rc < 0)
        complain("cannot write %s/names: %s; %s will not be resolved again if its address changes",
                 state_dir, strerror(-rc), given);
}

/* Splits the first "NAME=HOST:PORT" entry of @list. Returns a pointer to the end of the entry, or
 * NULL if it is malformed. */
static const char *parse_entry(const char *list, char member[MEMBER_NAME_MAX + 1],
                               char host[HOST_NAME_SIZE])
{
    size_t size = strcspn(list, ","), name_size = strcspn(list, "=,");
    if (name_size == size || name_size > MEMBER_NAME_MAX || size - name_size > HOST_NAME_SIZE)
        return NULL;
    snprintf(member, MEMBER_NAME_MAX + 1, "%.*s", (int)name_size, list);
    snprintf(host, HOST_NAME_SIZE, "%.*s", (int)(size - name_size - 1), list + name_size + 1);
    return list + size;
}

int naming_resolve_list(const char *verb, const char *given, const char *own,
                        char out[NAMING_LIST_SIZE])
{
    char member[MEMBER_NAME_MAX + 1], host[HOST_NAME_SIZE], address[ADDRESS_MAX + 1];
    const char *at = given;
    size_t size = 0;
    do {
        at = parse_entry(at, member, host);
        if (!at || size + strlen(member) + ADDRESS_MAX + 3 > NAMING_LIST_SIZE)
            return -E2BIG;
        int rc = naming_resolve(verb, host, strcmp(member, own) == 0, address);
        if (rc < 0)
            return rc;
        size += (size_t)snprintf(out + size, NAMING_LIST_SIZE - size, "%s%s=%s", size ? "," : "",
                                 member, address);
    } while (*at++ == ',');
    return 0;
}

void naming_note_list(const char *state_dir, const char *given)
{
    char member[MEMBER_NAME_MAX + 1], host[HOST_NAME_SIZE];
    const char *at = given;
    do {
        at = parse_entry(at, member, host);
        if (at)
            naming_note(state_dir, member, host);
    } while (at && *at++ == ',');
}
