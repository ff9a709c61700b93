#include "rpc/connection.h"

#include <criterion/criterion.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

/* Both connections write to one socket, so that its other end shows the order of their writes. */
static uv_loop_t loop;
static struct connection *connections[2];
static int sockets[2];

static void on_closed(struct connection *c)
{
    free(c);
}

static void init(void)
{
    static const struct connection_owner owner = {.on_closed = on_closed};
    cr_assert_eq(uv_loop_init(&loop), 0);
    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, sockets), 0);
    for (int i = 0; i < 2; i++) {
        connections[i] = connection_new(&loop, &owner);
        cr_assert_eq(uv_tcp_open(&connections[i]->tcp, dup(sockets[0])), 0);
        connections[i]->state = CONNECTION_UP;
    }
    connections[0]->next = connections[1];
}

static void deinit(void)
{
    for (int i = 0; i < 2; i++) {
        connection_close(connections[i]);
        close(sockets[i]);
    }
    uv_run(&loop, UV_RUN_DEFAULT);
    uv_loop_close(&loop);
}

TestSuite(connection, .init = init, .fini = deinit);

static void queue(struct connection *c, size_t size, bool may_wait)
{
    static uint8_t bytes[MIB];
    struct outgoing *o = outgoing_new();
    o->may_wait = may_wait;
    cr_assert_eq(buffer_append(&o->buffer, bytes, size), 0);
    cr_assert_eq(frame_end(&o->buffer), 0);
    cr_assert(connection_send(c, o));
    outgoing_unref(o);
}

/* Flushes, and returns the size of the first frame that was sent, or 0. */
static size_t first_flushed(void)
{
    uint8_t header[FRAME_HEADER_SIZE];
    connection_flush_due(connections[0]);
    if (read(sockets[1], header, sizeof header) < 0)
        return 0;
    return header[0] | (size_t)header[1] << 8 | (size_t)header[2] << 16;
}

Test(connection, a_short_queue_is_sent_before_the_bulk_data_of_another_connection)
{
    queue(connections[0], MIB, false);
    queue(connections[1], 100, false);
    cr_expect_eq(first_flushed(), 100);
}

Test(connection, delayed_frames_are_sent_once_64_kib_are_queued)
{
    queue(connections[0], 40 * KIB, true);
    cr_expect_eq(first_flushed(), 0);
    queue(connections[0], 24 * KIB, true);
    cr_expect_eq(first_flushed(), 40 * KIB);
}
