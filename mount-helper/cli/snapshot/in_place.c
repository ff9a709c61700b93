#include "mount-helper/cli/snapshot/in_place.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/escape.h"
#include "base/exit_codes.h"
#include "base/libc.h"
#include "base/units.h"
#include "fs/fuse/system/mountinfo.h"
#include "fs/mirror/execute.h"
#include "fs/mirror/mirror.h"
#include "mount-helper/cli/common/print.h"
#include "mount-helper/cli/common/progress.h"
#include "mount-helper/cli/snapshot/client.h"
#include "mount-helper/cli/snapshot/differences.h"
#include "mount-helper/cli/snapshot/forecast.h"
#include "mount-helper/cli/snapshot/jobs.h"
#include "mount-helper/cli/snapshot/listing.h"
#include "mount-helper/cli/snapshot/locks_in_use.h"
#include "mount-helper/cli/snapshot/quotas.h"
#include "mount-helper/cli/snapshot/space_forecast.h"
#include "mount-helper/complain.h"

#define DIRECTORY (O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)

enum { ERRORS_SHOWN_MAX = 20 };

struct in_place {
    const char *snapshot;
    const struct place *place;
    const struct in_place_options *options;
    char state_dir[PATH_MAX];
    /* Unless the path is a directory in both states, these describe its parent, and `only` is its
     * name. */
    int source, target;
    char top[PATH_MAX];
    const char *only;
    bool existed;
    char undo[TREE_SNAPSHOT_NAME_MAX + 1]; /* "": none */
    bool is_complete;                      /* as in struct listing_request */
    bool is_repeat;                        /* of an interrupted restore */
    struct running_job job;
    struct mirror_plan plan;
    struct planned_changes changes;
    uint64_t error_count;
};

/* ---- finding the directories ---- */

static bool descend(int *dir, const char *name)
{
    int parent = *dir;
    *dir = openat(parent, name, DIRECTORY);
    if (*dir < 0)
        complain("cannot open directory %s: %s; try again", name, strerror(errno));
    close(parent);
    return *dir >= 0;
}

static int open_ends(struct in_place *r)
{
    const char *name = place_name(r->place), *path = r->place->path;
    const char *old_name = name[0] ? name : ".", *new_name = strrchr(path, '/') + 1;
    struct stat old, new;
    r->source = place_open_parent(r->place, r->snapshot);
    r->target = r->source < 0 ? -1 : place_open_parent(r->place, NULL);
    if (r->target < 0)
        return -1;
    if (fstatat(r->source, old_name, &old, AT_SYMLINK_NOFOLLOW) < 0) {
        if (errno == ENOENT)
            complain("%s does not exist in snapshot '%s'", path, r->snapshot);
        else
            complain("cannot read %s in the snapshot: %s", path, strerror(errno));
        return -1;
    }
    r->existed = fstatat(r->target, new_name, &new, AT_SYMLINK_NOFOLLOW) == 0;
    bool is_dir = !name[0] || (r->existed && S_ISDIR(old.st_mode) && S_ISDIR(new.st_mode));
    r->only = is_dir ? "" : name;
    memcpy(r->top, path, sizeof r->top);
    if (!is_dir)
        *strrchr(r->top, '/') = '\0';
    return !is_dir || (descend(&r->source, old_name) && descend(&r->target, new_name)) ? 0 : -1;
}

/* Another mount on the path would have other files than the daemon lists for that path. */
static int check_same_mount(const struct in_place *r)
{
    struct mountinfo mount;
    struct stat source, target;
    if (fstat(r->source, &source) == 0 && fstat(r->target, &target) == 0 &&
        source.st_dev == target.st_dev && mountinfo_of(r->top, &mount) == 0) {
        const char *inside = mount.dir + strnlen(mount.dir, r->place->mount_size);
        if (!inside[0] || strcmp(mount.root, inside) == 0)
            return 0;
    }
    complain("%s is covered by another mount; unmount that, or restore on another host", r->top);
    return -1;
}

/* ---- restoring ---- */

static const char *remedy_for(int error)
{
    if (error == EROFS)
        return "; this mount is read-only, or the directory is exclusive and this host does not "
               "own it (see paxfs quota list)";
    if (error == EDQUOT)
        return "; raise the limit with paxfs quota set";
    if (error == ENOSPC)
        return "; delete other files or snapshots";
    if (error == ESTALE)
        return "; the snapshot has been deleted";
    return error == EBUSY ? "; unmount it" : "";
}

