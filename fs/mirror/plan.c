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
        return "its other name is in another quota, so it is now a separate copy";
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
        return -errno;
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

static bool is_program(struct mirror_worker *w, const struct mirror_file *f)
{
    char magic[SELFMAG];
    int fd = mirror_cursor_open(&w->target, f->names, O_RDONLY);
    if (fd < 0)
        return false;
    bool is_elf = read(fd, magic, SELFMAG) == SELFMAG && memcmp(magic, ELFMAG, SELFMAG) == 0;
    close(fd);
    return is_elf;
}

/* Makes @other the partner of the source's file @f, if the rules in the header allow it. */
static int try_pair(struct mirror_worker *w, struct mirror_file *f, struct mirror_file *other)
{
    bool is_same = w->plan->is_listing && f->ino == other->ino;
    bool has_other_names = other->name_count < other->nlink;
    if (f->partner || other->partner || ((f->mode ^ other->mode) & S_IFMT))
        return 0;
    if (!is_same && !S_ISDIR(f->mode) && (has_other_names || f->uid != other->uid))
        return 0;
    int rc = compare(w, f, other);
    if (rc < 0 || (has_other_names && (f->has_other_data || f->has_other_attributes)))
        return rc;
    bool has_ranges = !w->plan->is_listing || (is_same && f->is_common);
    if (f->has_other_data && (!S_ISREG(f->mode) || !has_ranges || is_program(w, other)))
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
        struct mirror_file *same = f->is_common ? mirror_tree_find(&w->plan->target, f->ino) : NULL;
        if (f->is_common)
            rc = same ? try_pair(w, f, same) : -EPROTO;
    }
    for (size_t i = 1; rc == 0 && i < w->plan->source.count; i++) {
        *failed = w->plan->source.entries[i];
        rc = pair_by_place(w, w->plan->source.entries[i], sorted);
    }
    free(sorted);
    return rc;
}

static void mark_move(struct mirror_entry *e)
{
    for (; e && !e->contains_move; e = e->parent)
        e->contains_move = true;
}

/* A name that a common file has lost and one that it has gained make a rename. */
static void plan_move(struct mirror_entry *e)
{
    struct mirror_file *other = e->file->partner;
    if (e->partner || !other || !e->file->is_common)
        return;
    while (other->spare && other->spare->partner)
        other->spare = other->spare->next_name;
    if (!other->spare)
        return;
    pair_names(e, other->spare);
    e->is_moved = true;
    mark_move(e);
    mark_move(e->partner);
}

static bool is_single_unpaired_file(const struct mirror_entry *e)
{
    return e && !mirror_entry_is_dir(e) && !e->file->partner && e->file->nlink == 1;
}

/* ---- results ---- */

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
    uint64_t bytes = 0;
    if (!f->partner)
        return !S_ISREG(f->mode) ? 0 : f->bytes < f->size ? f->bytes : f->size;
    for (size_t i = 0; i < f->ranges.count; i++)
        bytes += f->ranges.list[i].is_hole ? 0 : f->ranges.list[i].end - f->ranges.list[i].start;
    return bytes;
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
    for (size_t i = 1; i < p->source.count; i++) {
        struct mirror_entry *e = p->source.entries[i];
        plan_move(e);
        if (is_single_unpaired_file(e) && is_single_unpaired_file(e->occupant))
            e->occupant->is_replaced = true;
    }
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
