/* cli/snapshot/restore/restore.c: `paxfs snapshot restore`. It reads the snapshot through the
 * mount, builds a copy in a private directory, and then renames it. It never deletes an existing
 * file (previous.h). in_place.h has the other form. That one can overwrite concurrent writes, so it
 * is never a fallback. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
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
#include "cli/path/given_path.h"
#include "cli/snapshot/client.h"
#include "cli/snapshot/jobs.h"
#include "cli/snapshot/restore/in_place.h"
#include "cli/snapshot/restore/left_behind.h"
#include "cli/snapshot/restore/locks_in_use.h"
#include "cli/snapshot/restore/lost_data.h"
#include "cli/snapshot/place.h"
#include "cli/snapshot/restore/previous.h"
#include "cli/snapshot/restore/quotas.h"
#include "cli/snapshot/restore/staging.h"
#include "cli/snapshot/restore/volume_guard.h"
#include "cli/snapshot/snapshot.h"
#include "cli/snapshot/usage.h"
#include "cli/snapshot/versions.h"
#include "fs/tree_snapshot.h"

struct restore {
    const char *snapshot; /* null: `source` is a previous version */
    const char *state;    /* the value of --state */
    struct place source, target;
    bool may_replace, ignores_locks;
    char state_dir[PATH_MAX];
    bool sees_quotas, has_copied_quota;
    struct mirror_lost_files lost;
    char kept[PATH_MAX + NAME_MAX + 1]; /* the path of the replaced version; "": there was none */
};

static int check_source(const struct restore *r, int from, const char *name)
{
    struct stat st;
    if (fstatat(from, name, &st, AT_SYMLINK_NOFOLLOW) == 0)
        return 0;
    if (errno == ENOENT)
        complain("%s does not exist in snapshot '%s'", r->source.path, r->snapshot);
    else
        complain("cannot read %s in the snapshot: %s", r->source.path, strerror(errno));
    return -1;
}

/* Returns 1 if the target exists and may be replaced, 0 if it does not exist, or -1. */
static int check_target(const struct restore *r, int to)
{
    struct statx target;
    if (statx(to, place_name(&r->target), AT_SYMLINK_NOFOLLOW, 0, &target) < 0)
        return 0;
    if (!r->may_replace)
        complain("%s already exists; --to needs a new name", r->target.path);
    else if (target.stx_attributes & STATX_ATTR_MOUNT_ROOT)
        complain("%s is a mount point; unmount it, or use --to", r->target.path);
    else
        return 1;
    return -1;
}

