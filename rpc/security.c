#include "rpc/security.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/sha.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "rpc/tls/certificates.h"

enum {
    RECORD_ALERT = 21,
    RECORD_HANDSHAKE = 22,
    RECORDS_PER_KEY = 1 << 18, /* AES-GCM wears a key out after 2^24.5 (RFC 8446 §5.5) */
};

static const uint8_t session_use[] = {'p', 'a', 'x', 'f', 's'}; /* of sessions */
enum { KIND_KEY = 'k' };                                        /* begins the ID of a cluster key */

static const char not_proved[] = "the peer failed to authenticate with the key";

struct security {
    SSL_CTX *context;
    BIO_METHOD *memory;
    struct credentials members, outsiders;
    struct key_pair presented; /* in the last handshake */
    security_find *find;
    void *find_context;
};

struct channel {
    struct security *security;
    SSL *ssl;
    struct secret secret;      /* of the end that dials */
    bool uses_secret;          /* the end that dials has offered one */
    struct key_id peer_key;
    enum channel_trust proved; /* what the secret shows, once the handshake is over */
    bool is_ready, has_begun, was_refused, has_foreign_key;
    const uint8_t *in;
    size_t in_size;
    struct buffer out;
    uint64_t records; /* written with the present key, at least */
    const char *error;
    char text[128];
};

/* ---- secrets ---- */

/* Two hashes with different beginnings tell nothing of each other. */
static void derive(const char *purpose, const uint8_t *bytes, size_t size,
                   uint8_t out[SHA256_DIGEST_LENGTH])
{
    uint8_t text[96];
    size_t head = strlen(purpose);
    ASSERT(head + size <= sizeof text);
    memcpy(text, purpose, head);
    memcpy(text + head, bytes, size);
    SHA256(text, head + size, out);
    OPENSSL_cleanse(text, sizeof text);
}

static void make_secret(char kind, const char *id_purpose, const char *psk_purpose,
                        const uint8_t *bytes, size_t size, struct secret *out)
{
    uint8_t id[SHA256_DIGEST_LENGTH];
    static_assert(SHA256_DIGEST_LENGTH == KEY_SIZE, "a hash is a key");
    derive(id_purpose, bytes, size, id);
    derive(psk_purpose, bytes, size, out->psk);
    out->id[0] = (uint8_t)kind;
    memcpy(out->id + 1, id, SECRET_ID_SIZE - 1);
}

void secret_of_key(const struct cluster_key *key, struct secret *out)
{
    make_secret(KIND_KEY, "paxfs 1 key id ", "paxfs 1 key psk ", key->bytes, KEY_SIZE, out);
}

void secret_of_invitation(const uint8_t invitation[SECRET_SIZE], struct secret *out)
{
    make_secret('i', "paxfs 1 invitation id ", "paxfs 1 invitation psk ", invitation, SECRET_SIZE,
                out);
}

/* ---- what OpenSSL asks for ---- */

static SSL_SESSION *session_of(SSL *ssl, const struct secret *secret)
{
    static const uint8_t aes_128_gcm_sha256[] = {0x13, 0x01};
    SSL_SESSION *session = SSL_SESSION_new();
    if (session && SSL_SESSION_set1_id_context(session, session_use, sizeof session_use) &&
        SSL_SESSION_set1_master_key(session, secret->psk, KEY_SIZE) &&
        SSL_SESSION_set_cipher(session, SSL_CIPHER_find(ssl, aes_128_gcm_sha256)) &&
        SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION))
        return session;
    SSL_SESSION_free(session);
    return NULL;
}

static int on_dial(SSL *ssl, const EVP_MD *hash, const uint8_t **id, size_t *id_size,
                   SSL_SESSION **session)
{
    (void)hash; /* there is one cipher suite */
    struct channel *c = SSL_get_app_data(ssl);
    *session = NULL;
    if (!c->uses_secret)
        return 1;
    *session = session_of(ssl, &c->secret);
    *id = c->secret.id;
    *id_size = SECRET_ID_SIZE;
    return *session != NULL;
}

static bool find_among(const struct keyring *r, const uint8_t *id, struct secret *out)
{
    for (uint32_t i = 0; i < r->count; i++) {
        secret_of_key(&r->keys[i], out);
        if (memcmp(out->id, id, SECRET_ID_SIZE) == 0)
            return true;
    }
    return false;
}

