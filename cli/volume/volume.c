/* cli/volume/volume.c: `paxfs volume`, the command-line front end of volumes/. */
#include "cli/common/commands.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/escape.h"
#include "base/text/advice.h"
#include "base/text/arguments.h"
#include "base/text/complain.h"
#include "base/text/quantity.h"
#include "base/text/units.h"
#include "cli/common/host_name.h"
#include "cli/common/locate.h"
#include "cli/common/print.h"
#include "cli/common/usage.h"
#include "cli/snapshot/restore/locks_in_use.h"
#include "cli/volume/output.h"
#include "cli/volume/restore.h"
#include "state/config.h"

static const char usage[] =
    "usage: paxfs volume create NAME [--size SIZE] [--owner UID[:GID]] [--mode MODE]\n"
    "                                [--exclusive | --shared] [--from VOLUME[@SNAPSHOT]]\n"
    "       paxfs volume list [NAME] [--snapshots | --removed]\n"
    "       paxfs volume resize NAME SIZE|none\n"
    "       paxfs volume access NAME guarded|shared\n"
    "       paxfs volume snapshot NAME@SNAPSHOT\n"
    "       paxfs volume restore NAME@SNAPSHOT [--no-undo] [--ignore-locks]\n"
    "       paxfs volume remove NAME[@SNAPSHOT]\n"
    "       paxfs volume undelete NAME|ID [--as NEW]\n"
    "       paxfs volume purge NAME|ID|--all\n"
    "       paxfs volume retention [TIME]\n"
    "       paxfs volume release NAME HOST\n"
    "Each also takes --state DIR|MNT and --json.\n"
    "A volume is the directory MNT/volumes/NAME/data, for Docker, podman or Kubernetes.\n"
    "create: by default, a volume is guarded: a container that starts to write bars the\n"
    "containers on unreachable hosts from it. With --shared, no host is ever barred.\n"
    "With --exclusive, only one host at a time can change the volume.\n"
    "If the volume exists, the command checks that it has these options. --from copies a volume\n"
    "or one of its snapshots.\n"
    "restore: first saves the current files in a new snapshot, except with --no-undo.\n"
    "It refuses while a program has a lock in the volume, except with --ignore-locks.\n"
    "remove: fails if any host uses the volume. It can be undeleted for the retention\n"
    "TIME (such as 0, 30m or 12h; by default 7d), or until it is purged, which also\n"
    "happens to the oldest ones when space or quotas run out. Its snapshots remain.\n"
    "A removed snapshot cannot be undeleted.\n"
    "If several removed volumes have one NAME, undelete takes the newest, and purge needs an ID.\n"
    "release: forgets the containers that used the volume on a failed HOST.\n";

struct invocation {
    const char *state, *size, *owner, *mode, *from, *new_name;
    bool as_json, is_exclusive, lists_snapshots, lists_removed, has_no_undo, purges_all;
    bool ignores_locks, is_shared;
    char *first, *second; /* the operands; NULL if absent */
    struct volumes *volumes;
    struct volume_info info;
    struct volume_error error;
    struct buffer json; /* an open map */
};

/* Prints text, except with --json. */
__attribute__((format(printf, 2, 3))) static void report(const struct invocation *c,
                                                         const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    if (!c->as_json)
        vprintf(format, arguments);
    va_end(arguments);
}

/* ---- durations ---- */

static const struct {
    const char *suffix;
    uint64_t seconds;
} time_units[] = {{"d", 86400}, {"h", 3600}, {"m", 60}, {"s", 1}};

/* A bare 7 could be meant as days, and would purge volumes after seconds. */
static bool parse_duration(const char *text, uint64_t *seconds)
{
    return quantity_parse_seconds(text, 0, UINT64_MAX, seconds) &&
           (*seconds == 0 || strpbrk(text, "smhd"));
}

static const char *format_duration(uint64_t seconds, char out[UNITS_TEXT_SIZE])
{
    size_t i = 0;
    while (seconds % time_units[i].seconds != 0)
        i++;
    snprintf(out, UNITS_TEXT_SIZE, "%" PRIu64 "%s", seconds / time_units[i].seconds,
             seconds ? time_units[i].suffix : "");
    return out;
}

/* ---- subcommands: each returns false after it has set the error ---- */

static bool run_create(struct invocation *c)
{
    const char *const pairs[][2] = {{"size", c->size},
                                    {"owner", c->owner},
                                    {"mode", c->mode},
                                    {"from", c->from},
                                    {"shared", c->is_shared ? "true" : NULL},
                                    {"exclusive", c->is_exclusive ? "true" : NULL}};
    struct volume_options options = {0};
    for (size_t i = 0; i < ARRAY_COUNT(pairs); i++)
        if (pairs[i][1] && volume_options_set(&options, pairs[i][0], pairs[i][1], &c->error))
            return false;
    if (volume_create(c->volumes, c->first, &options, &c->info, &c->error))
        return false;
    volume_output_pack(&c->json, &c->info, LISTING_VOLUMES);
    report(c, "volume %s is at %s\n", c->first, ESCAPED(c->info.path));
    return true;
}

