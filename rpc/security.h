/* rpc/security.h: TLS 1.3 between two ends that both authenticate. Bytes in, bytes out: no sockets,
 * no waiting. One thread.
 *
 * Each end presents its own key (rpc/tls/certificates.h). Founders, and a cluster below
 * LEVEL_HOST_KEYS, instead share a secret, which is an external PSK (RFC 8446 §2.2): the cluster's
 * key, or an invitation's, which is good for nothing but to ask to join. There is always a fresh
 * ECDHE exchange, so who learns a key later reads nothing that was recorded before. There are no
 * session tickets or early data: a recording that is played again authenticates nobody.
 *
 * Encryption makes small synced writes 7 % slower (bench/beside). A message of 4 KiB needs 9 us of
 * CPU time instead of 5 us (codec_bench).
 *
 * Between the frames of a connection and its socket there is one struct channel. */
#ifndef RPC_SECURITY_H
#define RPC_SECURITY_H

#include <sys/types.h>

#include "consensus/state/membership.h"
#include "rpc/frame.h"
#include "rpc/tls/credentials.h"

enum {
    SECRET_ID_SIZE = 17,
    RECORD_SIZE = 16384, /* bytes that a TLS record holds at most */
};

#define CHANNEL_PLAIN_TEXT "the peer uses plain text, but this cluster uses TLS"
#define CHANNEL_KEY_REJECTED                                                                       \
    "the peer rejected this host's key: different cluster, expired invitation, or replaced key"

/* A secret to prove, and its name on the wire: a hash that does not tell the secret. */
struct secret {
    uint8_t id[SECRET_ID_SIZE];
    uint8_t psk[KEY_SIZE];
};

void secret_of_key(const struct cluster_key *key, struct secret *out);
void secret_of_invitation(const uint8_t invitation[SECRET_SIZE], struct secret *out);

/* State that all channels of a process share. */
struct security;
/* Is @id an invitation's? Then @out is its secret. */
typedef bool security_find(void *context, const uint8_t id[SECRET_ID_SIZE], struct secret *out);

/* @find may be NULL: nobody is invited. NULL: no memory. */
struct security *security_new(security_find *find, void *context);
void security_free(struct security *s);
/* The following handshakes use @keys; connections that are up stay. */
void security_set_keys(struct security *s, const struct credentials *keys);
/* Also complete the handshake, as CHANNEL_OUTSIDER, with whoever has a shared key of @keys, or asks
 * for their own key. */
void security_set_outsider_keys(struct security *s, const struct credentials *keys);

enum channel_trust {
    CHANNEL_STRANGER, /* nothing is proved yet */
    CHANNEL_INVITED,  /* it knows an invitation's secret */
    CHANNEL_UNLISTED, /* it has a key that is no member's, such as that of a token */
    CHANNEL_OUTSIDER, /* it knows this host from another cluster, and is only told why it is refused */
    CHANNEL_MEMBER,   /* it has the key of a member, or the shared key */
};

struct channel;

/* The end that dials, and proves that it knows @secret, or, with NULL, the one that was dialled.
 * NULL: no memory. */
struct channel *channel_new(struct security *s, const struct secret *secret);
/* The end that dials with the own key, and accepts only a member's. NULL: no memory. */
struct channel *channel_new_with_own_key(struct security *s);
void channel_free(struct channel *c);
/* @bytes came from the socket: borrowed until channel_read() has returned 0. */
void channel_feed(struct channel *c, const void *bytes, size_t size);
/* Go on with the handshake alone, to wait for its end; channel_read() does so too. 0 or -EPROTO. */
int channel_shake_hands(struct channel *c);
/* Plain text into @to: how much, or 0: all that came is used up. -EPROTO: the connection is of no
 * use any more, and channel_error() says why. May add to channel_out(). */
ssize_t channel_read(struct channel *c, void *to, size_t room);
/* Encrypt into channel_out(); RECORD_SIZE bytes at a time cost least. 0, -ENOMEM, -EPROTO. Only
 * once channel_trust() says whom it goes to. */
int channel_write(struct channel *c, const void *bytes, size_t size);
/* Bytes for the socket; their sender sets the size to 0, or takes the buffer. */
struct buffer *channel_out(struct channel *c);
enum channel_trust channel_trust(const struct channel *c);
/* The key that the other end has proved; not set if both have proved a shared secret. */
const struct key_id *channel_peer_key(const struct channel *c);
void channel_set_peer_key(struct channel *c, const struct key_id *key);
/* Why the channel has ended, as a person reads it; NULL: it has not. */
const char *channel_error(const struct channel *c);
/* Are these first bytes of a connection, two at least, those of TLS? */
bool channel_is_greeting(const uint8_t *bytes);
/* Has the other end refused the secret, rather than gone away? Another secret may do. */
bool channel_was_refused(const struct channel *c);
/* Returns true if the dialling end has named only keys of another cluster, and no invitation. */
bool channel_has_foreign_key(const struct channel *c);

#endif