static bool find_secret(struct channel *c, const uint8_t *id, struct secret *out)
{
    struct security *s = c->security;
    if (find_among(&s->members.shared, id, out))
        c->proved = CHANNEL_MEMBER;
    else if (find_among(&s->outsiders.shared, id, out))
        c->proved = CHANNEL_OUTSIDER;
    else if (s->find && s->find(s->find_context, id, out))
        c->proved = CHANNEL_INVITED;
    else
        return false;
    return true;
}

/* Without a session the handshake fails, because on_requested() then presents no key. */
static int on_dialled(SSL *ssl, const uint8_t *id, size_t id_size, SSL_SESSION **session)
{
    struct secret secret;
    struct channel *c = SSL_get_app_data(ssl);
    *session = NULL;
    c->uses_secret = true;
    if (id_size != SECRET_ID_SIZE || !find_secret(c, id, &secret)) {
        c->has_foreign_key = id_size == SECRET_ID_SIZE && id[0] == KIND_KEY;
        return 1;
    }
    *session = session_of(ssl, &secret);
    OPENSSL_cleanse(&secret, sizeof secret);
    return *session != NULL;
}

/* Chooses the key of the end that was dialled. Without one, OpenSSL ends the handshake. */
static int on_requested(SSL *ssl, void *context)
{
    (void)context;
    struct channel *c = SSL_get_app_data(ssl);
    struct security *s = c->security;
    if (!SSL_is_server(ssl) || c->uses_secret)
        return 1;
    const struct own_key *key = certificates_find_requested(ssl, &s->members);
    if (!key && (key = certificates_find_requested(ssl, &s->outsiders)))
        c->proved = CHANNEL_OUTSIDER;
    c->has_foreign_key = !key && SSL_get0_peer_CA_list(ssl);
    return !key || certificates_present(ssl, key, &s->presented);
}

/* Takes the place of OpenSSL's check of a chain. OpenSSL still checks that the peer has the private
 * key. An unlisted host may finish the handshake, to ask to join or to learn why it is refused. */
static int on_certificate(X509_STORE_CTX *store, void *context)
{
    (void)context;
    SSL *ssl = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());
    struct channel *c = SSL_get_app_data(ssl);
    const struct security *s = c->security;
    bool is_accepted =
        !c->uses_secret && key_pair_identify(X509_STORE_CTX_get0_cert(store), &c->peer_key);
    if (c->proved != CHANNEL_OUTSIDER) { /* whose cluster may have members that this host missed */
        bool is_member = key_list_has(&s->members.members, &c->peer_key);
        c->proved = is_member ? CHANNEL_MEMBER : CHANNEL_UNLISTED;
        is_accepted &= is_member || SSL_is_server(ssl);
    }
    if (!is_accepted)
        X509_STORE_CTX_set_error(store, X509_V_ERR_APPLICATION_VERIFICATION);
    return is_accepted;
}

/* ---- memory in the place of a socket ---- */

static int on_bio_read(BIO *bio, char *to, size_t room, size_t *size)
{
    struct channel *c = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    *size = room < c->in_size ? room : c->in_size;
    if (*size == 0) {
        BIO_set_retry_read(bio);
        return 0;
    }
    memcpy(to, c->in, *size);
    c->in += *size;
    c->in_size -= *size;
    return 1;
}

static int on_bio_write(BIO *bio, const char *bytes, size_t size, size_t *written)
{
    struct channel *c = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    *written = buffer_append(&c->out, bytes, size) == 0 ? size : 0;
    return *written == size;
}

static long on_bio_control(BIO *bio, int command, long number, void *pointer)
{
    (void)bio, (void)number, (void)pointer;
    return command == BIO_CTRL_FLUSH;
}

static BIO_METHOD *memory_new(void)
{
    BIO_METHOD *m = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "paxfs memory");
    if (m && BIO_meth_set_read_ex(m, on_bio_read) && BIO_meth_set_write_ex(m, on_bio_write) &&
        BIO_meth_set_ctrl(m, on_bio_control))
        return m;
    BIO_meth_free(m);
    return NULL;
}

/* ---- what channels have in common ---- */

