/* state/token: the word that carries a host into a cluster. */
#include <criterion/criterion.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "state/token.h"

/* As version 0.1.0 wrote them, without a check. */
static const char good[] = "paxfs-join-1:00000000000000ff:000102030405060708090a0b0c0d0e0f:n4:"
                           "10.0.0.1:7600,[fd00::2]:7600";

Test(token, comes_back_as_it_was_written)
{
    struct token t, again;
    char text[TOKEN_SIZE_MAX];
    cr_assert_eq(token_parse(good, &t), 0);
    cr_expect_eq(t.cluster_id, 0xff);
    cr_expect_eq(t.secret[15], 15);
    cr_expect_str_eq(t.name, "n4");
    cr_expect_eq(t.address_count, 2);
    cr_expect_str_eq(t.addresses[1], "[fd00::2]:7600");
    token_format(&t, text);
    cr_expect_neq(strstr(text, ":n4:check-"), NULL, "%s", text);
    cr_assert_eq(token_parse(text, &again), 0);
    cr_expect_eq(memcmp(&t, &again, sizeof t), 0);
}

Test(token, tells_whether_the_cluster_encrypts)
{
    struct token t;
    char text[TOKEN_SIZE_MAX];
    cr_assert_eq(token_parse(good, &t), 0);
    cr_expect_not(t.plain_text);
    t.plain_text = true;
    token_format(&t, text);
    cr_assert_eq(token_parse(text, &t), 0);
    cr_expect(t.plain_text);
    cr_expect_eq(t.secret[15], 15);
}

Test(token, may_have_been_wrapped_by_a_mail_program)
{
    struct token t;
    char text[sizeof good + 8];
    snprintf(text, sizeof text, " %.20s\r\n%s\t\n", good, good + 20);
    cr_assert_eq(token_parse(text, &t), 0);
    cr_expect_eq(t.secret[15], 15);
}

Test(token, holds_the_longest_of_everything)
{
    struct token t = {.plain_text = true, .cluster_id = UINT64_MAX, .address_count = MEMBERS_MAX},
                 again;
    char text[TOKEN_SIZE_MAX];
    memset(t.secret, 0xff, sizeof t.secret);
    memset(t.name, 'n', MEMBER_NAME_MAX);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        strcpy(t.addresses[i], "[1111:2222:3333:4444:5555:6666:7777:8888]:65535");
    token_format(&t, text);
    cr_assert_eq(token_parse(text, &again), 0);
    cr_expect_str_eq(again.name, t.name);
    cr_expect_eq(again.address_count, MEMBERS_MAX - 1, "with the check as many as there ever were");
}

Test(token, may_stand_behind_the_command_it_is_for)
{
    struct token t;
    char text[sizeof good + 16];
    snprintf(text, sizeof text, "  paxfs join %s\n", good);
    cr_assert_eq(token_parse(text, &t), 0);
    cr_expect_str_eq(t.name, "n4");
}

Test(token, finds_every_cut_and_every_character_that_was_mistyped)
{
    struct token t;
    char text[TOKEN_SIZE_MAX], wrong[TOKEN_SIZE_MAX];
    cr_assert_eq(token_parse(good, &t), 0);
    token_format(&t, text);
    for (size_t size = strlen("paxfs-join-1"); text[size]; size++) {
        snprintf(wrong, size + 1, "%s", text);
        cr_expect_eq(token_parse(wrong, &t), -EBADMSG, "cut at %zu", size);
        snprintf(wrong, sizeof wrong, "%s", text);
        wrong[size] = wrong[size] == '7' ? '1' : '7';
        cr_expect_eq(token_parse(wrong, &t), -EBADMSG, "%s", wrong);
    }
}

Test(token, refuses_what_is_garbled)
{
    struct token t;
    static const struct {
        const char *text;
        int rc;
    } bad[] = {
        {"", -EINVAL},
        {"n4", -EINVAL},
        {"paxfs-join-2:00000000000000ff:000102030405060708090a0b0c0d0e0f:n4:1.2.3.4:1", -EINVAL},
        {"paxfs-join-1:00000000000000fg:000102030405060708090a0b0c0d0e0f:n4:1.2.3.4:1", -EBADMSG},
        {"paxfs-join-1:00000000000000ff:000102030405060708090a0b0c0d0e0F:n4:1.2.3.4:1", -EBADMSG},
        {"paxfs-join-1:00000000000000ff:000102030405060708090a0b0c0d0e0f::1.2.3.4:1", -EBADMSG},
        {"paxfs-join-1:00000000000000ff:000102030405060708090a0b0c0d0e0f:n4:", -EBADMSG},
        {"paxfs-join-1:00000000000000ff:000102030405060708090a0b0c0d0e0f:n4:1.2.3", -EBADMSG},
        {"paxfs-join-1:00000000000000ff:000102030405060708090a0b0c0d0e0f:n4:1.2.3.4:1,", -EBADMSG},
    };
    for (size_t i = 0; i < ARRAY_COUNT(bad); i++)
        cr_expect_eq(token_parse(bad[i].text, &t), bad[i].rc, "%s", bad[i].text);
}

/* ---- the keys of the members ---- */

#define HEAD   "paxfs-join-1:00000000000000ff:000102030405060708090a0b0c0d0e0f:n4:"
#define KEY_1  "11111111111111111111111111111111"
#define KEY_2  "22222222222222222222222222222222"
#define KEYS_4 KEY_1 "." KEY_2 "." KEY_1 "." KEY_2 "."

