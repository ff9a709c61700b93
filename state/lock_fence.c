#include "state/lock_fence.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/limits.h"
#include "base/note.h"
#include "base/text/arguments.h"
#include "fs/lock_table.h"
#include "state/setting_table.h"

#define SERVERS_NOTE "lock-servers"
#define NO_SERVERS   "none"

/* A longer name could never match, because the names of units are shortened. One without a suffix
 * or a wildcard, such as "smbd", is almost certainly a mistake. */
static bool is_pattern(const char *text, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        if (!isalnum((unsigned char)text[i]) && !strchr("-_.:@\\*?", text[i]))
            return false;
    }
    return size < LOCK_UNIT_SIZE && strcspn(text, ".*") < size;
}

int lock_servers_save(const char *state_dir, const char *units)
{
    char text[2 * LOCK_SERVERS_SIZE], unit[LOCK_UNIT_SIZE];
    bool is_none = strcmp(units, NO_SERVERS) == 0;
    size_t size = 0;
    for (int rc; (rc = arguments_next_item(&units, unit, sizeof unit));) {
        size += (size_t)snprintf(text + size, sizeof text - size, "%s,", unit);
        if (rc < 0 || size > LOCK_SERVERS_SIZE || !(is_none || is_pattern(unit, strlen(unit))))
            return -EINVAL;
    }
    if (size == 0)
        return -EINVAL;
    text[size - 1] = '\n';
    return note_write(state_dir, SERVERS_NOTE, text);
}

int lock_servers_load(const char *state_dir, char units[LOCK_SERVERS_SIZE])
{
    char text[2 * LOCK_SERVERS_SIZE];
    int rc = note_read(state_dir, SERVERS_NOTE, text, sizeof text);
    const char *value = rc == 0 ? text : rc == -ENOENT ? LOCK_SERVERS_DEFAULT : NO_SERVERS;
    snprintf(units, LOCK_SERVERS_SIZE, "%.*s", (int)strcspn(value, "\n"), value);
    return rc == -ENOENT ? 0 : rc;
}

void lock_fence_apply(const char *state_dir, struct lock_policy *policy)
{
    struct lock_settings settings = {.scope = setting_load_word(state_dir, SETTING_LOCK_FENCE)};
    (void)lock_servers_load(state_dir, settings.servers);
    if (strcmp(settings.servers, NO_SERVERS) == 0)
        settings.servers[0] = '\0';
    lock_policy_set(policy, &settings);
}
