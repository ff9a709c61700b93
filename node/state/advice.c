#include "node/state/advice.h"

#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <stdarg.h>
#include <string.h>

#include "base/escape.h"
#include "base/limits.h"
#include "fs/fuse/system/mountinfo.h"

#define PROGRAM     "paxfs "
#define PUNCTUATION ",;.:)'`"

/* A command that takes --state. The others find the filesystem through a path. */
struct advised_command {
    const char *words;
    unsigned operands; /* at most; placeholders in capitals need not be counted */
    bool needs_store;
};

/* The first match applies. */
static const struct advised_command commands[] = {
    {"ahead acknowledge", 0, true},
    {"ahead on", 0, true},
    {"ahead off", 0, true},
    {"ahead", 0, true},
    {"backup forget", 0, true},
    {"compact", 0, true},
    {"config set", 2, false},
    {"doctor", 0, false},
    {"fence", 1, true},
    {"keys rotate", 0, true},
    {"leader transfer", 0, false},
    {"locks", 0, true},
    {"member add", 1, true},
    {"member ls", 0, false},
    {"member promote", 1, true},
    {"member remove", 1, true},
    {"member replace", 2, true},
    {"member set-addr", 2, true},
    {"ps", 0, true},
    {"quota list", 0, true},
    {"recover", 0, true},
    {"restart", 0, false},
    {"snapshot access", 0, true},
    {"snapshot keep", 1, true},
    {"snapshot list", 0, true},
    {"start", 0, false},
    {"status", 0, false},
    {"stop", 0, false},
    {"unfence", 1, true},
    {"upgrade finish", 0, true},
    {"upgrade", 0, false},
    {"verify", 0, true},
    {"volume list", 0, true},
    {"volume purge", 0, true},
    {"volume release", 2, true},
    {"volume restore", 0, true},
    {"volume retention", 0, true},
    {"volume undelete", 1, true},
};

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

/* ---- finding commands ---- */

static bool starts_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static const struct advised_command *command_at(const char *text, const char *at)
{
    if (!starts_with(at, PROGRAM) || (at > text && !strchr(" ('`", at[-1])))
        return NULL;
    at += strlen(PROGRAM);
    for (const struct advised_command *c = commands; c < commands + ARRAY_COUNT(commands); c++)
        if (starts_with(at, c->words) && strchr(" " PUNCTUATION, at[strlen(c->words)]))
            return c;
    return NULL;
}

static bool is_argument(const char *word, bool expects_operand)
{
    static const char *const prose[] = {"and ", "or ", "on a", "on t", "there"};
    for (size_t i = 0; i < ARRAY_COUNT(prose); i++)
        if (starts_with(word, prose[i]))
            return false;
    return expects_operand || starts_with(word, "--") || *word == '[' ||
           isupper((unsigned char)*word) || isdigit((unsigned char)*word);
}

/* Returns the end of the arguments that follow @at. */
static const char *skip_arguments(const char *at, unsigned operands)
{
    for (unsigned count = 0; *at == ' ' && is_argument(at + 1, count < operands); count++) {
        at += 1 + strcspn(at + 1, " ");
        while (strchr(PUNCTUATION, at[-1]))
            at--;
    }
    return at;
}

static bool names_other_host(const char *words)
{
    return (starts_with(words, "on ") || starts_with(words, "On ")) &&
           !starts_with(words + strlen("on "), "this host");
}

/* Returns true if a clause of the sentence before @command has named another host. */
static bool follows_other_host(const char *text, const char *command)
{
    static const char *const openings[] = {"; ", ": ", ", ", "run ", "then ", "token "};
    bool is_other = names_other_host(text);
    for (const char *at = text; at < command; at++) {
        if (starts_with(at, ". "))
            is_other = names_other_host(at + strlen(". "));
        for (size_t i = 0; i < ARRAY_COUNT(openings); i++)
            is_other |= starts_with(at, openings[i]) && names_other_host(at + strlen(openings[i]));
    }
    return is_other;
}

static bool is_complete(const char *text, const char *command, const char *end)
{
    size_t size = (size_t)(end - command);
    return memmem(command, size, "--state", strlen("--state")) ||
           memmem(command, size, "--help", strlen("--help")) || starts_with(end, " there") ||
           (*end == ' ' && names_other_host(end + 1)) || follows_other_host(text, command);
}

/* ---- completing them ---- */

static bool is_further_filesystem(const struct mountinfo *mount, const void *state_dir)
{
    return strcmp(mount->source, state_dir) != 0;
}

/* Without --state, a command prefers a mounted filesystem to the default one. */
static bool needs_state(void)
{
    struct mountinfo mount;
    return strcmp(own_state, HOST_STATE_DIR) != 0 ||
           mountinfo_find(is_further_filesystem, own_state, &mount) != -ENOENT;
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

const char *advice_complete(const char *text, char out[ADVICE_SIZE])
{
    const char *copied = text;
    out[0] = '\0';
    for (const char *at = text; own_state[0] && *at; at++) {
        const struct advised_command *c = at < copied ? NULL : command_at(text, at);
        if (!c)
            continue;
        const char *end = skip_arguments(at + strlen(PROGRAM) + strlen(c->words), c->operands);
        if (is_complete(text, at, end))
            continue;
        append(out, copied, (size_t)(end - copied));
        copied = end;
        if (is_on_arbiter && c->needs_store && !starts_with(end, " on this host")) {
            append(out, " on a host that stores the files", ADVICE_SIZE);
        } else if (needs_state()) {
            append(out, " --state ", ADVICE_SIZE);
            append(out, SHELL_WORD(own_state), ADVICE_SIZE);
        }
    }
    append(out, copied, ADVICE_SIZE);
    return out;
}

void advice_print(FILE *out, const char *format, ...)
{
    char line[ADVICE_SIZE];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(line, sizeof line, format, arguments);
    va_end(arguments);
    fprintf(out, "%s\n", ESCAPED(ADVISED(line)));
}
