#include "state/choice.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/note.h"

#define NOTE "durable"

static const char *const words[] = {[CHOICE_FSYNC] = "fsync", [CHOICE_RETURN] = "return"};

enum choice choice_parse(const char *text)
{
    for (int i = CHOICE_FSYNC; i <= CHOICE_RETURN; i++)
        if (strcmp(text, words[i]) == 0)
            return (enum choice)i;
    return CHOICE_NONE;
}

int choice_note(const char *state_dir, enum choice choice)
{
    char text[16];
    if (choice == CHOICE_NONE)
        return note_remove(state_dir, NOTE);
    snprintf(text, sizeof text, "%s\n", words[choice]);
    return note_write(state_dir, NOTE, text);
}

enum choice choice_read(const char *state_dir)
{
    char text[64];
    int rc = note_read(state_dir, NOTE, text, sizeof text);
    if (rc == -ENOENT)
        return CHOICE_NONE;
    text[rc < 0 ? 0 : strcspn(text, "\n")] = '\0';
    enum choice choice = choice_parse(text);
    return choice == CHOICE_NONE ? CHOICE_RETURN : choice;
}
