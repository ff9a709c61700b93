#include "node/state/distant_reads.h"

#include "node/state/word_note.h"

#define NOTE "distant-reads"

static const char *const names[] = {[DISTANT_READS_AUTO] = "auto",
                                    [DISTANT_READS_LOCAL] = "local",
                                    [DISTANT_READS_REMOTE] = "remote"};

const char *distant_reads_name(enum distant_reads setting)
{
    return names[setting];
}

int distant_reads_save(const char *state_dir, const char *name)
{
    return word_note_save(state_dir, NOTE, names, ARRAY_COUNT(names), name);
}

enum distant_reads distant_reads_load(const char *state_dir)
{
    int setting = word_note_load(state_dir, NOTE, names, ARRAY_COUNT(names));
    return setting < 0 ? DISTANT_READS_AUTO : (enum distant_reads)setting;
}
