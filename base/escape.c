#include "base/escape.h"

#include <stdlib.h>
#include <string.h>

#include "base/limits.h"

enum { NAME_ROOM = 2048 }; /* for an escaped file name, which may follow "--option=" */

size_t escape_character_size(const char *text, size_t left)
{
    const unsigned char *s = (const unsigned char *)text;
    size_t size = s[0] < 0x80 ? 1 : s[0] < 0xc2 ? 0 : s[0] < 0xe0 ? 2 : s[0] < 0xf0 ? 3 : 4;
    if (size == 0 || s[0] > 0xf4 || size > left)
        return 0;
    for (size_t i = 1; i < size; i++)
        if ((s[i] & 0xc0) != 0x80)
            return 0;
    bool overlong = (s[0] == 0xe0 && s[1] < 0xa0) || (s[0] == 0xf0 && s[1] < 0x90);
    bool not_a_character = (s[0] == 0xed && s[1] > 0x9f) || (s[0] == 0xf4 && s[1] > 0x8f);
    return overlong || not_a_character ? 0 : size;
}

bool escape_is_control(const char *text)
{
    const unsigned char *s = (const unsigned char *)text;
    return s[0] < 0x20 || s[0] == 0x7f || (s[0] == 0xc2 && s[1] < 0xa0);
}

/* Writes the printed form of the first character of @text to @out, and returns the rest. */
static const char *escape_first(const char *text, const char *also, bool keeps_backslash,
                                char out[ESCAPE_GROWTH + 1])
{
    size_t size = escape_character_size(text, strnlen(text, ESCAPE_GROWTH));
    if (size > 0 && !escape_is_control(text) && !strchr(also, *text) &&
        (*text != '\\' || keeps_backslash)) {
        memcpy(out, text, size);
        out[size] = '\0';
        return text + size;
    }
    /* The second byte of a C1 control is invalid alone, so it is escaped next. */
    snprintf(out, ESCAPE_GROWTH + 1, "\\x%02x", (unsigned char)*text);
    return text + 1;
}

static const char *escape_all(const char *text, const char *also, bool keeps_backslash, char *out,
                              size_t room)
{
    char one[ESCAPE_GROWTH + 1];
    size_t at = 0;
    while (*text) {
        text = escape_first(text, also, keeps_backslash, one);
        size_t size = strlen(one);
        if (at + size >= room)
            break;
        memcpy(out + at, one, size);
        at += size;
    }
    out[at] = '\0';
    return out;
}

const char *escape(const char *text, const char *also, char *out, size_t room)
{
    return escape_all(text, also, false, out, room);
}

const char *escape_line(const char *text, char *out, size_t room)
{
    return escape_all(text, "", true, out, room);
}

void escape_print(FILE *out, const char *text, const char *also)
{
    char one[ESCAPE_GROWTH + 1];
    while (*text) {
        text = escape_first(text, also, false, one);
        fputs(one, out);
    }
}

/* ---- reading ---- */

/* Returns the byte for which the start of @text stands if it is \xNN, otherwise 0. */
static int escaped_byte(const char *text)
{
    if (text[0] != '\\' || text[1] != 'x' || strspn(text + 2, "0123456789abcdef") < 2)
        return 0;
    return (int)strtol((const char[]){text[2], text[3], '\0'}, NULL, 16);
}

void escape_undo(char *text)
{
    char *to = text;
    while (*text) {
        int byte = escaped_byte(text);
        *to++ = (char)(byte ? byte : *text);
        text += byte ? ESCAPE_GROWTH : 1;
    }
    *to = '\0';
}

/* Returns true and sets @name if a command could have printed it as the @size bytes at @text. */
static bool read_name(const char *text, size_t size, char name[NAME_ROOM])
{
    static const char *const variants[] = {"", ESCAPE_ARROW, ESCAPE_QUOTE};
    char printed[NAME_ROOM + ESCAPE_GROWTH];
    if (size >= NAME_ROOM)
        return false;
    memcpy(name, text, size);
    name[size] = '\0';
    escape_undo(name);
    for (size_t i = 0; i < ARRAY_COUNT(variants); i++)
        if (strlen(escape(name, variants[i], printed, sizeof printed)) == size &&
            memcmp(printed, text, size) == 0)
            return true;
    return false;
}

void escape_read_path(char *path)
{
    char name[NAME_ROOM];
    while (*(path += strspn(path, "/"))) {
        size_t size = strcspn(path, "/");
        if (memchr(path, '\\', size) && read_name(path, size, name)) {
            const char *rest = path + size;
            size = strlen(name);
            memcpy(path, name, size);
            memmove(path + size, rest, strlen(rest) + 1);
        }
        path += size;
    }
}
