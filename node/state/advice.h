/* node/state/advice.h: completes the commands in a message, so that they work on this host.
 *
 * Messages name a command in its shortest form, such as "paxfs member remove n2". Typed like that,
 * it could act on another filesystem of the host, and an arbiter would refuse it. The code that
 * prints a message therefore appends "--state DIR" or "on a host that stores the files".
 *
 * A command for another host stays as it is. Write it as "on n2, run paxfs start", "run on another
 * host: paxfs start", "paxfs start on n2" or "paxfs start there".
 *
 * Any thread, except for the two setters, which must run before other threads print. */
#ifndef NODE_STATE_ADVICE_H
#define NODE_STATE_ADVICE_H

#include <stdbool.h>
#include <stdio.h>

#define HOST_STATE_DIR "/var/lib/paxfs" /* also in packaging/CMakeLists.txt */

enum { ADVICE_SIZE = 4096 };

/* Sets the state directory that this process works on. Until then, messages stay as they are. */
void advice_set_state(const char *state_dir);
void advice_set_arbiter(bool is_arbiter);

/* Returns @out. Completing a text a second time changes nothing. */
const char *advice_complete(const char *text, char out[ADVICE_SIZE]);
/* Returns @word as one argument for a shell, quoted in @out if necessary. */
const char *advice_quote(const char *word, char out[ADVICE_SIZE]);
/* Prints one line, completed and escaped (base/escape.h), and adds the newline. */
void advice_print(FILE *out, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* For an argument of printf(). The result is valid until the end of the enclosing block. */
#define ADVISED(text)    advice_complete(text, (char[ADVICE_SIZE]){0})
#define SHELL_WORD(word) advice_quote(word, (char[ADVICE_SIZE]){0})

#define ADVICE_DIGEST_DIFFERS                                                                      \
    "a host that differs from a majority of the voters gets a state transfer automatically. "      \
    "Without such a majority, find and replace the faulty host, and keep its state directory; "    \
    "see docs/TROUBLESHOOTING.md"

#endif
