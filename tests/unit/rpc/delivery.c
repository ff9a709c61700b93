#include "rpc/tcp/delivery.h"

#include <criterion/criterion.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/limits.h"

enum { QUEUE_BYTES = 1000 };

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