static void on_error(void *restore, const char *verb, const struct mirror_entry *e, int error)
{
    struct in_place *r = restore;
    if (r->error_count++ >= ERRORS_SHOWN_MAX)
        return;
    char *path = mirror_entry_path(e, r->top);
    complain("cannot %s %.1500s: %s%s", verb, path ? path : e->name, mirror_strerror(error),
             remedy_for(error));
    free(path);
}

static void show_progress(const struct mirror_plan *p)
{
    static char what[80]; /* one buffer, so that a new count does not start a new step */
    snprintf(what, sizeof what, "restoring, %" PRIu64 " of %" PRIu64 " changes", p->done.changes,
             p->total.changes);
    progress_update(what, p->done.bytes, p->total.bytes);
}

/* After a pause or partition, the files may be in use again. Exiting stops all threads, and is safe
 * after any step. */
static void on_progress(void *restore)
{
    struct in_place *r = restore;
    if (jobs_confirm(&r->job) < 0)
        _Exit(EXIT_FAILED);
    if (progress_is_shown())
        show_progress(&r->plan);
}

/* Compares with the undo snapshot, or with the present if there is none. */
static int try_plan(struct in_place *r)
{
    const struct listing_request request = {r->state_dir, r->snapshot, r->undo, r->only,
                                            r->is_complete};
    mirror_plan_deinit(&r->plan);
    r->plan = (struct mirror_plan){.source.root = r->source,
                                   .target.root = r->target,
                                   .fits_quotas = true,
                                   .context = r,
                                   .on_error = on_error,
                                   .on_progress = on_progress};
    if (listing_fetch(&request, &r->plan) < 0 || forecast_find_quotas(r->state_dir, &r->plan) < 0)
        return -1;
    return mirror_plan_make(&r->plan);
}

static int make_plan(struct in_place *r)
{
    int rc = try_plan(r);
    if (rc == -EXDEV) {
        r->is_complete = true;
        rc = try_plan(r);
    }
    return rc < 0 ? -1 : listing_changes(&r->plan, &r->changes);
}

/* Everything for which a restore is refused as a whole. An interrupted restore has passed the check
 * of the quotas, which may still count the open files that it has removed. */
static int plan_and_check(struct in_place *r)
{
    int is_incomplete =
        jobs_is_incomplete(r->state_dir, r->place->path + r->place->mount_size, r->snapshot);
    r->is_repeat = is_incomplete > 0;
    if (is_incomplete < 0 || quotas_check_owner(r->state_dir, r->place) < 0 || make_plan(r) < 0)
        return -1;
    if (r->plan.total.changes == 0)
        return 0;
    if (!r->is_repeat && forecast_check_quotas(r->state_dir, &r->plan, r->top) < 0)
        return -1;
    if (space_forecast_check(r->state_dir, &r->plan, r->place->path, !r->options->skips_undo) < 0)
        return -1;
    return r->options->ignores_locks ? 0 : locks_in_use_check(r->place);
}

/* Creates the undo snapshot and plans again, so that only files that it contains are removed. */
static int prepare(struct in_place *r)
{
    uint64_t slot = 0;
    if (r->plan.total.changes == 0)
        return 0;
    if (r->options->skips_undo)
        return jobs_change_files(&r->job, r->snapshot, "");
    if (snapshot_client_create_dated(r->state_dir, "before-restore", r->undo, &slot) < 0) {
        complain("cannot create the undo snapshot; --in-place --no-undo restores without one");
        return -1;
    }
    if (make_plan(r) < 0 || jobs_change_files(&r->job, r->snapshot, r->undo) < 0) {
        (void)snapshot_client_delete(r->state_dir, r->undo, slot);
        return -1;
    }
    if (!r->options->as_json)
        printf("saved the current state as snapshot %s\n", r->undo);
    fflush(stdout);
    return 0;
}

static void print_hidden_errors(const struct in_place *r)
{
    if (r->error_count > ERRORS_SHOWN_MAX)
        complain("%" PRIu64 " more errors are not shown", r->error_count - ERRORS_SHOWN_MAX);
}

/* The listing does not show the temporary names beside the path. */
static int clean_parent(const struct in_place *r)
{
    const char *name = place_name(r->place);
    if (!r->only[0] && !(r->is_repeat && name[0]))
        return 0;
    int dir = place_open_parent(r->place, NULL);
    if (dir < 0)
        return -1;
    int rc = mirror_remove_temporaries(dir, name);
    if (rc < 0)
        complain("cannot remove the files .paxfs-moving-* beside %s: %s; delete them",
                 r->place->path, mirror_strerror(-rc));
    close(dir);
    return rc;
}

