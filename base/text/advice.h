/* base/text/advice.h: words the commands that messages advise, so that they work on this host.
 *
 * Typed in its shortest form, a command could act on another filesystem of the host. Write
 * complain("...; run %s", COMMAND("member remove %s", name)), which appends "--state DIR" where
 * that is necessary. A command for another host, or one that takes a path in the mount, is plain
 * text.
 *
 * Any thread, except for the two setters, which must run before other threads print. */
#ifndef BASE_TEXT_ADVICE_H
#define BASE_TEXT_ADVICE_H

#include <stdio.h>

#define HOST_STATE_DIR "/var/lib/paxfs" /* also in packaging/CMakeLists.txt */

enum { ADVICE_SIZE = 4096 };

/* Sets the state directory that this process works on. Until then, commands lack --state. */
void advice_set_state(const char *state_dir);
void advice_set_arbiter(bool is_arbiter);
/* Returns true if a command needs --state to select this filesystem. */
bool advice_needs_state(void);

/* These return @out. Use them through the macros below. */
const char *advice_command(char out[ADVICE_SIZE], bool needs_store, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
const char *advice_format(char out[ADVICE_SIZE], const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Returns @word as one argument for a shell, quoted in @out if necessary. */
const char *advice_quote(const char *word, char out[ADVICE_SIZE]);
/* Prints one line, escaped (base/escape.h), and adds the newline. */
void advice_print(FILE *out, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* For an argument of printf(). The result is valid until the end of the enclosing block. */
#define COMMAND(...)     advice_command((char[ADVICE_SIZE]){0}, false, "paxfs " __VA_ARGS__)
#define FORMATTED(...)   advice_format((char[ADVICE_SIZE]){0}, __VA_ARGS__)
#define SHELL_WORD(word) advice_quote(word, (char[ADVICE_SIZE]){0})
/* For a command that an arbiter refuses, in a message that an arbiter can print. */
#define STORE_COMMAND(...) advice_command((char[ADVICE_SIZE]){0}, true, "paxfs " __VA_ARGS__)

#define ADVICE_NO_UNDO  "no snapshots and no recorded backup, so a deletion is final"
#define ADVICE_SCHEDULE COMMAND("snapshot schedule hourly=24 daily=7")

#define ADVICE_DIGEST_DIFFERS                                                                      \
    "a host that differs from a majority of the voters gets a state transfer automatically. "      \
    "Without such a majority, find and replace the faulty host, and keep its state directory; "    \
    "see docs/TROUBLESHOOTING.md"

#endif
