/* cli/common/naming.h: resolve the addresses and host names given on the command line.
 * The cluster stores only IP addresses. A host name is saved in the state directory, so that the
 * daemon can resolve it again (node/members/lookups.h). */
#ifndef CLI_COMMON_NAMING_H
#define CLI_COMMON_NAMING_H

#include <stddef.h>

#include "base/limits.h"

/* Resolve @given, "HOST[:PORT]", with HOST_PORT as the default port. @is_own is true if it names
 * this host. Returns 0, or -errno after printing an error prefixed with @verb. */
int naming_resolve(const char *verb, const char *given, bool is_own, char out[ADDRESS_MAX + 1]);
/* If @given is a host name, save it in @state_dir as the name of @member. A failure only prints a
 * warning, because the daemon works without the name. */
void naming_note(const char *state_dir, const char *member, const char *given);

#define NAMING_LIST_SIZE (MEMBERS_MAX * (MEMBER_NAME_MAX + ADDRESS_MAX + 2) + 1)
/* Resolve each entry of "n1=HOST:PORT,n2=HOST:PORT", in which this host is @own. Returns 0 or
 * -errno. A malformed list returns -E2BIG without a message; the caller's parser reports it. */
int naming_resolve_list(const char *verb, const char *given, const char *own,
                        char out[NAMING_LIST_SIZE]);
void naming_note_list(const char *state_dir, const char *given);

enum { NAMING_TEXT_SIZE = 512 }; /* more than any valid HOST:PORT */
/* Returns @given, with the port of @address ("IP:PORT") if it has none. */
const char *naming_with_port(const char *given, const char *address, char out[NAMING_TEXT_SIZE]);

/* Whether the address or host name @text ends in a port. */
bool naming_has_port(const char *text);

#endif
