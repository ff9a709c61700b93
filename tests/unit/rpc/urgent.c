#include "rpc/urgent.h"

#include <criterion/criterion.h>

#include "tests/support/wire.h"

Test(urgent, includes_the_messages_for_elections_and_leases)
{
    static const int samples[] = {
        MESSAGE_PREVOTE,     MESSAGE_PREVOTE_ACK, MESSAGE_P1A,
        MESSAGE_P2B,         MESSAGE_DECIDED,     MESSAGE_HEARTBEAT,
        MESSAGE_READ,        MESSAGE_READ_ACK,    MESSAGE_HEARTBEAT_ACK,
        MESSAGE_RELEASE,     MESSAGE_LEASE_ASK,   MESSAGE_FETCH,
        MESSAGE_LEASE_GRANT, MESSAGE_LEASE_ACK,   WIRE_STATUS,
        WIRE_ALIVE,          WIRE_KEYS,           MESSAGE_HELD,
        WIRE_HOST_KEYS,      WIRE_FILES,
    };
    struct wire_samples *s = wire_samples_new(ENTRIES_MAX, 1, 1);
    for (size_t i = 0; i < ARRAY_COUNT(samples); i++)
        cr_expect(urgent_is(&s->messages[samples[i]]), "sample %d", samples[i]);
    struct peer_message empty = s->messages[MESSAGE_P1B];
    cr_expect_not(urgent_is(&empty));
    empty.paxos.p1b.count = 0;
    cr_expect(urgent_is(&empty), "a p1b without votes");
    wire_samples_free(s);
}

Test(urgent, messages_are_small)
{
    struct wire_samples *s = wire_samples_new(ENTRIES_MAX, 70000, 2);
    uint32_t count = 0;
    for (int i = 0; i < WIRE_SAMPLES; i++) {
        struct frame *f = wire_frame(&s->messages[i]);
        bool is_urgent = urgent_is(&s->messages[i]);
        if (is_urgent)
            cr_expect_leq(f->size, 1024, "sample %d: %u bytes", i, f->size);
        count += is_urgent;
        frame_unref(f);
    }
    cr_expect_gt(count, 0);
    wire_samples_free(s);
}

Test(urgent, is_preserved_by_relaying)
{
    struct wire_samples *s = wire_samples_new(ENTRIES_MAX, 70000, 3);
    for (int i = 0; i < MESSAGE_KIND_COUNT; i++) {
        struct frame *f = wire_frame(&s->messages[i]);
        struct peer_message relay = {.kind = PEER_RELAY, .relay = {1, 2, f->size, f->bytes}};
        cr_expect_eq(urgent_is(&relay), urgent_is(&s->messages[i]), "sample %d", i);
        frame_unref(f);
    }
    wire_samples_free(s);
}
