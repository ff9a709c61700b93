#include "fs/fuse/system/mount_table.h"

#include <string.h>

#include "base/limits.h"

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

bool mount_table_has_option(const struct mntent *entry, const char *name)
{
    for (const char *option = entry->mnt_opts; *option; option += *option == ',') {
        size_t size = strcspn(option, ",=");
        if (size == strlen(name) && strncmp(option, name, size) == 0)
            return true;
        option += strcspn(option, ",");
    }
    return false;
}