static int find_daemon(struct restore *r)
{
    if (place_state_dir(&r->source, r->state_dir) < 0)
        return -1;
    r->sees_quotas = r->may_replace && quotas_are_accessible(r->state_dir);
    return r->sees_quotas ? quotas_check_owner(r->state_dir, &r->target) : 0;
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
static int install(struct restore *r, struct staging *s)
{
    struct running_job job = {.state_dir = NULL};
    int rc = 0;
    if (r->sees_quotas)
        rc = jobs_begin_restore(&job, r->state_dir, r->target.path + r->target.mount_size);
    if (rc == 0 && r->may_replace && !r->ignores_locks)
        rc = locks_in_use_check(&r->target, false);
    if (rc == 0 && r->sees_quotas && r->snapshot)
        rc = quotas_copy(r->state_dir, &r->target, s->fd, s->name);
    r->has_copied_quota = rc > 0;
    if (rc >= 0)
        rc = previous_install(s, &r->target, r->may_replace);
    if (rc == 0 && s->is_kept)
        snprintf(r->kept, sizeof r->kept, "%s/%s", s->dir.path, s->name);
    (void)jobs_end(&job, rc == 0 ? JOB_GOOD : JOB_FAILED, "");
    return rc;
}

static int copy_and_install(struct restore *r, int from, const char *name, int to, bool replaces)
{
    struct staging staging = {.parent = to};
    struct place sibling = r->target;
    if (replaces)
        previous_choose_place(&r->target, &sibling);
    int rc = staging_create(&staging, &sibling);
    if (disk_space_ran_out(rc))
        suggest_room(r, "the quota or the filesystem is full, so nothing was restored");
    if (rc < 0)
        return -1;
    rc = staging_copy(&staging, from, name, r->lost.count > 0);
    if (rc < 0 && rc != -EINTR)
        suggest_room(r, "the quota or the filesystem may be full");
    if (rc == 0)
        rc = lost_data_keep_current(&r->lost, &staging, r->may_replace ? &r->target : nullptr);
    if (rc == 0)
        rc = install(r, &staging);
    staging_close(&staging);
    return rc;
}

/* An automatic snapshot could otherwise yield to the restore's own changes. */
static int keep_source(const struct restore *r)
{
    char state_dir[PATH_MAX];
    if (place_state_dir(&r->source, state_dir) < 0)
        return -1;
    return snapshot_client_make_ordinary(state_dir, r->snapshot);
}

static int restore(struct restore *r)
{
    const char *name = place_name(&r->source)[0] ? place_name(&r->source) : ".";
    int from = place_open_parent(&r->source, r->snapshot);
    int to = from < 0 ? -1 : place_open_parent(&r->target, NULL);
    const int exists = to < 0 || check_source(r, from, name) < 0 ? -1 : check_target(r, to);
    int rc = exists < 0 ? -1 : find_daemon(r);
    if (rc == 0 && r->sees_quotas)
        rc = quotas_prevent_copy(r->state_dir, to, from, name);
    if (rc > 0)
        suggest_room(r, "quota exceeded: a separate copy does not fit, so nothing was restored");
    if (rc == 0 && lost_data_is_suspected(r->state_dir))
        rc = lost_data_find(&r->lost, from, name, r->source.path);
    if (rc == 0)
        rc = keep_source(r);
    if (rc == 0)
        rc = copy_and_install(r, from, name, to, exists > 0);
    if (from >= 0)
        close(from);
    if (to >= 0)
        close(to);
    return rc == 0 ? 0 : -1;
}

/* An exchange with another path would hide that one among the previous versions. */
static int check_name(const struct restore *r)
{
    if (strcmp(place_name(&r->source), place_name(&r->target)) == 0)
        return 0;
    complain("%s is not a previous version of %s, which has another name; nothing was restored. "
             "Give the path that was restored, or move the version with mv",
             r->source.path, r->target.path);
    return -1;
}

static int restore_previous(struct restore *r)
{
    struct staging kept = {.parent = place_open_parent(&r->target, nullptr)};
    if (kept.parent < 0)
        return -1;
    int rc = previous_open(&kept, &r->source);
    if (rc == 0) {
        rc = check_name(r) < 0 || check_target(r, kept.parent) < 0 ? -1 : find_daemon(r);
        rc = rc < 0 ? -1 : install(r, &kept);
        staging_close(&kept);
    }
    close(kept.parent);
    return rc;
}

static int find_new_place(struct restore *r, const char *path, const char *to)
{
    char full[PATH_MAX];
    const char *mount = FORMATTED("%.*s", (int)r->source.mount_size, r->source.path);
    return place_find_new(mount[0] ? given_path_of_copy(to, path, mount, full) : to, &r->target);
}

/* Such a path can come from "$EMPTY/" or "$EMPTY/.". */
static bool is_bare_root(const char *path)
{
    return path[0] == '/' && !path[strspn(path, "/.")];
}

/* @source is the name of a snapshot, or the path of a previous version. */
static int find_places(struct restore *r, const char *source, const char *path, const char *to,
                       bool is_in_place)
{
    if (place_find_given(path, r->state, &r->target) < 0)
        return -1;
    r->source = r->target;
    const bool is_in_mount = r->target.mount_size > 0;
    if ((to && find_new_place(r, path, to) < 0) ||
        (!r->snapshot && place_find_given(source, r->state, &r->source) < 0))
        return -1;
    if (r->snapshot && !tree_snapshot_is_name(r->snapshot, strlen(r->snapshot)))
        complain("snapshot '%s' does not exist; see %s", r->snapshot, COMMAND("snapshot list"));
    else if (!is_in_mount || !r->source.mount_size)
        complain("%s is not below a paxfs mount point; give the file's path in the mount",
                 is_in_mount ? source : path);
    else if (is_in_place && !place_name(&r->target)[0] && is_bare_root(path))
        complain("%s would be the whole filesystem; to restore that, give its mount point, %s",
                 path, r->target.path);
    else if (r->target.is_read_only)
        complain("%s is in a read-only bind mount; to change it, restore %s", path, r->target.path);
    else if ((!place_name(&r->target)[0] || r->target.is_bind_point) && !is_in_place)
        complain("%s is a mount point; use --in-place, or --to with a new name", to ? to : path);
    else
        return 0;
    return -1;
}

static void print_previous(const struct restore *r)
{
    fputs("the previous version is now ", stdout);
    escape_print(stdout, r->kept, "");
    fputs("\nprograms that still have it open, on any host, write to that version; it stays until "
          "you delete it\nto get it back: paxfs snapshot restore --previous ",
          stdout);
    escape_print(stdout, SHELL_WORD(r->kept), "");
    putchar(' ');
    escape_print(stdout, SHELL_WORD(r->target.path), "");
    putchar('\n');
}

static int print_result(const struct restore *r, bool as_json)
{
    const char *kept = r->kept;
    if (r->kept[0])
        left_behind_warn(&r->target, kept);
    if (r->kept[0] && !r->has_copied_quota && lgetxattr(kept, "paxfs.usage", NULL, 0) >= 0 &&
        lgetxattr(r->target.path, "paxfs.usage", nullptr, 0) < 0)
        complain("warning: the quota of %s stays on the previous version; use paxfs quota set to "
                 "limit the restored directory",
                 r->target.path);
    if (r->has_copied_quota)
        complain("warning: the quotas in %s stay on the previous version; the restored directories "
                 "have new quotas with the same limits, which paxfs quota set changes",
                 r->target.path);
    if (!as_json) {
        printf("restored %s from %s%s\n", ESCAPED(r->target.path),
               r->snapshot ? "snapshot " : "its previous version", r->snapshot ? r->snapshot : "");
        if (r->kept[0])
            print_previous(r);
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

int snapshot_restore(int argc, char **argv)
{
    const char *to = NULL, *state = nullptr;
    bool is_in_place = false, is_previous = false;
    struct in_place_options o = {.as_json = false};
    const struct argument options[] = {{"to", .text = &to},
                                       {"in-place", .flag = &is_in_place},
                                       {"previous", .flag = &is_previous},
                                       {"state", .text = &state},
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
    if (is_previous && (is_in_place || to)) {
        complain("snapshot restore: --previous excludes --in-place and --to; omit them");
        return EXIT_FAILED;
    }
    struct restore r = {.snapshot = is_previous ? nullptr : argv[optind],
                        .state = state,
                        .may_replace = !to,
                        .ignores_locks = o.ignores_locks};
    if (find_places(&r, argv[optind], argv[optind + 1], to, is_in_place) < 0)
        return EXIT_FAILED;
    bool is_refused = !to && volume_guard_check(&r.target, is_in_place) < 0;
    if (is_refused && !o.is_dry_run) /* a dry run still lists the changes */
        return EXIT_FAILED;
    if (is_previous)
        return restore_previous(&r) < 0 || print_result(&r, o.as_json) < 0 ? EXIT_FAILED
                                                                           : EXIT_FINE;
    int pin = place_pin_snapshot(&r.source, r.snapshot);
    /* After a failure, the mount may lack the quorum for this lookup. */
    bool is_missing = versions_is_missing(&r.source, r.snapshot);
    int rc = !is_in_place || pin < 0 || is_missing || o.is_dry_run ? 0 : keep_source(&r);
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
