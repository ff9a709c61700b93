/* Secrets in texts that are given away. */
#include "cli/inspect/mask.h"

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"

#define KEY    "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"
#define SECRET "5f4dcc3b5aa765d61d8327deb882cf99"

static char *masked(const char *text)
{
    static const struct mask mask = {{1, 2, 3}};
    char *out = malloc(64 * KIB);
    FILE *f = fmemopen(out, 64 * KIB, "w");
    mask_write(&mask, text, strlen(text), f);
    fclose(f);
    return out;
}

Test(mask, hides_keys_and_the_secrets_of_tokens)
{
    static const char *const secrets[] = {
        KEY,
        SECRET,
        "5F4DCC3B5AA765D61D8327DEB882CF99",
        "X03MO1qnZdYdgyfeuILPmQ==",
        "ABEiM0RVZneImaq7zN3u/wARIjNEVWZ3iJmqu8zd7v8=",
    };
    static const char *const around[][2] = {
        {"", ""},
        {"key=1:", "\n"},
        {"paxfs-join-1:0123456789abcdef:", ":n4:10.0.0.1:7600"},
        {"--key ", " --state /x"},
        {"\"", "\""},
    };
    for (size_t i = 0; i < ARRAY_COUNT(secrets); i++) {
        for (size_t k = 0; k < ARRAY_COUNT(around); k++) {
            char text[256];
            snprintf(text, sizeof text, "%s%s%s", around[k][0], secrets[i], around[k][1]);
            char *out = masked(text);
            cr_expect_null(strstr(out, secrets[i]), "%s", text);
            cr_expect(strncmp(out, around[k][0], strlen(around[k][0])) == 0, "%s", out);
            cr_expect(strstr(out, around[k][1]), "%s", out);
            free(out);
        }
    }
}

Test(mask, leaves_all_else_as_it_is)
{
    static const char text[] =
        "node_id=0123456789abcdef what_to_do=\"x\" /usr/lib/x86_64-linux-gnu/libpaxfs.so.1\n"
        "name_of_a_very_long_setting_that_has_a_value=1 a==b deadbeef \xff\x01";
    char *out = masked(text);
    cr_expect_str_eq(out, text);
    free(out);
}

Test(mask, the_same_secret_gets_the_same_word)
{
    char *out = masked(SECRET " " SECRET " 6" SECRET);
    char *second = strchr(out, ' ') + 1, *third = strchr(second, ' ') + 1;
    size_t size = (size_t)(second - out) - 1;
    cr_expect(memcmp(out, second, size) == 0);
    cr_expect(strncmp(second, third, size) != 0);
    free(out);
}
