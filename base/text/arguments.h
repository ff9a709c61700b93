/* base/text/arguments.h: table-driven parsing of command-line options with getopt_long(), and the
 * spellings that all commands share. For numbers and times, see quantity.h. */
#ifndef BASE_TEXT_ARGUMENTS_H
#define BASE_TEXT_ARGUMENTS_H

#include <unistd.h> /* optind */

/* An option and the destination of its value. Set one of `flag`, `text`, `read` and `print`. */
struct argument {
    const char *name; /* long form; NULL: none */
    char letter;      /* short form; 0: none */
    bool *flag;       /* set to true */
    const char **text;
    int (*read)(char *value, void *into); /* prints an error and returns < 0 if invalid */
    void *into;
    const char *print; /* printed to stdout; the program then exits */
};

enum { ARGUMENTS_MAX = 16 };

/* Parses the options in @argv. The last entry of @table is --help. Afterwards `optind` is the index
 * of the first operand. An invalid option terminates the program with exit code @wrong. */
void arguments_read(int argc, char **argv, const struct argument *table, int wrong);

/* Returns "list" for "ls", "remove" for "rm" and "delete", and otherwise @word. */
const char *arguments_verb(const char *word);
/* Returns "on" for on, true, yes and 1, "off" for their opposites, or NULL. Ignores the case. */
const char *arguments_switch(const char *word);
/* Copies the next item of *@list to @item, and advances *@list. Commas and white space separate
 * the items. Returns 1, 0 at the end, or -E2BIG if @item has only the beginning. */
int arguments_next_item(const char **list, char *item, size_t size);

#endif
