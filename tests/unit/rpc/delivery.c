#include "rpc/tcp/delivery.h"

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <linux/filter.h>
#include <netinet/tcp.h>
#include <sched.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/limits.h"

enum { QUEUE_BYTES = 1000 };

/* Criterion leaks memory if concurrent tests have different timeouts. */
TestSuite(delivery, .timeout = 120);

Test(delivery, a_message_is_in_transit_until_the_socket_holds_none_of_it)
{
    struct delivery d;
    int ends[2];
    char byte = 0;
    delivery_init(&d, 1);
    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
    delivery_add(&d, 10, 1);
    delivery_add(&d, 20, 2);
    cr_assert_eq(write(ends[0], &byte, 1), 1);
    cr_expect_eq(delivery_poll(&d, ends[0], 1), 10);
    cr_assert_eq(read(ends[1], &byte, 1), 1);
    cr_expect_eq(delivery_poll(&d, ends[0], 1), 20);
    cr_expect_eq(delivery_poll(&d, ends[0], 2), 0);
    close(ends[0]);
    close(ends[1]);
}

Test(delivery, a_lap_ends_after_a_full_queue_or_an_idle_second)
{
    struct delivery d;
    delivery_init(&d, NS_PER_S);
    delivery_count(&d, QUEUE_BYTES);
    delivery_tick(&d, QUEUE_BYTES, true, 60 * NS_PER_S);
    cr_expect_eq(d.lap_ns, NS_PER_S);
    delivery_count(&d, 1);
    delivery_tick(&d, QUEUE_BYTES, true, 61 * NS_PER_S);
    cr_expect(d.previous_lap_ns == NS_PER_S && d.lap_ns == 61 * NS_PER_S);
    delivery_tick(&d, QUEUE_BYTES, false, 62 * NS_PER_S);
    cr_expect(d.previous_lap_ns == 61 * NS_PER_S && d.lap_ns == 62 * NS_PER_S);
}

/* ---- congestion, on real TCP connections ---- */

struct ends {
    int sends, reads;
};

static struct sockaddr_in bind_to_loopback(int fd)
{
    struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof a;
    cr_assert_eq(bind(fd, (struct sockaddr *)&a, sizeof a), 0);
    cr_assert_eq(getsockname(fd, (struct sockaddr *)&a, &size), 0);
    return a;
}

static struct ends connect_ends(void)
{
    int listener = socket(AF_INET, SOCK_STREAM, 0), sends = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    cr_assert(listener >= 0 && sends >= 0);
    struct sockaddr_in a = bind_to_loopback(listener);
    cr_assert_eq(listen(listener, 1), 0);
    cr_assert_eq(setsockopt(sends, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on), 0);
    cr_assert_eq(connect(sends, (struct sockaddr *)&a, sizeof a), 0);
    struct ends e = {sends, accept(listener, NULL, NULL)};
    cr_assert_geq(e.reads, 0);
    close(listener);
    return e;
}

/* Drops each segment whose data begins with @byte. The filter sees the TCP header first. */
static void lose_segments(int fd, char byte)
{
    struct sock_filter code[] = {
        BPF_STMT(BPF_LD | BPF_B | BPF_ABS, 12), /* the upper half is the header's size in words */
        BPF_STMT(BPF_ALU | BPF_RSH | BPF_K, 4),
        BPF_STMT(BPF_ALU | BPF_LSH | BPF_K, 2),
        BPF_STMT(BPF_MISC | BPF_TAX, 0),
        BPF_STMT(BPF_LD | BPF_B | BPF_IND, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, (uint32_t)byte, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, 0),
        BPF_STMT(BPF_RET | BPF_K, UINT32_MAX),
    };
    struct sock_fprog program = {ARRAY_COUNT(code), code};
    cr_assert_eq(setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program), 0);
}

Test(delivery, data_behind_a_lost_packet_is_noticed_although_it_cannot_be_read)
{
    struct delivery d, after_read;
    struct ends e = connect_ends();
    char byte;
    delivery_init(&d, 1);
    delivery_poll_path(&d, e.reads, true, 2);
    cr_assert_eq(d.disordered_ns, 0);
    after_read = d;

    lose_segments(e.reads, 'a');
    cr_assert_eq(send(e.sends, "a", 1, MSG_EOR), 1); /* so that it is never merged with the next */
    cr_assert_eq(send(e.sends, "b", 1, 0), 1);
    while (d.disordered == 0)
        delivery_poll_path(&d, e.reads, true, 3);
    cr_expect_eq(d.disordered_ns, 3);
    cr_expect_eq(recv(e.reads, &byte, 1, MSG_DONTWAIT), -1);

    delivery_poll_path(&after_read, e.reads, false, 3);
    cr_expect_eq(after_read.disordered_ns, 0, "the gap may have been filled since");
    close(e.sends);
    close(e.reads);
}

Test(delivery, a_path_is_congested_while_other_traffic_fills_its_queue)
{
    enum { QUEUED_DATAGRAMS = 20, ROUNDS_MAX = 40 }; /* 160 ms at 1 Mbit/s */
    cr_assert_eq(unshare(CLONE_NEWNET), 0);
    // NOLINTNEXTLINE(cert-env33-c): a fixed command
    cr_assert_eq(system("PATH=$PATH:/usr/sbin:/sbin; ip link set lo mtu 1500 up && "
                        "tc qdisc add dev lo root tbf rate 1mbit burst 2kb limit 1mb"),
                 0);
    struct delivery d;
    struct ends e = connect_ends();
    delivery_init(&d, 1);
    delivery_poll_path(&d, e.sends, true, 2);
    cr_assert_eq(d.stall_ns, 0, "the queue is empty");

    char bytes[1000] = {0};
    int other = socket(AF_INET, SOCK_DGRAM, 0);
    cr_assert_geq(other, 0);
    struct sockaddr_in a = bind_to_loopback(other);
    for (int round = 0; round < ROUNDS_MAX && d.stall_ns == 0; round++) {
        for (int i = 0; i < QUEUED_DATAGRAMS; i++)
            cr_assert_gt(sendto(other, bytes, sizeof bytes, 0, (struct sockaddr *)&a, sizeof a), 0);
        cr_assert(write(e.sends, bytes, 1) == 1 && read(e.reads, bytes, 1) == 1);
        delivery_poll_path(&d, e.sends, true, 3);
    }
    cr_assert(d.stall_ns >= 720 * NS_PER_MS && d.stall_ns <= 2 * NS_PER_S, "%lu", d.stall_ns);

    while (d.stall_ns > 0) {
        cr_assert(write(e.sends, bytes, 1) == 1 && read(e.reads, bytes, 1) == 1);
        cr_assert(write(e.reads, bytes, 1) == 1 && read(e.sends, bytes, 1) == 1);
        delivery_poll_path(&d, e.sends, true, 4);
    }
    close(other);
    close(e.sends);
    close(e.reads);
}
