/* Transports whose members have their own keys. Node i has the node ID and the sample key i + 1. */
#include <criterion/criterion.h>

#include "base/clock.h"
#include "base/level.h"
#include "tests/support/keys/sample_keys.h"
#include "tests/support/net.h"

constexpr uint8_t UNLISTED_KEY = 9;

static const struct keyring shared_key = {1, {{1, "of the founders"}}};
static const struct peer_message core_message = {.kind = PEER_PAXOS, .paxos.kind = MESSAGE_READ};

static struct net net;
static struct decoder *decoder;

// NOLINTBEGIN(cert-dcl51-cpp): the linker chooses the name
uint64_t __wrap_clock_now_ns(void);
uint64_t __wrap_clock_now_ns(void)
{
    return net.clock.now_ns;
}
// NOLINTEND(cert-dcl51-cpp)

static void setup()
{
    decoder = decoder_new();
    net_init(&net, 3);
}

static void teardown()
{
    net_deinit(&net);
    decoder_free(decoder);
}

/* The time limit only ends a test that waits for what never comes. */
TestSuite(trust, .init = setup, .fini = teardown, .timeout = 300);

#define TURN_UNTIL(condition)                                                                      \
    while (!(condition))                                                                           \
    net_turn(&net)

static struct credentials keys_of(uint8_t node)
{
    return sample_credentials(node + 1, 3);
}

static void open_with(uint8_t node, struct credentials keys)
{
    net.keys = keys;
    net_open(&net, node);
}

static void set_keys(uint8_t node, struct credentials keys)
{
    transport_set_keys(net.nodes[node].transport, &keys);
}

static void await_all()
{
    TURN_UNTIL(net_is_up(&net, 0, 1) && net_is_up(&net, 0, 2) && net_is_up(&net, 1, 2));
}

static void connect_all()
{
    for (uint8_t node = 0; node < 3; node++)
        open_with(node, keys_of(node));
    await_all();
}

static bool is_connected(uint8_t node, uint8_t peer)
{
    return net.nodes[node].connected >> peer & 1;
}

static uint32_t count_disconnections()
{
    return net.nodes[0].downs + net.nodes[1].downs + net.nodes[2].downs;
}

static void deliver(uint8_t from, uint8_t to)
{
    const uint64_t count = net.nodes[to].received[from];
    net_send(&net, from, UINT32_C(1) << to, &core_message);
    TURN_UNTIL(net.nodes[to].received[from] > count);
}

/* ---- the first message of a connection to node 1 ---- */

static void begin_as(struct raw *r, uint8_t key, const struct peer_message *m)
{
    const struct credentials keys = sample_credentials(key, 3);
    raw_connect_as(r, &net, 1, &keys);
    cr_assert(raw_send(r, m));
}

/* The kind is PEER_ALIVE if the connection ends without an answer. */
static struct peer_message ask_as(uint8_t key, struct peer_message m)
{
    struct raw r;
    struct peer_message answer = {.kind = PEER_ALIVE};
    begin_as(&r, key, &m);
    struct frame *f = raw_receive(&r);
    if (f) {
        cr_assert_eq(codec_decode(decoder, f, &answer), 0);
        frame_unref(f);
    }
    raw_close(&r);
    return answer;
}

static struct peer_message hello_of(uint8_t name, uint64_t node_id)
{
    struct peer_message m = raw_hello(&net, name);
    m.hello.node_id = node_id;
    return m;
}

Test(trust, a_hello_is_valid_only_with_the_key_of_its_member)
{
    static const uint8_t other_keys[] = {2, 3, UNLISTED_KEY};
    open_with(1, keys_of(1));
    for (size_t i = 0; i < ARRAY_COUNT(other_keys); i++) {
        const struct peer_message answer = ask_as(other_keys[i], hello_of(0, 1));
        cr_assert_eq(answer.kind, PEER_REFUSE, "key %u", other_keys[i]);
        cr_expect(strstr(answer.refuse.reason, "is not that member's"), "%s", answer.refuse.reason);
        cr_expect_not(answer.refuse.retired);
    }
    cr_expect_eq(net.nodes[1].hellos + net.nodes[1].ups, 0);
    cr_expect_eq(ask_as(1, hello_of(0, 1)).kind, PEER_HELLO);
}

Test(trust, a_hello_is_valid_only_under_the_name_of_its_key)
{
    open_with(1, keys_of(1));
    cr_expect_eq(ask_as(3, hello_of(0, 3)).kind, PEER_REFUSE);
    cr_expect_eq(net.nodes[1].hellos, 0, "the node has taken it for a hello of member 0");
}

