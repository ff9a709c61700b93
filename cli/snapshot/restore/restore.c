/* cli/snapshot/restore/restore.c: `paxfs snapshot restore`. It reads the snapshot through the
 * mount, builds a copy beside the target, and then renames it. It never deletes an existing file.
 * in_place.h has the other form. That one can overwrite concurrent writes, so it is never a
 * fallback. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

#include "base/disk_space.h"
#include "base/escape.h"
#include "base/exit_codes.h"
#include "base/libc.h"
#include "base/text/advice.h"
#include "base/text/arguments.h"
#include "base/text/complain.h"
#include "cli/common/print.h"
#include "cli/common/usage.h"
#include "cli/snapshot/client.h"
#include "cli/snapshot/jobs.h"
#include "cli/snapshot/restore/in_place.h"
#include "cli/snapshot/restore/left_behind.h"
#include "cli/snapshot/restore/locks_in_use.h"
#include "cli/snapshot/restore/lost_data.h"
#include "cli/snapshot/place.h"
#include "cli/snapshot/restore/quotas.h"
#include "cli/snapshot/restore/staging.h"
#include "cli/snapshot/restore/volume_guard.h"
#include "cli/snapshot/snapshot.h"
#include "cli/snapshot/usage.h"
#include "cli/snapshot/versions.h"
#include "fs/tree_snapshot.h"

enum { SUFFIX_SIZE = 48, ATTEMPTS_MAX = 100 };

struct restore {
    const char *snapshot;
    struct place source, target;
    bool may_replace, ignores_locks;
    char state_dir[PATH_MAX];
    bool has_copied_quota;
    struct mirror_lost_files lost;
    char kept[NAME_MAX + 1]; /* the new name of the previous target; "": there was none */
};

static int move(int from, const char *from_name, int to, const char *to_name, unsigned flags)
{
    return renameat2(from, from_name, to, to_name, flags) < 0 ? -errno : 0;
}

/* Renames @name in @from to TARGET.@label-TIME beside the target, and sets `kept` to that name. */
static int move_beside(struct restore *r, const struct staging *s, int from, const char *name,
                       const char *label)
{
    char suffix[SUFFIX_SIZE], to[sizeof r->kept];
    struct tm utc;
    int rc = -EEXIST;
    size_t size = (size_t)snprintf(suffix, sizeof suffix, ".%s", label);
    size += strftime(suffix + size, sizeof suffix - size, "-%Y%m%dT%H%M%SZ",
                     gmtime_r(&(time_t){time(NULL)}, &utc));
    for (int attempt = 1; rc == -EEXIST && attempt <= ATTEMPTS_MAX; attempt++) {
        if (attempt > 1)
            snprintf(suffix + size, sizeof suffix - size, "-%d", attempt);
        snprintf(to, sizeof to, "%.*s%s", NAME_MAX - SUFFIX_SIZE, place_name(&r->target), suffix);
        rc = move(from, name, s->parent, to, RENAME_NOREPLACE);
    }
    if (rc == 0)
        memcpy(r->kept, to, sizeof to);
    return rc;
}

/* Exchanges the target with the copy beside it. If that fails, the copy stays: other users could
 * already have replaced or changed it. */
static int exchange(struct restore *r, const struct staging *s)
{
    int rc = move(s->parent, r->kept, s->parent, place_name(&r->target), RENAME_EXCHANGE);
    if (rc < 0) {
        complain("cannot replace %s: %s; the restored copy is beside it, as %s", r->target.path,
                 strerror(-rc), r->kept);
        return -1;
    }
    rc = move_beside(r, s, s->parent, r->kept, "before-restore");
    if (rc < 0)
        complain("warning: cannot rename the previous version of %s: %s; it keeps the name %s",
                 r->target.path, strerror(-rc), r->kept);
    return 0;
}

/* Only root can move a read-only directory to another parent. Makes such a copy writable, and
 * returns a descriptor with which to restore its *@mode. Otherwise returns -1. */
static int make_movable(const struct staging *s, mode_t *mode)
{
    struct stat st;
    if (geteuid() == 0 || fstatat(s->fd, s->name, &st, AT_SYMLINK_NOFOLLOW) < 0 ||
        !S_ISDIR(st.st_mode) || (st.st_mode & S_IWUSR))
        return -1;
    *mode = st.st_mode & ALLPERMS;
    int fd = openat(s->fd, s->name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd >= 0)
        (void)fchmod(fd, *mode | S_IWUSR); /* otherwise the rename fails */
    return fd;
}

/* The process can be killed between any two renames. One name holds the copy before the exchange
 * and the previous target after it, so it must be true of both and must not look temporary. */
