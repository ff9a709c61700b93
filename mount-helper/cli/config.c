/* mount-helper/cli/config.c: `paxfs config`: the settings of this host's daemon, and the cluster's
 * lock timeout. */
#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/note.h"
#include "mount-helper/cli/common/asking.h"
#include "mount-helper/cli/common/commands.h"
#include "mount-helper/cli/common/locate.h"
#include "mount-helper/cli/common/usage.h"
#include "mount-helper/complain.h"
#include "mount-helper/mounting.h"
#include "node/report/http.h"
#include "node/state/config.h"
#include "node/state/lock_fence.h"
#include "node/state/log_level.h"
#include "rpc/admin.h"

#define APPLY_MS   10000
#define VALUE_SIZE 512

static const char usage[] =
    "usage: paxfs config [get [NAME] | set NAME VALUE] [--state DIR|MNT]\n"
    "Show or change the saved settings of this host. The filesystem stays mounted.\n"
    "  http          ADDR:PORT, off or default: the address of the metrics and the status page\n"
    "  log-level     error, warn, info or debug\n"
    "  reads         leases or majority; takes effect after paxfs restart\n"
    "  lock-fence    service, host or descriptor: whose changes fail after another host has taken\n"
    "                a lock from this host; applies to later locks\n"
    "This setting belongs to the whole cluster:\n"
    "  lock-timeout  3 to 3600, or default (10): the seconds for which a host must be silent\n"
    "                before other hosts can take its locks\n";

static int get_http(const char *state_dir, char value[VALUE_SIZE])
{
    int rc = note_read(state_dir, "http", value, VALUE_SIZE);
    if (rc == -ENOENT)
        snprintf(value, VALUE_SIZE, "default");
    else if (rc < 0)
        return rc;
    value[strcspn(value, "\n")] = '\0';
    return 0;
}

static int set_http(const char *state_dir, const char *value)
{
    return http_check_choice(value) < 0 ? -EINVAL : http_choose(state_dir, value);
}

static int get_log_level(const char *state_dir, char value[VALUE_SIZE])
{
    snprintf(value, VALUE_SIZE, "%s", log_level_name(log_level_load(state_dir)));
    return 0;
}

static int get_reads(const char *state_dir, char value[VALUE_SIZE])
{
    struct config config;
    int rc = config_load(state_dir, &config, value, VALUE_SIZE);
    if (rc == 0)
        snprintf(value, VALUE_SIZE, "%s", config.asks_majority ? "majority" : "leases");
    return rc;
}

static int set_reads(const char *state_dir, const char *value)
{
    struct config unused;
    return config_choose_reads(state_dir, &unused, value);
}

static int get_lock_fence(const char *state_dir, char value[VALUE_SIZE])
{
    snprintf(value, VALUE_SIZE, "%s", lock_fence_name(lock_fence_load(state_dir)));
    return 0;
}

static int get_lock_timeout(const char *state_dir, char value[VALUE_SIZE])
{
    struct admin_response response;
    asking_catch_up(state_dir);
    if (admin_call(state_dir, "lock_timeout", NULL, -1, APPLY_MS, &response) < 0)
        return -ENOTCONN;
    uint64_t seconds = response.error[0] ? 0 : admin_get_u64(&response.result, "seconds", 0);
    admin_response_deinit(&response);
    snprintf(value, VALUE_SIZE, "%u", (unsigned)seconds);
    return seconds ? 0 : -ENOTCONN;
}

static int set_lock_timeout(const char *state_dir, const char *value)
{
    char *unit;
    unsigned long seconds = strtoul(value, &unit, 10);
    if (strcmp(value, "default") == 0)
        seconds = LOCK_TIMEOUT_S_DEFAULT;
    else if (!isdigit((unsigned char)value[0]) || (unit[0] && strcmp(unit, "s") != 0))
        return -EINVAL;
    if (seconds < LOCK_TIMEOUT_S_MIN || seconds > LOCK_TIMEOUT_S_MAX)
        return -EINVAL;
    struct buffer params = {0};
    struct admin_response response;
    pack_map(&params, 1);
    pack_key_u64(&params, "seconds", seconds);
    int rc = asking_cluster("config", state_dir, "lock_timeout", &params, &response);
    buffer_deinit(&params);
    if (rc < 0)
        return -EIO;
    admin_response_deinit(&response);
    printf("lock-timeout is now %lu s on all hosts\n", seconds);
    return 0;
}

/* Both functions return 0 or -errno; set() returns -EINVAL for a value that is not in `values`. For
 * a setting of the cluster, set() reports every other result itself. */
