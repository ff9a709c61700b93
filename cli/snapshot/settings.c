/* cli/snapshot/settings.c: `paxfs snapshot schedule` and `paxfs snapshot access`. */
#include <errno.h>
#include <grp.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/text/advice.h"
#include "base/text/arguments.h"
#include "base/text/complain.h"
#include "cli/common/print.h"
#include "cli/common/usage.h"
#include "cli/snapshot/client.h"
#include "cli/snapshot/snapshot.h"
#include "cli/snapshot/usage.h"

static bool read_number(const char *text, uint64_t most, uint64_t *number)
{
    *number = strtoull(text, NULL, 10);
    return text[0] && text[strspn(text, "0123456789")] == '\0' && *number <= most;
}

/* ---- schedule ---- */

static bool parse_rule(const char *text, uint64_t keep[TREE_SNAPSHOT_RULES])
{
    if (strcmp(text, "automatic") == 0) {
        keep[TREE_SNAPSHOT_HOURLY] = keep[TREE_SNAPSHOT_DAILY] = TREE_SNAPSHOT_KEEP_AUTOMATIC;
        return true;
    }
    for (enum tree_snapshot_rule rule = TREE_SNAPSHOT_HOURLY; rule < TREE_SNAPSHOT_RULES; rule++) {
        const char *name = tree_snapshot_rule_name(rule);
        size_t size = strlen(name);
        if (strncmp(text, name, size) == 0 && text[size] == '=' &&
            read_number(text + size + 1, TREE_SNAPSHOTS_MAX, &keep[rule]))
            return true;
    }
    return false;
}

/* Changes the counts that @list names. As the whole schedule, it can also be "off". */
static bool parse_rules(const char *list, bool is_whole, uint64_t keep[TREE_SNAPSHOT_RULES])
{
    const char *state = arguments_switch(list);
    if (is_whole && state && strcmp(state, "off") == 0) {
        memset(keep, 0, TREE_SNAPSHOT_RULES * sizeof *keep);
        return true;
    }
    char rule[32];
    int rc, count = 0;
    while ((rc = arguments_next_item(&list, rule, sizeof rule)) > 0 && parse_rule(rule, keep))
        count++;
    return rc == 0 && count > 0;
}

static int read_rule(const char *text, bool is_whole, uint64_t keep[TREE_SNAPSHOT_RULES])
{
    if (parse_rules(text, is_whole, keep))
        return 0;
    complain("snapshot: the rule '%s' is invalid; use hourly, daily, weekly or monthly with a "
             "count from 0 to %d, as in daily=14; or automatic, or off",
             text, TREE_SNAPSHOTS_MAX);
    return -1;
}

unsigned snapshot_automatic_rules(const msgpack_object *snapshots)
{
    const msgpack_object_array *names = admin_get_array(snapshots, "automatic_rules");
    unsigned rules = 0;
    for (const msgpack_object *given = names->ptr; given < names->ptr + names->size; given++)
        for (enum tree_snapshot_rule r = TREE_SNAPSHOT_HOURLY; r < TREE_SNAPSHOT_RULES; r++) {
            const char *name = tree_snapshot_rule_name(r);
            if (given->type == MSGPACK_OBJECT_STR && given->via.str.size == strlen(name) &&
                memcmp(given->via.str.ptr, name, strlen(name)) == 0)
                rules |= 1U << r;
        }
    return rules;
}

struct schedule {
    uint64_t keep[TREE_SNAPSHOT_RULES];
    unsigned automatic_rules;
    uint64_t automatic_count; /* of the snapshots */
};

/* @is_changed is nullptr for a query. */
static int print_schedule_as_json(const struct schedule *s, const bool *is_changed)
{
    struct buffer b = {};
    size_t map = pack_begin(&b, NULL);
    for (enum tree_snapshot_rule rule = TREE_SNAPSHOT_HOURLY; rule < TREE_SNAPSHOT_RULES; rule++)
        pack_key_u64(&b, tree_snapshot_rule_name(rule), s->keep[rule]);
    if (s->automatic_rules) {
        size_t array = pack_begin(&b, "automatic_rules");
        for (enum tree_snapshot_rule r = TREE_SNAPSHOT_HOURLY; r < TREE_SNAPSHOT_RULES; r++)
            if (s->automatic_rules >> r & 1)
                pack_text(&b, tree_snapshot_rule_name(r));
        pack_end_array(&b, array);
    }
    if (is_changed)
        pack_key_bool(&b, "changed", *is_changed);
    pack_end_map(&b, map);
    return print_packed(stdout, &b, print_json) < 0 ? EXIT_FAILED : EXIT_FINE;
}