static struct token with_keys(uint32_t count)
{
    struct token t;
    cr_assert_eq(token_parse(good, &t), 0);
    cr_assert_not(t.has_keys);
    t.has_keys = true;
    for (; t.key_count < count; t.key_count++)
        memset(t.keys[t.key_count].bytes, 0x11 * (int)(t.key_count + 1), KEY_ID_SIZE);
    return t;
}

static void expect_parsed(const char *text, const struct token *expected)
{
    struct token t;
    cr_assert_eq(token_parse(text, &t), 0, "%s", text);
    cr_expect(t.has_keys && t.plain_text == expected->plain_text);
    cr_expect_eq(t.key_count, expected->key_count);
    cr_expect_arr_eq(t.keys, expected->keys, sizeof t.keys);
    cr_expect_arr_eq(t.secret, expected->secret, sizeof t.secret);
    cr_expect_str_eq(t.name, expected->name);
    cr_expect_str_eq(t.addresses[1], expected->addresses[1]);
}

Test(token, has_the_keys_between_the_name_and_the_check)
{
    static const char begin[] = HEAD "keys-" KEY_1 "." KEY_2 ":check-";
    const struct token t = with_keys(2);
    char text[TOKEN_SIZE_MAX];
    token_format(&t, text);
    cr_expect_eq(strncmp(text, begin, strlen(begin)), 0, "%s", text);
    expect_parsed(text, &t);
}

Test(token, has_an_empty_list_of_keys_exactly_if_the_cluster_uses_plain_text)
{
    char text[TOKEN_SIZE_MAX];
    for (uint32_t i = 0; i < 4; i++) {
        struct token t = with_keys(i % 2), again;
        t.plain_text = i >= 2;
        token_format(&t, text);
        if (t.plain_text == (t.key_count == 0))
            expect_parsed(text, &t);
        else
            cr_expect_eq(token_parse(text, &again), -EBADMSG, "%s", text);
    }
}

Test(token, with_the_most_keys_and_addresses_may_have_been_wrapped_at_any_width)
{
    struct token t = with_keys(MEMBERS_MAX);
    char text[TOKEN_SIZE_MAX], wrapped[3 * TOKEN_SIZE_MAX];
    memset(t.name, 'n', MEMBER_NAME_MAX);
    for (t.address_count = 0; t.address_count < MEMBERS_MAX; t.address_count++)
        strcpy(t.addresses[t.address_count], "[1111:2222:3333:4444:5555:6666:255.255.255.255]:65535");
    token_format(&t, text);
    expect_parsed(text, &t);
    for (size_t width = 1; width <= 80; width++) {
        char *to = stpcpy(wrapped, "paxfs join ");
        for (size_t at = 0; at < strlen(text); at += width)
            to += sprintf(to, "%.*s\r\n", (int)width, text + at);
        expect_parsed(wrapped, &t);
    }
}

Test(token, with_keys_finds_every_cut_and_every_wrong_or_missing_character)
{
    struct token t = with_keys(3);
    char text[TOKEN_SIZE_MAX], wrong[TOKEN_SIZE_MAX];
    token_format(&t, text);
    for (size_t at = strlen("paxfs-join-1"); text[at]; at++) {
        snprintf(wrong, at + 1, "%s", text);
        cr_expect_eq(token_parse(wrong, &t), -EBADMSG, "cut at %zu", at);
        strcpy(wrong + at, text + at + 1);
        cr_expect_eq(token_parse(wrong, &t), -EBADMSG, "%s", wrong);
        strcpy(wrong, text);
        for (const char *typed = "17f.:,-"; *typed; typed++) {
            wrong[at] = *typed;
            cr_expect_eq(token_parse(wrong, &t), *typed == text[at] ? 0 : -EBADMSG, "%s", wrong);
        }
    }
}

Test(token, finds_that_a_key_or_all_keys_are_missing)
{
    struct token t = with_keys(2);
    char text[TOKEN_SIZE_MAX], wrong[2 * TOKEN_SIZE_MAX];
    token_format(&t, text);
    const char *rest = strstr(text, "check-");
    snprintf(wrong, sizeof wrong, HEAD "keys-" KEY_1 ":%s", rest);
    cr_expect_eq(token_parse(wrong, &t), -EBADMSG);
    snprintf(wrong, sizeof wrong, HEAD "%s", rest);
    cr_expect_eq(token_parse(wrong, &t), -EBADMSG);
}

Test(token, refuses_a_garbled_list_of_keys)
{
    static_assert(MEMBERS_MAX == 16);
    static const char *const bad[] = {
        HEAD "keys-." KEY_1 ":1.2.3.4:1",
        HEAD "keys-" KEY_1 ".:1.2.3.4:1",
        HEAD "keys-" KEY_1 KEY_2 ":1.2.3.4:1",
        HEAD "keys-" KEY_1 ".22:1.2.3.4:1",
        HEAD "keys-" KEYS_4 KEYS_4 KEYS_4 KEYS_4 KEY_1 ":1.2.3.4:1",
    };
    struct token t;
    for (size_t i = 0; i < ARRAY_COUNT(bad); i++)
        cr_expect_eq(token_parse(bad[i], &t), -EBADMSG, "%s", bad[i]);
}
