#include "cli/setting.h"

#include <errno.h>
#include <grp.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "base/note.h"
#include "base/text/arguments.h"
#include "base/text/complain.h"
#include "base/text/quantity.h"
#include "cli/common/asking.h"
#include "cli/common/commands.h"
#include "cli/snapshot/snapshot.h"
#include "fs/tree_snapshot.h"
#include "mount-helper/daemon.h"
#include "state/cache_size.h"
#include "state/config.h"
#include "state/http_choice.h"
#include "state/lock_fence.h"

/* ---- the host ---- */

static int fail_save(const char *state_dir, const char *name, int error)
{
    if (error == -EINVAL)
        return error;
    complain("config: cannot save %s in %s: %s; check the disk", name, state_dir, strerror(-error));
    return -EIO;
}

/* Asks the daemon to apply a setting. @saved is the result of saving it. Returns as
 * setting_set() does. */
static int apply(const char *state_dir, const char *name, const char *value, int saved)
{
    struct buffer params = {0};
    struct admin_response response;
    if (saved < 0)
        return fail_save(state_dir, name, saved);
    pack_map(&params, 1);
    pack_key_text(&params, "name", name);
    int rc = admin_ask(state_dir, "setting", &params, -1, 0, &response);
    buffer_deinit(&params);
    if (rc < 0)
        return asking_found_none(-response.cause) ? SETTING_AT_START : SETTING_AFTER_RESTART;
    bool is_applied = admin_get_bool(&response.result, "is_applied", false);
    int error = (int)admin_get_u64(&response.result, "errno", 0);
    admin_response_deinit(&response);
    if (error) {
        complain("config: %s is saved, but the daemon cannot listen on %s: %s; set another address",
                 name, value, strerror(error));
        return -EIO;
    }
    return is_applied ? SETTING_NOW : SETTING_AFTER_RESTART;
}

static int get_http(const char *state_dir, char value[SETTING_VALUE_SIZE])
{
    int rc = note_read(state_dir, CHOICE_NOTE, value, SETTING_VALUE_SIZE);
    if (rc == -ENOENT)
        snprintf(value, SETTING_VALUE_SIZE, "default");
    else if (rc < 0)
        return rc;
    value[strcspn(value, "\n")] = '\0';
    return 0;
}

static int set_http(const char *state_dir, const char *value)
{
    if (arguments_switch(value)) /* YAML turns off into false */
        value = arguments_switch(value);
    if (http_check_choice(value) < 0)
        return -EINVAL;
    return apply(state_dir, "http", value, http_choose(state_dir, value));
}

static int get_reads(const char *state_dir, char value[SETTING_VALUE_SIZE])
{
    struct config config;
    int rc = config_load(state_dir, &config, value, SETTING_VALUE_SIZE);
    if (rc == 0)
        snprintf(value, SETTING_VALUE_SIZE, "%s", config.asks_majority ? "majority" : "leases");
    return rc;
}

static int set_reads(const char *state_dir, const char *value)
{
    struct config unused;
    return apply(state_dir, "reads", value, config_choose_reads(state_dir, &unused, value));
}

static int set_lock_servers(const char *state_dir, const char *value)
{
    return apply(state_dir, "lock-servers", value, lock_servers_save(state_dir, value));
}

/* As in the daemon (node/inotify/notifier.h), an unreadable file means off. */
static int get_notify(const char *state_dir, char value[SETTING_VALUE_SIZE])
{
    bool is_on = note_read(state_dir, "notify", value, SETTING_VALUE_SIZE) == 0;
    snprintf(value, SETTING_VALUE_SIZE, "%s", is_on ? "on" : "off");
    return 0;
}

static int set_notify(const char *state_dir, const char *value)
{
    value = arguments_switch(value);
    if (!value)
        return -EINVAL;
    if (daemon_probe(state_dir) != -ENOENT)
        return notify_change(state_dir, value) < 0 ? -EIO : SETTING_NOW;
    int rc = strcmp(value, "on") == 0 ? note_write(state_dir, "notify", "on\n")
                                      : note_remove(state_dir, "notify");
    return rc < 0 ? fail_save(state_dir, "notify", rc) : SETTING_AT_START;
}