static int print_schedule(const struct schedule *s, const bool *is_changed, bool as_json)
{
    if (as_json)
        return print_schedule_as_json(s, is_changed);
    for (enum tree_snapshot_rule rule = TREE_SNAPSHOT_HOURLY; rule < TREE_SNAPSHOT_RULES; rule++) {
        const char *name = tree_snapshot_rule_name(rule);
        if (s->keep[rule] > 0)
            printf("%-8s keeps %" PRIu64 "%s\n", name, s->keep[rule],
                   s->automatic_rules >> rule & 1 ? ", automatic" : "");
        else
            printf("%-8s off\n", name);
    }
    if (s->automatic_count > 0 && !s->automatic_rules)
        advice_print(stdout,
                     "the existing automatic snapshots keep deleted data until they expire; to "
                     "delete them sooner, see %s",
                     COMMAND("snapshot list"));
    if (is_changed)
        print_if_unchanged(*is_changed);
    return EXIT_FINE;
}

static int fetch_schedule(const char *state_dir, struct schedule *s)
{
    struct admin_response list;
    if (snapshot_client_list(state_dir, &list) < 0)
        return -1;
    const msgpack_object *schedule = admin_get(&list.result, "schedule");
    *s = (struct schedule){.automatic_rules = snapshot_automatic_rules(&list.result),
                           .automatic_count = admin_get_u64(&list.result, "automatic_count", 0)};
    for (enum tree_snapshot_rule rule = TREE_SNAPSHOT_HOURLY; rule < TREE_SNAPSHOT_RULES; rule++)
        s->keep[rule] = admin_get_u64(schedule, tree_snapshot_rule_name(rule), 0);
    admin_response_deinit(&list);
    return 0;
}

int snapshot_schedule(int argc, char **argv)
{
    struct snapshot_options o;
    struct schedule previous, now;
    uint64_t wanted[TREE_SNAPSHOT_RULES];
    snapshot_read_options(argc, argv, 0, INT_MAX, NULL, &o);
    for (int rule = 0; rule < TREE_SNAPSHOT_RULES; rule++)
        wanted[rule] = TREE_SNAPSHOT_KEEP_SAME;
    for (int i = optind; i < argc; i++)
        if (read_rule(argv[i], argc - optind == 1, wanted) < 0)
            return EXIT_FAILED;
    /* Without a quorum this fails first, so that nothing changes long after the error. */
    if (fetch_schedule(o.state_dir, &previous) < 0)
        return EXIT_FAILED;
    if (optind == argc)
        return print_report("snapshot schedule", print_schedule(&previous, NULL, o.as_json));
    enum fs_set_verdict verdict;
    if (snapshot_client_schedule(o.state_dir, wanted, &verdict) < 0 ||
        fetch_schedule(o.state_dir, &now) < 0)
        return EXIT_FAILED;
    bool is_changed = changed_or(verdict, memcmp(previous.keep, now.keep, sizeof now.keep) != 0);
    return print_schedule(&now, &is_changed, o.as_json);
}

int snapshot_set_schedule(const char *state_dir, const char *value, enum fs_set_verdict *verdict)
{
    uint64_t wanted[TREE_SNAPSHOT_RULES] = {0};
    struct schedule previous;
    if (!parse_rules(value, true, wanted))
        return -EINVAL;
    /* Without a quorum this fails first, so that nothing changes long after the error. */
    if (fetch_schedule(state_dir, &previous) < 0 ||
        snapshot_client_schedule(state_dir, wanted, verdict) < 0)
        return -EIO;
    return 0;
}

/* ---- access ---- */

