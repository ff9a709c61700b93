#include "base/text/advice.h"

#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <string.h>

#include "base/clock.h"
#include "base/escape.h"
#include "base/limits.h"
#include "base/linux/mountinfo.h"

static char own_state[PATH_MAX];
static bool is_on_arbiter;

void advice_set_state(const char *state_dir)
{
    snprintf(own_state, sizeof own_state, "%s", state_dir);
}

void advice_set_arbiter(bool is_arbiter)
{
    is_on_arbiter = is_arbiter;
}

static bool is_further_filesystem(const struct mountinfo *mount, const void *state_dir)
{
    return strcmp(mount->source, state_dir) != 0;
}

/* Without --state, a command prefers a mounted filesystem to the default one. A daemon words its
 * remedies several times a second, so it reads the mount table only once a second. */
bool advice_needs_state(void)
{
    static _Atomic uint64_t valid_until_ns;
    static atomic_bool has_further;
    struct mountinfo mount;
    if (strcmp(own_state, HOST_STATE_DIR) != 0)
        return own_state[0] != '\0';
    if (clock_now_ns() >= valid_until_ns) {
        has_further = mountinfo_find(is_further_filesystem, own_state, &mount) != -ENOENT;
        valid_until_ns = clock_now_ns() + NS_PER_S;
    }
    return has_further;
}

static void append(char out[ADVICE_SIZE], const char *text, size_t size_max)
{
    size_t room = ADVICE_SIZE - 1 - strlen(out);
    strncat(out, text, size_max < room ? size_max : room);
}

const char *advice_quote(const char *word, char out[ADVICE_SIZE])
{
    const char *at = word;
    while (*at && (isalnum((unsigned char)*at) || strchr("/._-+=:@", *at)))
        at++;
    if (!*at)
        return word;
    snprintf(out, ADVICE_SIZE, "'");
    for (at = word; *at; at++) /* a backslash would be printed as \x5c */
        append(out, *at == '\'' ? "'\"'\"'" : (const char[]){*at, '\0'}, ADVICE_SIZE);
    append(out, "'", ADVICE_SIZE);
    return out;
}

const char *advice_command(char out[ADVICE_SIZE], bool needs_store, const char *format, ...)
{
    int error = errno; /* another argument of the caller may be strerror(errno) */
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(out, ADVICE_SIZE, format, arguments);
    va_end(arguments);
    if (is_on_arbiter && needs_store) {
        append(out, " on a host that stores the files", ADVICE_SIZE);
    } else if (advice_needs_state()) {
        append(out, " --state ", ADVICE_SIZE);
        append(out, SHELL_WORD(own_state), ADVICE_SIZE);
    }
    errno = error;
    return out;
}

const char *advice_format(char out[ADVICE_SIZE], const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(out, ADVICE_SIZE, format, arguments);
    va_end(arguments);
    return out;
}

void advice_print(FILE *out, const char *format, ...)
{
    char line[ADVICE_SIZE];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(line, sizeof line, format, arguments);
    va_end(arguments);
    fprintf(out, "%s\n", ESCAPED(line));
}
