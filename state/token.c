#include "state/token.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <xxhash.h>

#include "base/assert.h"
#include "base/text/hex.h"
#include "state/config.h"

enum { CHECK_SIZE = 16 /* of "check-01234567" */ };

static const char prefix[] = "paxfs-join-1:";
static const char prefix_plain[] = "paxfs-join-1-plain-text:";
static const char prefix_any[] = "paxfs-join-1";
static const char check_begin[] = "check-";
static const char keys_begin[] = "keys-";

static size_t format_keys(const struct token *t, char *out)
{
    char *to = stpcpy(out, keys_begin);
    for (uint32_t i = 0; i < t->key_count; i++) {
        to = stpcpy(to, i ? "." : "");
        to += strlen(hex_write(t->keys[i].bytes, KEY_ID_SIZE, to));
    }
    return (size_t)(stpcpy(to, ":") - out);
}

/* The word with @check before its addresses. */
static size_t format(const struct token *t, const char *check, char out[TOKEN_SIZE_MAX])
{
    size_t size = (size_t)snprintf(out, TOKEN_SIZE_MAX, "%s%016" PRIx64 ":",
                                   t->plain_text ? prefix_plain : prefix, t->cluster_id);
    size += strlen(hex_write(t->secret, SECRET_SIZE, out + size));
    size += (size_t)snprintf(out + size, TOKEN_SIZE_MAX - size, ":%s:", t->name);
    if (t->has_keys)
        size += format_keys(t, out + size);
    size += (size_t)snprintf(out + size, TOKEN_SIZE_MAX - size, "%s", check);
    for (uint32_t i = 0; i < t->address_count && i < MEMBERS_MAX - 1; i++)
        size += (size_t)snprintf(out + size, TOKEN_SIZE_MAX - size, "%s%s", i ? "," : "",
                                 t->addresses[i]);
    ASSERT(size < TOKEN_SIZE_MAX);
    return size;
}

/* What stands in the place of the first address. */
static void format_check(const struct token *t, char out[CHECK_SIZE])
{
    char bare[TOKEN_SIZE_MAX];
    size_t size = format(t, "", bare);
    snprintf(out, CHECK_SIZE, "%s%08" PRIx32, check_begin, (uint32_t)XXH3_64bits(bare, size));
}

void token_format(const struct token *t, char out[TOKEN_SIZE_MAX])
{
    char check[CHECK_SIZE], with_comma[CHECK_SIZE + 1];
    format_check(t, check);
    snprintf(with_comma, sizeof with_comma, "%s,", check);
    format(t, with_comma, out);
}

/* The keys, if they are there. The rest, or NULL. */
static const char *parse_keys(const char *text, struct token *t)
{
    t->has_keys = strncmp(text, keys_begin, sizeof keys_begin - 1) == 0;
    if (!t->has_keys)
        return text;
    text += sizeof keys_begin - 1;
    while (text && *text != ':') {
        if (t->key_count == MEMBERS_MAX || (t->key_count > 0 && *text++ != '.'))
            return NULL;
        text = hex_read(text, t->keys[t->key_count++].bytes, KEY_ID_SIZE);
    }
    return text && (t->key_count == 0) == t->plain_text ? text + 1 : NULL;
}

/* Copy what comes before one of @ends, which must not be nothing. The rest, or NULL. */
static const char *take(const char *text, const char *ends, char *out, size_t room)
{
    size_t size = strcspn(text, ends);
    if (size == 0 || size >= room)
        return NULL;
    memcpy(out, text, size);
    out[size] = '\0';
    return text + size;
}

/* @text as it was printed: a mail program may have wrapped it, a terminal or an editor put blanks
 * around it. False: it is too long. */
static bool remove_space(const char *text, char out[TOKEN_SIZE_MAX])
{
    size_t size = 0;
    for (; *text && size < TOKEN_SIZE_MAX; text++)
        if (!isspace((unsigned char)*text))
            out[size++] = *text;
    if (size == TOKEN_SIZE_MAX)
        return false;
    out[size] = '\0';
    return true;
}

/* The addresses, after the check, if there is one. False: a part is missing. */
static bool parse_addresses(const char *text, struct token *t)
{
    char check[CHECK_SIZE], given[ADDRESS_MAX + 1], canonical[ADDRESS_MAX + 1];
    bool has_check = strncmp(text, check_begin, sizeof check_begin - 1) == 0;
    if (has_check) {
        text = take(text, ",", given, sizeof given);
        if (!text || *text++ != ',')
            return false;
    }
    for (;;) {
        if (t->address_count == MEMBERS_MAX)
            return false;
        char *address = t->addresses[t->address_count++];
        text = take(text, ",", address, sizeof t->addresses[0]);
        if (!text || !config_address(address, canonical))
            return false;
        if (*text == '\0')
            break;
        text++;
    }
    if (has_check)
        format_check(t, check);
    return !has_check || strcmp(given, check) == 0;
}

int token_parse(const char *given, struct token *t)
{
    uint8_t id[8];
    char clean[TOKEN_SIZE_MAX];
    memset(t, 0, sizeof *t);
    const char *text = remove_space(given, clean) ? strstr(clean, prefix_any) : NULL;
    if (!text)
        return -EINVAL;
    t->plain_text = strncmp(text, prefix_plain, sizeof prefix_plain - 1) == 0;
    if (!t->plain_text && strncmp(text, prefix, sizeof prefix - 1) != 0)
        return -EBADMSG;
    text = strchr(text, ':') + 1;
    if (!hex_read(text, id, sizeof id) || text[16] != ':')
        return -EBADMSG;
    for (size_t i = 0; i < sizeof id; i++)
        t->cluster_id = t->cluster_id << 8 | id[i];
    text += 17;
    if (!hex_read(text, t->secret, SECRET_SIZE) || text[2 * SECRET_SIZE] != ':')
        return -EBADMSG;
    text = take(text + 2 * SECRET_SIZE + 1, ":,", t->name, sizeof t->name);
    text = text && *text == ':' ? parse_keys(text + 1, t) : NULL;
    return text && parse_addresses(text, t) ? 0 : -EBADMSG;
}