/* In FIPS mode OpenSSL lacks X25519, and rejects a list that names it. */
static bool set_groups(SSL_CTX *context)
{
    if (SSL_CTX_set1_groups_list(context, "X25519:P-256"))
        return true;
    ERR_clear_error();
    return SSL_CTX_set1_groups_list(context, "P-256");
}

static bool set_up(SSL_CTX *context)
{
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    SSL_CTX_set_cert_cb(context, on_requested, NULL);
    SSL_CTX_set_cert_verify_callback(context, on_certificate, NULL);
    SSL_CTX_set_mode(context, SSL_MODE_NO_AUTO_CHAIN);
    SSL_CTX_set_psk_use_session_callback(context, on_dial);
    SSL_CTX_set_psk_find_session_callback(context, on_dialled);
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_options(context, SSL_OP_NO_TICKET);
    return SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) &&
           SSL_CTX_set_max_proto_version(context, TLS1_3_VERSION) &&
           SSL_CTX_set_ciphersuites(context, "TLS_AES_128_GCM_SHA256") &&
           SSL_CTX_set1_sigalgs_list(context, "ECDSA+SHA256") && set_groups(context) && SSL_CTX_set_num_tickets(context, 0) &&
           SSL_CTX_set_session_id_context(context, session_use, sizeof session_use);
}

struct security *security_new(security_find *find, void *context)
{
    struct security *s = calloc(1, sizeof *s);
    if (!s)
        return NULL;
    s->find = find;
    s->find_context = context;
    s->context = SSL_CTX_new(TLS_method());
    s->memory = memory_new();
    if (s->context && s->memory && set_up(s->context))
        return s;
    ERR_clear_error();
    security_free(s);
    return NULL;
}

void security_free(struct security *s)
{
    if (!s)
        return;
    SSL_CTX_free(s->context);
    BIO_meth_free(s->memory);
    key_pair_deinit(&s->presented);
    OPENSSL_cleanse(s, sizeof *s);
    free(s);
}

void security_set_keys(struct security *s, const struct credentials *keys)
{
    s->members = *keys;
}

void security_set_outsider_keys(struct security *s, const struct credentials *keys)
{
    s->outsiders = *keys;
}

/* ---- a channel ---- */

static int fail(struct channel *c, const char *why)
{
    c->error = why;
    c->in_size = 0;
    ERR_clear_error();
    return -EPROTO;
}

/* Of the two ends one sees the cause, and the other the alert that says so. */
static int fail_by_openssl(struct channel *c)
{
    unsigned long error = ERR_peek_error();
    int reason = ERR_GET_REASON(error);
    bool is_dialler = !SSL_is_server(c->ssl);
    if (reason == SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE && is_dialler) {
        c->was_refused = true;
        return fail(c, CHANNEL_KEY_REJECTED);
    }
    if (reason == SSL_R_BINDER_DOES_NOT_VERIFY || reason == SSL_R_CERTIFICATE_VERIFY_FAILED)
        return fail(c, not_proved);
    if (!is_dialler && !c->is_ready && c->proved == CHANNEL_STRANGER)
        return fail(c, "the peer has no key of this cluster: different cluster, expired "
                       "invitation, or replaced key");
    const char *text = error ? ERR_reason_error_string(error) : NULL;
    snprintf(c->text, sizeof c->text, "TLS: %s", text ? text : "ended");
    return fail(c, c->text);
}

/* A peer that has proved neither the secret nor a key is refused, whatever the handshake allowed. */
static int settle(struct channel *c)
{
    if (c->is_ready || !SSL_is_init_finished(c->ssl))
        return 0;
    bool has_proof = c->uses_secret ? SSL_session_reused(c->ssl) : key_id_is_set(&c->peer_key);
    if (!has_proof || c->proved == CHANNEL_STRANGER)
        return fail(c, not_proved);
    c->is_ready = true;
    return 0;
}

static bool attach_memory(struct channel *c)
{
    BIO *bio = BIO_new(c->security->memory);
    if (!bio)
        return false;
    BIO_set_data(bio, c);
    BIO_set_init(bio, 1);
    SSL_set_bio(c->ssl, bio, bio);
    return true;
}

static struct channel *allocate(struct security *s)
{
    struct channel *c = calloc(1, sizeof *c);
    if (!c)
        return NULL;
    c->security = s;
    c->ssl = SSL_new(s->context);
    if (!c->ssl || !attach_memory(c)) {
        ERR_clear_error();
        channel_free(c);
        return NULL;
    }
    SSL_set_app_data(c->ssl, c);
    return c;
}

