#include "cli/snapshot/restore/in_place.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/escape.h"
#include "base/libc.h"
#include "base/text/complain.h"
#include "base/text/units.h"
#include "cli/common/print.h"
#include "cli/snapshot/client.h"
#include "cli/snapshot/differences.h"
#include "cli/snapshot/restore/listing.h"
#include "cli/snapshot/restore/lost_data.h"
#include "cli/snapshot/restore/overwrite.h"
#include "fs/mirror/mirror.h"

#define DIRECTORY (O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)

struct in_place {
    struct overwrite run; /* first, so that a step can convert its argument */
    const struct in_place_options *options;
    char state_dir[PATH_MAX];
    /* Unless the path is a directory in both states, `top` and the roots in `run` describe its
     * parent, and `only` is its name. */
    char top[PATH_MAX];
    const char *only;
    bool existed;
    char undo[TREE_SNAPSHOT_NAME_MAX + 1]; /* "": none */
    uint64_t undo_slot;
    bool is_complete; /* as in struct listing_request */
    struct planned_changes changes;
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
    const char *name = place_name(r->run.place), *path = r->run.place->path;
    const char *old_name = name[0] ? name : ".", *new_name = strrchr(path, '/') + 1;
    struct stat old, new;
    r->run.source = place_open_parent(r->run.place, r->run.snapshot);
    r->run.target = r->run.source < 0 ? -1 : place_open_parent(r->run.place, NULL);
    if (r->run.target < 0)
        return -1;
    if (fstatat(r->run.source, old_name, &old, AT_SYMLINK_NOFOLLOW) < 0) {
        if (errno == ENOENT)
            complain("%s does not exist in snapshot '%s'", path, r->run.snapshot);
        else
            complain("cannot read %s in the snapshot: %s", path, strerror(errno));
        return -1;
    }
    r->existed = fstatat(r->run.target, new_name, &new, AT_SYMLINK_NOFOLLOW) == 0;
    bool is_dir = !name[0] || (r->existed && S_ISDIR(old.st_mode) && S_ISDIR(new.st_mode));
    r->only = is_dir ? "" : name;
    memcpy(r->top, path, sizeof r->top);
    if (!is_dir)
        *strrchr(r->top, '/') = '\0';
    return !is_dir || (descend(&r->run.source, old_name) && descend(&r->run.target, new_name)) ? 0
                                                                                               : -1;
}

/* Another mount on the path would have other files than the daemon lists for that path. */
static int check_same_mount(const struct in_place *r)
{
    struct stat source, target;
    if (fstat(r->run.source, &source) == 0 && fstat(r->run.target, &target) == 0 &&
        source.st_dev == target.st_dev && !place_is_covered(r->run.place, r->top))
        return 0;
    complain("%s is covered by another mount; unmount that, or restore on another host", r->top);
    return -1;
}

/* ---- the steps ---- */

/* Compares with the undo snapshot, or with the present if there is none. */
static int try_plan(struct in_place *r)
{
    const struct listing_request request = {r->state_dir, r->run.snapshot, r->undo, r->only,
                                            r->is_complete};
    overwrite_reset_plan(&r->run);
    return listing_fetch(&request, &r->run.plan) < 0 ? -1 : overwrite_make_plan(&r->run);
}

static int plan(struct overwrite *run)
{
    struct in_place *r = (struct in_place *)run;
    int rc = try_plan(r);
    if (rc == 0 && !r->is_complete)
        rc = lost_data_check_unlisted(r->state_dir, &run->plan, r->only);
    if (rc == -EXDEV) {
        r->is_complete = true;
        rc = try_plan(r);
    }
    return rc < 0 ? -1 : listing_changes(&run->plan, &r->changes);
}

static int save_undo(struct overwrite *run)
{
    struct in_place *r = (struct in_place *)run;
    if (snapshot_client_create_dated(r->state_dir, "before-restore", r->undo, &r->undo_slot) == 0)
        return 0;
    complain("cannot create the undo snapshot; --in-place --no-undo restores without one");
    return -1;
}

static void delete_undo(struct overwrite *run)
{
    const struct in_place *r = (struct in_place *)run;
    (void)snapshot_client_delete(r->state_dir, r->undo, r->undo_slot);
}

/* The listing does not show the temporary names beside the path. */
static int clean_parent(const struct in_place *r)
{
    const char *name = place_name(r->run.place);
    if (!r->only[0] && !(r->run.is_repeat && name[0]))
        return 0;
    int dir = place_open_parent(r->run.place, NULL);
    if (dir < 0)
        return -1;
    int rc = mirror_remove_temporaries(dir, name);
    if (rc < 0)
        complain("cannot remove the files .paxfs-moving-* beside %s: %s; delete them",
                 r->run.place->path, mirror_strerror(-rc));
    close(dir);
    return rc;
}

