/* state/keyfile.h: STATE/keys, mode 0600, a note (base/note.h): the keys of this host
 * (state/host_keyfile.h), or the shared keys, or that the cluster speaks plain text.
 *
 *   version=1
 *   key=NUMBER:64 hexadecimal digits      one for each shared key, oldest first; or
 *   plain_text=1
 *
 * While a host has both kinds, its own are in STATE/keys.own, so that 1.1.0 can still read `keys`.
 *
 * All return 0 or -errno; @error is what a person reads. */
#ifndef NODE_KEYFILE_H
#define NODE_KEYFILE_H

#include "state/host_keyfile.h"

enum { KEYFILE_SIZE_MAX = HOST_KEYFILE_SIZE_MAX };
static_assert((KEYS_MAX + 2) * (8 + 20 + KEY_TEXT_SIZE) <= KEYFILE_SIZE_MAX);

/* Replace the key file durably. */
int keyfile_write(const char *state_dir, const struct credentials *c);
/* -ENOENT; -EBADMSG. */
int keyfile_read(const char *state_dir, struct credentials *c, char *error, size_t error_size);
/* The @text of such a file. -EINVAL. */
int keyfile_parse_file(const char *text, struct credentials *c);
/* A key that a person gave: 64 hexadecimal digits, or all of another founder's file. -EINVAL. */
int keyfile_parse(const char *text, struct keyring *r);

#endif
