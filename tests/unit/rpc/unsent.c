#include "rpc/tcp/unsent.h"

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { SENDS, READS, ENDS };

/* Creates both ends of a TCP connection. The reading end has a small receive buffer. */
static void connect_ends(int ends[ENDS])
{
    struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof a;
    int listener = socket(AF_INET, SOCK_STREAM, 0), room = 16 << 10;
    cr_assert_eq(setsockopt(listener, SOL_SOCKET, SO_RCVBUF, &room, sizeof room), 0);
    cr_assert_eq(bind(listener, (struct sockaddr *)&a, sizeof a), 0);
    cr_assert_eq(listen(listener, 1), 0);
    cr_assert_eq(getsockname(listener, (struct sockaddr *)&a, &size), 0);
    ends[SENDS] = socket(AF_INET, SOCK_STREAM, 0);
    cr_assert_eq(connect(ends[SENDS], (struct sockaddr *)&a, sizeof a), 0);
    ends[READS] = accept(listener, NULL, NULL);
    cr_assert_geq(ends[READS], 0);
    close(listener);
}

/* Writes until the socket is full. Returns the number of bytes written. */
static size_t fill(int fd)
{
    static const char bytes[4096];
    size_t sum = 0;
    ssize_t n;
    while ((n = send(fd, bytes, sizeof bytes, MSG_DONTWAIT)) > 0)
        sum += (size_t)n;
    cr_assert_eq(errno, EAGAIN);
    return sum;
}

static void drain(int fd, size_t size)
{
    static char bytes[4096];
    while (size > 0) {
        ssize_t n = read(fd, bytes, size < sizeof bytes ? size : sizeof bytes);
        cr_assert_gt(n, 0);
        size -= (size_t)n;
    }
}

Test(unsent, the_kernel_buffers_little_unsent_data)
{
    int ends[ENDS];
    connect_ends(ends);
    uint32_t bound = unsent_init(ends[SENDS]);
    cr_expect_leq(fill(ends[SENDS]), bound + (128 << 10));
    close(ends[SENDS]);
    close(ends[READS]);
}

Test(unsent, the_bound_rises_while_the_socket_drains_and_falls_while_it_is_full, .timeout = 300)
{
    int ends[ENDS];
    connect_ends(ends);
    uint32_t first = unsent_init(ends[SENDS]), bound = first;
    for (uint32_t i = 1; i <= 3; i++) {
        drain(ends[READS], fill(ends[SENDS]));
        bound = unsent_adapt(ends[SENDS], bound);
        cr_expect_eq(bound, first << i);
    }
    fill(ends[SENDS]);
    for (uint32_t i = 0; i < 5; i++) {
        uint32_t before = bound;
        bound = unsent_adapt(ends[SENDS], bound);
        cr_expect_eq(bound, before > first ? before / 2 : first);
    }
    close(ends[SENDS]);
    close(ends[READS]);
}
