#include "cli/backup/advice.h"

#include <string.h>

#include "base/text/complain.h"

/* Returns the quotation mark that a shell needs around @path. */
static const char *quote_for(const char *path)
{
    if (strchr(path, '\''))
        return "\"";
    return strpbrk(path, " \"$&()*;<>?[`{|!") ? "'" : "";
}

size_t advice_on_losses(const struct catalog *c)
{
    const char *path = c->dir->path, *quote = quote_for(path);
    size_t lost = catalog_count_lost(c);
    for (const struct backup_entry *e = c->entries; e < c->entries + c->count; e++)
        if (e->is_kept && !e->is_restorable)
            complain("backup: warning: %s/%s %s", path, e->name,
                     e->is_missing   ? "is missing"
                     : e->is_damaged ? "is damaged"
                                     : "needs a missing or damaged file of its chain");
    if (lost > 0)
        complain("backup: %zu of the kept backups cannot be restored; check the disk. Put good "
                 "copies back and delete their *.damaged files, or delete these backups with: "
                 "paxfs backup prune %s%s%s --lost",
                 lost, quote, path, quote);
    return lost;
}

bool advice_on_missing(const struct catalog *c)
{
    bool has_missing = false;
    for (size_t i = 0; i < c->count; i++)
        has_missing |= c->entries[i].is_kept && c->entries[i].is_missing;
    if (has_missing)
        complain("backup: the new backup is good, but every run exits with 2 while a kept backup "
                 "is missing, so that a script that mirrors %s does not delete the last copy. To "
                 "end this, fetch that backup from the mirror, or give it up with the prune "
                 "command above",
                 c->dir->path);
    return has_missing;
}

static bool has_expired_file(const struct catalog *c)
{
    for (size_t i = 0; i < c->count; i++)
        if (!c->entries[i].is_kept && !c->entries[i].is_missing)
            return true;
    return false;
}

void advice_on_full_disk(struct catalog *c)
{
    const char *path = c->dir->path, *quote = quote_for(path);
    char keep[RETENTION_TEXT_SIZE];
    struct retention lower = c->dir->retention;
    bool frees_space = false;
    while (!frees_space && catalog_has_restorable(c) && retention_halve(&lower)) {
        retention_select(&lower, c->entries, c->count);
        frees_space = has_expired_file(c);
    }
    retention_select(&c->dir->retention, c->entries, c->count);
    if (frees_space)
        complain("backup: the disk of %s is full; enlarge it, or keep fewer backups from now on "
                 "with: paxfs backup prune %s%s%s --keep %s",
                 path, quote, path, quote, retention_format(&lower, keep));
    else
        complain("backup: the disk of %s is full, and a lower --keep would free nothing; delete "
                 "other files there, or use a larger disk",
                 path);
}
