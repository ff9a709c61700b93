#include "base/text/arguments.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

enum { WRONG = 3 };

struct given {
    const char *state;
    bool json, lazily;
    int number;
};

static int read_number(char *value, void *into)
{
    *(int *)into = (int)strtol(value, NULL, 10);
    return *(int *)into > 0 ? 0 : -1;
}

/* Parses @words, which begins with the program's name and ends with NULL. */
static struct given read_words(char **words)
{
    struct given g = {0};
    const struct argument table[] = {
        {"state", 's', .text = &g.state},   {"json", .flag = &g.json},
        {.letter = 'l', .flag = &g.lazily}, {"number", .read = read_number, .into = &g.number},
        {"help", 'h', .print = "usage\n"},
    };
    int count = 0;
    while (words[count])
        count++;
    arguments_read(count, words, table, WRONG);
    return g;
}

#define READ(...) read_words((char *[]){"verb", __VA_ARGS__, NULL})

Test(arguments, each_value_is_stored_as_the_table_specifies)
{
    struct given g = READ("--sta", "a", "operand", "--number=7", "-ls", "b");
    cr_expect_str_eq(g.state, "b", "the last value wins");
    cr_expect(g.lazily && !g.json);
    cr_expect_eq(g.number, 7);
    cr_expect_eq(optind, 6, "the operand is last");
}

Test(arguments, help_exits_with_0, .exit_code = 0)
{
    READ("--he", "--nope");
    abort();
}

Test(arguments, an_unknown_option_exits_with_an_error, .exit_code = WRONG)
{
    READ("--nope");
}

Test(arguments, an_invalid_value_exits_with_an_error, .exit_code = WRONG)
{
    READ("--number", "0", "--help");
}

Test(arguments, commas_and_white_space_separate_the_items_of_a_list)
{
    const char *list = " a=1, b\n\tlong,,c,";
    char item[4];
    cr_expect(arguments_next_item(&list, item, sizeof item) == 1 && strcmp(item, "a=1") == 0);
    cr_expect(arguments_next_item(&list, item, sizeof item) == 1 && strcmp(item, "b") == 0);
    cr_expect_eq(arguments_next_item(&list, item, sizeof item), -E2BIG);
    cr_expect(arguments_next_item(&list, item, sizeof item) == 1 && strcmp(item, "c") == 0);
    cr_expect_eq(arguments_next_item(&list, item, sizeof item), 0);
}
