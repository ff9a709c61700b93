/* The handshake in which both ends present their own keys. */
#include <criterion/criterion.h>
#include <openssl/err.h>
#include <openssl/ssl.h>

#include "rpc/security.h"
#include "rpc/tls/certificates.h"
#include "tests/support/keys/sample_keys.h"

struct end {
    struct credentials keys;
    struct security *security;
    struct channel *channel;
    char heard[8];
};

/* Both trust the keys 1 to 3. The dialling end has key 1, and the other has key 2. */
static struct end dialling, dialled;
static struct credentials outsiders; /* of the dialled end */

static void setup()
{
    dialling = (struct end){sample_credentials(1, 3), security_new(nullptr, nullptr), nullptr, ""};
    dialled = (struct end){sample_credentials(2, 3), security_new(nullptr, nullptr), nullptr, ""};
    cr_assert(dialling.security && dialled.security);
}

static void teardown()
{
    channel_free(dialling.channel);
    channel_free(dialled.channel);
    security_free(dialling.security);
    security_free(dialled.security);
}

TestSuite(certificates, .init = setup, .fini = teardown);

/* The dialling end offers @secret or, with nullptr, its own key. */
static void open_ends(const struct secret *secret)
{
    channel_free(dialling.channel);
    channel_free(dialled.channel);
    security_set_keys(dialling.security, &dialling.keys);
    security_set_keys(dialled.security, &dialled.keys);
    security_set_outsider_keys(dialled.security, &outsiders);
    dialling.channel = secret ? channel_new(dialling.security, secret)
                              : channel_new_with_own_key(dialling.security);
    dialled.channel = channel_new(dialled.security, nullptr);
    cr_assert(dialling.channel && dialled.channel);
}

static void hear(struct end *to, const void *bytes, size_t size)
{
    channel_feed(to->channel, bytes, size);
    while (channel_read(to->channel, to->heard, sizeof to->heard - 1) > 0)
        ;
}

static void carry(struct end *from, struct end *to)
{
    struct buffer *out = channel_out(from->channel);
    hear(to, out->bytes, out->size);
    out->size = 0;
}

static void exchange()
{
    while (channel_out(dialling.channel)->size + channel_out(dialled.channel)->size > 0) {
        carry(&dialling, &dialled);
        carry(&dialled, &dialling);
    }
}

static void shake_hands()
{
    open_ends(nullptr);
    exchange();
}

static bool has_peer(const struct end *e, enum channel_trust trust, uint8_t key)
{
    const struct key_id id = sample_key(key).id;
    return !channel_error(e->channel) && channel_trust(e->channel) == trust &&
           key_id_equals(channel_peer_key(e->channel), &id);
}

static bool has_refused(const struct end *e)
{
    return channel_error(e->channel) && channel_trust(e->channel) == CHANNEL_STRANGER;
}

static void trust_only(struct end *e, uint8_t key, uint8_t next)
{
    e->keys.members = (struct key_list){1, 1, {{2, sample_public_keys(key, next)}}};
}

Test(certificates, two_members_learn_each_others_keys_and_can_talk)
{
    shake_hands();
    cr_assert(has_peer(&dialling, CHANNEL_MEMBER, 2), "%s", channel_error(dialling.channel));
    cr_assert(has_peer(&dialled, CHANNEL_MEMBER, 1), "%s", channel_error(dialled.channel));
    cr_assert_eq(channel_write(dialling.channel, "ping", 4), 0);
    cr_assert_eq(channel_write(dialled.channel, "pong", 4), 0);
    exchange();
    cr_expect_str_eq(dialled.heard, "ping");
    cr_expect_str_eq(dialling.heard, "pong");
}

Test(certificates, an_unlisted_key_completes_the_handshake_but_is_no_member)
{
    dialling.keys.own = sample_key(9);
    shake_hands();
    cr_expect(has_peer(&dialling, CHANNEL_MEMBER, 2));
    cr_expect(has_peer(&dialled, CHANNEL_UNLISTED, 9));
}

