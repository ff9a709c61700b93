#include "cli/backup/chain_at.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/text/advice.h"
#include "base/text/complain.h"
#include "base/text/moment.h"
#include "base/text/units.h"
#include "cli/backup/catalog.h"

static time_t time_of(const struct backup_entry *e)
{
    return (time_t)(e->header.snapshot.time_ns / NS_PER_S);
}

static const char *time_text(time_t time, char text[UNITS_TEXT_SIZE])
{
    return units_time(time < 0 ? 0 : (uint64_t)time, text);
}

static const struct backup_entry *find_by_name(const struct catalog *c, const char *name)
{
    for (size_t i = 0; i < c->count; i++)
        if (strcmp(c->entries[i].name, name) == 0)
            return &c->entries[i];
    complain("backup: %s has no backup named %s; paxfs backup list shows its backups", c->dir->path,
             name);
    return nullptr;
}

/* An expired backup is in the inventory until the run that has deleted it ends. */
static const struct backup_entry *find_by_time(const struct catalog *c, const char *at)
{
    char asked[UNITS_TEXT_SIZE], oldest[UNITS_TEXT_SIZE];
    time_t last = INT64_MAX;
    if (at && !moment_parse(at, time(nullptr), &last)) {
        complain("backup: --at '%s' is not a time; use a form such as 2026-12-30, "
                 "'2026-12-30 14:00', '2026-12-30 14:00 UTC', yesterday or '2 days ago'",
                 at);
        return nullptr;
    }
    for (size_t i = c->count; i-- > 0;)
        if (time_of(&c->entries[i]) <= last && (c->entries[i].is_kept || !c->entries[i].is_missing))
            return &c->entries[i];
    if (c->count == 0 || !at)
        complain("backup: %s has no backup yet; to take one, use paxfs backup run", c->dir->path);
    else
        complain("backup: %s has no backup from %s or earlier; its oldest one is from %s, so give "
                 "a later time with --at",
                 c->dir->path, time_text(last, asked), time_text(time_of(c->entries), oldest));
    return nullptr;
}

static const struct backup_entry *find(const struct catalog *c, const char *at)
{
    const char *slash = at ? strrchr(at, '/') : nullptr, *name = slash ? slash + 1 : at;
    return name && fnmatch(BACKUP_NAME_PATTERN, name, 0) == 0 ? find_by_name(c, name)
                                                              : find_by_time(c, at);
}

/* A damaged file is left to the reader, which may be salvaging. */
static int check_complete(const struct catalog *c, const struct backup_entry *last)
{
    for (unsigned back = 0; back <= last->index; back++) {
        const struct backup_entry *e = back <= (size_t)(last - c->entries) ? last - back : nullptr;
        if (e && e->chain == last->chain && e->index == last->index - back && !e->is_missing)
            continue;
        complain("backup: cannot read %s/%s, because the file %06u-%03u-*.pax is missing; put that "
                 "file back, or select another backup of paxfs backup list with --at",
                 c->dir->path, last->name, last->chain, last->index - back);
        return -1;
    }
    return 0;
}

static int name_files(const struct catalog *c, const struct backup_entry *last,
                      struct chain_names *out)
{
    char when[UNITS_TEXT_SIZE];
    out->of = calloc(last->index + 1, sizeof *out->of);
    for (const struct backup_entry *e = last - last->index; e <= last; e++, out->count++)
        if (!out->of || asprintf(&out->of[out->count], "%s/%s", c->dir->path, e->name) < 0)
            return backup_dir_fail(c->dir, "list", "", -ENOMEM);
    (void)fprintf(stderr, "reading the backup of %s, %s\n", time_text(time_of(last), when),
                  last->name);
    return 0;
}

/* Changes the current directory. */
static int search(const char *dir, const char *at, struct chain_names *out)
{
    struct backup_dir d;
    struct catalog c = {};
    const struct backup_entry *last = nullptr;
    if (backup_dir_open_unlocked(&d, dir) == 0 && catalog_load(&c, &d) == 0)
        last = find(&c, at);
    const int rc = last && check_complete(&c, last) == 0 ? name_files(&c, last, out) : -1;
    catalog_free(&c);
    return rc < 0 ? -1 : 0;
}

int chain_at(const char *dir, const char *at, struct chain_names *out)
{
    *out = (struct chain_names){};
    if (access(FORMATTED("%s/" SETTINGS_FILE, dir), F_OK) < 0 && errno == ENOENT) {
        complain("backup: %s is not a backup directory, because it lacks the file " SETTINGS_FILE
                 "; check that its disk is mounted, or name the backup files instead",
                 dir);
        return -1;
    }
    /* If the current directory cannot be opened, no relative path works in it either. */
    const int previous = open(".", O_PATH | O_DIRECTORY | O_CLOEXEC);
    int rc = search(dir, at, out);
    if (previous < 0 ? chdir("/") < 0 : fchdir(previous) < 0) {
        complain("backup: cannot return to the current directory: %s; run the command in another "
                 "one",
                 strerror(errno));
        rc = -1;
    }
    if (previous >= 0)
        close(previous);
    return rc;
}

void chain_names_free(struct chain_names *names)
{
    for (size_t i = 0; i < names->count; i++)
        free(names->of[i]);
    free(names->of);
}
