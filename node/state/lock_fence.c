#include "node/state/lock_fence.h"

#include <ctype.h>
#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "base/limits.h"
#include "base/note.h"
#include "fs/lock_table.h"

#define NOTE         "lock-fence"
#define SERVERS_NOTE "lock-servers"
#define NO_SERVERS   "none"

static const char *const names[] = {[LOCK_FENCE_SERVICE] = "service",
                                    [LOCK_FENCE_HOST] = "host",
                                    [LOCK_FENCE_FILE] = "file",
                                    [LOCK_FENCE_DESCRIPTOR] = "descriptor"};

static int parse(const char *name)
{
    for (size_t i = 0; i < ARRAY_COUNT(names); i++) {
        if (strcmp(name, names[i]) == 0)
            return (int)i;
    }
    return -EINVAL;
}

const char *lock_fence_name(enum lock_fence scope)
{
    return names[scope];
}

int lock_fence_save(const char *state_dir, const char *name)
{
    char text[16];
    if (parse(name) < 0)
        return -EINVAL;
    snprintf(text, sizeof text, "%s\n", name);
    return note_write(state_dir, NOTE, text);
}

enum lock_fence lock_fence_load(const char *state_dir)
{
    char text[64];
    int rc = note_read(state_dir, NOTE, text, sizeof text);
    if (rc < 0)
        return rc == -ENOENT ? LOCK_FENCE_SERVICE : LOCK_FENCE_HOST;
    text[strcspn(text, "\n")] = '\0';
    rc = parse(text);
    return rc < 0 ? LOCK_FENCE_HOST : (enum lock_fence)rc;
}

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

static bool is_list(const char *units)
{
    size_t size = strcspn(units, ",");
    while (units[size] == ',' && is_pattern(units, size)) {
        units += size + 1;
        size = strcspn(units, ",");
    }
    return is_pattern(units, size);
}

int lock_servers_save(const char *state_dir, const char *units)
{
    char text[LOCK_SERVERS_SIZE + 1];
    if (strlen(units) >= LOCK_SERVERS_SIZE || (strcmp(units, NO_SERVERS) != 0 && !is_list(units)))
        return -EINVAL;
    snprintf(text, sizeof text, "%s\n", units);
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
    struct lock_settings settings = {.scope = lock_fence_load(state_dir)};
    (void)lock_servers_load(state_dir, settings.servers);
    if (strcmp(settings.servers, NO_SERVERS) == 0)
        settings.servers[0] = '\0';
    lock_policy_set(policy, &settings);
}
