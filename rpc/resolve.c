#include "rpc/resolve.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>

#include "rpc/address.h"

static bool is_loopback(const struct sockaddr *address)
{
    if (address->sa_family == AF_INET6)
        return IN6_IS_ADDR_LOOPBACK(
            &((const struct sockaddr_in6 *)(const void *)address)->sin6_addr);
    uint32_t ip = ntohl(((const struct sockaddr_in *)(const void *)address)->sin_addr.s_addr);
    return ip >> 24 == IN_LOOPBACKNET;
}

/* Ranks an address; the highest rank is chosen. */
static int rank(const struct addrinfo *a, bool is_own, const char *text)
{
    return 2 * !is_loopback(a->ai_addr) + (is_own && address_is_here(text));
}

static int choose(const struct addrinfo *all, const char *port, bool is_own,
                  char out[ADDRESS_MAX + 1])
{
    int best = -1;
    for (const struct addrinfo *a = all; a; a = a->ai_next) {
        struct sockaddr_storage parsed;
        char ip[INET6_ADDRSTRLEN], text[ADDRESS_MAX + 1];
        if (getnameinfo(a->ai_addr, a->ai_addrlen, ip, sizeof ip, NULL, 0, NI_NUMERICHOST) != 0)
            continue;
        snprintf(text, sizeof text, a->ai_family == AF_INET6 ? "[%s]:%s" : "%s:%s", ip, port);
        if (address_parse(text, &parsed) < 0)
            return -EINVAL;
        int value = rank(a, is_own, text);
        if (value > best) {
            best = value;
            memcpy(out, text, sizeof text);
        }
    }
    return best < 0 ? -ENOENT : 0;
}

int resolve(const char *text, bool is_own, char out[ADDRESS_MAX + 1])
{
    struct sockaddr_storage parsed;
    char name[HOST_NAME_SIZE];
    if (address_parse(text, &parsed) == 0) {
        address_print(&parsed, out, ADDRESS_MAX + 1);
        return 0;
    }
    const char *colon = strrchr(text, ':');
    size_t size = colon ? (size_t)(colon - text) : 0;
    if (size == 0 || size >= sizeof name || text[0] == '[' || memchr(text, ':', size))
        return -EINVAL;
    memcpy(name, text, size);
    name[size] = '\0';
    struct addrinfo wanted = {.ai_socktype = SOCK_STREAM}, *found;
    int rc = getaddrinfo(name, NULL, &wanted, &found);
    if (rc != 0)
        return rc == EAI_AGAIN ? -EAGAIN : -ENOENT;
    rc = choose(found, colon + 1, is_own, out);
    freeaddrinfo(found);
    return rc;
}

int resolve_again(const char *text, bool is_own, const char *previous, char out[ADDRESS_MAX + 1])
{
    char found[ADDRESS_MAX + 1];
    int rc = resolve(text, is_own, found);
    if (rc == 0 && address_is_loopback(found) && !address_is_loopback(previous))
        rc = -EADDRNOTAVAIL;
    if (rc == 0)
        memcpy(out, found, sizeof found);
    return rc;
}
