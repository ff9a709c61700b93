/* What `paxfs trace` and `paxfs ps` make of a daemon's answer. */
#include "cli/inspect/render_trace.h"

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "cli/inspect/render_waits.h"
#include "rpc/admin.h"

static struct buffer b;
static char *text;

static void teardown(void)
{
    buffer_deinit(&b);
    free(text);
}

TestSuite(render_trace, .fini = teardown);

static void print_with(void (*render)(FILE *out, const msgpack_object *answer))
{
    msgpack_unpacked u;
    size_t size;
    msgpack_unpacked_init(&u);
    cr_assert_eq(msgpack_unpack_next(&u, (const char *)b.bytes, b.size, NULL),
                 MSGPACK_UNPACK_SUCCESS);
    FILE *out = open_memstream(&text, &size);
    render(out, &u.data);
    fclose(out);
    msgpack_unpacked_destroy(&u);
}

static void expect(const char *part)
{
    cr_expect(strstr(text, part), "no '%s' in:\n%s", part, text);
}

static void pack_host(const char *name, const char *state, uint64_t proposed, uint64_t received)
{
    pack_map(&b, 5);
    pack_key_text(&b, "name", name);
    pack_key_text(&b, "state", state);
    pack_key_u64(&b, "exact_ns", 5000);
    pack_text(&b, "proposed_ns");
    proposed == UINT64_MAX ? pack_nil(&b) : pack_u64(&b, proposed);
    pack_text(&b, "received_ns");
    received == UINT64_MAX ? pack_nil(&b) : pack_u64(&b, received);
}

static void pack_message(const char *what, const char *from, const char *to, uint64_t received)
{
    pack_map(&b, 4);
    pack_key_text(&b, "what", what);
    pack_key_text(&b, "from", from);
    pack_key_text(&b, "to", to);
    pack_key_u64(&b, "received_ns", received);
}

static void pack_trace(bool is_known)
{
    pack_map(&b, 6);
    pack_key_u64(&b, "slot", 41);
    pack_key_bool(&b, "known", is_known);
    pack_key_text(&b, "proposer", "n1");
    pack_key_text(&b, "ballot", "3.n1");
    pack_text(&b, "hosts");
    pack_array(&b, 4);
    pack_host("n1", "known", 1000, 1000);
    pack_host("n2", "older version", UINT64_MAX, UINT64_MAX);
    pack_host("n3", "known", UINT64_MAX, 251000);
    pack_host("n4", "not connected", UINT64_MAX, UINT64_MAX);
    pack_text(&b, "messages");
    pack_array(&b, 3);
    pack_message("p2b", "n3", "n1", 502000);
    pack_message("p2a", "n1", "n3", 251000);
    pack_message("p2a", "n1", "nobody", 252000);
}

Test(render_trace, draws_a_column_for_each_host_and_an_arrow_for_each_message)
{
    pack_trace(true);
    print_with(render_trace);
    expect("slot 41; proposed by n1 at ballot 3.n1\n");
    expect("n2         older version\n");
    expect("n4         not connected\n");
    expect("      0.001   o         |         |         |   n1: proposes it (p2a)\n"
           "      0.251   |---------+-------->o         |   n3: receives the proposal\n"
           "      0.502   o<--------+---------|         |   n1: receives the acknowledgement of n3\n");
    cr_expect_null(strstr(text, "nobody"));
}

Test(render_trace, says_when_nobody_remembers)
{
    pack_trace(false);
    print_with(render_trace);
    expect("no reachable host has timing data");
}

static void pack_waits(uint64_t count, uint32_t shown)
{
    pack_map(&b, 3);
    pack_key_text(&b, "mount", "/srv");
    pack_key_u64(&b, "count", count);
    pack_text(&b, "waits");
    pack_array(&b, shown);
    for (uint32_t i = 0; i < shown; i++) {
        pack_map(&b, 7);
        pack_key_text(&b, "operation", "write");
        pack_key_u64(&b, "inode", 7);
        pack_key_text(&b, "path", i ? NULL : "/a");
        pack_key_u64(&b, "pid", 12);
        pack_key_text(&b, "command", i ? "" : "cp");
        pack_key_u64(&b, "age_ms", i ? 61000 : 2150);
        pack_key_text(&b, "waits_for", "the answer of the leader, n2");
    }
}

Test(render_trace, ps_has_a_line_for_each_call_that_waits)
{
    pack_waits(300, 2);
    print_with(render_waits);
    expect("  2.1 s       12  cp              write       /a                       the answer of");
    expect("   61 s       12  -               write       inode 7 ");
    expect("... and 298 more\n");
}

Test(render_trace, ps_has_one_line_for_the_requests_of_one_call)
{
    pack_waits(4, 4);
    print_with(render_waits);
    expect("n2 (3 requests)\n");
    const char *row = strstr(text, "inode 7");
    cr_expect(row && !strstr(row + 1, "inode 7"), "%s", text);
}

Test(render_trace, ps_says_that_nothing_waits)
{
    pack_waits(0, 0);
    print_with(render_waits);
    cr_expect_str_eq(text, "no calls are waiting on /srv\n");
}