Test(certificates, an_excluded_key_is_unlisted)
{
    dialled.keys.members.at[0].keys = (struct public_keys){};
    shake_hands();
    cr_expect(has_peer(&dialled, CHANNEL_UNLISTED, 1));
}

Test(certificates, both_keys_of_a_rotating_member_are_valid)
{
    dialled.keys.members.at[0].keys = sample_public_keys(1, 11);
    shake_hands();
    cr_expect(has_peer(&dialled, CHANNEL_MEMBER, 1));
    dialling.keys.own = sample_key(11);
    shake_hands();
    cr_expect(has_peer(&dialled, CHANNEL_MEMBER, 11));
}

Test(certificates, the_dialled_end_presents_the_key_that_the_other_trusts)
{
    static const struct {
        uint8_t key, next, presented;
    } cases[] = {{2, 0, 2}, {2, 12, 12}, {12, 0, 12}, {20, 0, 20}, {21, 0, 21}, {20, 2, 2}};
    dialled.keys.next = sample_key(12);
    dialled.keys.retired[0] = sample_key(20);
    dialled.keys.retired[RETIRED_KEYS_MAX - 1] = sample_key(21);
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        trust_only(&dialling, cases[i].key, cases[i].next);
        shake_hands();
        cr_expect(has_peer(&dialling, CHANNEL_MEMBER, cases[i].presented), "case %zu", i);
    }
}

Test(certificates, a_key_that_the_dialled_end_has_retired_admits_nobody)
{
    dialled.keys.retired[0] = dialling.keys.own = sample_key(20);
    shake_hands();
    cr_expect(has_peer(&dialled, CHANNEL_UNLISTED, 20));
}

Test(certificates, a_dialled_end_without_a_trusted_key_ends_the_handshake)
{
    dialled.keys.own = sample_key(9);
    shake_hands();
    cr_expect(has_refused(&dialling) && has_refused(&dialled));
    cr_expect(channel_was_refused(dialling.channel));
    cr_expect_str_eq(channel_error(dialling.channel), CHANNEL_KEY_REJECTED);
    cr_expect(channel_has_foreign_key(dialled.channel));
}

Test(certificates, a_key_that_leaves_the_list_during_the_handshake_is_refused)
{
    open_ends(nullptr);
    trust_only(&dialling, 3, 0);
    security_set_keys(dialling.security, &dialling.keys);
    exchange();
    cr_expect(has_refused(&dialling) && has_refused(&dialled));
}

Test(certificates, a_host_of_the_previous_cluster_is_only_an_outsider)
{
    outsiders = dialled.keys;
    dialled.keys = sample_credentials(30, 1); /* even if the new cluster lists its key */
    shake_hands();
    cr_expect(has_peer(&dialling, CHANNEL_MEMBER, 2));
    cr_expect(has_peer(&dialled, CHANNEL_OUTSIDER, 1));

    dialling.keys.own = sample_key(9);
    shake_hands();
    cr_expect(has_peer(&dialled, CHANNEL_OUTSIDER, 9), "it has joined that cluster since");
}

Test(certificates, an_unknown_shared_secret_never_falls_back_to_own_keys)
{
    struct secret secrets[2];
    secret_of_key(&(struct cluster_key){1, "an ended key"}, &secrets[0]);
    secret_of_invitation((uint8_t[SECRET_SIZE]){"an ended token"}, &secrets[1]);
    for (size_t i = 0; i < ARRAY_COUNT(secrets); i++) {
        open_ends(&secrets[i]);
        exchange();
        cr_expect(has_refused(&dialling) && has_refused(&dialled));
        cr_expect(channel_was_refused(dialling.channel), "so it tries its next key");
    }
}