static int read_group(const char *text, uint64_t *gid)
{
    const struct group *group = getgrnam(text);
    if (group)
        *gid = group->gr_gid;
    if (group || read_number(text, UINT32_MAX - 1, gid))
        return 0;
    complain("snapshot: the group '%s' does not exist on this host; give its name or number", text);
    return -1;
}

static enum tree_snapshot_access read_access(const char *text)
{
    for (enum tree_snapshot_access a = TREE_SNAPSHOT_ROOT; a <= TREE_SNAPSHOT_ALL; a++)
        if (strcmp(text, tree_snapshot_access_name(a)) == 0)
            return a;
    usage_refuse(snapshot_usage, EXIT_FAILED);
}

/* @is_changed is NULL for a query. */
static int print_access(enum tree_snapshot_access access, uint64_t gid, const bool *is_changed,
                        bool as_json)
{
    if (as_json) {
        struct buffer b = {0};
        pack_map(&b, 1U + (access == TREE_SNAPSHOT_GROUP) + (is_changed != NULL));
        pack_key_text(&b, "access", tree_snapshot_access_name(access));
        if (access == TREE_SNAPSHOT_GROUP)
            pack_key_u64(&b, "gid", gid);
        if (is_changed)
            pack_key_bool(&b, "changed", *is_changed);
        return print_packed(stdout, &b, print_json) < 0 ? EXIT_FAILED : EXIT_FINE;
    }
    const struct group *group = access == TREE_SNAPSHOT_GROUP ? getgrgid((gid_t)gid) : NULL;
    if (group)
        printf("root and group %s (%" PRIu64 ") may browse snapshots\n", group->gr_name, gid);
    else if (access == TREE_SNAPSHOT_GROUP)
        printf("root and group %" PRIu64 " may browse snapshots\n", gid);
    else
        printf("%s may browse snapshots\n",
               access == TREE_SNAPSHOT_ALL ? "all users" : "only root");
    print_if_unchanged(!is_changed || *is_changed);
    return EXIT_FINE;
}

int snapshot_access(int argc, char **argv)
{
    struct snapshot_options o;
    struct admin_response list;
    char text[16];
    snapshot_read_options(argc, argv, 0, 2, NULL, &o);
    if (snapshot_client_list(o.state_dir, &list) < 0)
        return EXIT_FAILED;
    admin_get_text(&list.result, "access", text, sizeof text, "");
    uint64_t gid = admin_get_u64(&list.result, "gid", 0), previous_gid = gid;
    admin_response_deinit(&list);
    if (optind == argc)
        return print_report("snapshot access",
                            print_access(read_access(text), gid, NULL, o.as_json));
    char *group = argv[optind + 1];
    if (!group && (group = strchr(argv[optind], ':')))
        *group++ = '\0';
    enum tree_snapshot_access access = read_access(argv[optind]);
    if ((group != NULL) != (access == TREE_SNAPSHOT_GROUP))
        usage_refuse(snapshot_usage, EXIT_FAILED);
    if (group && read_group(group, &gid) < 0)
        return EXIT_FAILED;
    enum fs_set_verdict verdict;
    if (snapshot_client_access(o.state_dir, access, gid, &verdict) < 0)
        return EXIT_FAILED;
    bool is_changed = changed_or(verdict, access != read_access(text) || gid != previous_gid);
    return print_access(access, gid, &is_changed, o.as_json);
}

int snapshot_set_access(const char *state_dir, const char *value, enum fs_set_verdict *verdict)
{
    static const char prefix[] = "group:";
    struct admin_response list;
    uint64_t gid = 0;
    bool is_group = strncmp(value, prefix, strlen(prefix)) == 0;
    if (!is_group && strcmp(value, "root") != 0 && strcmp(value, "all") != 0)
        return -EINVAL;
    if ((is_group && read_group(value + strlen(prefix), &gid) < 0) ||
        snapshot_client_list(state_dir, &list) < 0) /* fails first without a quorum */
        return -EIO;
    admin_response_deinit(&list);
    enum tree_snapshot_access access = is_group ? TREE_SNAPSHOT_GROUP : read_access(value);
    return snapshot_client_access(state_dir, access, gid, verdict) < 0 ? -EIO : 0;
}
