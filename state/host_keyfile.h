/* state/host_keyfile.h: the text in which a host stores its own keys and those that it trusts.
 * Seeds and IDs are hexadecimal.
 *
 *   version=2
 *   key=NUMBER:SEED       the own key; during a rotation, a second line has the next one
 *   retired=NUMBER:SEED   any number
 *   members=VERSION       of the list
 *   member=NODE:ID:ID     for each entry, with its key and its next key */
#ifndef STATE_HOST_KEYFILE_H
#define STATE_HOST_KEYFILE_H

#include "rpc/tls/credentials.h"

enum { HOST_KEYFILE_SIZE_MAX = 4096 };

void host_keyfile_format(const struct credentials *c, char text[HOST_KEYFILE_SIZE_MAX]);
/* Sets all of @c except the shared keys. Returns 0, -EINVAL, or -ENOMEM if OpenSSL fails. */
[[nodiscard]] int host_keyfile_parse(const char *text, struct credentials *c);

#endif
