/* The rules of migrate/old_rules.h, compared with the releases that followed them.
 *
 * Each file in tests/compat/rules/ is a log of a new cluster of three hosts, with the outcomes and
 * digests that releases have computed. The log of a rule exercises it at its last feature level and
 * at the next one, and then rises to level 16.
 *
 * To record a log, a small program was linked against the libraries of each release that the log
 * names. It did what replay() does, but printed the `gives` lines. Each later release has also
 * reproduced all the lines before its own. Never change these lines to make the test pass.
 *
 *   release VERSION COMMIT  This release has computed the following lines.
 *   slot SLOT at TIME_NS from NODE.EPOCH.SEQUENCE HEX
 *                           A command. Omitted slots before it are no-ops with the same time.
 *   repeat COUNT OFFSET...  The last command is applied COUNT more times. Each time, its slot, time
 *                           and sequence, and the u64s at these offsets, grow by one.
 *   gives FIELD=VALUE...    The last outcome, without fields that are 0, and the store's digest. */
#include <criterion/criterion.h>

#include <glob.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/cursor.h"
#include "base/level.h"
#include "migrate/old_rules.h"
#include "tests/support/store_checks.h"

constexpr size_t LINE_SIZE = 1024;
constexpr uint32_t FOUNDERS = 3;

static const char *const log_of_rule[OLD_RULE_COUNT] = {
    [OLD_NO_WHITEOUT] = "no_whiteout",
    [OLD_SETGID_NEEDS_EXECUTE] = "setgid_needs_execute",
    [OLD_NO_FILE_PARENT] = "no_file_parent",
    [OLD_COPIED_WRITE_OFFSET] = "copied_write_offset",
    [OLD_SPARSE_NUMBERS] = "sparse_numbers",
    [OLD_LOCK_LIMITS] = "lock_limits",
    [OLD_EXPIRY_KEEPS_CLAIMS] = "expiry_keeps_claims",
    [OLD_NO_FENCES] = "no_fences",
    [OLD_UNSHARED_SPACE] = "unshared_space",
    [OLD_REFUSED_CLAIM_RECALLS] = "refused_claim_recalls",
    [OLD_NO_ADDRESS_EXCHANGE] = "no_address_exchange",
    [OLD_NO_LOCK_RELEASE] = "no_lock_release",
    [OLD_NO_RESTORE_GROUP] = "no_restore_group",
    [OLD_NO_MARKS] = "no_marks",
    [OLD_NO_SETTING_VERDICT] = "no_setting_verdict",
    [OLD_FLOCK_GETS_NEW_TIME] = "flock_gets_new_time",
    [OLD_WRITE_BEHIND_UNDOES_CLOCKS] = "write_behind_undoes_clocks",
    [OLD_TRUNCATED_PATHS_DIFFER] = "truncated_paths_differ",
    [OLD_NO_MAPPING_RESERVE] = "no_mapping_reserve",
    [OLD_NO_OVERTAKING] = "no_overtaking",
};

/* ---- a wrong row in the table of the rules ---- */

enum fault { FAULT_NONE, FAULT_NO_RULE, FAULT_ENDS_LATE };

static enum fault faults[OLD_RULE_COUNT];

// NOLINTBEGIN(cert-dcl51-cpp): the linker chooses the names
bool __real_old_rule_applies(uint32_t level, enum old_rule rule);
bool __wrap_old_rule_applies(uint32_t level, enum old_rule rule);
// NOLINTEND(cert-dcl51-cpp)

bool __wrap_old_rule_applies(uint32_t level, enum old_rule rule)
{
    if (faults[rule] == FAULT_NO_RULE)
        return false;
    return __real_old_rule_applies(faults[rule] == FAULT_ENDS_LATE ? level - 1 : level, rule);
}

/* ---- replaying a log ---- */

struct replay {
    struct store_fixture fixture;
    uint64_t time_ns;
    struct command command;
    uint8_t bytes[LINE_SIZE / 2];
    struct store_applied applied;
    uint32_t line_number;
    char computed[LINE_SIZE]; /* the last `gives` line, by this program */
};

/* Every release that has recorded a log began its clusters at feature level 1. */
static void replay_init(struct replay *r)
{
    *r = (struct replay){.command.bytes = r->bytes};
    store_fixture_init_blank(&r->fixture);
    struct member members[FOUNDERS] = {};
    for (uint32_t i = 0; i < FOUNDERS; i++) {
        members[i].node = i + 1;
        snprintf(members[i].name, sizeof members[i].name, "n%u", i + 1);
        snprintf(members[i].address, sizeof members[i].address, "127.0.0.%u:7600", i + 1);
    }
    struct membership m;
    membership_begin(&m, members, FOUNDERS);
    m.level = 1;
    cr_assert_eq(store_begin_membership(r->fixture.store, &m), 0);
}

static bool starts_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* Takes @prefix, and the decimal number after it, from the start of *@text. */
static uint64_t take_number(char **text, const char *prefix)
{
    cr_assert(starts_with(*text, prefix), "\"%s\" is missing before \"%s\"", prefix, *text);
    return strtoull(*text + strlen(prefix), text, 10);
}

static void apply_next(struct replay *r, const struct command *command)
{
    struct store_fixture *f = &r->fixture;
    int rc = store_apply(f->store, ++f->slot, r->time_ns, command, &r->applied, nullptr, nullptr);
    if (rc)
        cr_assert_fail("slot %" PRIu64 " cannot be applied: %s", f->slot, strerror(-rc));
}

