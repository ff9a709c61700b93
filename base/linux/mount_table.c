#include "base/linux/mount_table.h"

#include <errno.h>
#include <string.h>

#include "base/limits.h"
#include "base/linux/mountinfo.h"

#define BLANKS " \t\n"

static void unescape(char *text)
{
    static const struct {
        const char *code;
        char meaning;
    } escapes[] = {
        {"\\040", ' '}, {"\\011", '\t'}, {"\\012", '\n'}, {"\\134", '\\'}, {"\\\\", '\\'}};
    char *out = text;
    while (*text) {
        size_t i = 0;
        while (i < ARRAY_COUNT(escapes) &&
               strncmp(text, escapes[i].code, strlen(escapes[i].code)) != 0)
            i++;
        if (i < ARRAY_COUNT(escapes)) {
            *out++ = escapes[i].meaning;
            text += strlen(escapes[i].code);
        } else {
            *out++ = *text++;
        }
    }
    *out = '\0';
}

static char *take_field(char **rest)
{
    char *field = *rest + strspn(*rest, BLANKS);
    *rest = field + strcspn(field, BLANKS);
    if (**rest)
        *(*rest)++ = '\0';
    unescape(field);
    return field;
}

static void skip_line(FILE *file)
{
    int c;
    do
        c = getc(file);
    while (c != '\n' && c != EOF);
}

bool mount_table_next(FILE *file, struct mntent *entry, char *room, int room_size)
{
    while (fgets(room, room_size, file)) {
        if (!strchr(room, '\n'))
            skip_line(file);
        char *rest = room + strspn(room, BLANKS);
        if (*rest == '\0' || *rest == '#')
            continue;
        *entry = (struct mntent){0};
        entry->mnt_fsname = take_field(&rest);
        entry->mnt_dir = take_field(&rest);
        entry->mnt_type = take_field(&rest);
        entry->mnt_opts = take_field(&rest);
        return true;
    }
    return false;
}

bool mount_table_has_option(const char *options, const char *name)
{
    for (const char *option = options; *option; option += *option == ',') {
        size_t size = strcspn(option, ",=");
        if (size == strlen(name) && strncmp(option, name, size) == 0)
            return true;
        option += strcspn(option, ",");
    }
    return false;
}

/* ---- entries ---- */

/* Removes repeated and trailing slashes and "." components, without accessing any mount. */
static void normalize(char *path)
{
    char *to = path;
    if (!path[0])
        return;
    for (const char *from = path; *from; from++) {
        if (from[0] == '/' && from[1] == '.' && (from[2] == '/' || !from[2]))
            from++;
        else if (from[0] != '/' || (from[1] && from[1] != '/'))
            *to++ = *from;
    }
    if (to == path)
        *to++ = '/';
    *to = '\0';
}

bool fstab_next(FILE *file, struct mntent *entry, char *room, int room_size)
{
    if (!mount_table_next(file, entry, room, room_size))
        return false;
    normalize(entry->mnt_fsname);
    normalize(entry->mnt_dir);
    entry->mnt_type[strcspn(entry->mnt_type, "\r")] = '\0';
    entry->mnt_opts[strcspn(entry->mnt_opts, "\r")] = '\0';
    return true;
}

bool fstab_is_paxfs(const struct mntent *entry)
{
    return strcmp(entry->mnt_type, "paxfs") == 0 || strcmp(entry->mnt_type, PAXFS_MOUNT_TYPE) == 0;
}

static bool leads_to(const char *path, const char *resolved)
{
    char real[PATH_MAX];
    return strcmp(path, resolved) == 0 ||
           (mountinfo_resolve(path, real) == 0 && strcmp(real, resolved) == 0);
}

bool fstab_has_source(const struct mntent *entry, const char *state_dir)
{
    return leads_to(entry->mnt_fsname, state_dir);
}

/* ---- searches ---- */

struct search {
    const char *state_dir, *dir; /* NULL: any */
    bool is_at_boot;
    unsigned skip;
    struct mntent found;
    char room[3 * PATH_MAX];
};

static bool find(const char *path, struct search *s)
{
    const struct mntent *e = &s->found;
    bool is_found = false;
    FILE *file = fopen(path, "re");
    while (file && !is_found && fstab_next(file, &s->found, s->room, sizeof s->room))
        is_found = fstab_is_paxfs(e) && (!s->state_dir || fstab_has_source(e, s->state_dir)) &&
                   (!s->dir || leads_to(e->mnt_dir, s->dir)) &&
                   !(s->is_at_boot && mount_table_has_option(e->mnt_opts, "noauto")) &&
                   s->skip-- == 0;
    if (file)
        fclose(file);
    return is_found;
}

static int copy_path(char *to, const char *from)
{
    snprintf(to, PATH_MAX, "%s", from);
    return 0;
}

int fstab_find(const char *path, const char *state_dir, char *dir)
{
    struct search s = {.state_dir = state_dir, .is_at_boot = true};
    return find(path, &s) ? copy_path(dir, s.found.mnt_dir) : -ENOENT;
}

int fstab_mount_point(const char *path, const char *state_dir, unsigned index, char *dir)
{
    struct search s = {.state_dir = state_dir, .skip = index};
    return find(path, &s) ? copy_path(dir, s.found.mnt_dir) : -ENOENT;
}

int fstab_find_in_use(const char *path, const char *state_dir, char *dir)
{
    char listed[PATH_MAX];
    char real[PATH_MAX];
    struct mountinfo mount;
    int rc = fstab_find(path, state_dir, dir);
    for (unsigned i = 0; rc == 0 && fstab_mount_point(path, state_dir, i, listed) == 0; i++)
        if (mountinfo_resolve(listed, real) == 0 && mountinfo_at(real, &mount) == 0 &&
            strcmp(mount.source, state_dir) == 0)
            return copy_path(dir, real);
    return rc;
}

bool fstab_options(const char *path, const char *state_dir, const char *dir, char *options,
                   size_t size)
{
    const char *const keys[][2] = {{state_dir, dir}, {state_dir, NULL}, {NULL, dir}};
    options[0] = '\0';
    for (size_t i = 0; i < ARRAY_COUNT(keys); i++) {
        struct search s = {.state_dir = keys[i][0], .dir = keys[i][1]};
        if (find(path, &s)) {
            snprintf(options, size, "%s", s.found.mnt_opts);
            return true;
        }
    }
    return false;
}

/* The last cache= counts. */
static bool has_cache_pages(char *options)
{
    bool has = false;
    for (const char *option; (option = strsep(&options, ","));)
        if (strncmp(option, "cache=", strlen("cache=")) == 0)
            has = strcmp(option, "cache=pages") == 0;
    return has;
}

bool fstab_names_cache_pages(const char *path, const char *state_dir, const char *dir)
{
    bool names = false;
    for (unsigned i = 0;; i++) {
        struct search s = {.state_dir = state_dir, .skip = i};
        if (!find(path, &s))
            return names;
        if (strcmp(s.found.mnt_dir, dir) == 0)
            return has_cache_pages(s.found.mnt_opts);
        if (i == 0)
            names = has_cache_pages(s.found.mnt_opts);
    }
}

int fstab_source(const char *path, unsigned index, char *state_dir)
{
    struct search s = {.skip = index};
    return find(path, &s) ? copy_path(state_dir, s.found.mnt_fsname) : -ENOENT;
}

int fstab_source_at(const char *path, const char *dir, char *state_dir)
{
    struct search s = {.dir = dir};
    return find(path, &s) ? copy_path(state_dir, s.found.mnt_fsname) : -ENOENT;
}
