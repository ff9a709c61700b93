#include "state/http_choice.h"

#include <stdio.h>
#include <string.h>

#include "base/limits.h"
#include "base/note.h"
#include "rpc/address.h"

int http_check_choice(const char *choice)
{
    struct sockaddr_storage address;
    if (strcmp(choice, "off") == 0 || strcmp(choice, "default") == 0)
        return 0;
    return address_parse(choice, &address);
}

int http_choose(const char *state_dir, const char *choice)
{
    char line[ADDRESS_MAX + 2];
    if (strcmp(choice, "default") == 0)
        return note_remove(state_dir, CHOICE_NOTE);
    snprintf(line, sizeof line, "%s\n", choice);
    return note_write(state_dir, CHOICE_NOTE, line);
}
