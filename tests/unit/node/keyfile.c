#include "state/keyfile.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/disk.h"
#include "base/note.h"
#include "tests/support/keys/sample_keys.h"
#include "tests/support/store_fixture.h"

/* The seeds and IDs of the sample keys 1 and 2. */
#define SEED_1 "0101010101010101010101010101010101010101010101010101010101010101"
#define SEED_2 "0202020202020202020202020202020202020202020202020202020202020202"
#define ID_1   "0fff9bfc33f06acfd8dc43b2f0cd8989"
#define ID_2   "243f9cfbf7b9008f8fc1fbb219f70081"
#define NO_ID  "00000000000000000000000000000000"

#define OWN_KEY "version=2\nkey=1:" SEED_1 "\n"
#define MEMBER  "member=0000000000000001:" ID_1 ":" NO_ID "\n"

static const char shared_text[] = "version=1\nkey=2:" SEED_2 "\n";

static char dir[256], error[512];

static void setup()
{
    const char *parent = getenv("TMPDIR");
    snprintf(dir, sizeof dir, "%s/paxfs-keyfile-XXXXXX", parent ? parent : "/tmp");
    cr_assert(mkdtemp(dir));
}

static void teardown()
{
    remove_tree(dir);
}

TestSuite(keyfile, .init = setup, .fini = teardown);

static bool is_same_key(const struct own_key *a, const struct own_key *b)
{
    return a->number == b->number && memcmp(a->seed, b->seed, KEY_SIZE) == 0 &&
           key_id_equals(&a->id, &b->id);
}

static void expect_read(const struct credentials *expected)
{
    struct credentials c;
    memset(&c, 0xff, sizeof c);
    cr_assert_eq(keyfile_read(dir, &c, error, sizeof error), 0, "%s", error);
    cr_assert_eq(c.shared.count, expected->shared.count);
    for (uint32_t i = 0; i < c.shared.count; i++)
        cr_expect_eq(keyring_compare(&c.shared.keys[i], &expected->shared.keys[i]), 0);
    cr_expect(is_same_key(&c.own, &expected->own) && is_same_key(&c.next, &expected->next));
    for (uint32_t i = 0; i < RETIRED_KEYS_MAX; i++)
        cr_expect(is_same_key(&c.retired[i], &expected->retired[i]));
    cr_expect_eq(c.members.version, expected->members.version);
    cr_assert_eq(c.members.count, expected->members.count);
    for (uint32_t i = 0; i < c.members.count; i++) {
        cr_expect_eq(c.members.at[i].node, expected->members.at[i].node);
        cr_expect(public_keys_equal(&c.members.at[i].keys, &expected->members.at[i].keys));
    }
}

static void write_and_read(const struct credentials *c)
{
    cr_assert_eq(keyfile_write(dir, c), 0);
    expect_read(c);
}

static const char *path_of(const char *name)
{
    static char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/%s", dir, name);
    return path;
}

static void expect_private_file(const char *name, const char *expected)
{
    char text[KEYFILE_SIZE_MAX];
    struct stat status;
    cr_assert_eq(note_read(dir, name, text, sizeof text), 0, "%s", name);
    cr_expect_str_eq(text, expected);
    cr_assert_eq(stat(path_of(name), &status), 0);
    cr_expect_eq(status.st_mode & 0777, 0600);
}

/* A host that has promised the feature level, and still has the key of shared_text. */
static struct credentials with_both_kinds()
{
    struct credentials c = {.shared = {.count = 1, .keys = {{.number = 2}}},
                            .own = sample_key(1),
                            .members = sample_key_list(0, 1)};
    memset(c.shared.keys[0].bytes, 2, KEY_SIZE);
    return c;
}

Test(keyfile, own_keys_have_the_same_text_in_every_version)
{
    struct credentials c = sample_credentials(1, 2);
    c.next = c.retired[0] = sample_key(2);
    c.members.version = 17;
    c.members.at[0].keys = sample_public_keys(1, 2);
    c.members.at[1] = (struct listed_keys){.node = 0xab};
    write_and_read(&c);
    expect_private_file("keys", OWN_KEY "key=2:" SEED_2 "\nretired=2:" SEED_2 "\nmembers=17\n"
                                        "member=0000000000000001:" ID_1 ":" ID_2 "\n"
                                        "member=00000000000000ab:" NO_ID ":" NO_ID "\n");
    cr_expect_not(has_file(dir, "keys.own"));
}

