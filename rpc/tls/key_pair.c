#include "rpc/tls/key_pair.h"

#include <errno.h>
#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/kdf.h>
#include <openssl/param_build.h>
#include <openssl/sha.h>
#include <openssl/x509.h>

#include "base/text/hex.h"

/* The 64 extra bits make the reduced scalar uniform, as in FIPS 186-5, A.2.1. */
constexpr size_t SCALAR_SOURCE_SIZE = 32 + 8;
constexpr size_t POINT_SIZE = 1 + 2 * 32;

static bool expand(const uint8_t *seed, size_t size, uint8_t out[SCALAR_SOURCE_SIZE])
{
    static const uint8_t purpose[] = "paxfs 1 key pair";
    size_t out_size = SCALAR_SOURCE_SIZE;
    EVP_PKEY_CTX *hkdf = EVP_PKEY_CTX_new_id(EVP_PKEY_HKDF, nullptr);
    bool ok = hkdf && EVP_PKEY_derive_init(hkdf) > 0 &&
              EVP_PKEY_CTX_set_hkdf_md(hkdf, EVP_sha256()) > 0 &&
              EVP_PKEY_CTX_set1_hkdf_key(hkdf, seed, (int)size) > 0 &&
              EVP_PKEY_CTX_add1_hkdf_info(hkdf, purpose, sizeof purpose - 1) > 0 &&
              EVP_PKEY_derive(hkdf, out, &out_size) > 0;
    EVP_PKEY_CTX_free(hkdf);
    return ok;
}

/* Sets @scalar to a number from 1 to the order of @group, less one. */
static bool derive_scalar(const EC_GROUP *group, const uint8_t *seed, size_t size, BIGNUM *scalar)
{
    uint8_t source[SCALAR_SOURCE_SIZE];
    BN_CTX *scratch = BN_CTX_secure_new();
    BIGNUM *range = BN_dup(EC_GROUP_get0_order(group));
    BN_set_flags(scalar, BN_FLG_CONSTTIME);
    bool ok = scratch && range && expand(seed, size, source) &&
              BN_bin2bn(source, sizeof source, scalar) && BN_sub_word(range, 1) &&
              BN_mod(scalar, scalar, range, scratch) && BN_add_word(scalar, 1);
    OPENSSL_cleanse(source, sizeof source);
    BN_free(range);
    BN_CTX_free(scratch);
    return ok;
}

static bool derive_point(const EC_GROUP *group, const BIGNUM *scalar, uint8_t out[POINT_SIZE])
{
    EC_POINT *point = EC_POINT_new(group);
    bool ok = point && EC_POINT_mul(group, point, scalar, nullptr, nullptr, nullptr) &&
              EC_POINT_point2oct(group, point, POINT_CONVERSION_UNCOMPRESSED, out, POINT_SIZE,
                                 nullptr) == POINT_SIZE;
    EC_POINT_free(point);
    return ok;
}

static bool import_key(const BIGNUM *scalar, const uint8_t point[POINT_SIZE], EVP_PKEY **key)
{
    OSSL_PARAM_BLD *builder = OSSL_PARAM_BLD_new();
    bool ok =
        builder &&
        OSSL_PARAM_BLD_push_utf8_string(builder, OSSL_PKEY_PARAM_GROUP_NAME, "prime256v1", 0) &&
        OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_PRIV_KEY, scalar) &&
        OSSL_PARAM_BLD_push_octet_string(builder, OSSL_PKEY_PARAM_PUB_KEY, point, POINT_SIZE);
    OSSL_PARAM *parameters = ok ? OSSL_PARAM_BLD_to_param(builder) : nullptr;
    EVP_PKEY_CTX *importer = EVP_PKEY_CTX_new_from_name(nullptr, "EC", nullptr);
    ok = parameters && importer && EVP_PKEY_fromdata_init(importer) > 0 &&
         EVP_PKEY_fromdata(importer, key, EVP_PKEY_KEYPAIR, parameters) > 0;
    EVP_PKEY_CTX_free(importer);
    OSSL_PARAM_free(parameters);
    OSSL_PARAM_BLD_free(builder);
    return ok;
}

static bool derive_key(const uint8_t *seed, size_t size, EVP_PKEY **key)
{
    uint8_t point[POINT_SIZE];
    EC_GROUP *group = EC_GROUP_new_by_curve_name(NID_X9_62_prime256v1);
    BIGNUM *scalar = BN_secure_new();
    bool ok = group && scalar && derive_scalar(group, seed, size, scalar) &&
              derive_point(group, scalar, point) && import_key(scalar, point, key);
    BN_clear_free(scalar);
    EC_GROUP_free(group);
    return ok;
}

/* The last date means "no expiry" (RFC 5280, 4.1.2.5). */
static bool certify(struct key_pair *pair)
{
    X509 *x = pair->certificate = X509_new();
    if (!x || !X509_set_pubkey(x, pair->key) || !key_pair_identify(x, &pair->id))
        return false;
    X509_NAME *name = key_pair_subject(&pair->id);
    bool ok = name && X509_set_subject_name(x, name) && X509_set_issuer_name(x, name) &&
              ASN1_INTEGER_set(X509_get_serialNumber(x), 1) &&
              ASN1_TIME_set(X509_getm_notBefore(x), 0) &&
              ASN1_TIME_set_string_X509(X509_getm_notAfter(x), "99991231235959Z") &&
              X509_sign(x, pair->key, EVP_sha256()) > 0;
    X509_NAME_free(name);
    return ok;
}

int key_pair_derive(const uint8_t *seed, size_t size, struct key_pair *pair)
{
    *pair = (struct key_pair){};
    if (derive_key(seed, size, &pair->key) && certify(pair))
        return 0;
    ERR_clear_error();
    key_pair_deinit(pair);
    return -ENOMEM;
}

void key_pair_deinit(struct key_pair *pair)
{
    EVP_PKEY_free(pair->key);
    X509_free(pair->certificate);
    *pair = (struct key_pair){};
}

bool key_pair_identify(const X509 *certificate, struct key_id *id)
{
    uint8_t *encoded = nullptr, hash[SHA256_DIGEST_LENGTH];
    int size = i2d_X509_PUBKEY(X509_get_X509_PUBKEY(certificate), &encoded);
    bool ok = size > 0 && SHA256(encoded, (size_t)size, hash);
    if (ok)
        memcpy(id->bytes, hash, KEY_ID_SIZE);
    OPENSSL_free(encoded);
    return ok;
}

X509_NAME *key_pair_subject(const struct key_id *id)
{
    char text[2 * KEY_ID_SIZE + 1];
    X509_NAME *name = X509_NAME_new();
    hex_write(id->bytes, KEY_ID_SIZE, text);
    if (name && X509_NAME_add_entry_by_NID(name, NID_commonName, MBSTRING_ASC,
                                           (const uint8_t *)text, -1, -1, 0))
        return name;
    X509_NAME_free(name);
    return nullptr;
}
