/* base/escape.h: makes names and paths safe to print. A file name may contain any byte except '/'
 * and NUL, so it could otherwise forge a line of output or send commands to a terminal.
 *
 * All commands follow one rule: each byte of a control character, of invalid UTF-8, or of a
 * backslash becomes \xNN. Two names therefore never look the same, and the rule can be reversed. */
#ifndef BASE_ESCAPE_H
#define BASE_ESCAPE_H

#include <stddef.h>
#include <stdio.h>

enum {
    ESCAPE_GROWTH = 4, /* one byte becomes at most this many */
    ESCAPED_SIZE = 8192,
};

/* Returns the size of the UTF-8 character at @text (RFC 3629), or 0 if it is invalid. */
size_t escape_character_size(const char *text, size_t left);
/* Returns true if the valid character at @text is a C0 or C1 control, or DEL. */
bool escape_is_control(const char *text);

/* Values for @also, where a character delimits the name. */
#define ESCAPE_ARROW ">"  /* in a line that may contain " -> " */
#define ESCAPE_QUOTE "\"" /* between double quotes, as in the log */

/* Copies @text to @out by the rule, and also escapes the bytes in @also. The result is truncated to
 * fit, between characters. Returns @out. */
const char *escape(const char *text, const char *also, char *out, size_t room);
/* The same for a text of any length. */
void escape_print(FILE *out, const char *text, const char *also);
/* Like escape(), but keeps backslashes: for a line in which the names are already escaped. */
const char *escape_line(const char *text, char *out, size_t room);

/* Reverses escape(), in place. */
void escape_undo(char *text);
/* Reverses it in each component of @path that is exactly what a command prints for some name. Other
 * components, such as systemd's "a\x2db.mount", are taken literally. */
void escape_read_path(char *path);

/* For an argument of printf(). The result is valid until the end of the enclosing block. */
#define ESCAPED(text)           escape(text, "", (char[ESCAPED_SIZE]){0}, ESCAPED_SIZE)
#define ESCAPED_IN_QUOTES(text) escape(text, ESCAPE_QUOTE, (char[ESCAPED_SIZE]){0}, ESCAPED_SIZE)

#endif
