/* cli/config.c: `paxfs config`: lists, shows and changes the settings (setting.h). */
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/escape.h"
#include "base/text/advice.h"
#include "base/text/arguments.h"
#include "base/text/complain.h"
#include "cli/common/asking.h"
#include "cli/common/commands.h"
#include "cli/common/locate.h"
#include "cli/common/report.h"
#include "cli/common/usage.h"
#include "cli/setting.h"
#include "mount-helper/mounting.h"
#include "rpc/render/render.h"

#define STATUS_MS 10000

static const char synopsis[] =
    "usage: paxfs config list            list all settings; the same as paxfs config\n"
    "       paxfs config get [NAME]      print one value, or all names and values\n"
    "       paxfs config set NAME VALUE  change a setting; also NAME=VALUE\n"
    "All forms accept --json and --state DIR|MNT. The filesystem stays mounted.\n"
    "While the daemon is stopped, the settings of this host can be changed, and those of the\n"
    "cluster are listed as unknown.\n"
    "The value default restores the default, which is listed first below.\n";

static void print_meanings(FILE *out, bool is_replicated)
{
    for (const struct setting *s = setting_table; s < setting_table + SETTINGS_COUNT; s++) {
        for (const char *line = s->meaning; s->is_replicated == is_replicated && *line;) {
            int size = (int)strcspn(line, "\n");
            fprintf(out, "  %-17s  %.*s\n", line == s->meaning ? s->name : "", size, line);
            line += size + (line[size] == '\n');
        }
    }
}

static const char *make_usage(void)
{
    static char text[8192];
    FILE *out = fmemopen(text, sizeof text - 1, "w");
    if (!out)
        return synopsis;
    fprintf(out, "%sSettings of this host:\n", synopsis);
    print_meanings(out, false);
    fputs("Settings of the cluster, whose change needs a quorum:\n", out);
    print_meanings(out, true);
    fclose(out);
    return text;
}

struct row {
    const struct setting *setting;
    char value[SETTING_VALUE_SIZE];
    bool is_known, is_changed;
};

static const struct setting *find(const char *name)
{
    enum setting_id id = setting_find(name);
    if (id < SETTINGS_COUNT)
        return &setting_table[id];
    complain("config: unknown setting '%s'; paxfs config --help lists the settings", name);
    return NULL;
}

/* ---- reading ---- */

static bool read_saved(const char *state_dir, struct row *row)
{
    int rc = setting_get_saved(row->setting, state_dir, row->value);
    if (rc < 0)
        complain("config: cannot read %s in %s: %s; set it again", row->setting->name, state_dir,
                 strerror(-rc));
    row->is_known = rc == 0;
    return row->is_known;
}

/* Reads the cluster's settings among @rows. Returns false after printing why one is unknown. */
static bool read_replicated(const char *state_dir, struct row *rows, size_t count)
{
    struct admin_response status;
    char problem[ASKING_PROBLEM_SIZE];
    bool knows_all = true;
    asking_catch_up(state_dir);
    int rc = admin_call(state_dir, "status", NULL, -1, STATUS_MS, &status);
    if (rc < 0) {
        complain("config: cannot read the cluster's settings: %s",
                 asking_problem(state_dir, rc, problem));
        return false;
    }
    for (struct row *row = rows; row < rows + count; row++) {
        if (!row->setting->is_replicated)
            continue;
        row->is_known = setting_get_replicated(row->setting, &status.result, row->value);
        knows_all &= row->is_known;
    }
    if (!knows_all && admin_get_bool(admin_get(&status.result, "node"), "arbiter", false))
        complain("config: this host is an arbiter, and does not have all of the cluster's "
                 "settings; run the command on a host that stores the files");
    else if (!knows_all)
        complain("config: the daemon of %s has not joined its cluster yet, so it does not know the "
                 "cluster's settings; see %s",
                 state_dir, COMMAND("status"));
    else if (!report_is_participating(&status.result))
        complain("warning: this host is not working, so the cluster's settings may be out of date; "
                 "see %s",
                 COMMAND("status"));
    admin_response_deinit(&status);
    return knows_all;
}

static bool read_one(const char *state_dir, struct row *row)
{
    return row->setting->is_replicated ? read_replicated(state_dir, row, 1)
                                       : read_saved(state_dir, row);
}

/* ---- output ---- */

static const char *value_of(const struct row *row)
{
    return row->is_known ? row->value : "unknown";
}

static const char *scope_of(const struct row *row)
{
    return row->setting->is_replicated ? "cluster" : "host";
}

static bool is_default(const struct row *row)
{
    return strcmp(row->value, row->setting->default_value) == 0;
}

/* @takes_effect may be NULL. */
static void pack_row(struct buffer *b, const struct row *row, const char *takes_effect)
{
    size_t map = pack_begin(b, NULL);
    pack_key_text(b, "name", row->setting->name);
    pack_key_text(b, "value", row->is_known ? row->value : NULL);
    pack_key_text(b, "scope", scope_of(row));
    pack_key_text(b, "default", row->setting->default_value);
    pack_text(b, "is_default");
    if (row->is_known)
        pack_bool(b, is_default(row));
    else
        pack_nil(b);
    if (takes_effect) {
        pack_key_text(b, "takes_effect", takes_effect);
        pack_key_bool(b, "changed", row->is_changed);
    }
    pack_end_map(b, map);
}

static int print_row_json(const struct row *row, const char *takes_effect)
{
    struct buffer b = {0};
    pack_row(&b, row, takes_effect);
    return print_packed(stdout, &b, print_json) < 0 ? EXIT_FAILED : EXIT_FINE;
}

