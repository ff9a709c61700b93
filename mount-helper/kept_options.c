#include "mount-helper/kept_options.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <unistd.h>

#include "base/escape.h"
#include "base/linux/mountinfo.h"
#include "base/note.h"
#include "base/text/complain.h"
#include "mount-helper/fstab.h"

#define NOTE "mount-options"
/* The last line of the record. The last release omits it, and also the option cache=pages. */
#define FORMAT_LINE "format=2\n"
/* If /etc/fstab has one of these, an exception lasts for only one mount. */
#define RESTRICTIONS (MS_RDONLY | MS_NOSUID | MS_NODEV | MS_NOEXEC | MS_NOSYMFOLLOW)

enum { NOTE_SIZE = 3 * ESCAPED_SIZE + 64 };

/* ---- lists ---- */

static const char *next_option(const char *at)
{
    at += options_first_size(at);
    return at + (*at == ',');
}

static void append(char list[OPTIONS_TEXT_SIZE], const char *option, size_t size)
{
    size_t used = strlen(list);
    if (size > 0)
        snprintf(list + used, OPTIONS_TEXT_SIZE - used, "%s%.*s", used ? "," : "", (int)size,
                 option);
}

/* Returns the mount(2) flags that the first option of @list sets or clears. */
static unsigned long flags_changed_by(const char *list)
{
    char option[OPTIONS_TEXT_SIZE] = "";
    struct mount_options none = {0}, all = {.flags = ~0UL};
    append(option, list, options_first_size(list));
    (void)options_parse(option, true, &none, NULL, 0);
    (void)options_parse(option, true, &all, NULL, 0);
    return none.flags | ~all.flags;
}

static bool has_name(const char *option, const char *name, size_t size)
{
    return strncmp(option, name, size) == 0 && strchr(",=", option[size]);
}

/* Options such as x-systemd.requires= can occur several times with different values. */
static bool is_overridden(const char *option, const char *given)
{
    size_t size =
        strncmp(option, "x-", 2) == 0 ? options_first_size(option) : strcspn(option, ",=");
    unsigned long flags = flags_changed_by(option);
    for (; *given; given = next_option(given))
        if (has_name(given, option, size) || has_name(given, "defaults", strlen("defaults")) ||
            (strncmp(option, "no", 2) == 0 && has_name(given, option + 2, size - 2)) ||
            (flags && (flags & ~flags_changed_by(given)) == 0))
            return true;
    return false;
}

void kept_options_merge(const char *kept, const char *given, char out[OPTIONS_TEXT_SIZE])
{
    out[0] = '\0';
    for (; *kept; kept = next_option(kept))
        if (!is_overridden(kept, given))
            append(out, kept, options_first_size(kept));
    append(out, given, strlen(given));
}

struct mount_options kept_options_parse(const char *list)
{
    struct mount_options o = {0};
    for (; *list; list = next_option(list)) { /* an invalid value must not hide a later `ro` */
        char option[OPTIONS_TEXT_SIZE] = "";
        struct mount_options more = o;
        append(option, list, options_first_size(list));
        if (options_parse(option, true, &more, NULL, 0) == 0)
            o = more;
    }
    return o;
}

/* Prints @o as a person would write it: without defaults and trailing zeros. */
static void print_short(struct mount_options o, char out[OPTIONS_TEXT_SIZE])
{
    char list[OPTIONS_TEXT_SIZE];
    o.flags &= ~(unsigned long)MS_RELATIME;
    options_print(&o, list, sizeof list);
    out[0] = '\0';
    for (const char *at = list; *at; at = next_option(at)) {
        size_t size = options_first_size(at);
        bool is_timeo = has_name(at, "timeo", strlen("timeo"));
        if (is_timeo || has_name(at, "fallback", strlen("fallback"))) {
            while (at[size - 1] == '0')
                size--;
            size -= at[size - 1] == '.';
        }
        if (!is_timeo || o.timeo_ns)
            append(out, at, size);
    }
}

bool kept_options_have_same_effect(const char *one, const char *other)
{
    char first[OPTIONS_TEXT_SIZE], second[OPTIONS_TEXT_SIZE];
    print_short(kept_options_parse(one), first);
    print_short(kept_options_parse(other), second);
    return strcmp(first, second) == 0;
}

/* ---- the record ---- */

struct last_mount {
    char dir[ESCAPED_SIZE], options[ESCAPED_SIZE], listed[ESCAPED_SIZE];
};

static bool read_field(char **text, const char *key, char out[ESCAPED_SIZE])
{
    const char *value = note_next(text, key);
    snprintf(out, ESCAPED_SIZE, "%s", value ? value : "");
    escape_undo(out);
    return value != NULL;
}

