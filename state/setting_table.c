#include "state/setting_table.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/limits.h"
#include "base/log.h"
#include "base/note.h"
#include "consensus/links/lease_demand.h"
#include "consensus/state/membership.h"
#include "fs/lock_policy.h"
#include "state/cache_size.h"

enum { TEXT_SIZE = 64 };

static_assert(LOCK_TIMEOUT_S_DEFAULT == 10 && LOCK_TIMEOUT_S_MIN == 3 && LOCK_TIMEOUT_S_MAX == 3600,
              "the table quotes these limits");

/* clang-format off */
const struct setting setting_table[SETTINGS_COUNT] = {
    [SETTING_HTTP] = {
        "http", "default", "ADDR:PORT (with an IP address), off",
        .meaning = "default, ADDR:PORT or off: the metrics and the status page"},
    [SETTING_LOG_LEVEL] = {
        "log-level", "info", "error, warn, info, debug",
        .meaning = "info, error, warn or debug",
        .words = {[LOG_ERROR] = "error", [LOG_WARN] = "warn", [LOG_INFO] = "info",
                  [LOG_DEBUG] = "debug"}},
    [SETTING_READS] = {
        "reads", "leases", "leases, majority",
        .meaning = "leases or majority; takes effect after paxfs restart"},
    [SETTING_DISTANT_READS] = {
        "distant-reads", "auto", "auto, local, remote",
        .meaning = "auto, local or remote: if this host is distant, local slows\n"
                   "the others' changes, and remote slows this host's reads",
        .words = {[DISTANT_READS_AUTO] = "auto", [DISTANT_READS_LOCAL] = "local",
                  [DISTANT_READS_REMOTE] = "remote"}},
    [SETTING_LOCK_FENCE] = {
        "lock-fence", "service", "service, host, file",
        .meaning = "service, host or file: which changes fail after another\n"
                   "host has taken a lock; applies to later locks",
        .words = {[LOCK_FENCE_SERVICE] = "service", [LOCK_FENCE_HOST] = "host",
                  [LOCK_FENCE_FILE] = "file", [LOCK_FENCE_DESCRIPTOR] = "descriptor"},
        .if_unreadable = "host" /* fences the most */},
    [SETTING_LOCK_SERVERS] = {
        "lock-servers", LOCK_SERVERS_DEFAULT,
        "a list such as smbd.service,libpod-1f3e*, in which each name has a suffix or a * and at "
        "most 47 characters; none",
        .meaning = "the units of Samba and NFS-Ganesha, other units, or none:\n"
                   "servers whose byte-range locks have the scope file"},
    [SETTING_NOTIFY] = {
        "notify", "off", "on, off",
        .meaning = "off or on: inotify events for the changes of other hosts"},
    [SETTING_LOCK_TIMEOUT] = {
        "lock-timeout", "10", "whole seconds from 3 to 3600",
        .meaning = "10, or 3 to 3600: the seconds for which a host must be\n"
                   "silent before other hosts can take its locks",
        .is_replicated = true},
    [SETTING_AHEAD] = {
        "ahead", "on", "on, off",
        .meaning = "on or off: write-behind; see paxfs help ahead",
        .is_replicated = true},
    [SETTING_SNAPSHOT_SCHEDULE] = {
        "snapshot-schedule", "off", "rules such as hourly=24,daily=7,weekly=4,monthly=12, automatic, off",
        .meaning = "off, automatic (as after paxfs init), or how many hourly,\n"
                   "daily, weekly and monthly snapshots to keep, as in\n"
                   "hourly=24,daily=7; other rules are turned off",
        .is_replicated = true},
    [SETTING_SNAPSHOT_ACCESS] = {
        "snapshot-access", "root", "root, group:GROUP, all",
        .meaning = "root, group:GROUP or all: who may browse snapshots",
        .is_replicated = true},
    [SETTING_STALE_ACCESS] = {
        "stale-access", "root", "root, all",
        .meaning = "root or all: who may enter MNT/.paxfs/stale",
        .is_replicated = true},
    [SETTING_CACHE_SIZE] = {
        "cache-size", CACHE_SIZE_AUTO, CACHE_SIZE_VALUES,
        .meaning = "auto, or 32K to 1T: only on a light member;\n"
                   "takes effect after paxfs restart"},
};
/* clang-format on */

enum setting_id setting_find(const char *name)
{
    enum setting_id id = 0;
    while (id < SETTINGS_COUNT && strcmp(name, setting_table[id].name) != 0)
        id++;
    return id;
}

int setting_parse_word(enum setting_id id, const char *word)
{
    const char *const *words = setting_table[id].words;
    for (int i = 0; i < SETTING_WORDS_MAX && words[i]; i++)
        if (strcmp(word, words[i]) == 0)
            return i;
    return -EINVAL;
}

int setting_save_word(const char *state_dir, enum setting_id id, const char *word)
{
    char text[TEXT_SIZE];
    if (setting_parse_word(id, word) < 0)
        return -EINVAL;
    snprintf(text, sizeof text, "%s\n", word);
    return note_write(state_dir, setting_table[id].name, text);
}

unsigned setting_load_word(const char *state_dir, enum setting_id id)
{
    const struct setting *s = &setting_table[id];
    char text[TEXT_SIZE];
    int rc = note_read(state_dir, s->name, text, sizeof text);
    if (rc == 0) {
        text[strcspn(text, "\n")] = '\0';
        rc = setting_parse_word(id, text);
    }
    const char *fallback = rc != -ENOENT && s->if_unreadable ? s->if_unreadable : s->default_value;
    return (unsigned)(rc >= 0 ? rc : setting_parse_word(id, fallback));
}
