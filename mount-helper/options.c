#include "mount-helper/options.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>

#include "base/limits.h"
#include "base/text/quantity.h"

#define TIMEO_S_MAX UINT64_C(31536000) /* a year: more is a slip of the keyboard */

struct flag_option {
    const char *name;
    unsigned long set, clear;
};

static const struct flag_option flag_options[] = {
    {"ro", MS_RDONLY, 0},
    {"rw", 0, MS_RDONLY},
    {"nosuid", MS_NOSUID, 0},
    {"suid", 0, MS_NOSUID},
    {"nodev", MS_NODEV, 0},
    {"dev", 0, MS_NODEV},
    {"noexec", MS_NOEXEC, 0},
    {"exec", 0, MS_NOEXEC},
    {"sync", MS_SYNCHRONOUS, 0},
    {"async", 0, MS_SYNCHRONOUS},
    {"dirsync", MS_DIRSYNC, 0},
    {"noatime", MS_NOATIME, MS_RELATIME | MS_STRICTATIME},
    {"atime", 0, MS_NOATIME},
    {"relatime", MS_RELATIME, MS_NOATIME | MS_STRICTATIME},
    {"norelatime", 0, MS_RELATIME},
    {"strictatime", MS_STRICTATIME, MS_NOATIME | MS_RELATIME},
    {"nostrictatime", 0, MS_STRICTATIME},
    {"nodiratime", MS_NODIRATIME, 0},
    {"diratime", 0, MS_NODIRATIME},
    {"lazytime", MS_LAZYTIME, 0},
    {"nolazytime", 0, MS_LAZYTIME},
    {"silent", MS_SILENT, 0},
    {"loud", 0, MS_SILENT},
    {"nosymfollow", MS_NOSYMFOLLOW, 0},
    {"symfollow", 0, MS_NOSYMFOLLOW},
    {"remount", MS_REMOUNT, 0},
    /* fstab's words for mount(8) and systemd, and what always holds on a paxfs mount. */
    {"defaults", 0, 0},
    {"_netdev", 0, 0},
    {"nofail", 0, 0},
    {"auto", 0, 0},
    {"noauto", 0, 0},
    {"user", 0, 0},
    {"users", 0, 0},
    {"nouser", 0, 0},
    {"owner", 0, 0},
    {"group", 0, 0},
    {"iversion", 0, 0},
    {"noiversion", 0, 0},
    {"nomand", 0, 0},
    {"seclabel", 0, 0},
    {"allow_other", 0, 0},
    {"default_permissions", 0, 0},
};

/* The ids are what the kernel shows of a mount, and mount(8) hands back on a remount. */
static const char *const ignored_prefixes[] = {
    "x-", "X-", "user=", "comment=", "user_id=0", "group_id=0"};

static bool text_is(const char *text, size_t size, const char *word)
{
    return strlen(word) == size && memcmp(text, word, size) == 0;
}

static bool text_starts_with(const char *text, size_t size, const char *prefix)
{
    size_t prefix_size = strlen(prefix);
    return size >= prefix_size && memcmp(text, prefix, prefix_size) == 0;
}

static int parse_seconds(const char *text, size_t size, uint64_t *ns)
{
    char copy[64];
    uint64_t value;
    if (snprintf(copy, sizeof copy, "%.*s", (int)size, text) >= (int)sizeof copy ||
        quantity_parse_time(copy, NS_PER_S, &value) < 0 || value / NS_PER_S > TIMEO_S_MAX)
        return -EINVAL;
    *ns = value;
    return 0;
}

static bool apply_flag_option(const char *text, size_t size, struct mount_options *o)
{
    for (size_t i = 0; i < ARRAY_COUNT(flag_options); i++) {
        if (text_is(text, size, flag_options[i].name)) {
            o->flags &= ~flag_options[i].clear;
            o->flags |= flag_options[i].set;
            return true;
        }
    }
    for (size_t i = 0; i < ARRAY_COUNT(ignored_prefixes); i++) {
        if (text_starts_with(text, size, ignored_prefixes[i]))
            return true;
    }
    return false;
}

static int parse_cache(const char *text, size_t size, struct mount_options *o, char *error,
                       size_t error_size)
{
    o->cache_given = true;
    o->cache_none = text_is(text, size, "cache=none");
    o->cache_pages = text_is(text, size, "cache=pages");
    if (o->cache_none || o->cache_pages)
        return 0;
    snprintf(error, error_size,
             "mount option '%.*s': unknown cache mode; use cache=pages or cache=none, or omit it",
             (int)size, text);
    return -EINVAL;
}

static int parse_fallback(const char *text, size_t size, struct mount_options *o, char *error,
                          size_t error_size)
{
    const size_t prefix = strlen("fallback=");
    o->fallback_given = true;
    if (parse_seconds(text + prefix, size - prefix, &o->fallback_ns) == 0 &&
        (o->fallback_ns == 0 || o->fallback_ns >= NS_PER_S))
        return 0;
    snprintf(error, error_size,
             "mount option '%.*s': not a number of seconds from 1 up; use fallback=10, for "
             "example, or fallback=0 to wait for a quorum",
             (int)size, text);
    return -EINVAL;
}

static bool is_context(const char *text, size_t size)
{
    static const char *const prefixes[] = {"context=", "fscontext=", "defcontext=", "rootcontext="};
    for (size_t i = 0; i < ARRAY_COUNT(prefixes); i++) {
        if (text_starts_with(text, size, prefixes[i]))
            return true;
    }
    return false;
}

