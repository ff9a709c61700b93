#include "cli/backup/destination.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/read/chain.h"
#include "base/cursor.h"
#include "base/disk.h"
#include "base/disk_space.h"
#include "base/libc.h"
#include "base/text/advice.h"
#include "base/text/complain.h"
#include "cli/backup/outside.h"
#include "cli/common/locate.h"
#include "fs/store/maintenance/backup.h"

#define UNFINISHED ".paxfs-unfinished-"
#define RANDOM     "XXXXXX"
#define SUFFIX     ".new"

constexpr int STEM_MAX = 200; /* bytes of FILE's name in the temporary name */
constexpr int READ_FLAGS = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC;

/* ---- what a file contains ---- */

enum kind { KIND_ABSENT, KIND_EMPTY, KIND_SINGLE, KIND_SNAPSHOT, KIND_IRREGULAR, KIND_OTHER };

struct contents {
    enum kind kind;
    uint64_t cluster_id, slot; /* 0: unknown */
    struct tree_header tree;   /* of KIND_SNAPSHOT */
};

/* A damaged single backup still counts as one while it begins with the magic number, which all
 * versions have written. Returns 0 or -errno. */
static int read_contents(int fd, struct contents *c)
{
    uint8_t bytes[TREE_HEADER_SIZE] = {};
    struct backup_header single;
    uint64_t checksum;
    ssize_t got = pread(fd, bytes, sizeof bytes, 0);
    if (got < 0)
        return -errno;
    struct cursor start = cursor_of(bytes, sizeof bytes);
    c->kind = got == 0 ? KIND_EMPTY : cursor_u64(&start) == BACKUP_MAGIC ? KIND_SINGLE : KIND_OTHER;
    if (!backup_header_decode(bytes, &single)) {
        c->cluster_id = single.cluster_id;
        c->slot = single.slot;
    } else if (tree_header_decode(bytes, &c->tree, &checksum)) {
        c->kind = KIND_SNAPSHOT;
        c->cluster_id = c->tree.cluster_id;
        c->slot = c->tree.snapshot.slot;
    }
    return 0;
}

/* Opens only a regular file, because opening a device or a FIFO can have effects. */
static int examine(const char *file, struct contents *c)
{
    struct stat status;
    *c = (struct contents){.kind = KIND_ABSENT};
    int rc = lstat(file, &status) < 0 ? -errno : 0;
    if (rc == 0 && !S_ISREG(status.st_mode)) {
        c->kind = KIND_IRREGULAR;
    } else if (rc == 0) {
        int fd = open(file, READ_FLAGS);
        rc = fd < 0 ? -errno : read_contents(fd, c);
        if (fd >= 0)
            close(fd);
    }
    if (rc == 0 || rc == -ENOENT)
        return 0;
    complain("backup: cannot examine %s: %s; check the path, or use another name", file,
             strerror(-rc));
    return -1;
}

static int fail_damaged(const char *file)
{
    complain("backup: %s is a damaged or incomplete snapshot backup, and was not replaced; use "
             "another name, or first delete the file",
             file);
    return -1;
}

static int check_kind(const char *file, const struct contents *old)
{
    if (old->kind == KIND_OTHER && chain_is_file(file))
        return fail_damaged(file);
    if (old->kind == KIND_IRREGULAR)
        complain("backup: %s exists and is not a regular file; use another name, or - for stdout",
                 file);
    else if (old->kind == KIND_OTHER)
        complain("backup: %s exists and is not recognized as a paxfs backup, so it was not "
                 "replaced; name a new file to write the backup to",
                 file);
    else if (old->kind == KIND_SNAPSHOT)
        complain("backup: %s is the backup of snapshot '%s', which a chain may need, so it was not "
                 "replaced; use another name, or first delete the file. To list its contents, use "
                 "paxfs backup ls",
                 file, old->tree.snapshot.name);
    else
        return 0;
    return -1;
}

/* ---- where a file is ---- */

static int check_name(const char *file)
{
    if (!file[0])
        complain("backup: the file name is empty; name a file, or - for stdout");
    else if (file[strlen(file) - 1] == '/')
        complain("backup: %s names a directory; add a file name, or use paxfs backup init DIR",
                 file);
    else
        return 0;
    return -1;
}

static bool is_same_file(const struct stat *a, const struct stat *b)
{
    return a->st_dev == b->st_dev && a->st_ino == b->st_ino;
}

