#include "cli/backup/catalog.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "backup/read/chain.h"
#include "base/disk.h"
#include "base/escape.h"
#include "base/text/complain.h"
#include "cli/backup/inventory.h"

#define TIME_FORMAT "%Y%m%dT%H%M%SZ"
#define READ_FLAGS  (O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)

enum { CHAIN_NUMBER_MAX = 999999, MARK_SIZE = BACKUP_NAME_SIZE + sizeof DAMAGED_SUFFIX };

static void set_name(struct backup_entry *e)
{
    char time[24];
    time_t seconds = (time_t)(e->header.snapshot.time_ns / NS_PER_S);
    struct tm utc = {0};
    gmtime_r(&seconds, &utc);
    strftime(time, sizeof time, TIME_FORMAT, &utc);
    snprintf(e->name, sizeof e->name, "%06u-%03u-%s-%s.pax", e->chain, e->index, time,
             e->header.base.slot ? "incr" : "full");
}

static const char *mark_of(const struct backup_entry *e, char mark[MARK_SIZE])
{
    snprintf(mark, MARK_SIZE, "%s" DAMAGED_SUFFIX, e->name);
    return mark;
}

enum file_kind { FILE_OWN, FILE_UNREADABLE, FILE_FOREIGN, FILE_ABSENT };

/* For FILE_OWN, sets the header and the name of @e. Sets the size of any regular file. */
static enum file_kind identify(const struct backup_dir *d, const char *file, struct backup_entry *e)
{
    uint8_t bytes[TREE_HEADER_SIZE];
    uint64_t checksum;
    struct stat status;
    if (lstat(file, &status) < 0)
        return errno == ENOENT ? FILE_ABSENT : FILE_UNREADABLE;
    if (!S_ISREG(status.st_mode))
        return FILE_FOREIGN;
    e->bytes = (uint64_t)status.st_size;
    int fd = open(file, READ_FLAGS);
    if (fd < 0) /* for example another user's file, which must not be deleted as damaged */
        return FILE_FOREIGN;
    bool is_backup = disk_read_start(fd, bytes, sizeof bytes) == 0 &&
                     tree_header_decode(bytes, &e->header, &checksum);
    close(fd);
    if (!is_backup)
        return FILE_UNREADABLE;
    set_name(e);
    bool is_own = e->header.cluster_id == strtoull(d->cluster_id, NULL, 16) &&
                  backup_dir_owns_snapshot(d, e->header.snapshot.name) &&
                  (e->index == 0) == (e->header.base.slot == 0);
    return is_own ? FILE_OWN : FILE_FOREIGN;
}

static void select_kept(struct catalog *c)
{
    retention_select(&c->dir->retention, c->entries, c->count);
}

/* ---- loading ---- */

static bool is_backup_name(const char *name)
{
    return fnmatch(BACKUP_NAME_PATTERN, name, FNM_PATHNAME) == 0;
}

static int has_backup_name(const struct dirent *file)
{
    return is_backup_name(file->d_name);
}

static struct backup_entry parse_name(const char *name)
{
    char *dash;
    struct tm utc = {0};
    struct backup_entry e = {.chain = (unsigned)strtoul(name, &dash, 10)};
    e.index = (unsigned)strtoul(dash + 1, &dash, 10);
    if (strptime(dash + 1, TIME_FORMAT, &utc))
        e.header.snapshot.time_ns = (uint64_t)timegm(&utc) * NS_PER_S;
    snprintf(e.name, sizeof e.name, "%.*s", BACKUP_NAME_SIZE - 1, name);
    return e;
}

static void load_file(struct catalog *c, const char *name, bool is_listed)
{
    char mark[MARK_SIZE];
    struct backup_entry named = parse_name(name), e = named;
    if (e.chain != c->last_chain)
        c->is_last_chain_foreign = false;
    c->last_chain = e.chain;
    enum file_kind kind = identify(c->dir, name, &e);
    if (kind == FILE_OWN && strcmp(e.name, name) == 0) {
        e.is_damaged = access(mark_of(&e, mark), F_OK) == 0;
        c->entries[c->count++] = e;
        c->is_inventory_outdated |= !is_listed;
        return;
    }
    if (is_listed) {
        named.is_damaged = kind == FILE_UNREADABLE;
        named.is_missing = !named.is_damaged;
        named.bytes = named.is_damaged ? e.bytes : 0;
        c->entries[c->count++] = named;
    }
    if (kind == FILE_ABSENT || named.is_damaged)
        return;
    c->is_last_chain_foreign = true;
    if (kind == FILE_UNREADABLE)
        c->unreadable[c->unreadable_count++] = named;
    complain("backup: warning: ignoring %s/%s, which is unreadable or was not written for this "
             "directory; move or delete it",
             c->dir->path, name);
}

