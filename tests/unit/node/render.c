/* What `paxfs status` and `paxfs verify` make of a daemon's answer. */
#include "rpc/render/render.h"

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "rpc/admin.h"

struct answer {
    struct buffer packed;
    msgpack_unpacked unpacked;
};

static const msgpack_object *answer_open(struct answer *a)
{
    msgpack_unpacked_init(&a->unpacked);
    msgpack_unpack_return rc =
        msgpack_unpack_next(&a->unpacked, (const char *)a->packed.bytes, a->packed.size, NULL);
    cr_assert_eq(rc, MSGPACK_UNPACK_SUCCESS);
    return &a->unpacked.data;
}

static void answer_close(struct answer *a)
{
    msgpack_unpacked_destroy(&a->unpacked);
    buffer_deinit(&a->packed);
}

static void pack_digest(struct buffer *b, const char *name, const char *digest)
{
    pack_map(b, 2);
    pack_text(b, "name");
    pack_text(b, name);
    pack_text(b, "digest");
    if (digest)
        pack_text(b, digest);
    else
        pack_nil(b);
}

static void pack_verify(struct buffer *b, bool equal, const char *const digests[3])
{
    uint64_t missing = 0;
    pack_map(b, 4);
    pack_text(b, "slot");
    pack_u64(b, 41);
    pack_text(b, "equal");
    pack_bool(b, equal);
    pack_text(b, "members");
    pack_array(b, 3);
    for (int i = 0; i < 3; i++) {
        pack_digest(b, "n", digests[i]);
        missing += digests[i] == NULL;
    }
    pack_text(b, "missing");
    pack_u64(b, missing);
}

Test(render, verify_exits_0_only_when_all_answered_the_same)
{
    static const struct {
        const char *name, *digests[3];
        bool equal;
        int exit;
    } cases[] = {
        {"all equal", {"aa", "aa", "aa"}, true, 0},
        {"one missing", {"aa", NULL, "aa"}, true, 1},
        {"one missing, which the daemon does not call equal", {"aa", NULL, "aa"}, false, 1},
        {"nobody", {NULL, NULL, NULL}, false, 1},
        {"one differs", {"aa", "aa", "ab"}, false, 2},
        {"one differs and one is missing", {"aa", NULL, "ab"}, false, 2},
        {"one differs, which the daemon did not see", {"aa", "ab", "aa"}, true, 2},
        {"the daemon found a difference", {"aa", "aa", "aa"}, false, 2},
    };
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct answer a = {0};
        pack_verify(&a.packed, cases[i].equal, cases[i].digests);
        cr_expect_eq(render_verify_exit(answer_open(&a)), cases[i].exit, "%s", cases[i].name);
        answer_close(&a);
    }
}

Test(render, status_exits_by_its_health_and_an_unknown_one_is_not_fine)
{
    static const struct {
        const char *health;
        int exit;
    } cases[] = {
        {"fine", 0}, {"degraded", 1}, {"not working", 2}, {"splendid", 2}, {"", 2},
    };
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct answer a = {0};
        pack_map(&a.packed, 1);
        pack_text(&a.packed, "health");
        pack_text(&a.packed, cases[i].health);
        cr_expect_eq(render_status_exit(answer_open(&a)), cases[i].exit, "%s", cases[i].health);
        answer_close(&a);
    }
}

static void render_both(const msgpack_object *value, char **text)
{
    size_t size;
    FILE *out = open_memstream(text, &size);
    render_status(out, value);
    render_verify(out, value);
    fclose(out);
}

struct light_verify {
    const char *digest, *result, *line;
    bool equal;
    uint64_t missing;
    int exit;
};

static void pack_light_verify(struct buffer *b, const struct light_verify *v)
{
    pack_map(b, 4);
    pack_text(b, "equal");
    pack_bool(b, v->equal);
    pack_text(b, "missing");
    pack_u64(b, v->missing);
    pack_text(b, "members");
    pack_array(b, 1);
    pack_digest(b, "n1", "aa");
    pack_text(b, "light_members");
    pack_array(b, 1);
    pack_map(b, 3);
    pack_text(b, "name");
    pack_text(b, "n2");
    pack_text(b, "result");
    pack_text(b, v->result);
    pack_text(b, "light_digest");
    if (v->digest)
        pack_text(b, v->digest);
    else
        pack_nil(b);
}

