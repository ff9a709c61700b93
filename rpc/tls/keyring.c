#include "rpc/tls/keyring.h"

#include <errno.h>
#include <string.h>
#include <sys/random.h>

#include "base/assert.h"
#include "base/text/hex.h"

int keyring_compare(const struct cluster_key *a, const struct cluster_key *b)
{
    if (a->number != b->number)
        return a->number < b->number ? -1 : 1;
    return memcmp(a->bytes, b->bytes, KEY_SIZE);
}

int keyring_renew(struct keyring *r)
{
    if (r->count > 1)
        return -EBUSY;
    struct cluster_key key = {.number = r->count ? r->keys[0].number + 1 : 1};
    if (getrandom(key.bytes, KEY_SIZE, 0) != KEY_SIZE)
        return -EIO;
    r->keys[r->count++] = key;
    return 0;
}

bool keyring_take(struct keyring *r, const struct keyring *other)
{
    uint32_t first = 0;
    while (first < other->count && r->count > 0 &&
           keyring_compare(&other->keys[first], &r->keys[r->count - 1]) <= 0)
        first++;
    uint32_t count = other->count - first;
    if (count == 0 || count > KEYS_MAX - r->count)
        return false;
    memcpy(&r->keys[r->count], &other->keys[first], count * sizeof r->keys[0]);
    r->count += count;
    return true;
}

bool keyring_has(const struct keyring *r, const struct cluster_key *key)
{
    for (uint32_t i = 0; i < r->count; i++)
        if (keyring_compare(&r->keys[i], key) == 0)
            return true;
    return false;
}

static bool all_have(const struct keyring *const *others, size_t count,
                     const struct cluster_key *key)
{
    for (size_t i = 0; i < count; i++)
        if (!keyring_has(others[i], key))
            return false;
    return true;
}

bool keyring_end_old(struct keyring *r, const struct keyring *const *others, size_t count)
{
    uint32_t first = r->count;
    while (first > 0 && !all_have(others, count, &r->keys[first - 1]))
        first--;
    if (first <= 1) /* nobody's, or the oldest one's */
        return false;
    first--;
    r->count -= first;
    memmove(r->keys, &r->keys[first], r->count * sizeof r->keys[0]);
    memset(&r->keys[r->count], 0, first * sizeof r->keys[0]);
    return true;
}

bool keyring_is_valid(const struct keyring *r)
{
    if (r->count > KEYS_MAX)
        return false;
    for (uint32_t i = 0; i < r->count; i++) {
        if (r->keys[i].number == 0 || r->keys[i].number == UINT64_MAX)
            return false;
        if (i > 0 && keyring_compare(&r->keys[i - 1], &r->keys[i]) >= 0)
            return false;
    }
    return true;
}

void keyring_print_key(const struct cluster_key *key, char out[KEY_TEXT_SIZE])
{
    hex_write(key->bytes, KEY_SIZE, out);
}

int keyring_parse_key(const char *text, struct cluster_key *key)
{
    return strlen(text) == KEY_TEXT_SIZE - 1 && hex_read(text, key->bytes, KEY_SIZE) ? 0 : -EINVAL;
}
