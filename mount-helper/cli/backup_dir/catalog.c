#include "mount-helper/cli/backup_dir/catalog.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/disk.h"
#include "base/escape.h"
#include "mount-helper/complain.h"
#include "mount-helper/offline/chain.h"

#define DIGITS       "[0-9][0-9][0-9]"
#define NAME_PATTERN DIGITS DIGITS "-" DIGITS "-*Z-????.pax"
#define MARK_SUFFIX  ".damaged"
#define READ_FLAGS   (O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)

enum { CHAIN_NUMBER_MAX = 999999, MARK_SIZE = BACKUP_NAME_SIZE + sizeof MARK_SUFFIX };

static void set_name(struct backup_entry *e)
{
    char time[24];
    time_t seconds = (time_t)(e->header.snapshot.time_ns / NS_PER_S);
    struct tm utc = {0};
    gmtime_r(&seconds, &utc);
    strftime(time, sizeof time, "%Y%m%dT%H%M%SZ", &utc);
    snprintf(e->name, sizeof e->name, "%06u-%03u-%s-%s.pax", e->chain, e->index, time,
             e->header.base.slot ? "incr" : "full");
}

static const char *mark_of(const struct backup_entry *e, char mark[MARK_SIZE])
{
    snprintf(mark, MARK_SIZE, "%s" MARK_SUFFIX, e->name);
    return mark;
}

/* Sets the header and the name of @e. Returns false unless @file is a backup of this directory. */
static bool identify(const struct backup_dir *d, const char *file, struct backup_entry *e)
{
    uint8_t bytes[TREE_HEADER_SIZE];
    uint64_t checksum;
    int fd = open(file, READ_FLAGS);
    if (fd < 0)
        return false;
    bool is_backup = disk_read_start(fd, bytes, sizeof bytes) == 0 &&
                     tree_header_decode(bytes, &e->header, &checksum);
    close(fd);
    if (!is_backup)
        return false;
    set_name(e);
    return e->header.cluster_id == strtoull(d->cluster_id, NULL, 16) &&
           backup_dir_owns_snapshot(d, e->header.snapshot.name) &&
           (e->index == 0) == (e->header.base.slot == 0);
}

static void select_kept(struct catalog *c)
{
    retention_select(&c->dir->retention, c->entries, c->count);
}

/* ---- loading ---- */

static int has_backup_name(const struct dirent *file)
{
    return fnmatch(NAME_PATTERN, file->d_name, 0) == 0;
}

static void load_file(struct catalog *c, const char *name)
{
    char mark[MARK_SIZE], *dash;
    struct backup_entry e = {.chain = (unsigned)strtoul(name, &dash, 10)};
    e.index = (unsigned)strtoul(dash + 1, NULL, 10);
    if (e.chain != c->last_chain)
        c->is_last_chain_foreign = false;
    c->last_chain = e.chain;
    if (identify(c->dir, name, &e) && strcmp(e.name, name) == 0) {
        e.is_damaged = access(mark_of(&e, mark), F_OK) == 0;
        c->entries[c->count++] = e;
        return;
    }
    c->is_last_chain_foreign = true;
    complain("backup: warning: ignoring %s/%s, which is unreadable or was not written for this "
             "directory; move or delete it",
             c->dir->path, name);
}

int catalog_load(struct catalog *c, const struct backup_dir *d)
{
    struct dirent **files;
    *c = (struct catalog){.dir = d};
    int count = scandir(".", &files, has_backup_name, alphasort);
    if (count < 0)
        return backup_dir_fail(d, "list", "", -errno);
    c->entries = calloc((size_t)count + 1, sizeof *c->entries); /* a run adds one */
    for (int i = 0; i < count; i++) {
        if (c->entries)
            load_file(c, files[i]->d_name);
        free(files[i]);
    }
    free(files);
    if (!c->entries)
        return backup_dir_fail(d, "list", "", -ENOMEM);
    select_kept(c);
    return 0;
}

void catalog_free(struct catalog *c)
{
    free(c->entries);
}

int catalog_add(struct catalog *c, const char *from, unsigned chain, unsigned index)
{
    struct backup_entry e = {.chain = chain, .index = index};
    if (chain > CHAIN_NUMBER_MAX) {
        complain("backup: %s has a file with the highest chain number, %d; use a new directory",
                 c->dir->path, CHAIN_NUMBER_MAX);
        return -1;
    }
    if (!identify(c->dir, from, &e))
        return backup_dir_fail(c->dir, "read", from, -EBADMSG);
    int rc = disk_rename(from, e.name);
    if (rc == 0)
        rc = disk_sync_dir(".");
    if (rc < 0)
        return backup_dir_fail(c->dir, "create", e.name, rc);
    c->entries[c->count++] = e;
    select_kept(c);
    return 0;
}

/* ---- damage ---- */

void catalog_mark_damaged(struct catalog *c, struct backup_entry *e, const char *cause)
{
    char mark[MARK_SIZE];
    int fd;
    complain("backup: warning: %s/%s is damaged, so it and the later backups of its chain can only "
             "be salvaged: %s",
             c->dir->path, e->name, cause);
    e->is_damaged = c->has_found_damage = true;
    select_kept(c);
    int rc = disk_create(mark_of(e, mark), &fd);
    if (rc == 0) {
        close(fd);
        rc = disk_sync_dir(".");
    }
    if (rc < 0)
        backup_dir_fail(c->dir, "create", mark, rc);
}

void catalog_drop_cache(const char *name)
{
    int fd = open(name, READ_FLAGS);
    if (fd < 0)
        return;
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    close(fd);
}

int catalog_scrub(struct catalog *c, size_t count)
{
    for (struct backup_entry *e = c->entries; e < c->entries + count; e++) {
        struct tree_header header;
        if (e->is_damaged)
            continue;
        catalog_drop_cache(e->name);
        int fd = open(e->name, READ_FLAGS);
        if (fd < 0)
            return backup_dir_fail(c->dir, "check", e->name, -errno);
        int rc = chain_file_is_complete(fd, &header);
        close(fd);
        if (rc < 0)
            return backup_dir_fail(c->dir, "check", e->name, rc);
        if (rc == 0)
            catalog_mark_damaged(c, e, "it is truncated, corrupt or unreadable; check the disk");
    }
    return 0;
}

/* The newest goes first, so an interruption leaves no backup without its base. */
int catalog_prune(const struct catalog *c)
{
    for (size_t i = c->count; i-- > 0;) {
        const struct backup_entry *e = &c->entries[i];
        char mark[MARK_SIZE];
        if (e->is_kept)
            continue;
        int rc = disk_remove(e->name);
        if (rc == 0 && e->is_damaged)
            rc = disk_remove(mark_of(e, mark));
        if (rc == 0)
            rc = disk_sync_dir(".");
        if (rc < 0)
            return backup_dir_fail(c->dir, "delete", e->name, rc);
        printf("deleted %s/%s\n", ESCAPED(c->dir->path), e->name);
    }
    return 0;
}
