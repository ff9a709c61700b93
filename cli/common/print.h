/* cli/common/print.h: print a MessagePack value, either a daemon's reply or a value
 * that the command built. Each command has a print_value function for text, and uses print_json()
 * with --json. */
#ifndef CLI_COMMON_PRINT_H
#define CLI_COMMON_PRINT_H

#include "rpc/admin.h"

typedef void print_value(FILE *out, const msgpack_object *value);

/* Print @value as one line of JSON. */
void print_json(FILE *out, const msgpack_object *value);
/* Print the value in @packed, and free the buffer. Returns 0 or -ENOMEM. */
int print_packed(FILE *out, struct buffer *packed, print_value *print);
/* For a command that has set something: prints the map @value, with the key `changed` in JSON. */
void print_setting(print_value *print, const msgpack_object *value, bool is_changed);
/* The same report for text. It goes to stderr, because scripts parse stdout. */
void print_if_unchanged(bool is_changed);
/* Returns true if stdout is /dev/null. A successful repetition then omits its remarks on stderr,
 * which cron would mail. */
bool print_is_discarded(void);
/* Flushes stdout. If any output was lost, complains on behalf of @command and returns -errno. */
int print_finish(const char *command);
/* Ends a command whose output is its result, and not only the confirmation of a change. Returns the
 * exit code @code, or EXIT_FAILED in place of a success if print_finish() fails. */
[[nodiscard]] int print_report(const char *command, int code);

#endif
