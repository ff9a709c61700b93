/* Text into keyfile_parse_file(): what it accepts is within the limits, and own keys are written as
 * a text with the same meaning. */
#include <errno.h>
#include <stdlib.h>

#include "base/assert.h"
#include "state/keyfile.h"
#include "tests/support/keys/sample_keys.h"
#include "tests/support/mutate.h"

static struct {
    uint64_t own_keys, shared_keys;
} reached;

static void check_own_keys(const struct credentials *c)
{
    char text[HOST_KEYFILE_SIZE_MAX], text_again[HOST_KEYFILE_SIZE_MAX];
    struct credentials again;
    ASSERT(c->shared.count == 0 && key_id_is_set(&c->own.id));
    ASSERT(c->members.count <= MEMBERS_MAX && !key_list_find(&c->members, 0));
    host_keyfile_format(c, text);
    const int rc = keyfile_parse_file(text, &again);
    ASSERT(rc == 0);
    ASSERT(key_id_equals(&again.own.id, &c->own.id) && key_id_equals(&again.next.id, &c->next.id));
    host_keyfile_format(&again, text_again);
    ASSERT(strcmp(text, text_again) == 0);
    reached.own_keys++;
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size)
{
    struct credentials c;
    char *text = strndup((const char *)bytes, size);
    ASSERT(text);
    const int rc = keyfile_parse_file(text, &c);
    ASSERT(rc == 0 || rc == -EINVAL);
    fuzz_count_input(rc == 0);
    if (rc == 0 && c.own.number > 0) {
        check_own_keys(&c);
    } else if (rc == 0) {
        ASSERT(c.members.count == 0 && keyring_is_valid(&c.shared));
        reached.shared_keys += c.shared.count > 0;
    }
    free(text);
    return 0;
}

#ifndef PAXFS_LIBFUZZER
#define KEY "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"

static const char *const shared_texts[] = {"version=1\nplain_text=1\n",
                                           "version=1\nkey=1:" KEY "\n",
                                           "version=1\nkey=1:" KEY "\nkey=2:" KEY "\n"};

/* Most seeds have shared keys, because each own key that is read costs a signature. */
constexpr uint32_t LARGEST = 6 * ARRAY_COUNT(shared_texts);
constexpr uint32_t SEEDS = LARGEST + 6;

static void seed_input(uint32_t index, struct buffer *out)
{
    char own_text[HOST_KEYFILE_SIZE_MAX];
    if (index >= LARGEST) {
        const struct credentials c = index == LARGEST
                                         ? sample_largest_credentials()
                                         : sample_credentials(1, (uint8_t)(index - LARGEST - 1));
        host_keyfile_format(&c, own_text);
    }
    const char *text =
        index >= LARGEST ? own_text : shared_texts[index % ARRAY_COUNT(shared_texts)];
    const int rc = buffer_append(out, text, strlen(text));
    ASSERT(rc == 0);
}

static void state_minimums()
{
    fuzz_expect_inputs(50, 8000);
    EXPECT_REACHED(own_keys, 25);
    EXPECT_REACHED(shared_keys, 20);
}

int main(int argc, char **argv)
{
    return fuzz_main(argc, argv, SEEDS, 20000, seed_input, state_minimums);
}
#endif
