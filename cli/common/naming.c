#include "cli/common/naming.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text/arguments.h"
#include "base/text/complain.h"
#include "cli/common/host.h"
#include "rpc/address.h"
#include "state/names.h"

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

/* getaddrinfo() reads 10.0.0.010 as 10.0.0.8. Below 8, a leading zero changes nothing. */
static bool is_read_as_octal(const char *given)
{
    size_t size = strcspn(given, ":");
    if (strspn(given, "0123456789.") != size)
        return false;
    for (size_t i = 0; i < size; i += strcspn(given + i, ".") + 1)
        if (given[i] == '0' && strtoul(given + i, NULL, 10) >= 8)
            return true;
    return false;
}

int naming_resolve(const char *verb, const char *given, bool is_own, char out[ADDRESS_MAX + 1])
{
    char text[HOST_NAME_SIZE];
    if (is_read_as_octal(given)) {
        complain("%s: \"%.80s\" has a number with a leading zero, which would be read as octal; "
                 "omit the zero",
                 verb, given);
        return -EINVAL;
    }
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

/* Takes the next "NAME=HOST:PORT" from @list. Returns 1, 0 at the end, or -E2BIG if it is
 * malformed.
 */
static int next_entry(const char **list, char member[MEMBER_NAME_MAX + 1],
                      char host[HOST_NAME_SIZE])
{
    char entry[MEMBER_NAME_MAX + 1 + HOST_NAME_SIZE];
    int rc = arguments_next_item(list, entry, sizeof entry);
    if (rc <= 0)
        return rc;
    size_t name_size = strcspn(entry, "=");
    if (!entry[name_size] || name_size > MEMBER_NAME_MAX ||
        snprintf(host, HOST_NAME_SIZE, "%s", entry + name_size + 1) >= HOST_NAME_SIZE)
        return -E2BIG;
    snprintf(member, MEMBER_NAME_MAX + 1, "%.*s", (int)name_size, entry);
    return 1;
}

int naming_resolve_list(const char *verb, const char *given, const char *own,
                        char out[NAMING_LIST_SIZE])
{
    char member[MEMBER_NAME_MAX + 1], host[HOST_NAME_SIZE], address[ADDRESS_MAX + 1];
    size_t size = 0;
    int rc;
    out[0] = '\0';
    while ((rc = next_entry(&given, member, host)) > 0) {
        if (size + strlen(member) + ADDRESS_MAX + 3 > NAMING_LIST_SIZE)
            return -E2BIG;
        rc = naming_resolve(verb, host, strcmp(member, own) == 0, address);
        if (rc < 0)
            return rc;
        size += (size_t)snprintf(out + size, NAMING_LIST_SIZE - size, "%s%s=%s", size ? "," : "",
                                 member, address);
    }
    return rc;
}

void naming_note_list(const char *state_dir, const char *given)
{
    char member[MEMBER_NAME_MAX + 1], host[HOST_NAME_SIZE];
    while (next_entry(&given, member, host) > 0)
        naming_note(state_dir, member, host);
}
