/* volumes/options.c: checks the names and options that users supply. Pure. */
#include "volumes/volume.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/escape.h"
#include "base/text/arguments.h"
#include "base/text/quantity.h"

#define ALPHANUMERIC "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
#define ID_MAX       (UINT32_MAX - 1) /* chown() ignores -1 */

enum volume_code volume_error_set(struct volume_error *error, enum volume_code code,
                                  const char *format, ...)
{
    char text[sizeof error->message];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    escape_line(text, error->message, sizeof error->message);
    error->code = code;
    return code;
}

static bool is_name(const char *text, size_t size, size_t size_max)
{
    return size <= size_max && strspn(text, ALPHANUMERIC) > 0 &&
           strspn(text, ALPHANUMERIC "_.-") == size;
}

bool volume_is_name(const char *name)
{
    return is_name(name, strlen(name), VOLUME_NAME_MAX);
}

bool volume_is_snapshot_name(const char *name)
{
    return is_name(name, strlen(name), VOLUME_SNAPSHOT_NAME_MAX);
}

static bool parse_number(const char *text, size_t size, unsigned base, uint32_t max, uint32_t *out)
{
    uint64_t value = 0;
    for (size_t i = 0; i < size; i++) {
        unsigned digit = (unsigned)(text[i] - '0');
        value = value * base + digit;
        if (digit >= base || value > max)
            return false;
    }
    *out = (uint32_t)value;
    return size > 0;
}

static bool set_size(struct volume_options *o, const char *value)
{
    o->size_bytes = 0;
    return strcmp(value, "none") == 0 ||
           (quantity_parse_size(value, &o->size_bytes) == 0 && o->size_bytes > 0);
}

static bool set_uid(struct volume_options *o, const char *value)
{
    o->has_uid = o->keeps_uid = true;
    return parse_number(value, strlen(value), 10, ID_MAX, &o->uid);
}

static bool set_gid(struct volume_options *o, const char *value)
{
    o->has_gid = o->keeps_gid = true;
    return parse_number(value, strlen(value), 10, ID_MAX, &o->gid);
}

static bool set_owner(struct volume_options *o, const char *value)
{
    size_t size = strcspn(value, ":");
    struct volume_options owner = *o;
    if (!parse_number(value, size, 10, ID_MAX, &owner.uid) ||
        (value[size] && !set_gid(&owner, value + size + 1)))
        return false;
    o->has_uid = true;
    o->has_gid = owner.has_gid;
    o->uid = o->keeps_uid ? o->uid : owner.uid;
    o->gid = o->keeps_gid ? o->gid : owner.gid;
    return true;
}

static bool set_mode(struct volume_options *o, const char *value)
{
    o->has_mode = true;
    return parse_number(value, strlen(value), 8, 07777, &o->mode);
}

static bool parse_switch(const char *value, bool *is_on)
{
    const char *state = value[0] ? arguments_switch(value) : "on";
    *is_on = state && strcmp(state, "on") == 0;
    return state != NULL;
}

static bool set_exclusive(struct volume_options *o, const char *value)
{
    o->has_exclusive = true;
    return parse_switch(value, &o->is_exclusive);
}

static bool set_shared(struct volume_options *o, const char *value)
{
    o->has_shared = true;
    return parse_switch(value, &o->is_shared);
}

static bool set_from(struct volume_options *o, const char *value)
{
    size_t size = strcspn(value, "@");
    if (!is_name(value, size, VOLUME_NAME_MAX) ||
        (value[size] && !volume_is_snapshot_name(value + size + 1)))
        return false;
    memcpy(o->from, value, strlen(value) + 1);
    return true;
}

enum volume_code volume_options_set(struct volume_options *options, const char *key,
                                    const char *value, struct volume_error *error)
{
    static const struct {
        const char *key;
        bool (*set)(struct volume_options *o, const char *value);
        const char *expected;
    } table[] = {
        {"size", set_size, "a size such as 10G or 500MB, or none"},
        {"owner", set_owner, "numeric IDs such as 999 or 999:999"},
        {"uid", set_uid, "a numeric user ID"},
        {"gid", set_gid, "a numeric group ID"},
        {"mode", set_mode, "an octal mode such as 0750"},
        {"exclusive", set_exclusive, "true or false"},
        {"shared", set_shared, "true or false"},
        {"from", set_from, "VOLUME or VOLUME@SNAPSHOT"},
    };
    for (size_t i = 0; i < ARRAY_COUNT(table); i++) {
        if (strcmp(key, table[i].key) != 0)
            continue;
        struct volume_options changed = *options;
        if (!table[i].set(&changed, value))
            return volume_error_set(error, VOLUME_INVALID,
                                    "volume option %s: '%.200s' is invalid; use %s", key,
                                    ESCAPED(value), table[i].expected);
        if (changed.is_exclusive && changed.is_shared)
            return volume_error_set(error, VOLUME_INVALID,
                                    "the volume options exclusive and shared conflict; omit one");
        *options = changed;
        return VOLUME_OK;
    }
    return volume_error_set(error, VOLUME_INVALID,
                            "volume option '%.200s' is unknown; use size, owner, uid, gid, mode, "
                            "exclusive, shared or from",
                            ESCAPED(key));
}

/* The settings of an old volume have no key `shared` (migrate/README.md). */
enum volume_access volume_access_of(const struct volume_options *options)
{
    if (options->is_exclusive)
        return VOLUME_ACCESS_EXCLUSIVE;
    return options->is_shared || !options->has_shared ? VOLUME_ACCESS_SHARED
                                                      : VOLUME_ACCESS_GUARDED;
}

const char *volume_access_name(const struct volume_options *options)
{
    static const char *const names[] = {[VOLUME_ACCESS_GUARDED] = "guarded",
                                        [VOLUME_ACCESS_SHARED] = "shared",
                                        [VOLUME_ACCESS_EXCLUSIVE] = "exclusive"};
    return options->is_unknown ? "unknown" : names[volume_access_of(options)];
}

bool volume_hosts_contain(const struct volume_hosts *hosts, const char *name)
{
    for (uint32_t i = 0; i < hosts->count; i++)
        if (strcmp(hosts->names[i], name) == 0)
            return true;
    return false;
}