Test(render, verify_shows_the_result_of_a_light_member)
{
    static const struct light_verify cases[] = {
        {"bb", "equal", "n2       light member: equal\n", true, 0, 0},
        {"bb", "different", "light member: different\n", false, 0, 2},
        {"bb", "different", "light member: different\n", false, 1, 2},
        {"bb", "not_compared", "light member: not compared", true, 1, 1},
        {NULL, "not_compared", "light member: no response\n", true, 1, 1},
    };
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct answer a = {0};
        char *text = NULL;
        pack_light_verify(&a.packed, &cases[i]);
        render_both(answer_open(&a), &text);
        cr_expect(strstr(text, cases[i].line), "%s", text);
        cr_expect_eq(render_verify_exit(&a.unpacked.data), cases[i].exit, "case %zu", i);
        free(text);
        answer_close(&a);
    }
}

Test(render, an_answer_without_keys_or_with_other_types_is_still_one_screen)
{
    static const char *const keys[] = {"node",   "members", "mount", "log",    "memory",
                                       "space",  "reasons", "role",  "digest", "digest_slot",
                                       "health", "missing", "equal", "light_members"};
    struct answer empty = {0}, odd = {0};
    pack_map(&empty.packed, 0);
    pack_map(&odd.packed, ARRAY_COUNT(keys));
    for (size_t i = 0; i < ARRAY_COUNT(keys); i++) {
        pack_text(&odd.packed, keys[i]);
        pack_array(&odd.packed, 1);
        pack_bool(&odd.packed, true);
    }
    struct answer *answers[] = {&empty, &odd};
    for (size_t i = 0; i < ARRAY_COUNT(answers); i++) {
        char *text = NULL;
        render_both(answer_open(answers[i]), &text);
        cr_expect(strstr(text, "cluster"), "%s", text);
        cr_expect_eq(render_status_exit(&answers[i]->unpacked.data), 2);
        free(text);
        answer_close(answers[i]);
    }
}

Test(render, a_reason_and_a_member_that_is_down_are_said_in_words)
{
    struct answer a = {0};
    char *text = NULL;
    pack_map(&a.packed, 2);
    pack_text(&a.packed, "reasons");
    pack_array(&a.packed, 1);
    pack_map(&a.packed, 3);
    pack_text(&a.packed, "code");
    pack_text(&a.packed, "member_unreachable");
    pack_text(&a.packed, "text");
    pack_text(&a.packed, "n2 is not connected");
    pack_text(&a.packed, "what_to_do");
    pack_text(&a.packed, "start paxfsd there");
    pack_text(&a.packed, "members");
    pack_array(&a.packed, 1);
    pack_map(&a.packed, 3);
    pack_text(&a.packed, "name");
    pack_text(&a.packed, "n2");
    pack_text(&a.packed, "connected");
    pack_bool(&a.packed, false);
    pack_text(&a.packed, "last_error");
    pack_text(&a.packed, "connection refused");
    render_both(answer_open(&a), &text);
    cr_expect(strstr(text, "! member_unreachable: n2 is not connected\n"
                           "    -> start paxfsd there\n"),
              "%s", text);
    cr_expect(strstr(text, "connection refused"), "%s", text);
    cr_expect(strstr(text, "DOWN"), "%s", text);
    free(text);
    answer_close(&a);
}

static void pack_ahead(struct buffer *b, uint64_t changes, const char *lost)
{
    pack_map(b, 1);
    pack_text(b, "ahead");
    pack_map(b, 6);
    pack_text(b, "on");
    pack_bool(b, true);
    pack_key_text(b, "why_not", changes ? "" : "sync");
    pack_key_text(b, "claimed_by", changes ? "n1, n3" : "");
    pack_key_u64(b, "changes", changes);
    pack_key_u64(b, "bytes", changes * 1024);
    pack_text(b, "losses");
    pack_array(b, lost != NULL);
    if (!lost)
        return;
    pack_map(b, 4);
    pack_key_text(b, "host", lost);
    pack_key_u64(b, "time_ms", 1000);
    pack_key_u64(b, "changes", 7);
    pack_text(b, "files");
    pack_array(b, 0);
}