Test(certificates, a_host_with_both_kinds_of_keys_accepts_each)
{
    struct secret secret;
    dialled.keys.shared = (struct keyring){1, {{1, "a shared key"}}};
    secret_of_key(&dialled.keys.shared.keys[0], &secret);
    open_ends(&secret);
    exchange();
    cr_expect(has_peer(&dialling, CHANNEL_MEMBER, 0) && has_peer(&dialled, CHANNEL_MEMBER, 0));
    shake_hands();
    cr_expect(has_peer(&dialling, CHANNEL_MEMBER, 2) && has_peer(&dialled, CHANNEL_MEMBER, 1));
}

/* ---- a peer that is plain OpenSSL, and so need not follow the rules ---- */

/* It presents the certificate of the key @shown, and signs with the key @held. 0: it has neither.
 */
static SSL *peer_new(uint8_t shown, uint8_t held)
{
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    SSL *ssl = SSL_new(context);
    SSL_CTX_free(context);
    SSL_set_bio(ssl, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    SSL_set_num_tickets(ssl, 0);
    if (held == 0)
        return ssl;
    const struct own_key held_key = sample_key(held), shown_key = sample_key(shown);
    struct key_pair pair = {}, other;
    cr_assert(certificates_present(ssl, &held_key, &pair));
    cr_assert_eq(key_pair_derive(shown_key.seed, sizeof shown_key.seed, &other), 0);
    /* OpenSSL has checked that the two match, and keeps a reference to the certificate. */
    cr_assert(X509_set_pubkey(pair.certificate, other.key));
    cr_assert(X509_sign(pair.certificate, pair.key, EVP_sha256()));
    key_pair_deinit(&pair);
    key_pair_deinit(&other);
    return ssl;
}

/* Runs the handshake of @e with @ssl, and frees @ssl. */
static void meet(struct end *e, SSL *ssl)
{
    constexpr int FLIGHTS_MAX = 4;
    uint8_t bytes[RECORD_SIZE];
    struct buffer *out = channel_out(e->channel);
    if (e == &dialled) {
        SSL_set_connect_state(ssl);
        cr_assert(certificates_request(ssl, &dialling.keys.members));
    } else {
        SSL_set_accept_state(ssl);
    }
    for (int i = 0; i < FLIGHTS_MAX; i++) {
        BIO_write(SSL_get_rbio(ssl), out->bytes, (int)out->size);
        out->size = 0;
        SSL_do_handshake(ssl);
        ERR_clear_error();
        const int size = BIO_read(SSL_get_wbio(ssl), bytes, sizeof bytes);
        if (size > 0)
            hear(e, bytes, (size_t)size);
    }
    SSL_free(ssl);
}

Test(certificates, a_certificate_is_worthless_without_its_private_key)
{
    struct end *const ends[] = {&dialling, &dialled};
    for (size_t i = 0; i < ARRAY_COUNT(ends); i++) {
        open_ends(nullptr);
        meet(ends[i], peer_new(3, 3));
        cr_assert(has_peer(ends[i], CHANNEL_MEMBER, 3), "%s", channel_error(ends[i]->channel));
        open_ends(nullptr);
        meet(ends[i], peer_new(3, 9));
        cr_assert(has_refused(ends[i]), "end %zu", i);
        cr_expect(strstr(channel_error(ends[i]->channel), "signature"), "%s",
                  channel_error(ends[i]->channel));
    }
}

Test(certificates, a_peer_without_a_certificate_is_refused)
{
    open_ends(nullptr);
    meet(&dialled, peer_new(0, 0));
    cr_expect(has_refused(&dialled));
}

Test(certificates, a_dialled_peer_that_presents_an_untrusted_key_is_refused)
{
    open_ends(nullptr);
    meet(&dialling, peer_new(9, 9));
    cr_expect(has_refused(&dialling));
}

Test(certificates, a_certificate_is_no_answer_to_a_shared_secret)
{
    struct secret secret;
    secret_of_key(&(struct cluster_key){1, "a shared key"}, &secret);
    open_ends(&secret);
    meet(&dialling, peer_new(3, 3));
    cr_expect(has_refused(&dialling));
}