static void apply_slot_line(struct replay *r, char *text)
{
    struct command *c = &r->command;
    uint64_t slot = take_number(&text, "slot ");
    r->time_ns = take_number(&text, " at ");
    c->node = take_number(&text, " from ");
    c->epoch = take_number(&text, ".");
    c->low = c->sequence = take_number(&text, ".");
    c->size = 0;
    for (text++; text[0] && text[1]; text += 2)
        r->bytes[c->size++] = (uint8_t)strtoul((char[]){text[0], text[1], '\0'}, nullptr, 16);

    store_fixture_begin(&r->fixture);
    while (r->fixture.slot + 1 < slot)
        apply_next(r, &(struct command){});
    apply_next(r, c);
    store_fixture_commit(&r->fixture);
}

static void increment(uint8_t *bytes)
{
    struct cursor before = cursor_of(bytes, sizeof(uint64_t));
    struct writer after = writer_of(bytes, sizeof(uint64_t));
    write_u64(&after, cursor_u64(&before) + 1);
}

static void apply_repeat_line(struct replay *r, char *text)
{
    uint64_t count = take_number(&text, "repeat "), offsets[4];
    size_t offset_count = 0;
    while (*text && offset_count < ARRAY_COUNT(offsets))
        offsets[offset_count++] = take_number(&text, " ");

    store_fixture_begin(&r->fixture);
    for (; count > 0; count--) {
        for (size_t i = 0; i < offset_count; i++)
            increment(r->bytes + offsets[i]);
        r->time_ns++;
        r->command.low = ++r->command.sequence;
        apply_next(r, &r->command);
    }
    store_fixture_commit(&r->fixture);
}

static void print_field(FILE *out, const char *name, uint64_t value)
{
    if (value)
        fprintf(out, " %s=%" PRIu64, name, value);
}

/* The digest includes the whole outcome, because the session stores it. */
static void compute_gives_line(struct replay *r)
{
    const struct fs_outcome *o = &r->applied.outcome;
    const struct store_digest d = store_fixture_digest(&r->fixture);
    FILE *out = fmemopen(r->computed, sizeof r->computed, "w");
    cr_assert_not_null(out);
    fputs("gives", out);
    print_field(out, "error", (uint64_t)o->error);
    print_field(out, "verdict", o->verdict);
    print_field(out, "epoch", o->epoch);
    print_field(out, "from", o->from);
    print_field(out, "offset", o->offset);
    print_field(out, "ino", o->attr.ino);
    print_field(out, "size", o->attr.size);
    if (o->attr.mode)
        fprintf(out, " mode=%o", o->attr.mode);
    fprintf(out, " digest=%016" PRIx64 "%016" PRIx64, d.digest[0], d.digest[1]);
    fclose(out);
}

/* Returns false at the first line that this program does not reproduce. */
[[nodiscard]] static bool replay(struct replay *r, const char *path)
{
    FILE *log = fopen(path, "r");
    cr_assert_not_null(log, "%s cannot be opened", path);
    char line[LINE_SIZE];
    bool is_same = true;
    while (is_same && fgets(line, sizeof line, log)) {
        r->line_number++;
        line[strcspn(line, "\n")] = '\0';
        if (starts_with(line, "gives ")) {
            compute_gives_line(r);
            is_same = strcmp(line, r->computed) == 0;
        } else if (starts_with(line, "repeat ")) {
            apply_repeat_line(r, line);
        } else if (line[0] != '\0' && line[0] != '#' && !starts_with(line, "release ")) {
            apply_slot_line(r, line);
        }
    }
    fclose(log);
    return is_same;
}

/* ---- the tests ---- */

/* The author of the last command raises the feature level, if the log ends below the floor. */
static void check_at_floor(struct replay *r, const char *path)
{
    struct store_fixture *f = &r->fixture;
    f->node = r->command.node;
    f->epoch = r->command.epoch;
    f->sequence = r->command.sequence;
    store_fixture_require(f, LEVEL_FLOOR);
    cr_expect(store_fixture_is_sound(f), "%s", path);
    cr_expect_eq(store_fixture_problems(f), 0, "%s", path);
}

static void check_log(const char *path)
{
    struct replay r;
    replay_init(&r);
    if (replay(&r, path))
        check_at_floor(&r, path);
    else
        cr_expect_fail("%s:%u: this program %s", path, r.line_number, r.computed);
    store_fixture_deinit(&r.fixture);
}

Test(old_logs, give_the_outcomes_and_digests_of_their_releases)
{
    glob_t logs;
    cr_assert_eq(glob(OLD_LOGS_DIR "/*.log", 0, nullptr, &logs), 0);
    for (size_t i = 0; i < logs.gl_pathc; i++)
        check_log(logs.gl_pathv[i]);
    globfree(&logs);
}

static void check_that_each_log_detects(enum fault fault)
{
    for (size_t rule = 0; rule < OLD_RULE_COUNT; rule++) {
        cr_assert_not_null(log_of_rule[rule], "rule %zu of migrate/old_rules.h has no log", rule);
        char path[PATH_MAX];
        snprintf(path, sizeof path, OLD_LOGS_DIR "/%s.log", log_of_rule[rule]);
        struct replay r;
        replay_init(&r);
        faults[rule] = fault;
        cr_expect_not(replay(&r, path), "%s does not detect a wrong row of its rule", path);
        faults[rule] = FAULT_NONE;
        store_fixture_deinit(&r.fixture);
    }
}

Test(old_logs, differ_without_their_rule)
{
    check_that_each_log_detects(FAULT_NO_RULE);
}

Test(old_logs, differ_if_their_rule_ends_one_level_late)
{
    check_that_each_log_detects(FAULT_ENDS_LATE);
}