Test(trust, a_host_that_has_rejoined_is_known_by_its_key)
{
    constexpr uint64_t NEW_ID = 7;
    net.members[0].former_id = net.members[0].node_id;
    net.members[0].node_id = NEW_ID;
    open_with(1, keys_of(1));
    cr_expect_eq(ask_as(3, hello_of(0, NEW_ID)).kind, PEER_REFUSE);
    cr_expect_eq(ask_as(1, hello_of(0, NEW_ID)).kind, PEER_HELLO);
}

Test(trust, an_unlisted_host_learns_that_it_has_retired_and_is_no_guest)
{
    net.nodes[1].retired = 8;
    net.nodes[1].unknown = "come again";
    open_with(1, keys_of(1));
    for (uint64_t node_id = 7; node_id <= 8; node_id++) {
        const struct peer_message answer = ask_as(UNLISTED_KEY, hello_of(6, node_id));
        cr_assert_eq(answer.kind, PEER_REFUSE);
        cr_expect_eq(answer.refuse.retired, node_id == 8);
        cr_expect_str_neq(answer.refuse.reason, net.nodes[1].unknown);
    }
}

Test(trust, a_probe_is_valid_only_with_the_key_of_its_origin)
{
    const struct peer_message probe = {.kind = PEER_PROBE,
                                       .probe = {.origin = 1, .target = 2, .step = 1}};
    connect_all();
    cr_expect_eq(ask_as(3, probe).kind, PEER_REFUSE);
    cr_expect_eq(ask_as(UNLISTED_KEY, probe).kind, PEER_REFUSE);
    cr_expect_eq(ask_as(1, probe).kind, PEER_PROBE);
}

/* Returns true if the node is asked to treat the request as that of a member. */
static bool joins_as_member(uint8_t key, uint64_t node_id, uint64_t former)
{
    const struct peer_message m = {.kind = PEER_JOIN,
                                   .join = {.protocol_min = PROTOCOL,
                                            .protocol_max = PROTOCOL,
                                            .level = LEVEL_HOST_KEYS,
                                            .cluster_id = net.nodes[1].cluster_id,
                                            .node_id = node_id,
                                            .former = former,
                                            .name = "n0",
                                            .address = "127.0.0.1:5"}};
    struct net_node *n = &net.nodes[1];
    struct raw r;
    const struct key_id id = sample_key(key).id;
    begin_as(&r, key, &m);
    TURN_UNTIL(n->join_count == 1 || raw_has_ended(&r));
    bool is_member = false;
    if (n->join_count == 1) {
        is_member = !transport_join_is_by_token(n->joins[0]);
        cr_expect(key_id_equals(transport_join_key(n->joins[0]), &id));
        transport_answer_join(n->transport, n->joins[--n->join_count], &(struct peer_joined){});
    }
    raw_close(&r);
    return is_member;
}

Test(trust, a_join_needs_a_token_unless_it_has_the_key_of_its_member)
{
    open_with(1, keys_of(1));
    cr_expect(joins_as_member(1, 1, 0), "a repeated join");
    cr_expect(joins_as_member(1, 7, 1), "a rejoin");
    cr_expect_not(joins_as_member(1, 7, 0), "a second identity");
    cr_expect_not(joins_as_member(3, 1, 0));
    cr_expect_not(joins_as_member(3, 7, 1));
    cr_expect_not(joins_as_member(UNLISTED_KEY, 7, 0));
    cr_expect_not(joins_as_member(UNLISTED_KEY, 1, 0));
    cr_expect_not(joins_as_member(UNLISTED_KEY, 7, 1));
}

/* The log would take it for a repeated rejoin, and change the address of that member. */
Test(trust, a_join_cannot_claim_another_member_as_its_successor)
{
    open_with(1, keys_of(1));
    cr_expect_not(joins_as_member(3, 1, 3));
}

/* ---- changes of the list ---- */

Test(trust, a_connection_ends_when_its_key_leaves_the_list)
{
    connect_all();
    struct credentials keys = keys_of(1);
    keys.members.count = 2;
    set_keys(1, keys);
    cr_assert_eq(net.nodes[1].connected, 1 << 0, "it has dialled node 2");
    keys.members.at[0].keys = (struct public_keys){};
    set_keys(1, keys);
    cr_assert_eq(net.nodes[1].connected, 0, "node 0 has dialled it");

    const uint32_t ups = net.nodes[1].ups;
    TURN_UNTIL(net.nodes[0].refused_by >> 1 & 1);
    cr_expect_eq(net.nodes[1].ups, ups);
    set_keys(1, keys_of(1));
    await_all();
}

