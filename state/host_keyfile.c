#include "state/host_keyfile.h"

#include <errno.h>
#include <inttypes.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/text/hex.h"
#include "base/note.h"

constexpr size_t LINE_SIZE_MAX = 100;
static_assert(((4 + RETIRED_KEYS_MAX + MEMBERS_MAX) * LINE_SIZE_MAX) + NOTE_CHECK_SIZE <
              HOST_KEYFILE_SIZE_MAX);

static const char head[] = "version=2\n";

static char *format_key(char *to, const char *label, const struct own_key *key)
{
    char seed[KEY_TEXT_SIZE];
    if (key->number == 0)
        return to;
    to += snprintf(to, LINE_SIZE_MAX, "%s=%" PRIu64 ":%s\n", label, key->number,
                   hex_write(key->seed, KEY_SIZE, seed));
    OPENSSL_cleanse(seed, sizeof seed);
    return to;
}

void host_keyfile_format(const struct credentials *c, char text[HOST_KEYFILE_SIZE_MAX])
{
    char key[(2 * KEY_ID_SIZE) + 1], next[sizeof key];
    char *to = stpcpy(text, head);
    to = format_key(to, "key", &c->own);
    to = format_key(to, "key", &c->next);
    for (uint32_t i = 0; i < RETIRED_KEYS_MAX; i++)
        to = format_key(to, "retired", &c->retired[i]);
    to += snprintf(to, LINE_SIZE_MAX, "members=%" PRIu64 "\n", c->members.version);
    for (const struct listed_keys *m = c->members.at; m < c->members.at + c->members.count; m++)
        to += snprintf(to, LINE_SIZE_MAX, "member=%016" PRIx64 ":%s:%s\n", m->node,
                       hex_write(m->keys.key.bytes, KEY_ID_SIZE, key),
                       hex_write(m->keys.next.bytes, KEY_ID_SIZE, next));
}

/* The following functions consume a part of *@text. After an error, *@text is nullptr. */

static bool take_label(const char **text, const char *label)
{
    bool is_there = *text && strncmp(*text, label, strlen(label)) == 0;
    if (is_there)
        *text += strlen(label);
    return is_there;
}

static uint64_t take_number(const char **text, int base, char separator)
{
    char *end = nullptr;
    uint64_t number = *text ? strtoull(*text, &end, base) : 0;
    *text = end && end != *text && *end == separator ? end + 1 : nullptr;
    return number;
}

static void take_bytes(const char **text, uint8_t *bytes, size_t size, char separator)
{
    const char *end = *text ? hex_read(*text, bytes, size) : nullptr;
    *text = end && *end == separator ? end + 1 : nullptr;
}

static int take_key(const char **text, const char *label, struct own_key *key)
{
    *key = (struct own_key){};
    if (!take_label(text, label))
        return 0;
    key->number = take_number(text, 10, ':');
    take_bytes(text, key->seed, KEY_SIZE, '\n');
    return *text && key->number > 0 ? credentials_complete_key(key) : -EINVAL;
}

int host_keyfile_parse(const char *text, struct credentials *c)
{
    int rc = take_label(&text, head) ? take_key(&text, "key=", &c->own) : -EINVAL;
    if (rc == 0)
        rc = take_key(&text, "key=", &c->next);
    for (uint32_t i = 0; rc == 0 && i < RETIRED_KEYS_MAX; i++)
        rc = take_key(&text, "retired=", &c->retired[i]);
    if (rc < 0)
        return rc;
    if (c->own.number == 0 || !take_label(&text, "members="))
        return -EINVAL;
    struct key_list *l = &c->members;
    *l = (struct key_list){.version = take_number(&text, 10, '\n')};
    while (l->count < MEMBERS_MAX && take_label(&text, "member=")) {
        struct listed_keys *m = &l->at[l->count++];
        m->node = take_number(&text, 16, ':');
        take_bytes(&text, m->keys.key.bytes, KEY_ID_SIZE, ':');
        take_bytes(&text, m->keys.next.bytes, KEY_ID_SIZE, '\n');
        if (m->node == 0)
            return -EINVAL;
    }
    return text && *text == '\0' ? 0 : -EINVAL;
}
