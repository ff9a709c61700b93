/* base/note.h: the small text files of a state directory. Each is there whole or not at all, and
 * its last line, "check=", is the XXH3 of what comes before it: whatever bit of one is changed, it
 * is found. Any thread; 0 or -errno. */
#ifndef FS_NOTE_H
#define FS_NOTE_H

#include <stddef.h>

enum { NOTE_CHECK_SIZE = 6 + 16 + 1 }; /* "check=", 16 digits, newline */

/* Durably replace STATE/@name by @text and its check. */
int note_write(const char *state_dir, const char *name, const char *text);
/* Like note_write(), but also on a full disk: see disk_exchange(). */
int note_exchange(const char *state_dir, const char *name, const char *text);
/* Like note_write(), for a new file: -EEXIST where there is one. */
int note_make(const char *state_dir, const char *name, const char *text);
/* Like note_write(), with @how in place of disk_replace(). */
int note_put(const char *state_dir, const char *name, const char *text,
             int (*how)(const char *dir, const char *name, const void *bytes, size_t size));
/* @text: what was written, NUL-terminated, at most @room bytes with its check. -ENOENT; -EBADMSG:
 * damaged, or changed by hand. */
int note_read(const char *state_dir, const char *name, char *text, size_t room);
/* The value of the next line of what was read, which must begin with @key; cut out of *@text. NULL:
 * it does not. */
const char *note_next(char **text, const char *key);
/* Durably; one that is not there is no error. */
int note_remove(const char *state_dir, const char *name);

#endif
