/* State directories and tokens hold seeds, and the membership holds the IDs, so the derivation must
 * never change. The expected IDs were computed without OpenSSL. */
#include "rpc/tls/key_pair.h"

#include <criterion/criterion.h>
#include <openssl/x509.h>

#include "base/text/hex.h"
#include "rpc/tls/credentials.h"

static void count_up(uint8_t *bytes, size_t size)
{
    for (size_t i = 0; i < size; i++)
        bytes[i] = (uint8_t)i;
}

static const char *text_of(const struct key_id *id)
{
    static char text[(2 * KEY_ID_SIZE) + 1];
    return hex_write(id->bytes, KEY_ID_SIZE, text);
}

Test(key_pair, a_seed_has_the_same_id_in_every_version)
{
    struct own_key key = {};
    count_up(key.seed, sizeof key.seed);
    cr_assert_eq(credentials_complete_key(&key), 0);
    cr_expect_str_eq(text_of(&key.id), "998327c65b16317cfb446c58110bcf1a");
}

Test(key_pair, a_token_has_the_same_id_in_every_version)
{
    uint8_t secret[SECRET_SIZE];
    struct own_key key;
    count_up(secret, sizeof secret);
    cr_assert_eq(credentials_key_of_token(secret, &key), 0);
    cr_expect_str_eq(text_of(&key.id), "496a3c362f0c8dfeeb7c586f73a199f8");
    cr_expect_neq(key.number, 0);
}

Test(key_pair, the_certificate_has_the_key_and_is_named_after_its_id)
{
    const uint8_t seed[KEY_SIZE] = {};
    struct key_pair pair;
    struct key_id id;
    cr_assert_eq(key_pair_derive(seed, sizeof seed, &pair), 0);
    cr_expect_eq(X509_verify(pair.certificate, pair.key), 1);
    cr_expect(key_pair_identify(pair.certificate, &id) && key_id_equals(&id, &pair.id));
    X509_NAME *name = key_pair_subject(&id);
    cr_expect_eq(X509_NAME_cmp(name, X509_get_subject_name(pair.certificate)), 0);
    X509_NAME_free(name);
    key_pair_deinit(&pair);
}

Test(key_pair, each_new_key_is_different_and_follows_from_its_seed)
{
    struct own_key first, second;
    cr_assert_eq(credentials_make_key(7, &first), 0);
    cr_assert_eq(credentials_make_key(7, &second), 0);
    cr_expect_eq(first.number, 7);
    cr_expect_not(key_id_equals(&first.id, &second.id));
    memcpy(second.seed, first.seed, sizeof second.seed);
    cr_assert_eq(credentials_complete_key(&second), 0);
    cr_expect(key_id_equals(&first.id, &second.id));
}
