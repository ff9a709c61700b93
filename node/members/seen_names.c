#include "node/members/seen_names.h"

#include <string.h>

static bool is_among(const char names[][MEMBER_NAME_MAX + 1], uint32_t count, const char *name)
{
    for (uint32_t i = 0; i < count; i++)
        if (strcmp(names[i], name) == 0)
            return true;
    return false;
}

static void add(struct seen_names *seen, const char name[MEMBER_NAME_MAX + 1])
{
    if (name[0] == '\0' || is_among(seen->names, SEEN_NAMES_MAX, name))
        return;
    memcpy(seen->names[seen->next], name, sizeof seen->names[0]);
    seen->next = (seen->next + 1) % SEEN_NAMES_MAX;
}

void seen_names_note(struct seen_names *seen, const struct membership *m)
{
    if (seen->version == m->version)
        return;
    seen->version = m->version;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        add(seen, m->members[i].name);
    for (uint32_t i = 0; i < INVITATIONS_MAX; i++)
        add(seen, m->invitations[i].name);
}

bool seen_names_has(const struct seen_names *seen, const struct membership *m, const char *name)
{
    return name[0] != '\0' && (is_among(m->retired_names, RETIRED_MAX, name) ||
                               is_among(seen->names, SEEN_NAMES_MAX, name));
}