Test(render, status_shows_the_write_behind_buffer_and_the_losses)
{
    static const struct {
        uint64_t changes;
        const char *lost, *said[2];
    } cases[] = {
        {0, NULL, {"ahead   not in effect: the mount has the option sync\n", ""}},
        {12,
         NULL,
         {"ahead   12 changes (12.0 KiB) are in the write-behind buffer\n",
          "claims  held by n1, n3;"}},
        {12, "n2", {" UTC: 7 changes made on n2\n", ""}},
    };
    setenv("TZ", "UTC", 1);
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct answer a = {0};
        char *text = NULL;
        pack_ahead(&a.packed, cases[i].changes, cases[i].lost);
        render_both(answer_open(&a), &text);
        for (size_t k = 0; k < ARRAY_COUNT(cases[i].said); k++)
            cr_expect(strstr(text, cases[i].said[k]), "%s is not in:\n%s", cases[i].said[k], text);
        cr_expect_eq(strstr(text, "LOST    1970-01-01 00:00:01") != NULL, cases[i].lost != NULL);
        free(text);
        answer_close(&a);
    }
}

Test(render, the_quorum_line_names_the_event_after_which_a_voter_may_fail)
{
    static const struct {
        uint64_t voters, up, can_lose, is_pending;
        const char *line;
    } cases[] = {
        {3, 3, 1, 0, "3 of 3 voters are up; 1 may fail\n"},
        {3, 3, 0, 1,
         "3 of 3 voters are up; 0 may fail until the change of voters takes effect\n"
         "a change of voters is pending and takes effect at slot 0\n"},
        {3, 3, 0, 0,
         "3 of 3 voters are up; 0 may fail until the problems in the status are solved\n"},
        {3, 2, 0, 0, "2 of 3 voters are up; 0 may fail until another voter is up or joins\n"},
        {2, 2, 0, 0, "2 of 2 voters are up; 0 may fail until another voter joins\n"},
        {3, 1, 0, 0, "1 of 3 voters are up: no quorum\n"},
    };
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct answer a = {0};
        char *text = NULL;
        size_t size = 0;
        pack_map(&a.packed, 1);
        pack_text(&a.packed, "membership");
        pack_map(&a.packed, 5);
        pack_key_bool(&a.packed, "change_pending", cases[i].is_pending);
        pack_key_u64(&a.packed, "voters", cases[i].voters);
        pack_key_u64(&a.packed, "voters_up", cases[i].up);
        pack_key_u64(&a.packed, "can_lose", cases[i].can_lose);
        pack_key_bool(&a.packed, "has_quorum", 2 * cases[i].up > cases[i].voters);
        FILE *out = open_memstream(&text, &size);
        render_quorum(out, answer_open(&a));
        fclose(out);
        cr_expect_str_eq(text, cases[i].line);
        free(text);
        answer_close(&a);
    }
}

Test(render, progress_omits_the_figures_that_are_unknown)
{
    char text[RENDER_PROGRESS_SIZE];
    cr_expect_str_eq(render_progress(GIB, 4 * GIB, 16000, text),
                     "1.0 GiB of 4.0 GiB (25 %), 64.0 MiB/s, 48 s left");
    cr_expect_str_eq(render_progress(0, GIB, 0, text), "0 B of 1.0 GiB (0 %)");
    cr_expect_str_eq(render_progress(MIB, 0, 1000, text), "1.0 MiB, 1.0 MiB/s");
    cr_expect_str_eq(render_progress(2 * MIB, MIB, 1000, text),
                     "2.0 MiB of 2.0 MiB (100 %), 2.0 MiB/s");
}