static int install(struct restore *r, const struct staging *s)
{
    const char *name = place_name(&r->target);
    mode_t mode = 0;
    int read_only = make_movable(s, &mode);
    int rc = move(s->fd, s->name, s->parent, name, RENAME_NOREPLACE);
    bool exists = rc == -EEXIST && r->may_replace;
    if (exists)
        rc = move_beside(r, s, s->fd, s->name, "other-version");
    if (read_only >= 0) {
        if (fchmod(read_only, mode) < 0)
            complain("cannot make %s read-only again: %s; use chmod u-w", r->target.path,
                     strerror(errno));
        close(read_only);
    }
    if (rc < 0) {
        complain("cannot rename the copy to %s: %s; nothing was restored", r->target.path,
                 strerror(-rc));
        return -1;
    }
    if (exists && exchange(r, s) < 0)
        return -1;
    if (staging_sync(s) == 0)
        return 0;
    complain("cannot sync %s: %s; check that it was restored", r->target.path, strerror(errno));
    return -1;
}

static int check_ends(const struct restore *r, int from, const char *name, int to)
{
    struct stat st;
    struct statx target;
    if (fstatat(from, name, &st, AT_SYMLINK_NOFOLLOW) < 0) {
        if (errno == ENOENT)
            complain("%s does not exist in snapshot '%s'", r->source.path, r->snapshot);
        else
            complain("cannot read %s in the snapshot: %s", r->source.path, strerror(errno));
        return -1;
    }
    if (statx(to, place_name(&r->target), AT_SYMLINK_NOFOLLOW, 0, &target) < 0)
        return 0;
    if (!r->may_replace)
        complain("%s already exists; --to needs a new name", r->target.path);
    else if (target.stx_attributes & STATX_ATTR_MOUNT_ROOT)
        complain("%s is a mount point; unmount it, or use --to", r->target.path);
    else
        return 0;
    return -1;
}

static void suggest_room(const struct restore *r, const char *cause)
{
    if (r->may_replace)
        complain("%s. Make room for both versions of %s, or stop the programs that use it and "
                 "restore it as root with --in-place, which is not atomic",
                 cause, r->target.path);
    else
        complain("%s. Make room for %s, or give --to a name outside that quota or filesystem",
                 cause, r->target.path);
}

/* The job excludes a restore in place during the exchange, and ends the report of an incomplete
 * one. Like the quotas, it needs access to the daemon. */
static int copy_and_install(struct restore *r, int from, const char *name, int to, bool sees_quotas)
{
    struct staging staging;
    struct running_job job = {.state_dir = NULL};
    int rc = staging_create(&staging, to);
    if (disk_space_ran_out(rc))
        suggest_room(r, "the quota or the filesystem is full, so nothing was restored");
    if (rc < 0)
        return -1;
    rc = staging_copy(&staging, from, name, r->lost.count > 0);
    if (rc < 0 && rc != -EINTR)
        suggest_room(r, "the quota or the filesystem may be full");
    if (rc == 0)
        rc = lost_data_keep_current(&r->lost, &staging, r->may_replace ? &r->target : nullptr);
    if (rc == 0 && sees_quotas)
        rc = jobs_begin_restore(&job, r->state_dir, r->target.path + r->target.mount_size);
    if (rc == 0 && r->may_replace && !r->ignores_locks)
        rc = locks_in_use_check(&r->target, false);
    if (rc == 0 && sees_quotas)
        rc = quotas_copy(r->state_dir, &r->target, staging.fd, staging.name);
    r->has_copied_quota = rc > 0;
    if (rc >= 0)
        rc = install(r, &staging);
    (void)jobs_end(&job, rc == 0 ? JOB_GOOD : JOB_FAILED, "");
    staging_remove(&staging);
    return rc;
}

static int restore(struct restore *r)
{
    const char *name = place_name(&r->source)[0] ? place_name(&r->source) : ".";
    int from = place_open_parent(&r->source, r->snapshot);
    int to = from < 0 ? -1 : place_open_parent(&r->target, NULL);
    int rc = to < 0 ? -1 : check_ends(r, from, name, to);
    if (rc == 0)
        rc = place_state_dir(&r->source, r->state_dir);
    bool sees_quotas = rc == 0 && r->may_replace && quotas_are_accessible(r->state_dir);
    if (sees_quotas)
        rc = quotas_check_owner(r->state_dir, &r->target);
    if (sees_quotas && rc == 0)
        rc = quotas_prevent_copy(r->state_dir, to, from, name);
    if (rc > 0)
        suggest_room(r, "quota exceeded: a separate copy does not fit, so nothing was restored");
    if (rc == 0 && lost_data_is_suspected(r->state_dir))
        rc = lost_data_find(&r->lost, from, name, r->source.path);
    if (rc == 0)
        rc = copy_and_install(r, from, name, to, sees_quotas);
    if (from >= 0)
        close(from);
    if (to >= 0)
        close(to);
    return rc == 0 ? 0 : -1;
}

