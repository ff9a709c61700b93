/* cli/common/usage.h: what verbs share to read their arguments, beside base/text/arguments.h. */
#ifndef MOUNT_HELPER_USAGE_H
#define MOUNT_HELPER_USAGE_H

/* The options of a verb that has no others than --state. */
void usage_read_state(int argc, char **argv, const char *usage, const char **state);
/* The arguments make no sense: print @usage on stderr, and end the program with @wrong. */
_Noreturn void usage_refuse(const char *usage, int wrong);
/* No argument may be left; else complains, and the program ends with the exit code @wrong. */
void usage_end(int argc, char **argv, int wrong);
/* As usage_end(), but a state directory may be left: it can be named without --state too. */
void usage_take_state(int argc, char **argv, const char **state, int wrong);

#endif
