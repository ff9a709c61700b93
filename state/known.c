#include "state/known.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/note.h"

#define NOTE "members"

enum { TEXT_SIZE = 2 * MEMBERSHIP_ENCODED_MAX + 64 };

static bool decode(const char *text, struct membership *m)
{
    uint8_t bytes[MEMBERSHIP_ENCODED_MAX];
    size_t size = strcspn(text, "\n") / 2;
    if (size > sizeof bytes)
        return false;
    for (size_t i = 0; i < size; i++) {
        char digits[3] = {text[2 * i], text[2 * i + 1]}, *end;
        bytes[i] = (uint8_t)strtoul(digits, &end, 16);
        if (end != digits + 2)
            return false;
    }
    return membership_decode(bytes, size, m) == 0;
}

void known_read(const char *state_dir, struct membership *m)
{
    char text[TEXT_SIZE];
    if (note_read(state_dir, NOTE, text, sizeof text) < 0 || !decode(text, m))
        *m = (struct membership){.version = 0};
}

/* Omits the invitations, which change more often and are not needed here. */
static size_t encode_members(const struct membership *m, uint64_t version,
                             uint8_t bytes[MEMBERSHIP_ENCODED_MAX])
{
    struct membership bare = *m;
    bare.version = version;
    memset(bare.invitations, 0, sizeof bare.invitations);
    return membership_encode(&bare, bytes);
}

int known_note(const char *state_dir, const struct membership *m, bool keeps_version)
{
    struct membership before;
    uint8_t bytes[MEMBERSHIP_ENCODED_MAX], old[MEMBERSHIP_ENCODED_MAX];
    char text[TEXT_SIZE];
    known_read(state_dir, &before);
    uint64_t version = keeps_version ? m->version : 1;
    size_t size = encode_members(m, version, bytes);
    if (encode_members(&before, version, old) == size && memcmp(bytes, old, size) == 0)
        return 0;
    for (size_t i = 0; i < size; i++)
        snprintf(text + 2 * i, 3, "%02x", bytes[i]);
    memcpy(text + 2 * size, "\n", 2);
    return note_write(state_dir, NOTE, text);
}