/* Compares inodes, so that @top is also found through a symbolic link or a bind mount. */
static bool is_below(const char *dir, const char *top)
{
    char path[PATH_MAX];
    struct stat wanted, found;
    if (stat(top, &wanted) < 0 || !realpath(dir, path))
        return false;
    for (char *slash; (slash = strrchr(path, '/')); *slash = '\0')
        if (stat(path, &found) == 0 && is_same_file(&found, &wanted))
            return true;
    return false;
}

/* ---- a repeated command ---- */

static bool has_names_of(const struct contents *old, const struct backup_source *from)
{
    return old->kind == KIND_SNAPSHOT && from->snapshot &&
           strcmp(old->tree.snapshot.name, from->snapshot) == 0 &&
           strcmp(old->tree.base.name, from->since ? from->since : "") == 0;
}

static bool is_same_snapshot(const struct tree_identity *a, const struct tree_identity *b)
{
    return a->slot == b->slot && a->time_ns == b->time_ns;
}

/* Returns 1 if the snapshot backup @file is durable and has the same snapshots as @new, -1 after
 * printing that it is damaged, and otherwise 0. */
static int check_written(const char *file, const struct contents *new, bool *is_incomplete)
{
    struct lost_chunks lost = {};
    struct tree_header h;
    int fd = new->kind == KIND_SNAPSHOT ? open(file, READ_FLAGS) : -1;
    if (fd < 0)
        return 0;
    int intact = chain_file_is_intact(fd, &h, &lost);
    *is_incomplete = lost.count > 0;
    lost_chunks_deinit(&lost);
    bool is_same = intact > 0 && h.cluster_id == new->cluster_id &&
                   is_same_snapshot(&h.snapshot, &new->tree.snapshot) &&
                   is_same_snapshot(&h.base, &new->tree.base) && fsync(fd) == 0;
    close(fd);
    return intact == 0 ? fail_damaged(file) : is_same;
}

/* ---- the temporary file ---- */

static bool is_temporary(const char *name, const char *prefix)
{
    size_t size = strlen(prefix);
    return strncmp(name, prefix, size) == 0 && strlen(name + size) == strlen(RANDOM SUFFIX) &&
           strcmp(name + size + strlen(RANDOM), SUFFIX) == 0;
}

/* The lock distinguishes the file of a running backup from that of an interrupted one. */
static int remove_remains(const struct destination *d, const char *prefix)
{
    char path[PATH_MAX + NAME_MAX + 1];
    DIR *dir = opendir(d->dir);
    int rc = 0;
    if (!dir)
        return 0; /* the creation or the sync reports the cause */
    for (const struct dirent *entry; rc == 0 && (entry = readdir(dir));) {
        if (!is_temporary(entry->d_name, prefix))
            continue;
        snprintf(path, sizeof path, "%s/%s", d->dir, entry->d_name);
        rc = disk_is_locked(path) ? -1 : 0;
        if (rc == 0)
            (void)unlink(path);
    }
    closedir(dir);
    if (rc < 0)
        complain("backup: another backup is writing %s; wait for it to end, or use another name",
                 d->file);
    return rc;
}

static int create_temporary(struct destination *d)
{
    char prefix[STEM_MAX + sizeof UNFINISHED];
    const char *slash = strrchr(d->file, '/');
    snprintf(prefix, sizeof prefix, "%.*s" UNFINISHED, STEM_MAX, slash ? slash + 1 : d->file);
    if (remove_remains(d, prefix) < 0)
        return -1;
    bool fits = snprintf(d->temporary, PATH_MAX, "%s/%s" RANDOM SUFFIX, d->dir, prefix) < PATH_MAX;
    d->fd = fits ? mkostemps(d->temporary, sizeof SUFFIX - 1, O_CLOEXEC) : -1;
    if (d->fd < 0) {
        complain("backup: cannot create %s: %s; choose another place", d->file,
                 strerror(fits ? errno : ENAMETOOLONG));
        return -1;
    }
    (void)flock(d->fd, LOCK_EX); /* not every filesystem has locks */
    return 0;
}