static const struct setting {
    const char *name, *values;
    int (*get)(const char *state_dir, char value[VALUE_SIZE]);
    int (*set)(const char *state_dir, const char *value);
    bool is_of_cluster;
} settings[] = {
    {"http", "ADDR:PORT (with an IP address), off or default", get_http, set_http, false},
    {"log-level", "error, warn, info or debug", get_log_level, log_level_save, false},
    {"reads", "leases or majority", get_reads, set_reads, false},
    {"lock-fence", "service, host or descriptor", get_lock_fence, lock_fence_save, false},
    {"lock-timeout", "whole seconds from 3 to 3600, or default", get_lock_timeout, set_lock_timeout,
     true},
};

static const struct setting *find(const char *name)
{
    for (size_t i = 0; i < ARRAY_COUNT(settings); i++) {
        if (strcmp(name, settings[i].name) == 0)
            return &settings[i];
    }
    complain("config: unknown setting '%s'; the settings are http, log-level, reads, lock-fence "
             "and lock-timeout",
             name);
    return NULL;
}

static int show(const char *state_dir, const struct setting *s, bool with_name)
{
    char value[VALUE_SIZE];
    int rc = s->get(state_dir, value);
    if (rc < 0 && s->is_of_cluster && with_name) { /* the list works without a daemon */
        printf("%-10s unknown\n", s->name);
        return EXIT_FINE;
    }
    if (rc < 0 && s->is_of_cluster)
        complain("config: cannot read %s, because no daemon of this version replies in %s; run "
                 "paxfs start or paxfs restart",
                 s->name, state_dir);
    else if (rc < 0)
        complain("config: cannot read %s in %s: %s; set it again", s->name, state_dir,
                 strerror(-rc));
    else if (with_name)
        printf("%-10s %s\n", s->name, value);
    else
        puts(value);
    return rc < 0 ? EXIT_FAILED : EXIT_FINE;
}

/* Asks the daemon to apply a saved setting, and reports when it takes effect. */
static int apply(const char *state_dir, const char *name, const char *value)
{
    struct buffer params = {0};
    struct admin_response response;
    bool is_applied = false;
    int error = 0;
    pack_map(&params, 1);
    pack_key_text(&params, "name", name);
    int rc = admin_call(state_dir, "setting", &params, -1, APPLY_MS, &response);
    buffer_deinit(&params);
    if (rc == 0) {
        is_applied = admin_get_bool(&response.result, "is_applied", false);
        error = (int)admin_get_u64(&response.result, "errno", 0);
        admin_response_deinit(&response);
    }
    if (error)
        complain("config: %s is saved, but the daemon cannot listen on %s: %s; set another address",
                 name, value, strerror(error));
    else if (is_applied)
        printf("%s is now %s\n", name, value);
    else if (rc == -ENOENT || rc == -ECONNREFUSED)
        printf("%s will be %s when the daemon starts\n", name, value);
    else
        printf("%s will be %s after: paxfs restart --state %s\n", name, value, state_dir);
    return error ? EXIT_FAILED : EXIT_FINE;
}

static int change(const char *state_dir, const struct setting *s, const char *value)
{
    int rc = s->set(state_dir, value);
    if (rc == -EINVAL)
        complain("config: invalid value '%s' for %s; expected %s", value, s->name, s->values);
    else if (rc < 0 && !s->is_of_cluster)
        complain("config: cannot save %s in %s: %s; check the disk", s->name, state_dir,
                 strerror(-rc));
    if (rc < 0)
        return EXIT_FAILED;
    return s->is_of_cluster ? EXIT_FINE : apply(state_dir, s->name, value);
}

int command_config(int argc, char **argv)
{
    const char *given = NULL;
    char state_dir[PATH_MAX];
    usage_read_state(argc, argv, usage, &given);
    char **words = argv + optind;
    int count = argc - optind;
    bool is_set = count == 3 && strcmp(words[0], "set") == 0;
    if (!is_set && count > 0 && (count > 2 || strcmp(words[0], "get") != 0))
        usage_refuse(usage, EXIT_FAILED);
    const struct setting *s = count > 1 ? find(words[1]) : NULL;
    if ((count > 1 && !s) || locate_state_dir(given, state_dir) < 0 ||
        mounting_check_state(state_dir) != MOUNT_OK)
        return EXIT_FAILED;
    if (s)
        return is_set ? change(state_dir, s, words[2]) : show(state_dir, s, false);
    int status = EXIT_FINE;
    for (size_t i = 0; i < ARRAY_COUNT(settings); i++)
        status |= show(state_dir, &settings[i], true);
    return status;
}
