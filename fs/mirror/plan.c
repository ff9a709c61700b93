#include "fs/mirror/plan.h"

#include <elf.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/mirror/attributes.h"

const char *mirror_strerror(int error)
{
    if (error == EAGAIN || error == EEXIST || error == ENOTEMPTY || error == ENOENT)
        return "another program changed it meanwhile";
    if (error == EBUSY)
        return "a mount point is in the way";
    if (error == EMLINK)
        return "its other name is in another quota, so it becomes a separate copy";
    if (error == EBADMSG)
        return "no reachable host has a good copy of some of its data";
    return strerror(error);
}

struct mirror_worker mirror_worker_of(struct mirror_plan *p)
{
    return (struct mirror_worker){p, {.tree = &p->source}, {.tree = &p->target}};
}

void mirror_worker_close(struct mirror_worker *w)
{
    mirror_cursor_close(&w->source);
    mirror_cursor_close(&w->target);
}

int mirror_plan_scan(struct mirror_plan *p)
{
    static const struct mirror_entry root = {.name = ""};
    const struct mirror_entry *failed;
    int rc = mirror_tree_scan(&p->source, &failed);
    if (rc == 0)
        rc = mirror_tree_scan(&p->target, &failed);
    if (rc < 0)
        p->on_error(p->context, "read", failed ? failed : &root, -rc);
    return rc;
}

/* ---- comparing ---- */

/* Returns 1 if the data, link target or device number differs, 0 if not, or -errno. */
static int compare_data(struct mirror_file *f, int source, int target)
{
    struct stat from, to;
    char texts[2][PATH_MAX];
    if (fstat(source, &from) < 0 || fstat(target, &to) < 0)
        return -errno;
    if (S_ISREG(f->mode)) {
        f->ranges.count = 0;
        int rc = mirror_contents_compare(source, target, f->size, &f->ranges);
        return rc < 0 ? rc : f->ranges.count > 0 || from.st_size != to.st_size;
    }
    if (!S_ISLNK(f->mode))
        return from.st_rdev != to.st_rdev;
    ssize_t size = readlinkat(source, "", texts[0], PATH_MAX);
    if (size < 0)
        return errno == EIO ? 1 : -errno;
    return readlinkat(target, "", texts[1], PATH_MAX) != size ||
           memcmp(texts[0], texts[1], (size_t)size) != 0;
}

static int compare_by_reading(struct mirror_worker *w, struct mirror_file *f,
                              const struct mirror_file *other)
{
    int flags = S_ISREG(f->mode) ? O_RDONLY : O_PATH;
    int source = mirror_cursor_open(&w->source, f->names, flags);
    if (source < 0)
        return source;
    int target = mirror_cursor_open(&w->target, other->names, flags);
    int rc = target < 0 ? target : compare_data(f, source, target);
    f->has_other_data = rc != 0;
    if (rc >= 0)
        rc = mirror_attributes_compare(source, target);
    f->has_other_attributes = rc != 0;
    if (target >= 0)
        close(target);
    close(source);
    return rc < 0 ? rc : 0;
}

static int compare(struct mirror_worker *w, struct mirror_file *f, const struct mirror_file *other)
{
    if (!w->plan->is_listing)
        return compare_by_reading(w, f, other);
    f->has_other_attributes =
        memcmp(f->attribute_digest, other->attribute_digest, MIRROR_DIGEST_SIZE) != 0;
    if (S_ISDIR(f->mode))
        f->has_other_data = false;
    else if (f->is_common && f->ino == other->ino)
        f->has_other_data = f->ranges.count > 0 || f->size != other->size;
    else
        f->has_other_data = !f->has_data_digest || !other->has_data_digest ||
                            memcmp(f->data_digest, other->data_digest, MIRROR_DIGEST_SIZE) != 0;
    return 0;
}

/* ---- pairing ---- */

static bool is_program(int fd)
{
    char magic[SELFMAG];
    return pread(fd, magic, SELFMAG, 0) == SELFMAG && memcmp(magic, ELFMAG, SELFMAG) == 0;
}

static bool can_modify(struct mirror_worker *w, const struct mirror_file *f,
                       const struct mirror_file *other)
{
    int source = mirror_cursor_open(&w->source, f->names, O_RDONLY);
    int target = source < 0 ? source : mirror_cursor_open(&w->target, other->names, O_RDONLY);
    bool can =
        target >= 0 && !is_program(target) && mirror_contents_is_atomic(source, target, &f->ranges);
    if (target >= 0)
        close(target);
    if (source >= 0)
        close(source);
    return can;
}

/* Makes @other the partner of the source's file @f, if the rules in the header allow it. */
static int try_pair(struct mirror_worker *w, struct mirror_file *f, struct mirror_file *other)
{
    bool is_same = w->plan->is_listing && f->ino == other->ino;
    bool has_other_names = other->name_count < other->nlink;
    if (f->partner || other->partner || ((f->mode ^ other->mode) & S_IFMT))
        return 0;
    bool is_in_source = w->plan->is_listing && mirror_tree_find(&w->plan->source, other->ino);
    if (!is_same && !S_ISDIR(f->mode) && (has_other_names || is_in_source || f->uid != other->uid))
        return 0;
    int rc = compare(w, f, other);
    if (rc < 0 || (has_other_names && (f->has_other_data || f->has_other_attributes)))
        return rc;
    bool has_ranges = !w->plan->is_listing || (is_same && f->is_common);
    if (f->has_other_data && (!S_ISREG(f->mode) || !has_ranges || !can_modify(w, f, other)))
        return 0;
    f->partner = other;
    other->partner = f;
    return 0;
}

