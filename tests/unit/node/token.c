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