int destination_open(struct destination *d, const struct backup_source *from, const char *file)
{
    char copy[PATH_MAX];
    struct contents old;
    *d = (struct destination){.file = file, .fd = -1};
    snprintf(copy, sizeof copy, "%s", file);
    snprintf(d->dir, sizeof d->dir, "%s", dirname(copy));
    if (check_name(file) < 0 || locate_await_quorum(file) < 0 ||
        outside_check(AT_FDCWD, d->dir, file, from->state_dir) < 0 || examine(file, &old) < 0)
        return -1;
    if (old.kind == KIND_EMPTY && is_below(d->dir, from->state_dir)) { /* such as its lock */
        complain("backup: %s is in the state directory of this host, so it was not replaced; write "
                 "the backup to another disk",
                 file);
        return -1;
    }
    if (!has_names_of(&old, from) && check_kind(file, &old) < 0)
        return -1;
    return create_temporary(d);
}

void destination_close(struct destination *d)
{
    close(d->fd);
    (void)unlink(d->temporary);
}

/* ---- replacing ---- */

static int fail_to_write(const struct destination *d, int rc)
{
    if (rc == -ENOENT)
        complain("backup: %s was removed during the backup; make sure that no other backup uses "
                 "the name %s, then try again",
                 d->temporary, d->file);
    else if (rc == -EEXIST)
        complain("backup: another program has just created %s, so it was not replaced; use another "
                 "name",
                 d->file);
    else
        complain("backup: cannot write %s: %s; %s, or choose another place", d->file, strerror(-rc),
                 disk_space_ran_out(rc) ? "free some space" : "check the disk");
    return -1;
}

static int check_replacement(const char *file, const struct contents *old,
                             const struct contents *new)
{
    if (check_kind(file, old) < 0)
        return -1;
    if (old->cluster_id != new->cluster_id || old->slot <= new->slot)
        return 0;
    complain("backup: %s is newer than this backup (slot %" PRIu64 " against %" PRIu64
             "), so it was not replaced; use another name",
             file, old->slot, new->slot);
    return -1;
}

static int publish(const struct destination *d, bool may_replace)
{
    if (!may_replace && renameat2(AT_FDCWD, d->temporary, AT_FDCWD, d->file, RENAME_NOREPLACE) == 0)
        return 0;
    if (!may_replace && errno != EINVAL) /* NFS, for example, accepts no flags */
        return -errno;
    return rename(d->temporary, d->file) < 0 ? -errno : 0;
}

/* A snapshot has the same slot in every backup, but each can lack other chunks. */
static int publish_beside(struct destination *d, const struct contents *new)
{
    struct stat taken;
    const int size =
        snprintf(d->other_name, sizeof d->other_name, "%s.incomplete-%" PRIu64, d->file, new->slot);
    for (unsigned number = 2; lstat(d->other_name, &taken) == 0; number++)
        snprintf(d->other_name + size, sizeof d->other_name - (size_t)size, "-%u", number);
    complain("backup: %s was not replaced, because the new backup is incomplete", d->file);
    d->file = d->other_name;
    return publish(d, false);
}

/* The sync comes first, so that little time passes between the check and the rename. */
int destination_commit(struct destination *d, bool is_behind, bool *is_incomplete)
{
    struct contents old, new = {};
    int rc = fsync(d->fd) < 0 ? -errno : read_contents(d->fd, &new);
    if (rc < 0)
        return fail_to_write(d, rc);
    if (examine(d->file, &old) < 0)
        return -1;
    if (is_behind && old.kind != KIND_ABSENT) {
        complain("backup: no majority confirmed that this host is up to date, so %s was not "
                 "replaced. Repeat the backup when '%s' shows a majority. To save the files that "
                 "this host has now, name a file that does not exist",
                 d->file, COMMAND("status"));
        return 1;
    }
    bool was_incomplete = false;
    int written = old.kind == KIND_SNAPSHOT ? check_written(d->file, &new, &was_incomplete) : 0;
    if (written < 0 || (!written && check_replacement(d->file, &old, &new) < 0))
        return -1;
    if (written && !was_incomplete)
        *is_incomplete = false;
    else if (*is_incomplete && old.kind != KIND_ABSENT && old.kind != KIND_EMPTY)
        rc = publish_beside(d, &new);
    else
        rc = publish(d, old.kind != KIND_ABSENT);
    if (rc == 0)
        rc = disk_sync_dir(d->dir);
    return rc < 0 ? fail_to_write(d, rc) : 0;
}