static void print_list(struct invocation *c, const struct volume_list *list,
                       enum volume_listing kind)
{
    size_t array = pack_begin(&c->json, kind == LISTING_SNAPSHOTS ? "snapshots" : "volumes");
    for (size_t i = 0; i < list->count; i++) {
        size_t map = pack_begin(&c->json, NULL);
        volume_output_pack(&c->json, &list->items[i], kind);
        pack_end_map(&c->json, map);
    }
    pack_end_array(&c->json, array);
    if (!c->as_json)
        volume_output_table(list, kind);
}

/* An empty list must not hide a misspelled name. A damaged volume is known too. */
static bool check_known(struct invocation *c)
{
    struct volume_list snapshots = {}, removed = {};
    struct volume_error error;
    enum volume_code code = volume_get(c->volumes, c->first, &c->info, &error);
    if (code != VOLUME_NOT_FOUND && code != VOLUME_INVALID)
        return true;
    if (volume_snapshot_list(c->volumes, c->first, nullptr, &snapshots, &c->error) == VOLUME_OK &&
        volume_list_removed(c->volumes, c->first, &removed, &c->error) == VOLUME_OK &&
        snapshots.count + removed.count == 0)
        c->error = error;
    free(snapshots.items);
    free(removed.items);
    return c->error.code == VOLUME_OK;
}

static bool run_list(struct invocation *c)
{
    struct volume_list list = {.items = &c->info, .count = 1};
    enum volume_listing kind = LISTING_VOLUMES;
    if (c->lists_snapshots) {
        kind = LISTING_SNAPSHOTS;
        volume_snapshot_list(c->volumes, c->first, NULL, &list, &c->error);
    } else if (c->lists_removed) {
        kind = LISTING_REMOVED;
        volume_list_removed(c->volumes, c->first, &list, &c->error);
    } else if (c->first) {
        volume_get(c->volumes, c->first, &c->info, &c->error);
    } else {
        volume_list(c->volumes, &list, &c->error);
    }
    if (c->error.code != VOLUME_OK)
        return false;
    bool is_known = list.count > 0 || !c->first || check_known(c);
    if (is_known)
        print_list(c, &list, kind);
    if (list.items != &c->info)
        free(list.items);
    return is_known;
}

static bool report_change(struct invocation *c, bool is_changed)
{
    pack_key_bool(&c->json, "changed", is_changed);
    if (!c->as_json)
        print_if_unchanged(is_changed);
    return true;
}

static bool run_resize(struct invocation *c)
{
    struct volume_options o = {0};
    char size[UNITS_TEXT_SIZE];
    if (volume_options_set(&o, "size", c->second, &c->error) ||
        volume_get(c->volumes, c->first, &c->info, &c->error))
        return false;
    bool is_changed = c->info.options.size_bytes != o.size_bytes;
    if (volume_resize(c->volumes, c->first, o.size_bytes, false, &c->info, &c->error))
        return false;
    volume_output_pack(&c->json, &c->info, LISTING_VOLUMES);
    report(c, "the size of volume %s is now %s\n", c->first,
           o.size_bytes ? units_bytes(o.size_bytes, size) : "unlimited");
    return report_change(c, is_changed);
}

static bool run_access(struct invocation *c)
{
    bool is_shared = strcmp(c->second, "shared") == 0;
    if (!is_shared && strcmp(c->second, "guarded") != 0) {
        volume_error_set(&c->error, VOLUME_INVALID,
                         "volume access: '%s' is invalid; use guarded or shared",
                         ESCAPED(c->second));
        return false;
    }
    if (volume_get(c->volumes, c->first, &c->info, &c->error))
        return false;
    bool is_changed = c->info.options.is_shared != is_shared;
    if (volume_set_shared(c->volumes, c->first, is_shared, &c->info, &c->error))
        return false;
    volume_output_pack(&c->json, &c->info, LISTING_VOLUMES);
    report(c, "volume %s is now %s\n", c->first, c->second);
    return report_change(c, is_changed);
}

static bool run_snapshot(struct invocation *c)
{
    if (volume_snapshot_create(c->volumes, c->first, c->second, &c->info, &c->error))
        return false;
    volume_output_pack(&c->json, &c->info, LISTING_SNAPSHOTS);
    report(c, "created snapshot %s@%s\n", c->first, c->second);
    return true;
}

