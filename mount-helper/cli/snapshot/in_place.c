#include "mount-helper/cli/snapshot/in_place.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/escape.h"
#include "base/libc.h"
#include "base/units.h"
#include "fs/fuse/system/mountinfo.h"
#include "fs/mirror/execute.h"
#include "mount-helper/cli/common/print.h"
#include "mount-helper/cli/common/progress.h"
#include "mount-helper/cli/snapshot/client.h"
#include "mount-helper/cli/snapshot/differences.h"
#include "mount-helper/cli/snapshot/listing.h"
#include "mount-helper/cli/snapshot/quotas.h"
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
    char undo[TREE_SNAPSHOT_NAME_MAX + 1]; /* the first one; "": none */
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

static void on_progress(void *restore)
{
    const struct mirror_plan *p = &((struct in_place *)restore)->plan;
    static char what[80]; /* one buffer, so that a new count does not start a new step */
    snprintf(what, sizeof what, "restoring, %" PRIu64 " of %" PRIu64 " changes", p->done.changes,
             p->total.changes);
    progress_update(what, p->done.bytes, p->total.bytes);
}

static struct quota_amount usage_of(const struct mirror_tree *t)
{
    struct quota_amount sum = {0, 0};
    for (const struct mirror_file *f = t->files; f; f = f->hh.next) {
        sum.bytes += (int64_t)f->bytes;
        sum.inodes++;
    }
    return sum;
}

/* The growth is a lower bound, because a removed file can stay open or keep another name. */
static int check_quotas(const struct in_place *r)
{
    struct quota_amount old = usage_of(&r->plan.source), new = usage_of(&r->plan.target), excess;
    const struct quota_amount growth = {old.bytes - new.bytes, old.inodes - new.inodes};
    char amount[UNITS_TEXT_SIZE];
    int rc = quotas_prevent_growth(r->state_dir, r->target, growth, &excess);
    if (rc <= 0)
        return rc;
    snprintf(amount, sizeof amount, "%" PRId64 " inodes", excess.inodes);
    complain("cannot restore %s: disk quota exceeded by %s; raise the limit with paxfs quota set",
             r->place->path, excess.bytes ? units_bytes((uint64_t)excess.bytes, amount) : amount);
    return -1;
}

static int make_plan(struct in_place *r, const char *undo, bool is_complete)
{
    const struct listing_request request = {r->state_dir, r->snapshot, undo, r->only, is_complete};
    mirror_plan_deinit(&r->plan);
    r->plan = (struct mirror_plan){.source.root = r->source,
                                   .target.root = r->target,
                                   .context = r,
                                   .on_error = on_error,
                                   .on_progress = progress_is_shown() ? on_progress : NULL};
    if (listing_fetch(&request, &r->plan) < 0 || mirror_plan_make(&r->plan) < 0 ||
        (!is_complete && listing_changes(&r->plan, &r->changes) < 0))
        return -1;
    return check_quotas(r);
}

/* Returns 0, -EXDEV as mirror_execute() does, or another negative number. */
static int run_round(struct in_place *r, bool is_complete)
{
    char undo[sizeof r->undo] = "";
    uint64_t slot = 0;
    if (!r->options->skips_undo &&
        snapshot_client_create_dated(r->state_dir, "before-restore", undo, &slot) < 0) {
        complain("cannot create the undo snapshot; --in-place --no-undo restores without one");
        return -1;
    }
    int rc = make_plan(r, undo, is_complete);
    if (undo[0] && (rc < 0 || r->plan.total.changes == 0)) {
        (void)snapshot_client_delete(r->state_dir, undo, slot);
    } else if (undo[0]) {
        if (!r->undo[0])
            memcpy(r->undo, undo, sizeof undo);
        if (!r->options->as_json)
            printf("saved the current state as snapshot %s\n", undo);
        fflush(stdout);
    }
    if (rc == 0)
        rc = mirror_execute(&r->plan); /* also syncs the changes of an interrupted run */
    progress_erase();
    return rc;
}

static int restore(struct in_place *r)
{
    if (quotas_check_owner(r->state_dir, r->place) < 0)
        return -1;
    int rc = run_round(r, false);
    bool has_begun = rc == -EXDEV || r->error_count > 0;
    if (rc == -EXDEV) {
        complain("a quota prevents a rename; comparing all files, and copying instead");
        rc = run_round(r, true);
    }
    if (r->error_count > ERRORS_SHOWN_MAX)
        complain("%" PRIu64 " more errors are not shown", r->error_count - ERRORS_SHOWN_MAX);
    if (rc < 0 && !has_begun)
        complain("nothing was restored");
    else if (rc < 0)
        complain("%s is not completely restored; run the command again to complete it%s%s",
                 r->place->path, r->undo[0] ? "; the previous state is in snapshot " : "", r->undo);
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
        rc = options->is_dry_run ? make_plan(&r, "", false) : restore(&r);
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