Test(render, versions_are_said_of_hosts_that_are_down_too_if_they_are_known)
{
    static const struct {
        const char *name, *version;
        bool connected;
    } members[] = {{"n1", "2", true}, {"n2", "1", true}, {"n3", "2", false}, {"n4", NULL, false}};
    struct answer a = {0};
    char *text = NULL;
    pack_map(&a.packed, 2);
    pack_text(&a.packed, "membership");
    pack_map(&a.packed, 1);
    pack_key_u64(&a.packed, "level", 7);
    pack_text(&a.packed, "members");
    pack_array(&a.packed, ARRAY_COUNT(members));
    for (size_t i = 0; i < ARRAY_COUNT(members); i++) {
        pack_map(&a.packed, members[i].version ? 3 : 2);
        pack_key_text(&a.packed, "name", members[i].name);
        pack_text(&a.packed, "connected");
        pack_bool(&a.packed, members[i].connected);
        if (members[i].version)
            pack_key_text(&a.packed, "version", members[i].version);
    }
    FILE *out = open_memstream(&text, &(size_t){0});
    render_versions(out, answer_open(&a));
    fclose(out);
    cr_expect_str_eq(text,
                     "paxfs 2 on n1, n3 (down); 1 on n2; unknown on n4 (down); feature level 7\n");
    free(text);
    answer_close(&a);
}

/* A path or a remedy stays on one line, whatever its length: it is to be copied. */
Test(render, no_line_is_wider_than_a_terminal_and_no_word_is_cut)
{
    struct answer a = {0};
    char *text = NULL, path[121] = "/";
    memset(path + 1, 'x', sizeof path - 2);
    pack_map(&a.packed, 2);
    pack_text(&a.packed, "mount");
    pack_map(&a.packed, 1);
    pack_key_text(&a.packed, "dir", path);
    pack_text(&a.packed, "reasons");
    pack_array(&a.packed, 1);
    pack_map(&a.packed, 3);
    pack_key_text(&a.packed, "code", "disk_short");
    pack_key_text(&a.packed, "text",
                  "the disk of /var/lib/paxfs has 12 MiB left, less than 100: this host takes no "
                  "part until there is more of it");
    const char *remedy =
        "free space on that disk, or else run paxfs member replace n2 NEW --state '/my  state'";
    pack_key_text(&a.packed, "what_to_do", remedy);
    FILE *out = open_memstream(&text, &(size_t){0});
    render_status(out, answer_open(&a));
    fclose(out);
    cr_expect(strstr(text, path) && strstr(text, remedy), "%s", text);
    for (char *line = strtok(text, "\n"); line; line = strtok(NULL, "\n"))
        cr_expect(strlen(line) <= 80 || strstr(line, path) || strstr(line, remedy), "%s", line);
    free(text);
    answer_close(&a);
}

static void pack_learner_status(struct buffer *b, bool is_light)
{
    pack_map(b, is_light ? 3 : 2);
    size_t map = pack_begin(b, "node");
    pack_key_bool(b, "light", is_light);
    pack_end_map(b, map);
    pack_text(b, "members");
    pack_array(b, 1);
    pack_map(b, 3);
    pack_key_text(b, "name", "web7");
    pack_key_text(b, "role", "learner");
    pack_key_bool(b, "light", is_light);
    if (!is_light)
        return;
    map = pack_begin(b, "cache");
    pack_key_u64(b, "used", 512 * MIB);
    pack_key_u64(b, "size", 100 * GIB);
    pack_key_u64(b, "fetched_bytes", 7 * MIB);
    pack_key_u64(b, "hits", 4);
    pack_key_u64(b, "misses", 3);
    pack_key_u64(b, "errors", 2);
    pack_key_u64(b, "waiting", 1);
    pack_end_map(b, map);
}

Test(render, status_shows_the_role_and_cache_of_a_light_member)
{
    static const char *const only_light[] = {"web7  light ",
                                             "light digest",
                                             "cache",
                                             "512.0 MiB of 100.0 GiB used",
                                             "hits: 4, misses: 3, errors: 2",
                                             "calls: 1, fetched: 7.0 MiB"};
    for (int is_light = 0; is_light < 2; is_light++) {
        struct answer a = {0};
        char *text;
        pack_learner_status(&a.packed, is_light);
        render_both(answer_open(&a), &text);
        for (size_t i = 0; i < ARRAY_COUNT(only_light); i++)
            cr_expect_eq(strstr(text, only_light[i]) != NULL, is_light, "%s:\n%s", only_light[i],
                         text);
        cr_expect_eq(strstr(text, "web7  learner") == NULL, is_light, "%s", text);
        free(text);
        answer_close(&a);
    }
}