/* A program that uses the volume's directory without a container has no user record. This check
 * precedes the admission, which takes an exclusive volume away from such a program. */
static bool check_locks(struct invocation *c)
{
    struct place data;
    if (volume_get(c->volumes, c->first, &c->info, &c->error))
        return false;
    if (place_find(c->info.path, &data) == 0 && locks_in_use_check(&data, true) == 0)
        return true;
    snprintf(c->error.message, sizeof c->error.message, "volume '%s' was not restored",
             c->info.name);
    return false;
}

static bool run_restore(struct invocation *c)
{
    if (!c->ignores_locks && !check_locks(c))
        return false;
    if (volume_restore(c->volumes, c->first, c->second, !c->has_no_undo,
                       c->ignores_locks ? volume_overwrite_ignoring_locks : volume_overwrite,
                       &c->info, &c->error))
        return false;
    const char *undo = c->info.snapshot[0] ? c->info.snapshot : NULL;
    volume_output_pack(&c->json, &c->info, LISTING_VOLUMES);
    pack_key_text(&c->json, "undo_snapshot", undo);
    report(c, "restored volume %s from snapshot %s\n", c->first, c->second);
    if (undo)
        report(c, "the previous files are in the snapshot %s@%s\n", c->first, undo);
    return true;
}

static bool run_remove(struct invocation *c)
{
    uint64_t retention_s = 0;
    char duration[UNITS_TEXT_SIZE];
    pack_key_text(&c->json, "name", c->first);
    pack_key_text(&c->json, "snapshot", c->second);
    if (c->second) {
        if (volume_snapshot_delete(c->volumes, c->first, c->second, &c->error))
            return false;
        report(c, "removed snapshot %s@%s\n", c->first, c->second);
        return true;
    }
    if (volumes_retention(c->volumes, NULL, &retention_s, &c->error) ||
        volume_remove(c->volumes, c->first, &c->error))
        return false;
    report(c, "removed volume %s\n", c->first);
    if (retention_s && !c->as_json)
        advice_print(stdout, "to recover it within %s, run %s",
                     format_duration(retention_s, duration),
                     COMMAND("volume undelete %s", c->first));
    return true;
}

/* The newest volume of a name is often an empty one that an engine created after the mistake. */
static void mention_namesakes(const struct invocation *c)
{
    struct volume_list others;
    struct volume_error error;
    if (c->as_json || volume_list_removed(c->volumes, c->first, &others, &error) != VOLUME_OK)
        return;
    if (others.count > 0)
        advice_print(stdout, "it was the newest of %zu removed volumes of that name; see %s",
                     others.count + 1, COMMAND("volume list %s --removed", c->first));
    free(others.items);
}

static bool run_undelete(struct invocation *c)
{
    if (volume_undelete(c->volumes, c->first, c->new_name, &c->info, &c->error))
        return false;
    volume_output_pack(&c->json, &c->info, LISTING_VOLUMES);
    report(c, "undeleted volume %s\n", c->info.name);
    mention_namesakes(c);
    return true;
}

static bool run_purge(struct invocation *c)
{
    if (volume_purge(c->volumes, c->first, &c->error))
        return false;
    pack_key_text(&c->json, "name", c->first);
    report(c, "purged %s\n", c->first ? c->first : "all removed volumes");
    return true;
}

static bool run_retention(struct invocation *c)
{
    uint64_t seconds = 0;
    char duration[UNITS_TEXT_SIZE];
    if (c->first && !parse_duration(c->first, &seconds)) {
        volume_error_set(&c->error, VOLUME_INVALID,
                         "volume retention: '%s' is not a time; write, for example, 7d, 12h, 30m "
                         "or 0",
                         ESCAPED(c->first));
        return false;
    }
    uint64_t previous = 0; /* a stored value that is invalid can still be replaced */
    bool is_known = c->first && volumes_retention(c->volumes, NULL, &previous, &c->error) == 0;
    if (c->first && !is_known && c->error.code == VOLUME_UNAVAILABLE)
        return false;
    if (volumes_retention(c->volumes, c->first ? &seconds : NULL, &seconds, &c->error))
        return false;
    pack_key_u64(&c->json, "retention_s", seconds);
    report(c, "the retention time of removed volumes is %s\n", format_duration(seconds, duration));
    return !c->first || report_change(c, !is_known || previous != seconds);
}

static bool run_release(struct invocation *c)
{
    if (volume_release(c->volumes, c->first, c->second, &c->error))
        return false;
    pack_key_text(&c->json, "name", c->first);
    pack_key_text(&c->json, "host", c->second);
    report(c, "released volume %s from host %s\n", c->first, c->second);
    return true;
}

/* ---- arguments ---- */

