/* node/state/word_note.h: a file in the state directory that contains one of @count fixed @words.
 */
#ifndef NODE_STATE_WORD_NOTE_H
#define NODE_STATE_WORD_NOTE_H

#include <stddef.h>

/* Returns the index of @word, or -EINVAL. */
int word_note_find(const char *const *words, size_t count, const char *word);
/* Returns 0 or -errno; -EINVAL if @word is not among @words. */
int word_note_save(const char *state_dir, const char *file, const char *const *words, size_t count,
                   const char *word);
/* Returns the index of the saved word, or -errno. */
int word_note_load(const char *state_dir, const char *file, const char *const *words, size_t count);

#endif