static void greet(struct channel *c)
{
    SSL_set_connect_state(c->ssl);
    SSL_do_handshake(c->ssl); /* it greets, then waits; a failure shows at the first read */
    ERR_clear_error();
}

struct channel *channel_new(struct security *s, const struct secret *secret)
{
    struct channel *c = allocate(s);
    if (c && secret) {
        c->secret = *secret;
        c->uses_secret = true;
        c->proved = secret->id[0] == KIND_KEY ? CHANNEL_MEMBER : CHANNEL_INVITED;
        greet(c);
    } else if (c) {
        SSL_set_accept_state(c->ssl);
    }
    return c;
}

struct channel *channel_new_with_own_key(struct security *s)
{
    struct channel *c = allocate(s);
    if (c && certificates_present(c->ssl, &s->members.own, &s->presented) &&
        certificates_request(c->ssl, &s->members.members)) {
        greet(c);
        return c;
    }
    ERR_clear_error();
    channel_free(c);
    return NULL;
}

void channel_free(struct channel *c)
{
    if (!c)
        return;
    SSL_free(c->ssl);
    buffer_deinit(&c->out);
    OPENSSL_cleanse(&c->secret, sizeof c->secret);
    free(c);
}

void channel_feed(struct channel *c, const void *bytes, size_t size)
{
    ASSERT(c->in_size == 0);
    if (c->error)
        return;
    c->in = bytes;
    c->in_size = size;
    if (size == 0 || c->has_begun)
        return;
    c->has_begun = true;
    if (c->in[0] != RECORD_HANDSHAKE && c->in[0] != RECORD_ALERT)
        fail(c, CHANNEL_PLAIN_TEXT);
}

/* @rc: of a call of OpenSSL's; it may want more to read. */
static int conclude(struct channel *c, int rc)
{
    int error = rc > 0 ? SSL_ERROR_NONE : SSL_get_error(c->ssl, rc);
    if (error != SSL_ERROR_NONE && error != SSL_ERROR_WANT_READ)
        return fail_by_openssl(c);
    return settle(c);
}

int channel_shake_hands(struct channel *c)
{
    return c->error ? -EPROTO : conclude(c, SSL_do_handshake(c->ssl));
}

ssize_t channel_read(struct channel *c, void *to, size_t room)
{
    size_t size = 0;
    if (c->error)
        return -EPROTO;
    /* Asking OpenSSL for a record that has not arrived costs as much as decrypting a small one. */
    if (c->is_ready && c->in_size == 0 && !SSL_has_pending(c->ssl))
        return 0;
    int rc = conclude(c, SSL_read_ex(c->ssl, to, room, &size));
    return rc < 0 ? rc : (ssize_t)size;
}

int channel_write(struct channel *c, const void *bytes, size_t size)
{
    size_t written;
    ASSERT(c->is_ready && size > 0);
    if (c->error)
        return -EPROTO;
    c->records += (size + RECORD_SIZE - 1) / RECORD_SIZE;
    if (c->records >= RECORDS_PER_KEY) {
        c->records = 0;
        if (!SSL_key_update(c->ssl, SSL_KEY_UPDATE_NOT_REQUESTED))
            return fail_by_openssl(c);
    }
    return SSL_write_ex(c->ssl, bytes, size, &written) ? 0 : fail_by_openssl(c);
}

struct buffer *channel_out(struct channel *c)
{
    return &c->out;
}

enum channel_trust channel_trust(const struct channel *c)
{
    return c->is_ready ? c->proved : CHANNEL_STRANGER;
}

const struct key_id *channel_peer_key(const struct channel *c)
{
    return &c->peer_key;
}

void channel_set_peer_key(struct channel *c, const struct key_id *key)
{
    c->peer_key = *key;
}

const char *channel_error(const struct channel *c)
{
    return c->error;
}

bool channel_is_greeting(const uint8_t *bytes)
{
    return (bytes[0] == RECORD_HANDSHAKE || bytes[0] == RECORD_ALERT) &&
           bytes[1] == TLS1_VERSION_MAJOR;
}

bool channel_has_foreign_key(const struct channel *c)
{
    return c->has_foreign_key;
}

bool channel_was_refused(const struct channel *c)
{
    return c->was_refused;
}