static void pair_names(struct mirror_entry *e, struct mirror_entry *other)
{
    e->partner = other;
    other->partner = e;
}

static int by_place(const void *left, const void *right)
{
    const struct mirror_entry *a = *(void *const *)left, *b = *(void *const *)right;
    if (a->parent != b->parent)
        return a->parent->index < b->parent->index ? -1 : 1;
    return strcmp(a->name, b->name);
}

/* @sorted has the target's entries without the root. */
static int pair_by_place(struct mirror_worker *w, struct mirror_entry *e, void *const *sorted)
{
    const struct mirror_file *dir = e->parent->file->partner;
    if (!dir)
        return 0;
    const struct mirror_entry place = {.parent = dir->names, .name = e->name};
    const void *key = &place;
    void *const *found = bsearch(&key, sorted, w->plan->target.count - 1, sizeof key, by_place);
    if (!found)
        return 0;
    e->occupant = *found;
    e->occupant->successor = e;
    int rc = try_pair(w, e->file, e->occupant->file);
    if (e->file->partner == e->occupant->file)
        pair_names(e, e->occupant);
    return rc;
}

static int pair_files(struct mirror_worker *w, const struct mirror_entry **failed)
{
    struct mirror_entry *root = w->plan->source.entries[0];
    void **sorted = calloc(w->plan->target.count, sizeof(void *));
    *failed = root;
    if (!sorted)
        return -ENOMEM;
    for (size_t i = 1; i < w->plan->target.count; i++)
        sorted[i - 1] = w->plan->target.entries[i];
    qsort(sorted, w->plan->target.count - 1, sizeof(void *), by_place);
    pair_names(root, w->plan->target.entries[0]);
    int rc = try_pair(w, root->file, root->partner->file);
    root->file->has_other_attributes &= !w->plan->skips_root;
    for (struct mirror_file *f = w->plan->source.files; rc == 0 && f; f = f->hh.next) {
        struct mirror_file *same = mirror_tree_find(&w->plan->target, f->ino);
        if (f->is_common)
            rc = same ? try_pair(w, f, same) : -EPROTO;
        else if (same && w->plan->is_listing && !S_ISDIR(f->mode))
            rc = try_pair(w, f, same);
    }
    for (size_t i = 1; rc == 0 && i < w->plan->source.count; i++) {
        *failed = w->plan->source.entries[i];
        rc = pair_by_place(w, w->plan->source.entries[i], sorted);
    }
    free(sorted);
    return rc;
}

/* ---- moves ---- */

/* The source has, or may have, another file at the path of @old, so that path must not be vacated.
 */
static bool is_contested(const struct mirror_entry *old)
{
    return old->is_covered || (old->successor && old->successor != old->partner);
}

static bool changes_quota(const struct mirror_entry *e)
{
    return e->parent->file->quota != e->partner->parent->file->quota;
}

/* A name that an inode has lost and one that it has gained make a rename. */
static void pair_moved(const struct mirror_plan *p, struct mirror_entry *e)
{
    struct mirror_file *other = e->file->partner;
    if (e->partner || !other || other != mirror_plan_find_moved(p, e))
        return;
    while (other->spare && other->spare->partner)
        other->spare = other->spare->next_name;
    if (!other->spare)
        return;
    pair_names(e, other->spare);
    e->is_moved = true;
}

static bool is_below_move(const struct mirror_entry *old)
{
    while ((old = old->parent))
        if (old->partner && old->partner->is_moved)
            return true;
    return false;
}

/* Directories are moved children first. The loop rules out that one would move into itself. */
static bool can_move_directory(const struct mirror_entry *e)
{
    for (const struct mirror_entry *up = e->parent; up; up = up->parent)
        if (up->is_moved && is_below_move(up->partner))
            return false;
    return !is_contested(e->partner) && !changes_quota(e);
}

static bool can_rename_file(const struct mirror_entry *e)
{
    return !is_contested(e->partner) && !changes_quota(e) &&
           !(e->occupant && mirror_entry_is_dir(e->occupant));
}

static void unpair(struct mirror_file *f)
{
    for (struct mirror_entry *e = f->names; e; e = e->next_name) {
        if (e->partner)
            e->partner->partner = NULL;
        e->partner = NULL;
        e->is_moved = e->is_linked = false;
    }
    f->partner->partner = NULL;
    f->partner = NULL;
    f->quota = f->names->parent->file->quota;
}

/* Decides how the partner of @f gets its names. A copy is made instead if a quota prevents a link,
 * or if some path would meanwhile show data that it has in neither tree. */
