/* state/names.h: the file `names` in the state directory. It lists the members that were
 * configured by host name on this host, as lines NAME=HOST:PORT. The replicated member list has
 * only IP addresses. */
#ifndef STATE_NAMES_H
#define STATE_NAMES_H

#include "base/limits.h"
#include "rpc/resolve.h"

struct names {
    uint32_t count;
    struct {
        char member[MEMBER_NAME_MAX + 1];
        char host[HOST_NAME_SIZE];
    } entries[MEMBERS_MAX];
};

/* Returns no entries if the file is missing or damaged. */
void names_read(const char *state_dir, struct names *n);
/* Returns the host name of @member, or NULL if it was configured by address. */
const char *names_find(const struct names *n, const char *member);
/* Records @text as the host name of @member, or removes the entry if @text is an IP address.
 * Returns 0 or -errno. */
int names_note(const char *state_dir, const char *member, const char *text);

#endif
