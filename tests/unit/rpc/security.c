#include "rpc/security.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <string.h>

/* The two ends of a connection; what is on the way is in channel_out(). */
struct pair {
    struct security *dialling, *dialled;
    struct channel *a, *b;      /* a dials */
    struct buffer a_got, b_got; /* plain text */
    struct buffer wire;         /* all that passed, both ways */
};

static const struct cluster_key one = {1, "one key"}, two = {2, "another key"};
static const uint8_t invitation[SECRET_SIZE] = "come in";
static bool is_invited;
static struct pair p;
static struct secret s; /* what the one that dials knows: the first key, or what a test says */

static bool find_invitation(void *context, const uint8_t id[SECRET_ID_SIZE], struct secret *out)
{
    (void)context;
    secret_of_invitation(invitation, out);
    return is_invited && memcmp(id, out->id, SECRET_ID_SIZE) == 0;
}

static void setup(void)
{
    secret_of_key(&one, &s);
}

static void hang_up(void)
{
    channel_free(p.a);
    channel_free(p.b);
    security_free(p.dialling);
    security_free(p.dialled);
    buffer_deinit(&p.a_got);
    buffer_deinit(&p.b_got);
    buffer_deinit(&p.wire);
}

TestSuite(security, .init = setup, .fini = hang_up);

/* The one that is dialled knows the first key. */
static void dial(void)
{
    hang_up();
    p = (struct pair){.dialling = security_new(NULL, NULL),
                      .dialled = security_new(find_invitation, NULL)};
    struct credentials keys = {.shared = {.count = 1, .keys = {one}}};
    security_set_keys(p.dialled, &keys);
    p.a = channel_new(p.dialling, &s);
    p.b = channel_new(p.dialled, NULL);
    cr_assert(p.a && p.b);
}

/* Give @to what @from says, @step bytes at a time. */
static bool carry(struct channel *from, struct channel *to, struct buffer *got, size_t step)
{
    uint8_t plain[1000];
    struct buffer bytes = *channel_out(from);
    *channel_out(from) = (struct buffer){0};
    buffer_append(&p.wire, bytes.bytes, bytes.size);
    for (size_t at = 0; at < bytes.size; at += step) {
        channel_feed(to, bytes.bytes + at, bytes.size - at < step ? bytes.size - at : step);
        for (ssize_t n = 1; n > 0;) {
            n = channel_read(to, plain, sizeof plain);
            if (n > 0)
                buffer_append(got, plain, (size_t)n);
        }
    }
    bool moved = bytes.size > 0;
    buffer_deinit(&bytes);
    return moved;
}

static void exchange(size_t step)
{
    while (carry(p.a, p.b, &p.b_got, step) | carry(p.b, p.a, &p.a_got, step))
        ;
}

static void connect_pair(void)
{
    dial();
    exchange(SIZE_MAX);
}

static bool is_refused(void)
{
    return channel_trust(p.a) == CHANNEL_STRANGER && channel_trust(p.b) == CHANNEL_STRANGER &&
           channel_error(p.a) && channel_error(p.b);
}

Test(security, who_knows_the_key_is_heard_and_nothing_passes_in_clear)
{
    static uint8_t text[3 * RECORD_SIZE];
    memset(text, 'x', sizeof text);
    for (size_t step = 1; step < 100000; step = step * 40 + 1) {
        dial();
        exchange(step);
        cr_assert_eq(channel_trust(p.a), CHANNEL_MEMBER, "%s", channel_error(p.a));
        cr_assert_eq(channel_trust(p.b), CHANNEL_MEMBER, "%s", channel_error(p.b));
        cr_assert_eq(channel_write(p.a, text, sizeof text), 0);
        cr_assert_eq(channel_write(p.b, "short", 5), 0);
        exchange(step);
        cr_expect_eq(p.b_got.size, sizeof text);
        cr_expect_arr_eq(p.b_got.bytes, text, sizeof text);
        cr_expect_eq(p.a_got.size, 5);
        cr_expect_null(memmem(p.wire.bytes, p.wire.size, "xxxxxxxx", 8));
        cr_expect_null(memmem(p.wire.bytes, p.wire.size, "short", 5));
        cr_expect_null(memmem(p.wire.bytes, p.wire.size, one.bytes, 7));
    }
}

