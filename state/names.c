#include "state/names.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/note.h"
#include "state/config.h"

#define NOTE "names"

enum { TEXT_SIZE = MEMBERS_MAX * (MEMBER_NAME_MAX + 1 + HOST_NAME_SIZE) + 64 };

static void add(struct names *n, const char *member, const char *host)
{
    if (n->count == MEMBERS_MAX || strlen(member) > MEMBER_NAME_MAX ||
        strlen(host) >= HOST_NAME_SIZE)
        return;
    strcpy(n->entries[n->count].member, member);
    strcpy(n->entries[n->count].host, host);
    n->count++;
}

void names_read(const char *state_dir, struct names *n)
{
    char text[TEXT_SIZE], *rest = NULL;
    n->count = 0;
    if (note_read(state_dir, NOTE, text, sizeof text) < 0)
        return;
    for (char *line = strtok_r(text, "\n", &rest); line; line = strtok_r(NULL, "\n", &rest)) {
        char *equals = strchr(line, '=');
        if (!equals)
            continue;
        *equals = '\0';
        add(n, line, equals + 1);
    }
}

const char *names_find(const struct names *n, const char *member)
{
    for (uint32_t i = 0; i < n->count; i++)
        if (strcmp(n->entries[i].member, member) == 0)
            return n->entries[i].host;
    return NULL;
}

static int write_all(const char *state_dir, const struct names *n)
{
    char text[TEXT_SIZE];
    size_t size = 0;
    for (uint32_t i = 0; i < n->count; i++)
        size += (size_t)snprintf(text + size, sizeof text - size, "%s=%s\n", n->entries[i].member,
                                 n->entries[i].host);
    return n->count ? note_write(state_dir, NOTE, text) : note_remove(state_dir, NOTE);
}

int names_note(const char *state_dir, const char *member, const char *text)
{
    struct names before, after = {0};
    char address[ADDRESS_MAX + 1];
    names_read(state_dir, &before);
    const char *known = names_find(&before, member);
    bool is_name = !config_address(text, address);
    if (is_name ? known && strcmp(known, text) == 0 : !known)
        return 0;
    for (uint32_t i = 0; i < before.count; i++)
        if (strcmp(before.entries[i].member, member) != 0)
            add(&after, before.entries[i].member, before.entries[i].host);
    if (is_name)
        add(&after, member, text);
    return write_all(state_dir, &after);
}
