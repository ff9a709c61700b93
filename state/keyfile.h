/* state/keyfile.h: STATE/keys, mode 0600, a note (base/note.h): the keys of the cluster, or
 * that it speaks plain text.
 *
 *   version=1
 *   key=NUMBER:64 hexadecimal digits      one for each key, oldest first; or
 *   plain_text=1
 *
 * All return 0 or -errno; @error is what a person reads. */
#ifndef NODE_KEYFILE_H
#define NODE_KEYFILE_H

#include "rpc/keyring.h"

enum { KEYFILE_SIZE_MAX = (KEYS_MAX + 2) * (8 + 20 + KEY_TEXT_SIZE) };

/* Replace the key file durably. */
int keyfile_write(const char *state_dir, const struct keyring *r);
/* -ENOENT; -EBADMSG. */
int keyfile_read(const char *state_dir, struct keyring *r, char *error, size_t error_size);
/* The @text of such a file. -EINVAL. */
int keyfile_parse_file(const char *text, struct keyring *r);
/* A key that a person gave: 64 hexadecimal digits, or all of another host's file. -EINVAL. */
int keyfile_parse(const char *text, struct keyring *r);

#endif