Test(keyfile, holds_the_most_and_the_least_of_everything)
{
    struct credentials c = sample_largest_credentials();
    write_and_read(&c);
    write_and_read(&(struct credentials){.own = sample_key(1)});
    write_and_read(&(struct credentials){});
    expect_private_file("keys", "version=1\nplain_text=1\n");
}

Test(keyfile, own_keys_have_a_second_file_until_the_shared_key_ends)
{
    struct credentials c = with_both_kinds();
    write_and_read(&c);
    expect_private_file("keys", shared_text);
    expect_private_file("keys.own", OWN_KEY "members=0\n" MEMBER);
    c.shared = (struct keyring){};
    write_and_read(&c);
    expect_private_file("keys", OWN_KEY "members=0\n" MEMBER);
    cr_expect_not(has_file(dir, "keys.own"));
}

Test(keyfile, the_second_file_ends_with_the_own_key)
{
    const struct credentials c = with_both_kinds();
    write_and_read(&c);
    write_and_read(&(struct credentials){.shared = c.shared});
    expect_private_file("keys", shared_text);
    cr_expect_not(has_file(dir, "keys.own"));
}

Test(keyfile, a_second_file_that_a_crash_has_left_is_ignored)
{
    const struct credentials c = sample_credentials(2, 2);
    cr_assert_eq(keyfile_write(dir, &c), 0);
    cr_assert_eq(note_write(dir, "keys.own", OWN_KEY "members=0\n"), 0);
    expect_read(&c);
}

Test(keyfile, an_error_names_the_damaged_or_missing_file)
{
    struct credentials c = with_both_kinds();
    cr_assert_eq(keyfile_write(dir, &c), 0);
    cr_assert_eq(disk_replace(dir, "keys.own", OWN_KEY, strlen(OWN_KEY)), 0);
    cr_expect_eq(keyfile_read(dir, &c, error, sizeof error), -EBADMSG);
    cr_expect(strstr(error, "/keys.own: damaged"), "%s", error);
    cr_assert_eq(note_write(dir, "keys", OWN_KEY), 0);
    cr_expect_eq(keyfile_read(dir, &c, error, sizeof error), -EBADMSG);
    cr_expect(strstr(error, "/keys: damaged"), "%s", error);
    cr_assert_eq(note_remove(dir, "keys"), 0);
    cr_expect_eq(keyfile_read(dir, &c, error, sizeof error), -ENOENT);
    cr_expect(strstr(error, "/keys: "), "%s", error);
}

Test(keyfile, refuses_a_text_with_a_wrong_or_missing_line)
{
    static const char *const texts[] = {
        "",
        "version=3\nkey=1:" SEED_1 "\nmembers=0\n",
        "version=2\nmembers=0\n",
        "version=2\nretired=1:" SEED_1 "\nmembers=0\n",
        "version=2\nkey=0:" SEED_1 "\nmembers=0\n",
        "version=2\nkey=:" SEED_1 "\nmembers=0\n",
        "version=2\nkey=1:" ID_1 "\nmembers=0\n",
        "version=2\nkey=1:" SEED_1 "0\nmembers=0\n",
        OWN_KEY,
        OWN_KEY MEMBER,
        OWN_KEY "key=2:" SEED_2 "\nkey=3:" SEED_2 "\nmembers=0\n",
        OWN_KEY "members=\n",
        OWN_KEY "members=1",
        OWN_KEY "members=1\nmember=0:" ID_1 ":" NO_ID "\n",
        OWN_KEY "members=1\nmember=1:" ID_1 "\n",
        OWN_KEY "members=1\n" MEMBER "more",
    };
    struct credentials c;
    cr_assert_eq(keyfile_parse_file(OWN_KEY "members=1\n" MEMBER, &c), 0);
    for (size_t i = 0; i < ARRAY_COUNT(texts); i++)
        cr_expect_eq(keyfile_parse_file(texts[i], &c), -EINVAL, "%s", texts[i]);
}

Test(keyfile, refuses_more_members_than_a_cluster_has)
{
    char text[2 * KEYFILE_SIZE_MAX];
    struct credentials c = sample_largest_credentials();
    host_keyfile_format(&c, text);
    memcpy(text + strlen(text), MEMBER, sizeof MEMBER);
    cr_expect_eq(host_keyfile_parse(text, &c), -EINVAL);
}

Test(keyfile, the_own_keys_of_a_host_are_no_key_for_founders)
{
    struct keyring r;
    cr_expect_eq(keyfile_parse(shared_text, &r), 0);
    cr_expect_eq(keyfile_parse(OWN_KEY "members=0\n", &r), -EINVAL);
}
