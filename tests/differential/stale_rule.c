#include "tests/differential/stale_rule.h"

#include <string.h>

static size_t size_without_slashes(const char *path)
{
    size_t size = strlen(path);
    while (size > 0 && path[size - 1] == '/')
        size--;
    return size;
}

static size_t size_of_parent(const char *path)
{
    size_t size = size_without_slashes(path);
    while (size > 0 && path[size - 1] != '/')
        size--;
    return size;
}

bool stale_rule_changes_parent(const char *source, const char *target)
{
    size_t size = size_of_parent(source);
    return size != size_of_parent(target) || strncmp(source, target, size) != 0;
}

/* Whether @path names @directory or an entry below it. */
static bool leads_through(const char *path, const char *directory)
{
    size_t size = size_without_slashes(directory);
    return path && size > 0 && strncmp(path, directory, size) == 0 &&
           (path[size] == '\0' || path[size] == '/');
}

/* Names miss a symbolic link, and inode numbers a directory that has left the path again. The
 * source no longer leads to the directory once the move has ended, except after an exchange. */
static bool is_on_path(const struct stale_step *s, const struct move *m, uint64_t since)
{
    bool is_source_gone = m->period.ended < since && m->inos[SOURCE] == 0;
    for (size_t end = is_source_gone ? TARGET : SOURCE; end <= TARGET; end++) {
        if (leads_through(s->paths[0], m->paths[end]) || leads_through(s->paths[1], m->paths[end]))
            return true;
        for (uint32_t i = 0; i < s->directory_count; i++)
            if (s->directories[i] == m->inos[end])
                return true;
    }
    return false;
}

/* A move that had ended before the previous attempt began cannot explain a repetition's failure. */
static bool explains(const struct move *m, const struct stale_step *s, uint32_t attempt)
{
    const struct period *failure = &s->failures[attempt];
    bool is_recent = attempt == 0 ? m->period.ended + STALE_RECENT_STEPS >= failure->began
                                  : m->period.ended >= s->failures[attempt - 1].began;
    return m->host != s->host && is_recent && m->period.began <= failure->ended &&
           is_on_path(s, m, failure->began);
}

enum stale_verdict stale_rule_apply(const struct stale_step *s, const struct move *moves,
                                    size_t count)
{
    uint32_t explained = 0;
    for (size_t i = 0; i < count && explained < s->failure_count; i++)
        explained += explains(&moves[i], s, explained);
    if (explained == 0)
        return STALE_UNEXPLAINED;
    return explained < s->failure_count || s->failure_count == STALE_ATTEMPTS_MAX ? STALE_PERSISTENT
                                                                                  : STALE_ACCEPTED;
}