static int set_cache_size(const char *state_dir, const char *value)
{
    return apply(state_dir, "cache-size", value, cache_size_save(state_dir, value));
}

/* ---- the cluster ---- */

/* Sends a change to the cluster, and frees @params. Returns as setting_set() does. */
static int submit(const char *state_dir, const char *method, struct buffer *params,
                  enum fs_set_verdict *verdict)
{
    struct admin_response response;
    asking_catch_up(state_dir);
    int rc = asking_call(state_dir, method, params, &response);
    buffer_deinit(params);
    if (rc < 0)
        return -EIO;
    *verdict = changed_verdict(&response);
    admin_response_deinit(&response);
    return SETTING_NOW;
}

static bool get_lock_timeout(const msgpack_object *status, char value[SETTING_VALUE_SIZE])
{
    uint64_t seconds = admin_get_u64(admin_get(status, "fencing"), "lock_timeout_s", 0);
    snprintf(value, SETTING_VALUE_SIZE, "%" PRIu64, seconds);
    return seconds != 0;
}

static int set_lock_timeout(const char *state_dir, const char *value, enum fs_set_verdict *verdict)
{
    uint64_t seconds;
    if (!quantity_parse_seconds(value, LOCK_TIMEOUT_S_MIN, LOCK_TIMEOUT_S_MAX, &seconds))
        return -EINVAL;
    struct buffer params = {0};
    pack_map(&params, 1);
    pack_key_u64(&params, "seconds", seconds);
    return submit(state_dir, "lock_timeout", &params, verdict);
}

/* A host that is still joining has not read the cluster's settings. */
static bool is_member(const msgpack_object *status)
{
    return admin_get_u64(admin_get(status, "membership"), "version", 0) != 0;
}

/* The settings of snapshots are in the store, which an arbiter does not have. */
static bool has_store(const msgpack_object *status)
{
    return is_member(status) && !admin_get_bool(admin_get(status, "node"), "arbiter", false);
}

static bool get_ahead(const msgpack_object *status, char value[SETTING_VALUE_SIZE])
{
    bool is_on = admin_get_bool(admin_get(status, "ahead"), "on", false);
    snprintf(value, SETTING_VALUE_SIZE, "%s", is_on ? "on" : "off");
    return is_member(status);
}

static int set_ahead(const char *state_dir, const char *value, enum fs_set_verdict *verdict)
{
    struct buffer params = {0};
    value = arguments_switch(value);
    if (!value)
        return -EINVAL;
    pack_map(&params, 1);
    pack_key_text(&params, "set", value);
    return submit(state_dir, "ahead", &params, verdict);
}

static bool get_schedule(const msgpack_object *status, char value[SETTING_VALUE_SIZE])
{
    const msgpack_object *schedule = admin_get(admin_get(status, "snapshots"), "schedule");
    size_t size = 0;
    const unsigned automatic = snapshot_automatic_rules(admin_get(status, "snapshots"));
    snprintf(value, SETTING_VALUE_SIZE, automatic ? "automatic" : "off");
    size = automatic ? strlen(value) : 0;
    for (enum tree_snapshot_rule rule = TREE_SNAPSHOT_HOURLY; rule < TREE_SNAPSHOT_RULES; rule++) {
        const char *name = tree_snapshot_rule_name(rule);
        uint64_t count = admin_get_u64(schedule, name, 0);
        bool overrides = automatic && tree_snapshot_automatic_count(rule) > 0;
        if (!(automatic >> rule & 1) && (count > 0 || overrides))
            size += (size_t)snprintf(value + size, SETTING_VALUE_SIZE - size, "%s%s=%" PRIu64,
                                     size ? "," : "", name, count);
    }
    return schedule && has_store(status);
}

static bool get_access(const msgpack_object *status, char value[SETTING_VALUE_SIZE])
{
    const msgpack_object *snapshots = admin_get(status, "snapshots");
    admin_get_text(snapshots, "access", value, SETTING_VALUE_SIZE, "");
    if (strcmp(value, "group") == 0) {
        uint64_t gid = admin_get_u64(snapshots, "gid", 0);
        const struct group *group = getgrgid((gid_t)gid);
        if (group && !strchr(group->gr_name, ' '))
            snprintf(value, SETTING_VALUE_SIZE, "group:%s", group->gr_name);
        else
            snprintf(value, SETTING_VALUE_SIZE, "group:%" PRIu64, gid);
    }
    return value[0] && has_store(status);
}