static int find_places(struct restore *r, const char *path, const char *to, bool is_in_place)
{
    if (place_find(path, &r->source) < 0 ||
        (to ? place_find_new(to, &r->target) : place_find(path, &r->target)) < 0)
        return -1;
    if (!tree_snapshot_is_name(r->snapshot, strlen(r->snapshot)))
        complain("snapshot '%s' does not exist; see %s", r->snapshot, COMMAND("snapshot list"));
    else if (!r->source.mount_size)
        complain("%s is not below a paxfs mount point; give the file's path in the mount", path);
    else if (r->target.is_read_only)
        complain("%s is in a read-only bind mount; to change it, restore %s", path, r->target.path);
    else if ((!place_name(&r->target)[0] || r->target.is_bind_point) && !is_in_place)
        complain("%s is a mount point; use --in-place, or --to with a new name", to ? to : path);
    else
        return 0;
    return -1;
}

static int print_result(const struct restore *r, bool as_json)
{
    char kept[PATH_MAX + NAME_MAX + 1];
    snprintf(kept, sizeof kept, "%.*s%s", (int)(place_name(&r->target) - r->target.path),
             r->target.path, r->kept);
    if (r->kept[0])
        left_behind_warn(&r->target, kept);
    if (r->kept[0] && !r->has_copied_quota && lgetxattr(kept, "paxfs.usage", NULL, 0) >= 0)
        complain("warning: the quota of %s stays on the previous version; use paxfs quota set to "
                 "limit the restored directory",
                 r->target.path);
    if (r->has_copied_quota)
        complain("warning: the quotas in %s stay on the previous version; the restored directories "
                 "have new quotas with the same limits, which paxfs quota set changes",
                 r->target.path);
    if (!as_json) {
        printf("restored %s from snapshot %s\n", ESCAPED(r->target.path), r->snapshot);
        if (r->kept[0])
            printf("the previous version is now %s\n", ESCAPED(kept));
        return 0;
    }
    struct buffer b = {0};
    pack_map(&b, 3);
    pack_key_text(&b, "name", r->snapshot);
    pack_key_name(&b, "path", r->target.path);
    pack_text(&b, "previous_path");
    if (r->kept[0])
        pack_name(&b, kept);
    else
        pack_nil(&b);
    return print_packed(stdout, &b, print_json);
}

/* An automatic snapshot could otherwise yield to the restore's own changes. */
static int keep_source(const struct restore *r)
{
    char state_dir[PATH_MAX];
    if (place_state_dir(&r->source, state_dir) < 0)
        return -1;
    return snapshot_client_make_ordinary(state_dir, r->snapshot);
}

int snapshot_restore(int argc, char **argv)
{
    const char *to = NULL;
    bool is_in_place = false;
    struct in_place_options o = {.as_json = false};
    const struct argument options[] = {{"to", .text = &to},
                                       {"in-place", .flag = &is_in_place},
                                       {"dry-run", .flag = &o.is_dry_run},
                                       {"no-undo", .flag = &o.skips_undo},
                                       {"ignore-locks", .flag = &o.ignores_locks},
                                       {"json", .flag = &o.as_json},
                                       {"help", 'h', .print = snapshot_usage}};
    arguments_read(argc, argv, options, EXIT_FAILED);
    if (argc - optind != 2)
        usage_refuse(snapshot_usage, EXIT_FAILED);
    if (is_in_place ? to != NULL : o.is_dry_run || o.skips_undo) {
        complain("snapshot restore: %s", is_in_place
                                             ? "--in-place and --to exclude each other; omit one"
                                             : "--dry-run and --no-undo need --in-place");
        return EXIT_FAILED;
    }
    struct restore r = {
        .snapshot = argv[optind], .may_replace = !to, .ignores_locks = o.ignores_locks};
    if (find_places(&r, argv[optind + 1], to, is_in_place) < 0)
        return EXIT_FAILED;
    bool is_refused = !to && volume_guard_check(&r.target, is_in_place) < 0;
    if (is_refused && !o.is_dry_run) /* a dry run still lists the changes */
        return EXIT_FAILED;
    int pin = place_pin_snapshot(&r.source, r.snapshot);
    /* After a failure, the mount may lack the quorum for this lookup. */
    bool is_missing = versions_is_missing(&r.source, r.snapshot);
    int rc = pin < 0 || is_missing || o.is_dry_run ? 0 : keep_source(&r);
    if (rc == 0)
        rc = is_in_place ? in_place_restore(r.snapshot, &r.target, &o) : restore(&r);
    if (rc == 0 && !is_in_place)
        rc = print_result(&r, o.as_json);
    const bool is_partial = rc == 0 && r.lost.count > 0;
    if (is_partial)
        complain("%s " LOST_DATA_OMITTED, r.target.path);
    mirror_lost_files_deinit(&r.lost);
    if (rc < 0 && is_missing)
        versions_suggest(&r.source);
    if (pin >= 0)
        close(pin);
    return rc < 0 || is_refused || is_partial ? EXIT_FAILED : EXIT_FINE;
}
