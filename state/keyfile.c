#include "state/keyfile.h"

#include <errno.h>
#include <inttypes.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/note.h"
#include "state/tls_check.h"

enum { FILE_SIZE_MAX = KEYFILE_SIZE_MAX };

static const char head[] = "version=1\n";
static const char plain[] = "version=1\nplain_text=1\n";

static const char own_name[] = "keys.own";

static int write_shared(const char *state_dir, const struct keyring *r)
{
    char text[FILE_SIZE_MAX], key[KEY_TEXT_SIZE];
    size_t size = (size_t)snprintf(text, sizeof text, "%s", r->count ? head : plain);
    for (uint32_t i = 0; i < r->count; i++) {
        keyring_print_key(&r->keys[i], key);
        size += (size_t)snprintf(text + size, sizeof text - size, "key=%" PRIu64 ":%s\n",
                                 r->keys[i].number, key);
    }
    ASSERT(size < sizeof text);
    int rc = note_write(state_dir, "keys", text);
    OPENSSL_cleanse(text, sizeof text);
    OPENSSL_cleanse(key, sizeof key);
    return rc;
}

static int write_own(const char *state_dir, const char *name, const struct credentials *c)
{
    char text[FILE_SIZE_MAX];
    host_keyfile_format(c, text);
    int rc = note_write(state_dir, name, text);
    OPENSSL_cleanse(text, sizeof text);
    return rc;
}

int keyfile_write(const char *state_dir, const struct credentials *c)
{
    if (c->own.number > 0 && c->shared.count == 0) {
        int rc = write_own(state_dir, "keys", c);
        return rc < 0 ? rc : note_remove(state_dir, own_name);
    }
    int rc = c->own.number ? write_own(state_dir, own_name, c) : note_remove(state_dir, own_name);
    return rc < 0 ? rc : write_shared(state_dir, &c->shared);
}

/* key=NUMBER:KEY and the end of the line. The rest, or NULL. */
static const char *parse_line(const char *text, struct cluster_key *key)
{
    char digits[KEY_TEXT_SIZE], *end;
    if (strncmp(text, "key=", 4) != 0 || text[4] < '1' || text[4] > '9')
        return NULL;
    errno = 0;
    key->number = strtoull(text + 4, &end, 10);
    if (errno || *end != ':' || strnlen(end + 1, KEY_TEXT_SIZE) < KEY_TEXT_SIZE)
        return NULL;
    memcpy(digits, end + 1, KEY_TEXT_SIZE - 1);
    digits[KEY_TEXT_SIZE - 1] = '\0';
    int rc = keyring_parse_key(digits, key);
    OPENSSL_cleanse(digits, sizeof digits);
    return rc == 0 && end[KEY_TEXT_SIZE] == '\n' ? end + KEY_TEXT_SIZE + 1 : NULL;
}

static int parse_file(const char *text, struct keyring *r)
{
    *r = (struct keyring){0};
    if (strcmp(text, plain) == 0)
        return 0;
    if (strncmp(text, head, sizeof head - 1) != 0)
        return -EINVAL;
    for (text += sizeof head - 1; *text && strncmp(text, "check=", 6) != 0;) {
        if (r->count == KEYS_MAX)
            return -EINVAL;
        text = parse_line(text, &r->keys[r->count++]);
        if (!text)
            return -EINVAL;
    }
    return r->count > 0 && keyring_is_valid(r) ? 0 : -EINVAL;
}

int keyfile_parse_file(const char *text, struct credentials *c)
{
    *c = (struct credentials){0};
    return strncmp(text, head, sizeof head - 1) == 0 ? parse_file(text, &c->shared)
                                                     : host_keyfile_parse(text, c);
}

int keyfile_parse(const char *text, struct keyring *r)
{
    *r = (struct keyring){.count = 1, .keys = {{.number = 1}}};
    if (keyring_parse_key(text, &r->keys[0]) == 0)
        return 0;
    int rc = parse_file(text, r);
    return rc == 0 && r->count == 0 ? -EINVAL : rc;
}

static int read_with(const char *state_dir, const char *name,
                     int (*parse)(const char *text, struct credentials *c), struct credentials *c)
{
    char text[FILE_SIZE_MAX];
    int rc = note_read(state_dir, name, text, sizeof text);
    if (rc == 0)
        rc = parse(text, c);
    OPENSSL_cleanse(text, sizeof text);
    return rc == -EINVAL ? -EBADMSG : rc;
}

int keyfile_read(const char *state_dir, struct credentials *c, char *error, size_t error_size)
{
    const char *name = "keys";
    int rc = read_with(state_dir, name, keyfile_parse_file, c);
    if (rc == 0 && c->shared.count > 0) {
        name = own_name;
        rc = read_with(state_dir, name, host_keyfile_parse, c);
        rc = rc == -ENOENT ? 0 : rc;
    }
    if (rc == -ENOMEM)
        snprintf(error, error_size, "%s", TLS_CHECK_ADVICE);
    else if (rc < 0)
        snprintf(error, error_size,
                 "%s/%s: %s; this host cannot connect without its key. Restore the file; below "
                 "feature level 17, copy it from another host. Otherwise move the state directory "
                 "aside, and run on a member: paxfs member replace NAME NAME. If no other host has "
                 "the files, instead run: paxfs recover --force-new-cluster",
                 state_dir, name, rc == -EBADMSG ? "damaged" : strerror(-rc));
    return rc;
}