static int print_all_json(const struct row *rows, size_t count)
{
    struct buffer b = {0};
    pack_map(&b, 1);
    size_t array = pack_begin(&b, "settings");
    for (size_t i = 0; i < count; i++)
        pack_row(&b, &rows[i], NULL);
    pack_end_array(&b, array);
    return print_packed(stdout, &b, print_json);
}

static void print_table(const struct row *rows, size_t count)
{
    int width = 0;
    for (size_t i = 0; i < count; i++)
        if ((int)strlen(value_of(&rows[i])) > width)
            width = (int)strlen(value_of(&rows[i]));
    printf("%-17s  %-*s  %-7s  %s\n", "NAME", width, "VALUE", "SCOPE", "DEFAULT");
    for (const struct row *row = rows; row < rows + count; row++) {
        printf("%-17s  %-*s  %-7s  ", row->setting->name, width, value_of(row), scope_of(row));
        if (!row->is_known)
            puts("-");
        else if (is_default(row))
            puts("yes");
        else
            printf("no (%s)\n", row->setting->default_value);
    }
}

/* ---- commands ---- */

/* A stopped daemon is no failure here: the settings of the host are still listed. */
static int list(const char *state_dir, bool as_table, bool as_json)
{
    struct row rows[SETTINGS_COUNT] = {0};
    size_t count = setting_count(state_dir);
    int status = EXIT_FINE;
    for (size_t i = 0; i < count; i++) {
        rows[i].setting = &setting_table[i];
        if (!setting_table[i].is_replicated && !read_saved(state_dir, &rows[i]))
            status = EXIT_FAILED;
    }
    (void)read_replicated(state_dir, rows, count);
    if (as_json)
        return print_all_json(rows, count) < 0 ? EXIT_FAILED : status;
    if (as_table)
        print_table(rows, count);
    for (size_t i = 0; !as_table && i < count; i++)
        printf("%-10s %s\n", rows[i].setting->name, value_of(&rows[i]));
    return status;
}

static int get(const char *state_dir, const struct setting *s, bool as_json)
{
    struct row row = {.setting = s};
    if (!read_one(state_dir, &row))
        return EXIT_FAILED;
    if (as_json)
        return print_row_json(&row, NULL);
    puts(row.value);
    return EXIT_FINE;
}

static int set(const char *state_dir, const struct setting *s, const char *value, bool as_json)
{
    static const char *const effects[] = {
        [SETTING_NOW] = "now", [SETTING_AT_START] = "start", [SETTING_AFTER_RESTART] = "restart"};
    struct row row = {.setting = s};
    char previous[SETTING_VALUE_SIZE];
    enum fs_set_verdict verdict;
    setting_peek(s, state_dir, previous);
    int effect = setting_set(s, state_dir, strcmp(value, "default") == 0 ? s->default_value : value,
                             &verdict);
    if (effect == -EINVAL)
        complain("config: invalid value '%s' for %s; expected %s or default", value, s->name,
                 s->values);
    if (effect < 0)
        return EXIT_FAILED;
    if (!read_one(state_dir, &row)) /* for the canonical form; the change has succeeded anyway */
        snprintf(row.value, sizeof row.value, "%s", value);
    row.is_changed = changed_or(verdict, strcmp(previous, row.value) != 0);
    if (as_json)
        return print_row_json(&row, effects[effect]);
    if (effect == SETTING_AT_START)
        printf("%s will be %s when the daemon starts\n", s->name, row.value);
    else if (effect == SETTING_AFTER_RESTART)
        printf("%s will be %s after: paxfs restart --state %s\n", s->name, row.value,
               ESCAPED(SHELL_WORD(state_dir)));
    else
        printf("%s is now %s%s%s\n", s->name, row.value,
               strcmp(s->name, "lock-timeout") == 0 ? " s" : "",
               s->is_replicated ? " on all hosts" : "");
    print_if_unchanged(row.is_changed);
    return EXIT_FINE;
}

int command_config(int argc, char **argv)
{
    const char *given = NULL, *usage = make_usage();
    bool as_json = false;
    char state_dir[PATH_MAX];
    const struct argument options[] = {
        {"state", .text = &given}, {"json", .flag = &as_json}, {"help", 'h', .print = usage}};
    arguments_read(argc, argv, options, EXIT_FAILED);
    const char *verb = optind < argc ? arguments_verb(argv[optind++]) : "list";
    char *name = optind < argc ? argv[optind++] : NULL;
    char *value = optind < argc ? argv[optind++] : NULL;
    bool is_set = strcmp(verb, "set") == 0, is_list = strcmp(verb, "list") == 0 && !name;
    if (is_set && name && !value && (value = strchr(name, '=')))
        *value++ = '\0';
    if (optind < argc || is_set != (value != NULL) ||
        (!is_set && !is_list && strcmp(verb, "get") != 0))
        usage_refuse(usage, EXIT_FAILED);
    const struct setting *s = name ? find(name) : NULL;
    if ((name && !s) || locate_state_dir(given, state_dir) < 0 ||
        mounting_check_state(state_dir) != MOUNT_OK)
        return EXIT_FAILED;
    if (!s)
        return print_report("config", list(state_dir, is_list, as_json));
    if (s >= setting_table + setting_count(state_dir)) {
        complain("config: only a light member has the setting %s; run the command there", name);
        return EXIT_FAILED;
    }
    return value ? set(state_dir, s, value, as_json)
                 : print_report("config", get(state_dir, s, as_json));
}
