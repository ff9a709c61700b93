#include "base/text/complain.h"

#include <stdarg.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>

#include "base/text/advice.h"

static const char *program_name = "paxfs";
static atomic_bool has_open_line;

void complain_as(const char *program)
{
    program_name = program;
}

void complain_note_open_line(void)
{
    atomic_store(&has_open_line, true);
}

void complain_erase_open_line(void)
{
    if (atomic_exchange(&has_open_line, false))
        fputs("\r\033[K", stderr);
}

void complain(const char *format, ...)
{
    char line[2048];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    complain_erase_open_line();
    fflush(stdout); /* what was said before comes first */
    advice_print(stderr, "%s: %s", program_name, line);
}
