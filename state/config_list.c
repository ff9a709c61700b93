#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/text/arguments.h"
#include "base/assert.h"
#include "base/cursor.h"
#include "state/config_internal.h"

enum { LIST_SIZE_MAX = MEMBERS_MAX * (MEMBER_NAME_MAX + ADDRESS_MAX + 2) + 1 };

/* ---- names and addresses ---- */

bool config_name_is_valid(const char *name)
{
    size_t size = strlen(name);
    return size >= 1 && size <= MEMBER_NAME_MAX &&
           strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789_-") == size;
}

/* Decimal digits alone, no leading zero, 1..65535. */
static bool port_is_valid(const char *port)
{
    size_t size = strlen(port);
    if (size < 1 || size > 5 || strspn(port, "0123456789") != size || port[0] == '0')
        return false;
    return strtoul(port, NULL, 10) <= 65535;
}

/* Two spellings of one IPv6 address must not be two members, nor two cluster ids: it is written as
 * inet_ntop() does. */
bool config_address(const char *text, char out[ADDRESS_MAX + 1])
{
    char ip[ADDRESS_MAX + 1], shown[INET6_ADDRSTRLEN];
    const char *colon = strrchr(text, ':');
    if (!colon || strlen(text) > ADDRESS_MAX || !port_is_valid(colon + 1))
        return false;
    size_t size = (size_t)(colon - text);
    memcpy(ip, text, size);
    ip[size] = '\0';

    if (ip[0] == '[' && size > 2 && ip[size - 1] == ']') {
        struct in6_addr six;
        ip[size - 1] = '\0';
        if (inet_pton(AF_INET6, ip + 1, &six) != 1 || IN6_IS_ADDR_UNSPECIFIED(&six) ||
            !inet_ntop(AF_INET6, &six, shown, sizeof shown))
            return false;
        snprintf(out, ADDRESS_MAX + 1, "[%s]:%s", shown, colon + 1);
        return true;
    }
    struct in_addr four;
    if (inet_pton(AF_INET, ip, &four) != 1 || four.s_addr == htonl(INADDR_ANY) ||
        !inet_ntop(AF_INET, &four, shown, sizeof shown))
        return false;
    snprintf(out, ADDRESS_MAX + 1, "%s:%s", shown, colon + 1);
    return true;
}

/* ---- members ---- */

int config_add_member(struct config *c, const char *text, const struct config_complaint *to)
{
    char name[MEMBER_NAME_MAX + 2];
    const char *equals = strchr(text, '=');
    if (!equals)
        return config_complain(to, -EINVAL, "\"%s\" is not NAME=ADDRESS:PORT", text);
    size_t size = (size_t)(equals - text);
    snprintf(name, sizeof name, "%.*s", size > MEMBER_NAME_MAX ? MEMBER_NAME_MAX + 1 : (int)size,
             text);
    if (!config_name_is_valid(name))
        return config_complain(
            to, -EINVAL,
            "\"%.*s\" is not a valid member name; use 1 to %d characters from a-z, 0-9, _ and -",
            size > 64 ? 64 : (int)size, text, MEMBER_NAME_MAX);
    if (c->member_count == MEMBERS_MAX)
        return config_complain(to, -EINVAL, "more than %d members", MEMBERS_MAX);

    struct config_member *m = &c->members[c->member_count];
    memset(m, 0, sizeof *m);
    memcpy(m->name, name, strlen(name) + 1);
    if (!config_address(equals + 1, m->address))
        return config_complain(to, -EINVAL,
                               "\"%.80s\" is not a valid member address; use an IPV4:PORT or "
                               "[IPV6]:PORT that the other hosts can reach",
                               equals + 1);
    for (uint32_t i = 0; i < c->member_count; i++) {
        if (strcmp(c->members[i].name, m->name) == 0)
            return config_complain(to, -EINVAL, "the name %s appears twice", m->name);
        if (strcmp(c->members[i].address, m->address) == 0)
            return config_complain(to, -EINVAL, "%s and %s have the same address %s",
                                   c->members[i].name, m->name, m->address);
    }
    c->member_count++;
    return 0;
}

static int compare_members(const void *a, const void *b)
{
    const struct config_member *x = a, *y = b;
    return strcmp(x->name, y->name);
}

uint64_t config_cluster_id(const struct config *c)
{
    char list[LIST_SIZE_MAX];
    size_t size = 0;
    for (uint32_t i = 0; i < c->member_count; i++)
        size += (size_t)snprintf(list + size, sizeof list - size, "%s=%s,", c->members[i].name,
                                 c->members[i].address);
    ASSERT(size < sizeof list);
    return XXH3_64bits(list, size);
}

uint64_t config_unique_cluster_id(const struct config *c, const uint64_t *node_ids)
{
    uint8_t bytes[MEMBERS_MAX * sizeof(uint64_t)];
    struct writer w = writer_of(bytes, sizeof bytes);
    for (uint32_t i = 0; i < c->member_count; i++)
        write_u64(&w, node_ids ? node_ids[i] : c->members[i].node_id);
    return XXH3_64bits_withSeed(bytes, w.size, config_cluster_id(c));
}

int config_settle_members(struct config *c, const char *name, const struct config_complaint *to)
{
    qsort(c->members, c->member_count, sizeof *c->members, compare_members);
    for (uint32_t i = 0; i < c->member_count; i++) {
        if (strcmp(c->members[i].name, name) == 0) {
            c->self = i;
            return 0;
        }
    }
    return config_complain(to, -EINVAL, "\"%.64s\" is not the name of any member", name);
}

int config_parse_cluster(struct config *c, const char *cluster, const char *name, char *error,
                         size_t error_size)
{
    struct config_complaint to = {error, error_size};
    char member[MEMBER_NAME_MAX + ADDRESS_MAX + 66];
    memset(c, 0, sizeof *c);
    for (int found;
         (found = arguments_next_item(&cluster, member, sizeof member)) || !c->member_count;) {
        if (found < 0)
            return config_complain(&to, -EINVAL, "\"%.64s...\" is too long for NAME=ADDRESS:PORT",
                                   member);
        int rc = config_add_member(c, member, &to);
        if (rc < 0)
            return rc;
    }
    int rc = config_settle_members(c, name, &to);
    if (rc < 0)
        return rc;
    c->cluster_id = config_cluster_id(c);
    memcpy(c->name, c->members[c->self].name, sizeof c->name);
    memcpy(c->listen, c->members[c->self].address, sizeof c->listen);
    return 0;
}