static const struct subcommand {
    const char *name;
    bool (*run)(struct invocation *c);
    int operands_min, operands_max;
    bool takes_snapshot; /* NAME@SNAPSHOT counts as two operands */
    bool maintains;      /* cleans up afterwards, for clusters that run no volume service */
} subcommands[] = {
    {"create", run_create, 1, 1, false, true},    {"list", run_list, 0, 1, false, false},
    {"resize", run_resize, 2, 2, false, false},   {"access", run_access, 2, 2, false, false},
    {"snapshot", run_snapshot, 2, 2, true, true}, {"restore", run_restore, 2, 2, true, true},
    {"remove", run_remove, 1, 1, true, true},     {"undelete", run_undelete, 1, 1, false, false},
    {"purge", run_purge, 0, 1, false, true},      {"retention", run_retention, 0, 1, false, false},
    {"release", run_release, 2, 2, false, false},
};

static bool has_valid_options(const struct subcommand *s, const struct invocation *c)
{
    if (s->run != run_create &&
        (c->size || c->owner || c->mode || c->from || c->is_exclusive || c->is_shared))
        return false;
    return c->lists_snapshots + c->lists_removed <= (s->run == run_list) &&
           (!(c->has_no_undo || c->ignores_locks) || s->run == run_restore) &&
           (!c->new_name || s->run == run_undelete) &&
           c->purges_all == (s->run == run_purge && !c->first);
}

static const struct subcommand *read_arguments(int argc, char **argv, struct invocation *c)
{
    const struct argument options[] = {
        {"size", .text = &c->size},
        {"owner", .text = &c->owner},
        {"mode", .text = &c->mode},
        {"from", .text = &c->from},
        {"exclusive", .flag = &c->is_exclusive},
        {"shared", .flag = &c->is_shared},
        {"snapshots", .flag = &c->lists_snapshots},
        {"removed", .flag = &c->lists_removed},
        {"no-undo", .flag = &c->has_no_undo},
        {"ignore-locks", .flag = &c->ignores_locks},
        {"as", .text = &c->new_name},
        {"all", .flag = &c->purges_all},
        {"state", .text = &c->state},
        {"json", .flag = &c->as_json},
        {"help", 'h', .print = usage},
    };
    arguments_read(argc, argv, options, EXIT_FAILED);
    const char *name = optind < argc ? arguments_verb(argv[optind++]) : "list";
    const struct subcommand *s = subcommands, *end = s + ARRAY_COUNT(subcommands);
    while (s < end && strcmp(s->name, name) != 0)
        s++;
    if (s == end) {
        complain("volume: unknown subcommand '%s'; see paxfs volume --help", name);
        return NULL;
    }
    c->first = optind < argc ? argv[optind++] : NULL;
    c->second = optind < argc && s->operands_max > 1 ? argv[optind++] : NULL;
    usage_end(argc, argv, EXIT_FAILED);
    if (s->takes_snapshot && !c->second) {
        c->second = c->first;
        strsep(&c->second, "@");
    }
    if ((c->first != NULL) + (c->second != NULL) < s->operands_min || !has_valid_options(s, c))
        usage_refuse(usage, EXIT_FAILED);
    return s;
}

int command_volume(int argc, char **argv)
{
    struct invocation c = {0};
    char state_dir[PATH_MAX];
    const struct subcommand *s = read_arguments(argc, argv, &c);
    if (!s || locate_state_dir(c.state, state_dir) < 0)
        return EXIT_FAILED;
    if (config_is_arbiter(state_dir)) {
        complain("volume: " CONFIG_ARBITER_REFUSAL);
        return EXIT_FAILED;
    }
    c.volumes = volumes_open(&(struct volumes_config){state_dir, .waits_for_copies = true});
    if (!c.volumes) {
        complain("volume: out of memory");
        return EXIT_FAILED;
    }
    size_t map = pack_begin(&c.json, NULL);
    bool is_done = s->run(&c);
    pack_end_map(&c.json, map);
    complain_erase_open_line();
    if (!is_done) /* complain() would escape the message again */
        fprintf(stderr, "paxfs: %s\n",
                escape_line(c.error.message, (char[ESCAPED_SIZE]){0}, ESCAPED_SIZE));
    if (!is_done && s->run == run_release && c.error.code != VOLUME_UNAVAILABLE)
        host_name_explain(state_dir, c.second);
    if (is_done && c.as_json)
        is_done = print_packed(stdout, &c.json, print_json) == 0;
    else
        buffer_deinit(&c.json);
    is_done &= print_finish("volume") == 0;
    if (is_done && s->maintains && volumes_tidy(c.volumes, &c.error) != VOLUME_OK)
        fprintf(stderr, "paxfs: warning: the cleanup failed: %s\n", c.error.message);
    volumes_close(c.volumes);
    return is_done ? EXIT_FINE : EXIT_FAILED;
}
