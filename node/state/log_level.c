#include "node/state/log_level.h"

#include "base/limits.h"
#include "node/state/word_note.h"

#define NOTE "log-level"

static const char *const names[] = {
    [LOG_ERROR] = "error", [LOG_WARN] = "warn", [LOG_INFO] = "info", [LOG_DEBUG] = "debug"};

int log_level_parse(const char *name)
{
    return word_note_find(names, ARRAY_COUNT(names), name);
}

const char *log_level_name(enum log_level level)
{
    return names[level];
}

int log_level_save(const char *state_dir, const char *name)
{
    return word_note_save(state_dir, NOTE, names, ARRAY_COUNT(names), name);
}

enum log_level log_level_load(const char *state_dir)
{
    int level = word_note_load(state_dir, NOTE, names, ARRAY_COUNT(names));
    return level < 0 ? LOG_INFO : (enum log_level)level;
}