/* Also syncs the changes of an interrupted run. */
static int execute(struct in_place *r)
{
    int rc = clean_parent(r) < 0 ? -1 : mirror_execute(&r->plan);
    progress_erase();
    print_hidden_errors(r);
    return rc;
}

static int restore(struct in_place *r)
{
    if (jobs_begin_restore(&r->job, r->state_dir, r->place->path + r->place->mount_size) < 0 ||
        plan_and_check(r) < 0 || prepare(r) < 0) {
        (void)jobs_end(&r->job, JOB_FAILED, "");
        complain("nothing was restored");
        return -1;
    }
    int rc = execute(r);
    if (jobs_end(&r->job, rc == 0 || rc == -EMLINK ? JOB_GOOD : JOB_FAILED, "") < 0)
        rc = -1;
    if (rc == -EMLINK)
        complain("%s is restored except for these hard links; to restore them, remove the quota "
                 "and run the command again",
                 r->place->path);
    else if (rc < 0)
        complain("%s is not completely restored; run the command again to complete it%s%s",
                 r->place->path, r->undo[0] ? "; the previous state is in snapshot " : "", r->undo);
    return rc;
}

static int predict(struct in_place *r)
{
    int rc = plan_and_check(r) < 0 ? -1 : forecast_check_changes(r->state_dir, &r->plan);
    print_hidden_errors(r);
    return rc;
}

/* ---- output ---- */

static int print_as_json(const struct in_place *r)
{
    char previous[2 * PATH_MAX + 256];
    struct buffer b = {0};
    snprintf(previous, sizeof previous, "%.*s/.paxfs/" TREE_SNAPSHOT_DIR "/%s%s",
             (int)r->place->mount_size, r->place->path, r->undo,
             r->place->path + r->place->mount_size);
    size_t map = pack_begin(&b, NULL);
    pack_key_text(&b, "name", r->snapshot);
    pack_key_name(&b, "path", r->place->path);
    if (r->undo[0] && r->existed)
        pack_key_name(&b, "previous_path", previous);
    else
        pack_key_text(&b, "previous_path", NULL);
    pack_key_text(&b, "undo_snapshot", r->undo[0] ? r->undo : NULL);
    pack_key_bool(&b, "dry_run", r->options->is_dry_run);
    for (int kind = 0; kind < TREE_DIFF_KINDS; kind++)
        pack_key_u64(&b, differences_kind_name((enum tree_diff_kind)kind), r->changes.counts[kind]);
    pack_key_u64(&b, "copied_bytes", r->plan.total.bytes);
    if (r->options->is_dry_run) {
        pack_text(&b, "changes");
        pack_array(&b, (uint32_t)r->changes.count);
        for (size_t i = 0; i < r->changes.count; i++)
            differences_pack(&b, &r->changes.list[i]);
    }
    pack_end_map(&b, map);
    return print_packed(stdout, &b, print_json);
}

static void print_as_text(const struct in_place *r)
{
    char size[UNITS_TEXT_SIZE];
    for (size_t i = 0; i < r->changes.count; i++)
        differences_print_line(&r->changes.list[i]);
    if (r->plan.total.changes == 0) {
        printf("%s already equals snapshot %s\n", ESCAPED(r->place->path), r->snapshot);
        return;
    }
    printf("%s %s from snapshot %s:", r->options->is_dry_run ? "would restore" : "restored",
           ESCAPED(r->place->path), r->snapshot);
    for (int kind = 0; kind < TREE_DIFF_KINDS; kind++)
        printf(" %" PRIu64 " %s,", r->changes.counts[kind],
               differences_kind_name((enum tree_diff_kind)kind));
    printf(" %s copied\n", units_bytes(r->plan.total.bytes, size));
}

int in_place_restore(const char *snapshot, const struct place *place,
                     const struct in_place_options *options)
{
    struct in_place r = {snapshot, place, options, .source = -1, .target = -1};
    r.changes.top = options->is_dry_run ? r.top + place->mount_size : NULL;
    int rc = -1;
    if (open_ends(&r) == 0 && check_same_mount(&r) == 0 && place_state_dir(place, r.state_dir) == 0)
        rc = options->is_dry_run ? predict(&r) : restore(&r);
    if (rc == 0 && options->as_json)
        rc = print_as_json(&r);
    else if (rc == 0)
        print_as_text(&r);
    listing_changes_deinit(&r.changes);
    mirror_plan_deinit(&r.plan);
    if (r.source >= 0)
        close(r.source);
    if (r.target >= 0)
        close(r.target);
    return rc < 0 || print_finish("snapshot restore") < 0 ? -1 : 0;
}
