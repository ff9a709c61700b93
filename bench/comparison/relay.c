/* relay MBIT_PER_S...: a switch with a delay, for kernels with or without netem.
 *
 * It creates the tun device portK for argument K, and forwards an IPv4 packet for x.x.x.K to it.
 * Each port delivers its packets in order, at the given Ethernet rate; 0 means no limit. Each line
 * of standard input sets the one-way delay in nanoseconds, and is confirmed with an empty line. The
 * program exits at the end of its input. */
#include <err.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <linux/virtio_net.h>
#include <net/if.h>
#include <poll.h>
#include <sched.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

enum {
    PORTS_MAX = 16,
    NS_PER_S = 1000000000,
    IP_HEADER = 20,
    TCP_HEADER = 32,       /* with timestamps */
    ETHERNET_FRAMING = 38, /* preamble, header, checksum and gap */
};

struct frame {
    struct virtio_net_hdr offload;
    uint8_t ip[65536];
};

struct packet {
    struct packet *next;
    int64_t due_ns;
    size_t size;
    uint8_t frame[];
};

struct port {
    int fd;
    int64_t mbit_per_s;
    struct packet *head, *tail;
};

static struct port ports[PORTS_MAX];
static int port_count;
static int64_t delay_ns;

static int64_t now_ns(void)
{
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (int64_t)time.tv_sec * NS_PER_S + time.tv_nsec;
}

/* With segmentation offload, one packet carries up to 64 KiB, so bulk transfers need little
 * processor time. */
static int create_device(int number)
{
    struct ifreq device = {.ifr_flags = IFF_TUN | IFF_NO_PI | IFF_VNET_HDR};
    snprintf(device.ifr_name, sizeof device.ifr_name, "port%d", number);
    int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
    if (fd < 0 || ioctl(fd, TUNSETIFF, &device) < 0 ||
        ioctl(fd, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4) < 0)
        err(1, "cannot create a device with /dev/net/tun");
    return fd;
}

/* The time that the segments of a packet would occupy an Ethernet link. */
static int64_t wire_ns(int64_t ip_size, int64_t segment_size, int64_t mbit_per_s)
{
    const int64_t headers = IP_HEADER + TCP_HEADER;
    int64_t segments = segment_size ? (ip_size - headers + segment_size - 1) / segment_size : 1;
    int64_t bytes = ip_size - headers + segments * (headers + ETHERNET_FRAMING);
    return mbit_per_s ? bytes * 8 * 1000 / mbit_per_s : 0;
}

static void receive(int fd)
{
    static struct frame frame;
    ssize_t size = read(fd, &frame, sizeof frame);
    ssize_t ip_size = size - (ssize_t)sizeof frame.offload;
    int host = frame.ip[IP_HEADER - 1];
    if (ip_size < IP_HEADER || frame.ip[0] >> 4 != 4 || host < 1 || host > port_count)
        return;

    struct port *port = &ports[host - 1];
    int64_t start_ns = now_ns() + delay_ns;
    if (port->head && port->tail->due_ns > start_ns)
        start_ns = port->tail->due_ns;
    struct packet *packet = malloc(sizeof *packet + (size_t)size);
    if (!packet)
        err(1, "cannot queue a packet");
    int64_t due_ns = start_ns + wire_ns(ip_size, frame.offload.gso_size, port->mbit_per_s);
    *packet = (struct packet){.due_ns = due_ns, .size = (size_t)size};
    memcpy(packet->frame, &frame, packet->size);
    if (port->head)
        port->tail->next = packet;
    else
        port->head = packet;
    port->tail = packet;
}

/* Deliver the packets that are due. Return the time until the next one is. */
static struct timespec deliver(void)
{
    int64_t next_ns = now_ns() + NS_PER_S;
    for (struct port *port = ports; port < ports + port_count; port++) {
        while (port->head && port->head->due_ns <= now_ns()) {
            struct packet *packet = port->head;
            if (write(port->fd, packet->frame, packet->size) < 0)
                warn("cannot deliver a packet");
            port->head = packet->next;
            free(packet);
        }
        if (port->head && port->head->due_ns < next_ns)
            next_ns = port->head->due_ns;
    }
    int64_t wait_ns = next_ns - now_ns();
    return wait_ns > 0 ? (struct timespec){wait_ns / NS_PER_S, wait_ns % NS_PER_S}
                       : (struct timespec){0};
}

static void read_delay(void)
{
    char line[32];
    if (!fgets(line, sizeof line, stdin))
        exit(0);
    delay_ns = strtoll(line, NULL, 10);
    puts("");
    fflush(stdout);
}

int main(int argc, char **argv)
{
    port_count = argc - 1;
    if (port_count < 1 || port_count > PORTS_MAX)
        errx(2, "usage: relay MBIT_PER_S...");
    struct pollfd inputs[PORTS_MAX + 1];
    inputs[port_count] = (struct pollfd){.fd = STDIN_FILENO, .events = POLLIN};
    for (int i = 0; i < port_count; i++) {
        ports[i].fd = create_device(i + 1);
        ports[i].mbit_per_s = strtoll(argv[i + 1], NULL, 10);
        inputs[i] = (struct pollfd){.fd = ports[i].fd, .events = POLLIN};
    }
    prctl(PR_SET_TIMERSLACK, 1UL);
    if (sched_setscheduler(0, SCHED_FIFO, &(struct sched_param){.sched_priority = 1}) < 0)
        warn("the delay will grow under load, because real-time scheduling is not available");

    for (;;) {
        struct timespec timeout = deliver();
        if (ppoll(inputs, (nfds_t)port_count + 1, &timeout, NULL) <= 0)
            continue;
        if (inputs[port_count].revents)
            read_delay();
        for (int i = 0; i < port_count; i++) {
            if (inputs[i].revents & POLLERR)
                errx(1, "port%d has been removed", i + 1);
            if (inputs[i].revents & POLLIN)
                receive(inputs[i].fd);
        }
    }
}