Test(trust, a_rotation_ends_only_the_connections_of_the_previous_key)
{
    struct credentials keys[] = {keys_of(0), keys_of(1), keys_of(2)};
    connect_all();
    keys[1].next = sample_key(12);
    for (uint8_t node = 0; node < 3; node++) {
        keys[node].members.at[1].keys = sample_public_keys(2, 12);
        set_keys(node, keys[node]);
    }
    cr_assert_eq(count_disconnections(), 0);

    keys[1].own = keys[1].next;
    keys[1].next = (struct own_key){};
    for (uint8_t node = 0; node < 3; node++) {
        keys[node].members.at[1].keys = sample_public_keys(12, 0);
        set_keys(node, keys[node]);
    }
    cr_expect_not(is_connected(0, 1) || is_connected(2, 1));
    cr_expect(net_is_up(&net, 0, 2));
    await_all();
    deliver(1, 0);
    deliver(1, 2);
}

static void connect_with_shared_key()
{
    for (uint8_t node = 0; node < 3; node++)
        open_with(node, (struct credentials){.shared = shared_key});
    await_all();
}

Test(trust, a_connection_outlasts_the_shared_key_and_then_depends_on_the_reported_key)
{
    connect_with_shared_key();
    for (uint8_t node = 0; node < 3; node++)
        set_keys(node, keys_of(node));
    deliver(0, 1);
    deliver(2, 1);
    cr_assert_eq(count_disconnections(), 0);

    struct credentials keys = keys_of(1);
    keys.members.at[0].keys = sample_public_keys(11, 0);
    set_keys(1, keys);
    cr_expect_eq(net.nodes[1].connected, 1 << 2);
}

Test(trust, a_connection_ends_with_the_shared_key_if_its_member_has_reported_no_key)
{
    connect_with_shared_key();
    struct credentials keys = keys_of(1);
    keys.members.count = 2;
    set_keys(1, keys);
    cr_expect_eq(net.nodes[1].connected, 1 << 0);
}

Test(trust, a_handshake_with_the_shared_key_is_worthless_once_that_key_has_ended)
{
    struct raw r;
    struct peer_message m = hello_of(0, 1);
    struct buffer bytes = {};
    cr_assert(frame_begin(&bytes) == 0 && codec_encode(&m, LEVEL_HOST_KEYS, &bytes) == 0);
    cr_assert_eq(frame_end(&bytes), 0);
    open_with(1, (struct credentials){.shared = shared_key});
    raw_connect(&r, &net, 1);
    cr_assert(raw_send_bytes(&r, bytes.bytes, 1));
    set_keys(1, keys_of(1));
    cr_assert(raw_send_bytes(&r, bytes.bytes + 1, bytes.size - 1));
    TURN_UNTIL(raw_has_ended(&r) || net.nodes[1].hellos > 0);
    cr_expect_eq(net.nodes[1].hellos, 0);
    raw_close(&r);
    buffer_deinit(&bytes);
}

Test(trust, a_host_whose_shared_key_is_refused_dials_with_its_own)
{
    struct credentials late = keys_of(0);
    late.shared = shared_key;
    open_with(0, late);
    open_with(1, keys_of(1));
    TURN_UNTIL(net_is_up(&net, 0, 1));
    deliver(0, 1);
    cr_expect_eq(net.nodes[1].ups, 1);
}

/* ---- relays ---- */

static bool is_relayed(uint8_t node, uint8_t peer)
{
    return net_view(&net, node, peer).relayed_by != nullptr;
}

/* Nodes 0 and 2 cannot connect, and node 1 passes on their messages. */
static void relay_through_node_1()
{
    net.nodes[0].refuses = net.nodes[2].refuses = "not now";
    net.nodes[0].admits = net.nodes[2].admits = 1 << 1;
    for (uint8_t node = 0; node < 3; node++)
        open_with(node, keys_of(node));
    TURN_UNTIL(net_is_up(&net, 0, 1) && net_is_up(&net, 1, 2));
    TURN_UNTIL(is_relayed(0, 2) && is_relayed(2, 0));
    deliver(0, 2);
    deliver(2, 0);
}

/* Node 1 has not learnt of the removal, so it passes the message on before its own. */
static void expect_lost(uint8_t from, uint8_t to)
{
    const uint64_t count = net.nodes[to].received[from];
    net_send(&net, from, UINT32_C(1) << to, &core_message);
    deliver(from, 1);
    deliver(1, to);
    cr_expect_eq(net.nodes[to].received[from], count);
}

Test(trust, nothing_is_relayed_to_or_from_an_excluded_member)
{
    relay_through_node_1();
    struct credentials keys = keys_of(0);
    keys.members.at[2].keys = (struct public_keys){};
    set_keys(0, keys);
    expect_lost(0, 2);
    expect_lost(2, 0);
}