/* Merges the two sorted lists of names. */
static void load_files(struct catalog *c, struct dirent **files, size_t count,
                       const struct inventory *list)
{
    for (size_t file = 0, listed = 0; file < count || listed < list->count;) {
        int order = file == count           ? 1
                    : listed == list->count ? -1
                                            : strcmp(files[file]->d_name, list->names[listed]);
        const char *name = order < 0 ? files[file]->d_name : list->names[listed];
        if (is_backup_name(name))
            load_file(c, name, order >= 0);
        file += order <= 0;
        listed += order >= 0;
    }
}

static void load_inventory(struct catalog *c, struct inventory *list)
{
    int rc = inventory_read(c->dir, list);
    c->has_inventory = rc == 0;
    if (rc == 0 || rc == -ENOENT)
        return;
    complain("backup: warning: cannot read %s/" INVENTORY_FILE ": %s; missing backups may go "
             "unnoticed. Check the disk; a run writes the file again",
             c->dir->path, rc == -EBADMSG ? "it is corrupt" : strerror(-rc));
    c->has_found_damage = c->is_inventory_outdated = true;
}

int catalog_load(struct catalog *c, const struct backup_dir *d)
{
    struct dirent **files;
    struct inventory list;
    *c = (struct catalog){.dir = d};
    int count = scandir(".", &files, has_backup_name, alphasort);
    if (count < 0)
        return backup_dir_fail(d, "list", "", -errno);
    load_inventory(c, &list);
    c->entries = calloc((size_t)count + list.count + 1, sizeof *c->entries); /* a run adds one */
    c->unreadable = calloc((size_t)count + 1, sizeof *c->unreadable);
    if (c->entries && c->unreadable)
        load_files(c, files, (size_t)count, &list);
    inventory_free(&list);
    for (int i = 0; i < count; i++)
        free(files[i]);
    free(files);
    if (!c->entries || !c->unreadable)
        return backup_dir_fail(d, "list", "", -ENOMEM);
    select_kept(c);
    return 0;
}

void catalog_free(struct catalog *c)
{
    for (size_t i = 0; i < c->count; i++)
        lost_chunks_deinit(&c->entries[i].lost);
    free(c->entries);
    free(c->unreadable);
}

size_t catalog_count_lost(const struct catalog *c)
{
    size_t lost = 0;
    for (size_t i = 0; i < c->count; i++)
        lost += c->entries[i].is_kept && !c->entries[i].is_restorable;
    return lost;
}

bool catalog_keeps_incomplete(const struct catalog *c)
{
    for (size_t i = 0; i < c->count; i++)
        if (c->entries[i].is_kept && c->entries[i].lost.count > 0)
            return true;
    return false;
}

bool catalog_has_restorable(const struct catalog *c)
{
    for (size_t i = 0; i < c->count; i++)
        if (c->entries[i].is_restorable)
            return true;
    return false;
}

int catalog_add(struct catalog *c, const char *from, unsigned chain, unsigned index,
                struct lost_chunks *lost)
{
    struct backup_entry e = {.chain = chain, .index = index};
    if (chain > CHAIN_NUMBER_MAX) {
        complain("backup: %s has a file with the highest chain number, %d; use a new directory",
                 c->dir->path, CHAIN_NUMBER_MAX);
        return -1;
    }
    if (identify(c->dir, from, &e) != FILE_OWN)
        return backup_dir_fail(c->dir, "read", from, -EBADMSG);
    int rc = disk_rename(from, e.name);
    if (rc == 0)
        rc = disk_sync_dir(".");
    if (rc < 0)
        return backup_dir_fail(c->dir, "create", e.name, rc);
    e.lost = *lost;
    *lost = (struct lost_chunks){};
    c->entries[c->count++] = e;
    c->is_inventory_outdated = true;
    select_kept(c);
    return 0;
}

/* ---- damage ---- */

