/* cli/common/host_name.h: recognizes a host name that was given in place of a member name.
 *
 * No command accepts one. Otherwise, repeating the removal of the member web3 would remove its
 * successor on the host web3. */
#ifndef CLI_COMMON_HOST_NAME_H
#define CLI_COMMON_HOST_NAME_H

#include "rpc/admin.h"

/* Returns true, after printing an error that names the member, if @status shows @name as a member's
 * host, address or name in another case, but not as a member or an invitation. */
bool host_name_refuse(const msgpack_object *status, const char *name);
/* Prints such a text on stdout, for a command that continues. */
void host_name_mention(const msgpack_object *status, const char *name);
/* Prints the same error, if it applies, after a command has failed to find the member @name. */
void host_name_explain(const char *state_dir, const char *name);

#endif
