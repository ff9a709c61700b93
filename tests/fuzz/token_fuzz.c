/* Text into token_parse(): what it accepts is within the limits, and is printed as a token with the
 * same meaning. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "state/token.h"
#include "tests/support/mutate.h"

static struct {
    uint64_t with_keys;
} reached;

static void check_accepted(const struct token *t)
{
    char text[TOKEN_SIZE_MAX];
    struct token again;
    ASSERT(t->key_count <= MEMBERS_MAX);
    ASSERT((t->key_count > 0) == (t->has_keys && !t->plain_text));
    ASSERT(t->address_count >= 1 && t->address_count <= MEMBERS_MAX);
    token_format(t, text);
    const int rc = token_parse(text, &again);
    ASSERT(rc == 0);
    ASSERT(again.plain_text == t->plain_text && again.cluster_id == t->cluster_id);
    ASSERT(memcmp(again.secret, t->secret, SECRET_SIZE) == 0 && strcmp(again.name, t->name) == 0);
    ASSERT(again.has_keys == t->has_keys && again.key_count == t->key_count);
    ASSERT(memcmp(again.keys, t->keys, sizeof t->keys) == 0);
    for (uint32_t i = 0; i < t->address_count && i < MEMBERS_MAX - 1; i++)
        ASSERT(strcmp(again.addresses[i], t->addresses[i]) == 0);
    reached.with_keys += t->key_count > 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size)
{
    struct token t;
    char *text = strndup((const char *)bytes, size);
    ASSERT(text);
    const int rc = token_parse(text, &t);
    ASSERT(rc == 0 || rc == -EINVAL || rc == -EBADMSG);
    fuzz_count_input(rc == 0);
    if (rc == 0)
        check_accepted(&t);
    free(text);
    return 0;
}

#ifndef PAXFS_LIBFUZZER
enum { WITHOUT_CHECK = 1, PLAIN_TEXT = 2, WITHOUT_KEYS = 4, FORMS = 8 };

/* A token without its check is accepted too, and so are many of its mutations. */
static void seed_input(uint32_t index, struct buffer *out)
{
    char text[TOKEN_SIZE_MAX];
    struct token t = {.plain_text = index & PLAIN_TEXT,
                      .cluster_id = index,
                      .secret = "of the fuzz",
                      .name = "n4",
                      .has_keys = !(index & WITHOUT_KEYS),
                      .address_count = 1 + (index / FORMS)};
    t.key_count = t.plain_text ? 0 : t.address_count;
    for (uint32_t i = 0; i < t.address_count; i++) {
        memset(t.keys[i].bytes, (int)(index + i), KEY_ID_SIZE);
        snprintf(t.addresses[i], sizeof t.addresses[i], i % 2 ? "[fd00::%u]:1" : "10.0.0.%u:7600",
                 i);
    }
    token_format(&t, text);
    if (index & WITHOUT_CHECK) {
        char *check = strstr(text, "check-");
        const char *addresses = strchr(check, ',') + 1;
        memmove(check, addresses, strlen(addresses) + 1);
    }
    const int rc = buffer_append(out, text, strlen(text));
    ASSERT(rc == 0);
}

static void state_minimums()
{
    fuzz_expect_inputs(1000, 100000);
    EXPECT_REACHED(with_keys, 200);
}

int main(int argc, char **argv)
{
    return fuzz_main(argc, argv, FORMS * MEMBERS_MAX, 300000, seed_input, state_minimums);
}
#endif