void catalog_create_mark(const struct catalog *c, const char *mark)
{
    int fd, rc = disk_create(mark, &fd);
    if (rc == 0) {
        close(fd);
        rc = disk_sync_dir(".");
    }
    if (rc < 0)
        backup_dir_fail(c->dir, "create", mark, rc);
}

void catalog_mark_damaged(struct catalog *c, struct backup_entry *e, const char *cause)
{
    char mark[MARK_SIZE];
    e->is_damaged = c->has_found_damage = true;
    select_kept(c);
    if (c->dir->lock < 0)
        return;
    complain("backup: warning: %s/%s is damaged, so it and the later backups of its chain can only "
             "be salvaged: %s",
             c->dir->path, e->name, cause);
    catalog_create_mark(c, mark_of(e, mark));
}

void catalog_drop_cache(const char *name)
{
    int fd = open(name, READ_FLAGS);
    if (fd < 0)
        return;
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    close(fd);
}

int catalog_scrub(struct catalog *c)
{
    for (struct backup_entry *e = c->entries; e < c->entries + c->count; e++) {
        struct tree_header header;
        if (e->is_damaged || e->is_missing)
            continue;
        catalog_drop_cache(e->name);
        int fd = open(e->name, READ_FLAGS);
        if (fd < 0 && errno == ENOENT) {
            e->is_missing = true;
            select_kept(c);
            continue;
        }
        if (fd < 0)
            return backup_dir_fail(c->dir, "check", e->name, -errno);
        int rc = chain_file_is_intact(fd, &header, &e->lost);
        close(fd);
        if (rc < 0)
            return backup_dir_fail(c->dir, "check", e->name, rc);
        if (rc == 0)
            catalog_mark_damaged(c, e, "it is truncated, corrupt or unreadable; check the disk");
    }
    select_kept(c);
    return 0;
}

/* ---- deleting ---- */

/* A mark outlasts a temporary read error, and the replacement of its file with a good copy. */
static int confirm_damage(const struct catalog *c, const struct backup_entry *e)
{
    struct tree_header header;
    int fd = open(e->name, READ_FLAGS);
    if (fd < 0)
        return backup_dir_fail(c->dir, "check", e->name, -errno);
    int rc = chain_file_is_intact(fd, &header, nullptr);
    close(fd);
    if (rc <= 0)
        return rc < 0 ? backup_dir_fail(c->dir, "check", e->name, rc) : 0;
    complain("backup: %s/%s is marked as damaged, but its checksums are correct, so no backup was "
             "deleted; check its chain with paxfs backup verify, then delete either this file or "
             "its mark %s" DAMAGED_SUFFIX,
             c->dir->path, e->name, e->name);
    return -1;
}

int catalog_give_up_lost(struct catalog *c)
{
    int rc = 0;
    for (struct backup_entry *e = c->entries; e < c->entries + c->count; e++) {
        if (e->is_kept && e->is_damaged && confirm_damage(c, e) < 0)
            rc = -1;
        e->is_kept &= e->is_restorable;
    }
    return rc;
}

static int delete_file(const struct catalog *c, const struct backup_entry *e)
{
    char mark[MARK_SIZE];
    int rc = e->is_missing ? 0 : disk_remove(e->name);
    if (rc == 0 && !e->is_restorable)
        rc = disk_remove(mark_of(e, mark));
    if (rc == 0)
        rc = disk_sync_dir(".");
    if (rc < 0)
        return backup_dir_fail(c->dir, "delete", e->name, rc);
    if (!e->is_missing)
        printf("deleted %s/%s\n", ESCAPED(c->dir->path), e->name);
    return 0;
}

/* The newest goes first, so an interruption leaves no backup without its base. */
int catalog_prune(struct catalog *c)
{
    for (size_t i = c->count; i-- > 0;) {
        struct backup_entry *e = &c->entries[i];
        if (e->is_kept)
            continue;
        if (delete_file(c, e) < 0)
            return -1;
        lost_chunks_deinit(&e->lost);
        memmove(e, e + 1, (--c->count - i) * sizeof *e);
        c->is_inventory_outdated = true;
    }
    return 0;
}

int catalog_save(struct catalog *c)
{
    int rc = c->is_inventory_outdated ? inventory_write(c->dir, c->entries, c->count) : 0;
    c->is_inventory_outdated = rc < 0;
    return rc < 0 ? backup_dir_fail(c->dir, "write", INVENTORY_FILE, rc) : 0;
}