static void plan_names(struct mirror_file *f)
{
    bool trades_paths = false, is_split = false, has_one_quota = true;
    f->quota = f->partner->quota;
    for (const struct mirror_entry *old = f->partner->names; old; old = old->next_name)
        trades_paths |= is_contested(old);
    for (struct mirror_entry *e = f->names; e; e = e->next_name) {
        e->is_linked = e->is_moved && !can_rename_file(e);
        trades_paths |= e->occupant && e->occupant != e->partner;
        is_split |= mirror_plan_splits(e);
        has_one_quota &= e->parent->file->quota == f->names->parent->file->quota;
    }
    if ((trades_paths && f->has_other_data) || (is_split && has_one_quota))
        unpair(f);
}

static int plan_moves(struct mirror_plan *p)
{
    p->source.entries[0]->file->quota = p->target.entries[0]->file->quota;
    for (size_t i = 1; i < p->source.count; i++) {
        struct mirror_entry *e = p->source.entries[i];
        const struct mirror_file *other = e->file->partner;
        e->file->quota = other && other->quota == other->ino ? other->ino : e->parent->file->quota;
        pair_moved(p, e);
    }
    for (size_t i = 1; i < p->target.count; i++) {
        struct mirror_entry *old = p->target.entries[i];
        old->is_covered =
            old->parent->is_covered || (is_contested(old) && mirror_entry_is_dir(old->successor));
    }
    for (struct mirror_file *f = p->source.files; f; f = f->hh.next) {
        if (S_ISDIR(f->mode) && f->names->is_moved && !can_move_directory(f->names))
            return -EXDEV;
        if (!S_ISDIR(f->mode) && f->partner)
            plan_names(f);
    }
    return 0;
}

static void mark_kept(struct mirror_plan *p)
{
    for (size_t i = p->target.count; i-- > 1;) {
        struct mirror_entry *old = p->target.entries[i];
        old->is_kept |= old->partner || is_contested(old) ||
                        (p->is_listing && mirror_tree_find(&p->source, old->file->ino));
        old->parent->is_kept |= old->is_kept;
    }
}

/* ---- results ---- */

struct mirror_file *mirror_plan_find_moved(const struct mirror_plan *p,
                                           const struct mirror_entry *e)
{
    struct mirror_file *same = p->is_listing ? mirror_tree_find(&p->target, e->file->ino) : NULL;
    return e->occupant && e->occupant->file == same ? NULL : same;
}

bool mirror_plan_splits(const struct mirror_entry *e)
{
    return (!e->partner || e->is_linked) && e->file->quota != e->parent->file->quota;
}

enum mirror_pass mirror_plan_pass(const struct mirror_entry *e)
{
    if (e->partner)
        return e->file->bytes < e->partner->file->bytes ? MIRROR_TRUNCATED : MIRROR_EXISTING;
    if (e->occupant)
        return e->file->bytes < e->occupant->file->bytes ? MIRROR_SMALLER : MIRROR_EXISTING;
    return MIRROR_NEW;
}

int mirror_plan_list(const struct mirror_plan *p,
                     int (*each)(void *context, enum mirror_change change,
                                 const struct mirror_entry *e),
                     void *context)
{
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < p->target.count; i++)
        if (!p->target.entries[i]->partner)
            rc = each(context, MIRROR_REMOVE, p->target.entries[i]);
    for (size_t i = 0; rc == 0 && i < p->source.count; i++) {
        const struct mirror_entry *e = p->source.entries[i];
        if (!e->partner || e->is_moved)
            rc = each(context, e->is_moved ? MIRROR_RENAME : MIRROR_ADD, e);
        if (rc == 0 && e->partner && (e->file->has_other_data || e->file->has_other_attributes))
            rc = each(context, MIRROR_MODIFY, e);
    }
    return rc;
}

static int count_change(void *count, enum mirror_change change, const struct mirror_entry *e)
{
    (void)change;
    (void)e;
    ++*(uint64_t *)count;
    return 0;
}

static uint64_t bytes_to_copy(const struct mirror_file *f)
{
    const struct mirror_range span = mirror_ranges_span(&f->ranges);
    if (!f->partner)
        return !S_ISREG(f->mode) ? 0 : f->bytes < f->size ? f->bytes : f->size;
    return span.end - span.start;
}

int mirror_plan_make(struct mirror_plan *p)
{
    const struct mirror_entry *failed;
    struct mirror_worker w = mirror_worker_of(p);
    int rc = pair_files(&w, &failed);
    mirror_worker_close(&w);
    if (rc < 0) {
        p->on_error(p->context, "compare", failed, -rc);
        return rc;
    }
    rc = plan_moves(p);
    if (rc < 0)
        return rc;
    mark_kept(p);
    for (struct mirror_file *f = p->source.files; f; f = f->hh.next) {
        if (!f->partner)
            f->has_other_data = f->has_other_attributes = false;
        p->total.bytes += bytes_to_copy(f);
    }
    return mirror_plan_list(p, count_change, &p->total.changes);
}

void mirror_plan_deinit(struct mirror_plan *p)
{
    mirror_tree_deinit(&p->source);
    mirror_tree_deinit(&p->target);
}