static int add_context(const char *text, size_t size, struct mount_options *o, char *error,
                       size_t error_size)
{
    size_t used = strlen(o->contexts);
    if (used + 1 + size < sizeof o->contexts) {
        snprintf(o->contexts + used, sizeof o->contexts - used, ",%.*s", (int)size, text);
        return 0;
    }
    snprintf(error, error_size, "the SELinux mount options exceed %zu bytes; shorten them",
             sizeof o->contexts - 1);
    return -EINVAL;
}

/* An SELinux context may contain commas if it is quoted. */
size_t options_first_size(const char *text)
{
    size_t size = strcspn(text, ",\"");
    const char *closing = text[size] == '"' ? strchr(text + size + 1, '"') : NULL;
    size = closing ? (size_t)(closing - text) : size;
    return size + strcspn(text + size, ",");
}

static int parse_one(const char *text, size_t size, bool sloppy, struct mount_options *o,
                     char *error, size_t error_size)
{
    static const char timeo[] = "timeo=";
    const size_t timeo_size = sizeof(timeo) - 1;

    if (size == 0 || apply_flag_option(text, size, o))
        return 0;
    if (text_starts_with(text, size, timeo)) {
        o->timeo_given = true;
        if (parse_seconds(text + timeo_size, size - timeo_size, &o->timeo_ns) == 0)
            return 0;
        snprintf(error, error_size,
                 "mount option '%.*s': not a number of seconds; use timeo=30, for example, or "
                 "timeo=0 to wait indefinitely",
                 (int)size, text);
        return -EINVAL;
    }
    if (text_is(text, size, "buffered")) {
        o->is_buffered = true;
        return 0;
    }
    if (text_is(text, size, "relaxed")) {
        o->is_relaxed = true;
        return 0;
    }
    if (text_is(text, size, "parallel")) {
        o->is_parallel = true;
        return 0;
    }
    if (text_starts_with(text, size, "cache="))
        return parse_cache(text, size, o, error, error_size);
    if (text_starts_with(text, size, "fallback="))
        return parse_fallback(text, size, o, error, error_size);
    if (is_context(text, size))
        return add_context(text, size, o, error, error_size);
    if (sloppy)
        return 0;
    snprintf(error, error_size,
             "unknown mount option '%.*s'; paxfs supports ro, timeo=SECONDS, cache=pages, "
             "cache=none, fallback=SECONDS, relaxed, buffered, parallel, allow_other and the "
             "generic options of mount(8)",
             (int)size, text);
    return -EINVAL;
}

int options_parse(const char *text, bool sloppy, struct mount_options *o, char *error,
                  size_t error_size)
{
    while (*text) {
        size_t size = options_first_size(text);
        int rc = parse_one(text, size, sloppy, o, error, error_size);
        if (rc < 0)
            return rc;
        text += size;
        if (*text == ',')
            text++;
    }
    return 0;
}

int options_check_kernel(const struct mount_options *o, const char *release, char *error,
                         size_t error_size)
{
    if (!o->cache_none || strverscmp(release, "6.6") >= 0)
        return 0;
    return options_refuse_cache_none(release, error, error_size);
}

int options_refuse_cache_none(const char *release, char *error, size_t error_size)
{
    snprintf(error, error_size,
             "mount option 'cache=none' needs Linux 6.6 or later, and this host runs %s, where it "
             "would disable shared mappings; upgrade the kernel or omit the option",
             release);
    return -EOPNOTSUPP;
}

unsigned long options_flags_of(const char *shown)
{
    struct mount_options o = {.flags = MS_STRICTATIME}; /* the kernel shows only the other modes */
    bool is_read_only = false;
    for (size_t size; *shown; shown += size + (shown[size] == ',')) {
        size = options_first_size(shown);
        is_read_only |= text_is(shown, size, "ro"); /* either the mount or the filesystem */
        apply_flag_option(shown, size, &o);
    }
    return o.flags | (is_read_only ? MS_RDONLY : 0);
}

void options_print(const struct mount_options *o, char *text, size_t room)
{
    int size =
        snprintf(text, room, "timeo=%llu.%09llu%s%s", (unsigned long long)(o->timeo_ns / NS_PER_S),
                 (unsigned long long)(o->timeo_ns % NS_PER_S), o->cache_none ? ",cache=none" : "",
                 o->contexts);
    if (o->cache_pages && (size_t)size < room)
        size += snprintf(text + size, room - (size_t)size, ",cache=pages");
    if (o->is_buffered && (size_t)size < room)
        size += snprintf(text + size, room - (size_t)size, ",buffered");
    if (o->is_relaxed && (size_t)size < room)
        size += snprintf(text + size, room - (size_t)size, ",relaxed");
    if (o->is_parallel && (size_t)size < room)
        size += snprintf(text + size, room - (size_t)size, ",parallel");
    if (o->fallback_ns > 0 && (size_t)size < room)
        size += snprintf(text + size, room - (size_t)size, ",fallback=%llu.%09llu",
                         (unsigned long long)(o->fallback_ns / NS_PER_S),
                         (unsigned long long)(o->fallback_ns % NS_PER_S));
    for (size_t i = 0; i < ARRAY_COUNT(flag_options); i++) {
        const struct flag_option *f = &flag_options[i];
        if (f->set && f->set != MS_REMOUNT && (o->flags & f->set) && (size_t)size < room)
            size += snprintf(text + size, room - (size_t)size, ",%s", f->name);
    }
}