static bool read_last(const char *state_dir, struct last_mount *last)
{
    char text[NOTE_SIZE], *at = text;
    if (note_read(state_dir, NOTE, text, sizeof text) < 0 || !read_field(&at, "dir=", last->dir) ||
        !read_field(&at, "options=", last->options) || !read_field(&at, "fstab=", last->listed))
        return false;
    size_t used = strlen(last->options);
    if (strcmp(at, FORMAT_LINE) != 0 && !kept_options_parse(last->options).cache_given &&
        fstab_names_cache_pages("/etc/fstab", state_dir, last->dir))
        snprintf(last->options + used, sizeof last->options - used, ",cache=pages");
    return true;
}

bool kept_options_last_dir(const char *state_dir, char *dir)
{
    struct last_mount last;
    return read_last(state_dir, &last) && snprintf(dir, PATH_MAX, "%s", last.dir) < PATH_MAX;
}

bool kept_options_of_last(const char *state_dir, const char *dir, struct mount_options *o)
{
    struct last_mount last;
    if (!read_last(state_dir, &last) || strcmp(last.dir, dir) != 0)
        return false;
    *o = kept_options_parse(last.options);
    return true;
}

void kept_options_save(const char *state_dir, const char *dir, const struct mount_options *o)
{
    char options[OPTIONS_TEXT_SIZE], listed[OPTIONS_TEXT_SIZE], text[NOTE_SIZE], saved[NOTE_SIZE];
    struct mount_options all = *o;
    if (o->flags & MS_REMOUNT) { /* it changes only the flags */
        kept_options_find(state_dir, dir, options);
        all = kept_options_parse(options);
        all.flags = o->flags;
    }
    print_short(all, options);
    (void)fstab_options("/etc/fstab", state_dir, dir, listed, sizeof listed);
    snprintf(text, sizeof text, "dir=%s\noptions=%s\nfstab=%s\n" FORMAT_LINE, ESCAPED(dir),
             ESCAPED(options), ESCAPED(listed));
    if (note_read(state_dir, NOTE, saved, sizeof saved) == 0 && strcmp(saved, text) == 0)
        return;
    int rc = note_write(state_dir, NOTE, text);
    if (rc < 0)
        (void)note_remove(state_dir, NOTE);
    if (rc < 0 && !kept_options_have_same_effect(options, listed))
        complain("warning: cannot write %s/" NOTE ": %s; repeat -o when you mount %s again",
                 state_dir, strerror(-rc), dir);
}

void kept_options_note_fstab(const char *state_dir, const char *dir, const char *listed)
{
    struct last_mount last;
    struct mount_options o = kept_options_parse(listed);
    if (read_last(state_dir, &last) && strcmp(last.dir, dir) == 0 &&
        kept_options_have_same_effect(last.options, listed))
        kept_options_save(state_dir, dir, &o);
}

void kept_options_of_kernel(const char *state_dir, const char *dir, char out[OPTIONS_TEXT_SIZE])
{
    struct mountinfo mount;
    out[0] = '\0';
    if (mountinfo_at(dir, &mount) == 0 && strcmp(mount.type, PAXFS_MOUNT_TYPE) == 0 &&
        strcmp(mount.source, state_dir) == 0)
        print_short((struct mount_options){.flags = options_flags_of(mount.options)}, out);
}

void kept_options_find(const char *state_dir, const char *dir, char out[OPTIONS_TEXT_SIZE])
{
    struct last_mount last;
    char listed[OPTIONS_TEXT_SIZE], current[OPTIONS_TEXT_SIZE], all[OPTIONS_TEXT_SIZE];
    bool is_listed = fstab_options("/etc/fstab", state_dir, dir, listed, sizeof listed);
    bool is_last_newer = read_last(state_dir, &last) && strcmp(last.dir, dir) == 0 &&
                         (!is_listed || kept_options_have_same_effect(last.listed, listed));
    kept_options_of_kernel(state_dir, dir, current);
    kept_options_merge(is_last_newer ? last.options : listed, current, all);
    struct mount_options kept = kept_options_parse(all);
    kept.flags |= kept_options_parse(listed).flags & RESTRICTIONS;
    print_short(kept, out);
}

bool kept_options_are_in_effect(const char *state_dir, const char *dir, const char *given)
{
    char actual[OPTIONS_TEXT_SIZE], wanted[OPTIONS_TEXT_SIZE];
    kept_options_of_kernel(state_dir, dir, actual);
    struct mount_options shown = kept_options_parse(actual), o = shown;
    (void)kept_options_of_last(state_dir, dir, &o);
    /* A remount can bypass the helper. fusermount3 adds nosuid and nodev to every mount. */
    unsigned long mask = geteuid() == 0 ? RESTRICTIONS : MS_RDONLY | MS_NOEXEC;
    o.flags = (o.flags & ~mask) | (shown.flags & mask);
    print_short(o, actual);
    kept_options_merge(actual, given, wanted);
    return kept_options_have_same_effect(wanted, actual);
}
