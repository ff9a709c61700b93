#include "rpc/tls/keyring.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/prng.h"
#include "base/note.h"
#include "state/keyfile.h"

Test(keyring, a_key_comes_back_as_it_was_printed)
{
    struct keyring r = {0};
    struct cluster_key again = {.number = 1};
    char text[KEY_TEXT_SIZE];
    cr_assert_eq(keyring_renew(&r), 0);
    keyring_print_key(&r.keys[0], text);
    cr_assert_eq(keyring_parse_key(text, &again), 0);
    cr_expect_eq(keyring_compare(&r.keys[0], &again), 0);
    text[63] = '\0';
    cr_expect_eq(keyring_parse_key(text, &again), -EINVAL);
    text[63] = 'g';
    cr_expect_eq(keyring_parse_key(text, &again), -EINVAL);
}

Test(keyring, a_second_change_waits_for_the_first)
{
    struct keyring r = {0};
    cr_assert_eq(keyring_renew(&r), 0);
    cr_assert_eq(keyring_renew(&r), 0);
    cr_expect_eq(keyring_renew(&r), -EBUSY);
    cr_expect_eq(r.keys[1].number, 2);
}

/* ---- histories: what is told may be lost, late or old ---- */

enum { HOSTS = 5 };

static bool have_one_in_common(const struct keyring *a, const struct keyring *b)
{
    for (uint32_t i = 0; i < a->count; i++)
        if (keyring_has(b, &a->keys[i]))
            return true;
    return false;
}

static void follow(struct keyring *rings, struct keyring told[HOSTS][HOSTS], uint32_t host)
{
    const struct keyring *others[HOSTS];
    size_t count = 0;
    for (uint32_t i = 0; i < HOSTS; i++) {
        if (i == host)
            continue;
        keyring_take(&rings[host], &told[host][i]);
        others[count++] = &told[host][i];
    }
    keyring_end_old(&rings[host], others, count);
}

Test(keyring, any_two_hosts_have_a_key_in_common_at_any_moment)
{
    uint32_t ended = 0;
    for (uint64_t seed = 1; seed <= 300; seed++) {
        struct prng r = {seed};
        struct keyring rings[HOSTS] = {{0}}, on_the_way[HOSTS][HOSTS] = {{{0}}};
        struct keyring told[HOSTS][HOSTS] = {{{0}}}; /* by the hearer, then the teller */
        uint32_t away = (uint32_t)prng_below(&r, HOSTS + 1);
        cr_assert_eq(keyring_renew(&rings[0]), 0);
        for (uint32_t i = 1; i < HOSTS; i++)
            rings[i] = rings[0];
        for (int step = 0; step < 600; step++) {
            uint32_t a = (uint32_t)prng_below(&r, HOSTS), b = (uint32_t)prng_below(&r, HOSTS);
            if (step == 400)
                away = HOSTS;
            if (a == b || a == away || b == away)
                continue;
            if (prng_below(&r, 20) == 0)
                keyring_renew(&rings[a]); /* also several at a time */
            else if (prng_below(&r, 2))
                on_the_way[a][b] = rings[a];
            else if (on_the_way[a][b].count)
                told[b][a] = on_the_way[a][b];
            uint32_t before = rings[b].count;
            follow(rings, told, b);
            ended += rings[b].count < before;
            for (uint32_t i = 0; i < HOSTS; i++)
                for (uint32_t k = 0; k < i; k++)
                    cr_assert(have_one_in_common(&rings[i], &rings[k]), "seed %lu step %d",
                              (unsigned long)seed, step);
        }
        for (int round = 0; round < 3; round++) /* now nobody begins another, and all hear all */
            for (uint32_t a = 0; a < HOSTS; a++)
                for (uint32_t b = 0; b < HOSTS; b++) {
                    told[b][a] = rings[a];
                    follow(rings, told, b);
                }
        for (uint32_t i = 0; i < HOSTS; i++) {
            cr_expect_eq(rings[i].count, 1, "seed %lu", (unsigned long)seed);
            cr_expect_eq(keyring_compare(&rings[i].keys[0], &rings[0].keys[0]), 0);
        }
    }
    cr_expect_geq(ended, 300, "keys end while others begin");
}

/* ---- the file ---- */

static char dir[] = "/tmp/paxfs-keys-XXXXXX";

static void in_directory(void)
{
    cr_assert(mkdtemp(dir));
}

static void remove_directory(void)
{
    char path[64];
    snprintf(path, sizeof path, "%s/keys", dir);
    unlink(path);
    rmdir(dir);
}

Test(keyring, a_file_holds_all_keys_for_nobody_else, .init = in_directory, .fini = remove_directory)
{
    char error[512], path[64];
    struct stat st;
    struct credentials c = {.shared.count = KEYS_MAX}, again;
    for (uint32_t i = 0; i < KEYS_MAX; i++)
        c.shared.keys[i].number = UINT64_MAX - KEYS_MAX + i;
    snprintf(path, sizeof path, "%s/keys", dir);
    umask(0);
    cr_assert_eq(keyfile_write(dir, &c), 0);
    cr_assert_eq(stat(path, &st), 0);
    cr_expect_eq(st.st_mode & 0777, 0600);
    cr_assert_eq(keyfile_read(dir, &again, error, sizeof error), 0, "%s", error);
    cr_expect_eq(memcmp(&c.shared, &again.shared, sizeof c.shared), 0);
    c = (struct credentials){0};
    cr_assert_eq(keyfile_write(dir, &c), 0);
    cr_assert_eq(keyfile_read(dir, &again, error, sizeof error), 0, "%s", error);
    cr_expect_not(credentials_are_encrypted(&again), "plain text");
}

Test(keyring, a_damaged_file_is_refused_with_what_to_do, .init = in_directory,
     .fini = remove_directory)
{
#define KEY "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"
    static const char *const bad[] = {
        "",
        "version=1\n",
        "version=2\nkey=1:" KEY "\n",
        "version=1\nkey=0:" KEY "\n",
        "version=1\nkey=1:" KEY,
        "version=1\nkey=1:" KEY "0\n",
        "version=1\nkey=2:" KEY "\nkey=1:" KEY "\n",
        "version=1\nkey=1:" KEY "\nplain_text=1\n",
        "version=1\nkey=99999999999999999999:" KEY "\n",
    };
    char error[512];
    struct keyring r;
    struct credentials c;
    cr_expect_eq(keyfile_read(dir, &c, error, sizeof error), -ENOENT);
    cr_expect(strstr(error, "Restore the file"), "%s", error);
    for (size_t i = 0; i < ARRAY_COUNT(bad); i++) {
        cr_assert_eq(note_write(dir, "keys", bad[i]), 0);
        cr_expect_eq(keyfile_read(dir, &c, error, sizeof error), -EBADMSG, "case %zu", i);
        cr_expect_eq(keyfile_parse(bad[i], &r), -EINVAL, "case %zu", i);
    }
    cr_expect_eq(keyfile_parse(KEY, &r), 0, "as printed");
    cr_expect_eq(keyfile_parse("version=1\nkey=7:" KEY "\n", &r), 0, "as in another host's file");
    cr_expect_eq(r.keys[0].number, 7);
}