static bool get_stale_access(const msgpack_object *status, char value[SETTING_VALUE_SIZE])
{
    admin_get_text(admin_get(status, "membership"), "stale_access", value, SETTING_VALUE_SIZE, "");
    return is_member(status);
}

static int set_stale_access(const char *state_dir, const char *value, enum fs_set_verdict *verdict)
{
    struct buffer params = {0};
    if (strcmp(value, "root") != 0 && strcmp(value, "all") != 0)
        return -EINVAL;
    pack_map(&params, 1);
    pack_key_bool(&params, "all", strcmp(value, "all") == 0);
    return submit(state_dir, "stale_access", &params, verdict);
}

static_assert(SETTING_NOW == 0, "the functions of snapshot.h return 0");

/* For the settings without `words`. */
static const struct {
    int (*set)(const char *state_dir, const char *value);
    int (*get_saved)(const char *state_dir, char value[SETTING_VALUE_SIZE]);
    int (*submit)(const char *state_dir, const char *value, enum fs_set_verdict *verdict);
    bool (*get_replicated)(const msgpack_object *status, char value[SETTING_VALUE_SIZE]);
} functions[SETTINGS_COUNT] = {
    [SETTING_HTTP] = {set_http, .get_saved = get_http},
    [SETTING_READS] = {set_reads, .get_saved = get_reads},
    [SETTING_LOCK_SERVERS] = {set_lock_servers, .get_saved = lock_servers_load},
    [SETTING_NOTIFY] = {set_notify, .get_saved = get_notify},
    [SETTING_LOCK_TIMEOUT] = {.submit = set_lock_timeout, .get_replicated = get_lock_timeout},
    [SETTING_AHEAD] = {.submit = set_ahead, .get_replicated = get_ahead},
    [SETTING_SNAPSHOT_SCHEDULE] = {.submit = snapshot_set_schedule, .get_replicated = get_schedule},
    [SETTING_SNAPSHOT_ACCESS] = {.submit = snapshot_set_access, .get_replicated = get_access},
    [SETTING_STALE_ACCESS] = {.submit = set_stale_access, .get_replicated = get_stale_access},
    [SETTING_CACHE_SIZE] = {set_cache_size, .get_saved = cache_size_load},
};

static enum setting_id id_of(const struct setting *s)
{
    return (enum setting_id)(s - setting_table);
}

int setting_get_saved(const struct setting *s, const char *state_dir,
                      char value[SETTING_VALUE_SIZE])
{
    if (!s->words[0])
        return functions[id_of(s)].get_saved(state_dir, value);
    snprintf(value, SETTING_VALUE_SIZE, "%s", s->words[setting_load_word(state_dir, id_of(s))]);
    return 0;
}

bool setting_get_replicated(const struct setting *s, const msgpack_object *status,
                            char value[SETTING_VALUE_SIZE])
{
    return functions[id_of(s)].get_replicated(status, value);
}

int setting_set(const struct setting *s, const char *state_dir, const char *value,
                enum fs_set_verdict *verdict)
{
    *verdict = FS_VALUE_UNKNOWN;
    if (s->is_replicated)
        return functions[id_of(s)].submit(state_dir, value, verdict);
    if (!s->words[0])
        return functions[id_of(s)].set(state_dir, value);
    return apply(state_dir, s->name, value, setting_save_word(state_dir, id_of(s), value));
}

size_t setting_count(const char *state_dir)
{
    return config_is_light(state_dir) ? SETTINGS_COUNT : SETTINGS_COUNT - 1;
}

void setting_peek(const struct setting *s, const char *state_dir, char value[SETTING_VALUE_SIZE])
{
    struct admin_response status;
    bool is_known = !s->is_replicated && setting_get_saved(s, state_dir, value) == 0;
    if (s->is_replicated && asking_catch_up(state_dir) && daemon_status(state_dir, &status) == 0) {
        is_known = setting_get_replicated(s, &status.result, value);
        admin_response_deinit(&status);
    }
    if (!is_known)
        value[0] = '\0';
}
