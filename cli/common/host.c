#include "cli/common/host.h"

#include <errno.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/disk_space.h"
#include "base/escape.h"
#include "cli/common/print.h"
#include "base/text/complain.h"
#include "mount-helper/daemon.h"
#include "base/linux/mountinfo.h"
#include "mount-helper/service.h"
#include "state/config.h"
#include "state/cover.h"
#include "state/fitness.h"
#include "state/shares.h"
#include "rpc/transport.h"

bool host_has_state(void)
{
    return access(HOST_STATE_DIR "/config", F_OK) == 0;
}

/* Would another host reach this one there? */
static bool is_for_others(const struct sockaddr *address)
{
    if (address->sa_family == AF_INET) {
        uint32_t ip = ntohl(((const struct sockaddr_in *)(const void *)address)->sin_addr.s_addr);
        return ip >> 24 != 127 && ip >> 16 != 0xa9fe && ip != INADDR_ANY;
    }
    if (address->sa_family != AF_INET6)
        return false;
    const struct in6_addr *ip = &((const struct sockaddr_in6 *)(const void *)address)->sin6_addr;
    return !IN6_IS_ADDR_LOOPBACK(ip) && !IN6_IS_ADDR_LINKLOCAL(ip) && !IN6_IS_ADDR_UNSPECIFIED(ip);
}

