/* state/choice.h: the durability mode chosen for a new cluster. The file `durable` in the
 * state directory holds the choice until the cluster has committed it (node/writebehind/permit.h).
 * The file is absent if the host joined an existing cluster. */
#ifndef STATE_CHOICE_H
#define STATE_CHOICE_H

enum choice {
    CHOICE_NONE,
    CHOICE_FSYNC,  /* after fsync(): hosts may use write-behind */
    CHOICE_RETURN, /* when the call returns */
};

/* Parses "fsync" or "return"; returns CHOICE_NONE for any other text. */
enum choice choice_parse(const char *text);
/* Records @choice durably; CHOICE_NONE removes the file. Returns 0 or -errno. */
int choice_note(const char *state_dir, enum choice choice);
/* An unreadable file yields CHOICE_RETURN, the safer mode. */
enum choice choice_read(const char *state_dir);

#endif
