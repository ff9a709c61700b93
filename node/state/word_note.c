#include "node/state/word_note.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/note.h"

enum { TEXT_SIZE = 64 };

int word_note_find(const char *const *words, size_t count, const char *word)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(word, words[i]) == 0)
            return (int)i;
    }
    return -EINVAL;
}

int word_note_save(const char *state_dir, const char *file, const char *const *words, size_t count,
                   const char *word)
{
    char text[TEXT_SIZE];
    if (word_note_find(words, count, word) < 0)
        return -EINVAL;
    snprintf(text, sizeof text, "%s\n", word);
    return note_write(state_dir, file, text);
}

int word_note_load(const char *state_dir, const char *file, const char *const *words, size_t count)
{
    char text[TEXT_SIZE];
    int rc = note_read(state_dir, file, text, sizeof text);
    if (rc < 0)
        return rc;
    text[strcspn(text, "\n")] = '\0';
    return word_note_find(words, count, text);
}