static enum overwrite_result execute(struct overwrite *run)
{
    const struct in_place *r = (struct in_place *)run;
    if (r->undo[0] && !r->options->as_json)
        printf("saved the current state as snapshot %s\n", r->undo);
    fflush(stdout);
    return clean_parent(r) < 0 ? OVERWRITE_INCOMPLETE : overwrite_execute(run);
}

static const struct overwrite_steps steps = {plan, save_undo, delete_undo, execute};

/* ---- restoring ---- */

static void print_shortage(const struct shortage *s)
{
    if (s->cause[0] && s->is_quota)
        complain("%s; raise the limit with paxfs quota set", s->cause);
    else if (s->cause[0])
        complain("%s; delete other files or snapshots%s", s->cause,
                 s->fits_without_undo
                     ? ", or restore without an undo snapshot: --in-place --no-undo"
                     : "");
}

static int restore(struct in_place *r)
{
    const char *path = r->run.place->path;
    enum overwrite_result result = overwrite_run(&r->run);
    print_shortage(&r->run.shortage);
    if (result == OVERWRITE_REFUSED)
        complain("nothing was restored");
    else if (result == OVERWRITE_WITHOUT_LINKS)
        complain("%s is restored except for these hard links; to restore them, remove the quota "
                 "and run the command again",
                 path);
    else if (result == OVERWRITE_WITHOUT_LOST)
        complain("%s " LOST_DATA_OMITTED "%s%s", path,
                 r->undo[0] ? "; the previous state is in snapshot " : "", r->undo);
    else if (result == OVERWRITE_INCOMPLETE)
        complain("%s is not completely restored; run the command again to complete it%s%s", path,
                 r->undo[0] ? "; the previous state is in snapshot " : "", r->undo);
    return result == OVERWRITE_COMPLETE ? 0 : -1;
}

static int predict(struct in_place *r)
{
    int rc = overwrite_predict(&r->run);
    print_shortage(&r->run.shortage);
    return rc;
}

/* ---- output ---- */

static int print_as_json(const struct in_place *r)
{
    char previous[2 * PATH_MAX + 256];
    struct buffer b = {0};
    snprintf(previous, sizeof previous, "%.*s/.paxfs/" TREE_SNAPSHOT_DIR "/%s%s",
             (int)r->run.place->mount_size, r->run.place->path, r->undo,
             r->run.place->path + r->run.place->mount_size);
    size_t map = pack_begin(&b, NULL);
    pack_key_text(&b, "name", r->run.snapshot);
    pack_key_name(&b, "path", r->run.place->path);
    if (r->undo[0] && r->existed)
        pack_key_name(&b, "previous_path", previous);
    else
        pack_key_text(&b, "previous_path", NULL);
    pack_key_text(&b, "undo_snapshot", r->undo[0] ? r->undo : NULL);
    pack_key_bool(&b, "dry_run", r->options->is_dry_run);
    for (int kind = 0; kind < TREE_DIFF_KINDS; kind++)
        pack_key_u64(&b, differences_kind_name((enum tree_diff_kind)kind), r->changes.counts[kind]);
    pack_key_u64(&b, "copied_bytes", r->run.plan.total.bytes);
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
    if (r->run.plan.total.changes == 0) {
        printf("%s already equals snapshot %s\n", ESCAPED(r->run.place->path), r->run.snapshot);
        return;
    }
    printf("%s %s from snapshot %s:", r->options->is_dry_run ? "would restore" : "restored",
           ESCAPED(r->run.place->path), r->run.snapshot);
    for (int kind = 0; kind < TREE_DIFF_KINDS; kind++)
        printf(" %" PRIu64 " %s,", r->changes.counts[kind],
               differences_kind_name((enum tree_diff_kind)kind));
    printf(" %s copied\n", units_bytes(r->run.plan.total.bytes, size));
}

int in_place_restore(const char *snapshot, const struct place *place,
                     const struct in_place_options *options)
{
    struct in_place r = {.options = options};
    r.run = (struct overwrite){.steps = &steps,
                               .state_dir = r.state_dir,
                               .place = place,
                               .top = r.top,
                               .snapshot = snapshot,
                               .detail = r.undo,
                               .source = -1,
                               .target = -1,
                               .skips_undo = options->skips_undo,
                               .ignores_locks = options->ignores_locks};
    r.changes.top = options->is_dry_run ? r.top + place->mount_size : NULL;
    int rc = -1;
    if (open_ends(&r) == 0 && check_same_mount(&r) == 0 && place_state_dir(place, r.state_dir) == 0)
        rc = options->is_dry_run ? predict(&r) : restore(&r);
    if (rc == 0 && options->as_json)
        rc = print_as_json(&r);
    else if (rc == 0)
        print_as_text(&r);
    listing_changes_deinit(&r.changes);
    mirror_plan_deinit(&r.run.plan);
    if (r.run.source >= 0)
        close(r.run.source);
    if (r.run.target >= 0)
        close(r.run.target);
    return rc < 0 || print_finish("snapshot restore") < 0 ? -1 : 0;
}
