#include "cli/backup/known_losses.h"

#include <glob.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/disk.h"

enum { MARK_SIZE = BACKUP_NAME_SIZE + sizeof LOST_SUFFIX };

/* For i below count + unreadable_count: the name of a lost backup's mark, or NULL. */
static const char *mark_at(const struct catalog *c, size_t i, char mark[MARK_SIZE])
{
    const struct backup_entry *e = i < c->count ? &c->entries[i] : &c->unreadable[i - c->count];
    if (i < c->count && (!e->is_kept || e->is_restorable))
        return NULL;
    snprintf(mark, MARK_SIZE, "%s" LOST_SUFFIX, e->name);
    return mark;
}

static bool is_needed(const struct catalog *c, const char *file)
{
    char mark[MARK_SIZE];
    for (size_t i = 0; i < c->count + c->unreadable_count; i++)
        if (mark_at(c, i, mark) && strcmp(mark, file) == 0)
            return true;
    return false;
}

static void remove_outdated(const struct catalog *c)
{
    glob_t found;
    if (glob(BACKUP_NAME_PATTERN LOST_SUFFIX, 0, NULL, &found) != 0)
        return;
    for (size_t i = 0; i < found.gl_pathc; i++) {
        int rc = is_needed(c, found.gl_pathv[i]) ? 0 : disk_remove(found.gl_pathv[i]);
        if (rc < 0)
            backup_dir_fail(c->dir, "delete", found.gl_pathv[i], rc);
    }
    globfree(&found);
}

bool known_losses_update(const struct catalog *c)
{
    char mark[MARK_SIZE];
    bool has_new = false;
    remove_outdated(c);
    for (size_t i = 0; i < c->count + c->unreadable_count; i++) {
        if (!mark_at(c, i, mark) || access(mark, F_OK) == 0)
            continue;
        has_new = true;
        catalog_create_mark(c, mark);
    }
    return has_new;
}
