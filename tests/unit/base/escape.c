#include "base/escape.h"

#include <criterion/criterion.h>
#include <string.h>

#include "base/log.h"

Test(escape, controls_and_invalid_bytes_are_escaped)
{
    cr_expect_str_eq(ESCAPED("a\n\033[m\x7f"), "a\\x0a\\x1b[m\\x7f");
    cr_expect_str_eq(ESCAPED("\xc2\x80\xc2\x9f"), "\\xc2\\x80\\xc2\\x9f");
    cr_expect_str_eq(ESCAPED("\xff\xc0\xaf\xed\xa0\x80\xe2\x82"),
                     "\\xff\\xc0\\xaf\\xed\\xa0\\x80\\xe2\\x82");
}

Test(escape, printable_text_is_unchanged)
{
    const char *text = "\xc2\xa0\xc3\xa9 \xe2\x82\xac \xf0\x9f\x98\x80 \" x0a";
    cr_expect_str_eq(ESCAPED(text), text);
}

Test(escape, a_backslash_is_escaped_in_a_name_but_not_again_in_its_line)
{
    char out[32];
    cr_expect_str_eq(ESCAPED("\\x0a"), "\\x5cx0a");
    cr_expect_str_eq(escape_line("\\x0a\n", out, sizeof out), "\\x0a\\x0a");
}

Test(escape, every_printed_path_is_read_back)
{
    static const char bytes[] = "\\x05ca/>\"\n\xc2\x9b\xff\xa9";
    static const char *const variants[] = {"", ESCAPE_ARROW, ESCAPE_QUOTE};
    const size_t base = sizeof bytes; /* the NUL gives the shorter paths */
    for (size_t number = 0; number < base * base * base * base; number++) {
        char path[5] = "", printed[32];
        for (size_t i = 0, rest = number; i < 4; i++, rest /= base)
            path[i] = bytes[rest % base];
        for (size_t i = 0; i < 3; i++) {
            escape(path, variants[i], printed, sizeof printed);
            escape_read_path(printed);
            if (strcmp(printed, path) != 0)
                cr_assert_fail("%s", ESCAPED(path));
        }
    }
}

Test(escape, a_component_that_no_command_prints_is_literal)
{
    static const char *const cases[][2] = {
        {"a\\x2db.mount", "a\\x2db.mount"},
        {"\\xc3\\xa9", "\\xc3\\xa9"},
        {"a\\x00b\\x2fc", "a\\x00b\\x2fc"},
        {"\\x0A\\x0\\", "\\x0A\\x0\\"},
        {"\n\\x0a", "\n\\x0a"},
        {"/a\\b//\\x0a/\n/", "/a\\b//\n/\n/"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char path[32];
        snprintf(path, sizeof path, "%s", cases[i][0]);
        escape_read_path(path);
        cr_expect_str_eq(path, cases[i][1]);
    }
}

Test(escape, a_quoted_value_cannot_end_its_quotes)
{
    cr_expect_str_eq(ESCAPED_IN_QUOTES("a\" b=\\"), "a\\x22 b=\\x5c");
}

Test(escape, truncation_splits_no_character_and_no_escape)
{
    char out[5];
    cr_expect_str_eq(escape("a\n", "", out, sizeof out), "a");
    cr_expect_str_eq(escape("\n\n", "", out, sizeof out), "\\x0a");
    cr_expect_str_eq(escape("ab\xe2\x82\xac", "", out, sizeof out), "ab");
}

Test(escape, a_name_cannot_forge_a_log_line)
{
    static char recent[LOG_RECENT_SIZE];
    log_event(LOG_DEBUG, "event=test name=%s", "a\nevent=forged\xff");
    log_recent(recent);
    cr_expect(strstr(recent, " event=test name=a\\x0aevent=forged\\xff\n"), "%s", recent);
}
