/* cli/inspect/mask.h: text without the secrets that may stand in it: keys of a cluster and
 * secrets of invitations (state/token.h), as hexadecimal digits or base64. Pure.
 *
 * What looks like one is replaced by a word that is the same wherever it stood, so that digests,
 * which look like a secret too, can still be compared. It tells nothing of what it stands for. */
#ifndef MOUNT_HELPER_MASK_H
#define MOUNT_HELPER_MASK_H

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

/* Random, and kept nowhere. */
struct mask {
    uint8_t salt[32];
};

void mask_write(const struct mask *m, const char *text, size_t size, FILE *out);

#endif