Test(security, another_key_or_none_is_refused_and_both_ends_know_why)
{
    secret_of_key(&two, &s);
    connect_pair();
    cr_expect(is_refused());
    cr_expect(channel_was_refused(p.a));
    cr_expect(strstr(channel_error(p.a), "rejected this host's key"), "%s", channel_error(p.a));
    cr_expect(strstr(channel_error(p.b), "no key of this cluster"), "%s", channel_error(p.b));

    secret_of_key(&one, &s);
    s.psk[0] ^= 1; /* it knows what the key is called, from a recording, but not the key */
    connect_pair();
    cr_expect(is_refused());
    cr_expect(strstr(channel_error(p.b), "failed to authenticate"), "%s", channel_error(p.b));
}

Test(security, an_invitation_is_good_for_as_long_as_it_is_known)
{
    secret_of_invitation(invitation, &s);
    is_invited = true;
    connect_pair();
    cr_expect_eq(channel_trust(p.b), CHANNEL_INVITED);
    is_invited = false;
    connect_pair();
    cr_expect(is_refused());
}

/* All that the dialler said, once more: the other end has chosen other random numbers. */
Test(security, a_recording_played_again_is_refused)
{
    dial();
    struct buffer said = {0};
    buffer_append(&said, channel_out(p.a)->bytes, channel_out(p.a)->size);
    carry(p.a, p.b, &p.b_got, SIZE_MAX);
    carry(p.b, p.a, &p.a_got, SIZE_MAX);
    cr_assert_eq(channel_write(p.a, "do it", 5), 0);
    buffer_append(&said, channel_out(p.a)->bytes, channel_out(p.a)->size);
    exchange(SIZE_MAX);
    cr_assert_eq(p.b_got.size, 5);

    struct channel *again = channel_new(p.dialled, NULL);
    char plain[100];
    channel_feed(again, said.bytes, said.size);
    cr_expect_eq(channel_read(again, plain, sizeof plain), -EPROTO);
    cr_expect_eq(channel_trust(again), CHANNEL_STRANGER);
    channel_free(again);
    buffer_deinit(&said);
}

Test(security, a_changed_byte_ends_it)
{
    connect_pair();
    cr_assert_eq(channel_write(p.a, "pay 1", 5), 0);
    channel_out(p.a)->bytes[8] ^= 1;
    carry(p.a, p.b, &p.b_got, SIZE_MAX);
    cr_expect_eq(p.b_got.size, 0);
    cr_expect(channel_error(p.b));
}

Test(security, plain_text_is_refused_at_its_first_byte)
{
    struct security *security = security_new(NULL, NULL);
    struct channel *c = channel_new(security, NULL);
    char plain[10];
    channel_feed(c, "\x20\0\0\0\x93\x02\xa5hello", 12);
    cr_expect_eq(channel_read(c, plain, sizeof plain), -EPROTO);
    cr_expect(strstr(channel_error(c), "plain text"));
    channel_free(c);
    security_free(security);
}

/* TLS 1.3 changes its keys in between, unseen. */
Test(security, goes_on_for_longer_than_a_key_lasts)
{
    connect_pair();
    uint64_t sent = 0;
    for (int i = 0; i < 300; i++) {
        for (int k = 0; k < 1000; k++, sent++)
            cr_assert_eq(channel_write(p.a, "x", 1), 0);
        carry(p.a, p.b, &p.b_got, SIZE_MAX);
        p.wire.size = 0;
    }
    cr_expect_eq(p.b_got.size, sent, "%s", channel_error(p.b));
}
