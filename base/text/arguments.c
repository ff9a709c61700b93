#include "base/text/arguments.h"

#include <errno.h>
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/assert.h"
#include "base/escape.h"
#include "base/limits.h"
#include "base/text/complain.h"

/* Builds the tables for getopt_long(), which then returns the index in @table for a long option and
 * the letter for a short one. Returns the index of --help. */
static int fill(const struct argument *table, struct option *names, char *letters)
{
    for (int i = 0;; i++) {
        const struct argument *a = &table[i];
        bool has_value = a->text || a->read;
        ASSERT(i < ARGUMENTS_MAX);
        if (a->name)
            *names++ = (struct option){a->name, has_value, NULL, i};
        if (a->letter)
            *letters++ = a->letter;
        if (a->letter && has_value)
            *letters++ = ':';
        if (a->name && strcmp(a->name, "help") == 0)
            return i;
    }
}

/* Returns 0, or -1 after printing an error. */
static int take(const struct argument *a)
{
    if (a->print && fputs(a->print, stdout) != EOF && fflush(stdout) == 0)
        exit(0);
    if (a->print) {
        complain("cannot write to the standard output: %s; the output is incomplete",
                 strerror(errno));
        return -1;
    }
    if (a->flag)
        *a->flag = true;
    if (a->text)
        *a->text = optarg;
    return a->read ? a->read(optarg, a->into) : 0;
}

/* Replaces the message of getopt_long(), which prints control characters as they are. */
static void print_error(char **argv, bool lacks_value)
{
    const char letter[] = {'-', (char)optopt, '\0'};
    bool is_letter = !lacks_value && (unsigned)optopt >= ARGUMENTS_MAX;
    fprintf(stderr, "%s: option '%s' %s\n", ESCAPED(argv[0]),
            ESCAPED(is_letter ? letter : argv[optind - 1]),
            lacks_value ? "needs a value" : "is not valid");
}

void arguments_read(int argc, char **argv, const struct argument *table, int wrong)
{
    struct option names[ARGUMENTS_MAX + 1] = {0};
    char letters[2 * ARGUMENTS_MAX + 2] = ":";
    int help = fill(table, names, letters + 1), option;
    while ((option = getopt_long(argc, argv, letters, names, NULL)) != -1) {
        int i = 0;
        while (i <= help && option != i && option != table[i].letter)
            i++;
        if (i > help) {
            print_error(argv, option == ':');
            fputs(table[help].print, stderr);
        }
        if (i > help || take(&table[i]) < 0)
            exit(wrong);
    }
}

/* ---- spellings ---- */

const char *arguments_verb(const char *word)
{
    if (strcmp(word, "ls") == 0)
        return "list";
    return strcmp(word, "rm") == 0 || strcmp(word, "delete") == 0 ? "remove" : word;
}

const char *arguments_switch(const char *word)
{
    static const char *const words[] = {"off", "on", "false", "true", "no", "yes", "0", "1"};
    for (size_t i = 0; i < ARRAY_COUNT(words); i++)
        if (strcasecmp(word, words[i]) == 0)
            return words[i % 2];
    return NULL;
}

int arguments_next_item(const char **list, char *item, size_t size)
{
    static const char separators[] = ", \t\r\n";
    const char *start = *list + strspn(*list, separators);
    size_t length = strcspn(start, separators);
    snprintf(item, size, "%.*s", (int)(length < size ? length : size - 1), start);
    *list = start + length;
    return length >= size ? -E2BIG : length > 0;
}
