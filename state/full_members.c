#include "state/full_members.h"

#include <stdio.h>

#include "state/known.h"

const char *full_members_list(const struct membership *m, char out[FULL_MEMBERS_SIZE])
{
    size_t size = 0;
    /* Before its first transfer, a host does not know the kinds of the members. */
    for (uint32_t i = 0; !membership_is_empty(m) && i < MEMBERS_MAX && size < FULL_MEMBERS_SIZE;
         i++) {
        const struct member *member = &m->members[i];
        if (member->role == MEMBER_VOTER && member_has_files(member) && membership_is_at_home(m, i))
            size += (size_t)snprintf(out + size, FULL_MEMBERS_SIZE - size, "%s%s",
                                     size ? ", " : " (", member->name);
    }
    if (size < FULL_MEMBERS_SIZE)
        snprintf(out + size, FULL_MEMBERS_SIZE - size, "%s", size ? ")" : "");
    return out;
}

const char *full_members_read(const char *state_dir, char out[FULL_MEMBERS_SIZE])
{
    struct membership m;
    known_read(state_dir, &m);
    return full_members_list(&m, out);
}