/* The address that this host would send from to @peer. Nothing is sent. */
static int find_source(const char *peer, struct sockaddr_storage *out)
{
    struct sockaddr_storage to;
    int rc = address_parse(peer, &to);
    int fd = rc < 0 ? rc : socket(to.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return rc < 0 ? rc : -errno;
    socklen_t size = sizeof *out;
    if (connect(fd, (const struct sockaddr *)&to, address_size(&to)) < 0 ||
        getsockname(fd, (struct sockaddr *)out, &size) < 0)
        rc = -errno;
    close(fd);
    return rc;
}

/* The first address of a host that has no way to the world. */
static int find_first(struct sockaddr_storage *out)
{
    struct ifaddrs *all;
    int rc = -EADDRNOTAVAIL;
    if (getifaddrs(&all) < 0)
        return -errno;
    for (const struct ifaddrs *i = all; i && rc < 0; i = i->ifa_next) {
        if (!i->ifa_addr || !(i->ifa_flags & IFF_UP) || !is_for_others(i->ifa_addr))
            continue;
        memcpy(out, i->ifa_addr,
               i->ifa_addr->sa_family == AF_INET6 ? sizeof(struct sockaddr_in6)
                                                  : sizeof(struct sockaddr_in));
        rc = 0;
    }
    freeifaddrs(all);
    return rc;
}

static int find(const char *peer, struct sockaddr_storage *out)
{
    /* Addresses for documentation (RFC 5737, 3849): routed to wherever the world is. */
    static const char *const world[] = {"192.0.2.1:9", "[2001:db8::1]:9"};
    if (peer) /* on its own host, to try things, that is a loopback address */
        return find_source(peer, out);
    for (size_t i = 0; i < ARRAY_COUNT(world); i++)
        if (find_source(world[i], out) == 0 && is_for_others((const struct sockaddr *)out))
            return 0;
    return find_first(out);
}

int host_address(const char *peer, char out[ADDRESS_MAX + 1])
{
    struct sockaddr_storage found = {0};
    char ip[INET6_ADDRSTRLEN];
    if (find(peer, &found) < 0 || getnameinfo((const struct sockaddr *)&found, address_size(&found),
                                              ip, sizeof ip, NULL, 0, NI_NUMERICHOST) != 0)
        return -EADDRNOTAVAIL;
    snprintf(out, ADDRESS_MAX + 1, found.ss_family == AF_INET6 ? "[%s]:%s" : "%s:%s", ip,
             HOST_PORT);
    return 0;
}

/* DHCPv6 assigns addresses with a prefix of 128 bits, so at most 64 bits are compared. */
static bool is_in_network(const struct sockaddr_storage *address, const struct ifaddrs *i)
{
    bool is_v6 = address->ss_family == AF_INET6;
    size_t start =
        is_v6 ? offsetof(struct sockaddr_in6, sin6_addr) : offsetof(struct sockaddr_in, sin_addr);
    const uint8_t *wanted = (const uint8_t *)address, *own = (const uint8_t *)i->ifa_addr;
    const uint8_t *mask = (const uint8_t *)i->ifa_netmask;
    for (size_t k = start; k < start + (is_v6 ? 8 : 4); k++)
        if ((wanted[k] ^ own[k]) & mask[k])
            return false;
    return true;
}

bool host_has_replaced(const char *address)
{
    struct sockaddr_storage wanted, own = {0};
    struct ifaddrs *all;
    bool has_same = false, has_other = false;
    if (address_parse(address, &wanted) < 0 || getifaddrs(&all) < 0)
        return false;
    for (const struct ifaddrs *i = all; i; i = i->ifa_next) {
        if (!i->ifa_addr || !i->ifa_netmask || i->ifa_addr->sa_family != wanted.ss_family)
            continue;
        memcpy(&own, i->ifa_addr, address_size(&wanted));
        has_same |= address_is_same_ip(&own, &wanted); /* also a tentative IPv6 address */
        has_other |= is_for_others(i->ifa_addr) && is_in_network(&wanted, i);
    }
    freeifaddrs(all);
    return has_other && !has_same;
}

int host_try_listen(const char *state_dir, const char *address)
{
    struct sockaddr_storage parsed;
    if (address_parse(address, &parsed) < 0 || daemon_probe(state_dir) != -ENOENT)
        return 0; /* what is no address is complained of elsewhere */
    int fd = address_listen(&parsed, 1);
    if (fd >= 0)
        close(fd);
    return fd < 0 ? fd : 0;
}

void host_choose_port(const char *state_dir, const char *member, char address[ADDRESS_MAX + 1])
{
    struct config earlier;
    char error[512], wanted[ADDRESS_MAX + 1];
    bool has_joined = config_load(state_dir, &earlier, error, sizeof error) == 0;
    const char *port = strrchr(has_joined ? config_local(&earlier) : member, ':');
    int ip_size = (int)(strrchr(address, ':') - address);
    if (port &&
        snprintf(wanted, sizeof wanted, "%.*s%s", ip_size, address, port) < (int)sizeof wanted &&
        (has_joined || host_try_listen(state_dir, wanted) != -EADDRINUSE))
        memcpy(address, wanted, sizeof wanted);
}

uint64_t host_capacity(const char *dir)
{
    struct disk_space disk;
    if (disk_space_at(dir, &disk) < 0)
        return 0;
    struct shares shares = shares_of(disk.total);
    uint64_t bytes = shares_for_files(&shares, disk.available);
    return bytes ? bytes : 1;
}

void host_note_disk(const char *state_dir, bool is_new)
{
    char limit[FITNESS_NOTE_SIZE], cover[COVER_TEXT_SIZE];
    if (fitness_has_unread_limit(state_dir, limit))
        printf("note: %s\n", ESCAPED(limit));
    if (is_new && cover_hides_state(state_dir, cover))
        printf("note: this host has an earlier state. To use that one instead, stop the daemon; "
               "%s\n",
               ESCAPED(cover));
}

static bool is_quiet_repetition(const char *state_dir, const char *address)
{
    struct config earlier;
    char error[CONFIG_ADVICE_SIZE];
    return print_is_discarded() && config_load(state_dir, &earlier, error, sizeof error) == 0 &&
           strcmp(config_local(&earlier), address) == 0;
}

bool host_can_listen(const char *verb, const char *state_dir, const char *address)
{
    int rc = host_try_listen(state_dir ? state_dir : HOST_STATE_DIR, address);
    if (state_dir && rc == -EADDRNOTAVAIL && !is_quiet_repetition(state_dir, address))
        complain("warning: this host does not have the address %s, which its daemon needs to work. "
                 "If other hosts dial it through address translation (NAT), give it with "
                 "--advertise",
                 address);
    if (rc == 0 || (state_dir && rc != -EADDRINUSE))
        return true;
    complain("%s: this host cannot listen on %s: %s; %s", verb, address, strerror(-rc),
             rc == -EADDRINUSE ? "stop the program that uses the port (see ss -ltnp), or choose "
                                 "another port: --listen ADDR:PORT"
                               : "use an address of this host (see ip address): --listen ADDR. If "
                                 "other hosts reach it through address translation (NAT), give "
                                 "the address that they dial with --advertise ADDR");
    return false;
}

void host_suggest_mount(const char *state_dir)
{
    static const char instance[] = HOST_STATE_DIR "-";
    char dir[PATH_MAX];
    struct mountinfo taken;
    bool is_instance = strncmp(state_dir, instance, strlen(instance)) == 0;
    snprintf(dir, sizeof dir, "/srv/%s", is_instance ? state_dir + strlen(instance) : "shared");
    if (mountinfo_at(dir, &taken) == 0)
        snprintf(dir, sizeof dir, "MOUNTPOINT");
    if (geteuid() == 0)
        puts("to mount at every boot, add --update-fstab to the first command below");
    advice_print(stdout, "next: paxfs mount %s %s      (or: mount -t paxfs %s %s)",
                 SHELL_WORD(state_dir), SHELL_WORD(dir), SHELL_WORD(state_dir), SHELL_WORD(dir));
}

bool host_is_for_user(const char *verb)
{
    if (geteuid() == 0)
        return true;
    complain("%s: " HOST_STATE_DIR
             " requires root; use sudo, or choose a state directory that you own: --state DIR",
             verb);
    return false;
}

int host_start_daemon(void)
{
    static const struct daemon_launch launch = {.state_dir = HOST_STATE_DIR,
                                                .log_path = HOST_STATE_DIR "/paxfsd.log"};
    char error[1024];
    struct service service;
    int rc = daemon_ensure(&launch, NULL, error, sizeof error);
    if (rc < 0)
        complain("%s: %s", HOST_STATE_DIR, error);
    else if (service_find(HOST_STATE_DIR, &service) && service_enable(&service) < 0)
        complain("warning: cannot enable the service, so it will not start at boot; run: systemctl "
                 "enable paxfsd");
    return rc;
}
