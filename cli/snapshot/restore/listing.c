#include "cli/snapshot/restore/listing.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/text/advice.h"
#include "base/text/complain.h"
#include "cli/snapshot/differences.h"
#include "fs/fuse/tables/inode_refs.h"
#include "fs/store/snapshot_diff/tree_listing.h"

static int fail(int rc)
{
    complain("snapshot restore: cannot list the differences: %s; try again", strerror(-rc));
    return -1;
}

static int add_entry(struct mirror_tree *t, const struct tree_listing_record *r)
{
    const struct stat st = {.st_ino = r->ino,
                            .st_size = (off_t)r->size,
                            .st_mode = r->mode,
                            .st_uid = r->uid,
                            .st_nlink = r->nlink};
    if (t->count > 0 && r->parent >= t->count)
        return -EPROTO;
    struct mirror_entry *e =
        mirror_tree_add(t, t->count ? t->entries[r->parent] : NULL, r->name, &st);
    if (!e || e->next_name)
        return e ? 0 : -ENOMEM;
    e->file->bytes = r->bytes;
    e->file->is_common = r->is_common;
    e->file->has_data_digest = !r->is_common;
    memcpy(e->file->attribute_digest, r->attribute_digest, MIRROR_DIGEST_SIZE);
    memcpy(e->file->data_digest, r->data_digest, MIRROR_DIGEST_SIZE);
    return 0;
}

static int add_range(struct mirror_tree *t, const struct tree_listing_record *r)
{
    const struct mirror_range range = {r->start, r->end, r->kind == LISTED_HOLE};
    return t->count ? mirror_ranges_add(&t->entries[t->count - 1]->file->ranges, range) : -EPROTO;
}

static int parse(const struct buffer *received, struct mirror_plan *p)
{
    struct tree_listing_record r;
    int rc = 0;
    for (struct cursor c = cursor_of(received->bytes, received->size); rc == 0 && c.left > 0;) {
        if (!tree_listing_read(&c, &r))
            rc = -EPROTO;
        else if (r.kind == LISTED_DATA || r.kind == LISTED_HOLE)
            rc = add_range(&p->source, &r);
        else
            rc = add_entry(r.kind == LISTED_OLD ? &p->source : &p->target, &r);
    }
    if (rc == 0 && (p->source.count == 0 || p->target.count == 0))
        rc = -EPROTO;
    return rc < 0 ? fail(rc) : 0;
}

int listing_fetch(const struct listing_request *request, struct mirror_plan *p)
{
    struct buffer params = {0}, received = {0};
    struct stat source, target;
    if (fstat(p->source.root, &source) < 0 || fstat(p->target.root, &target) < 0)
        return fail(-errno);
    p->is_listing = true;
    p->skips_root = request->only[0] != '\0';
    p->source.ino_offset = source.st_ino - NODE_INO(source.st_ino);
    pack_map(&params, 6);
    pack_key_text(&params, "old", request->old);
    pack_key_text(&params, "new", request->new);
    pack_key_u64(&params, "old_dir", NODE_INO(source.st_ino));
    pack_key_u64(&params, "new_dir", target.st_ino);
    pack_key_text(&params, "only", request->only);
    pack_key_bool(&params, "complete", request->is_complete);
    int rc = differences_receive(request->state_dir, "snapshot_listing", &params, &received);
    if (rc == 1 && !request->new[0]) /* two snapshots cannot be out of date */
        complain("snapshot restore: no majority confirmed that this host is up to date; see %s",
                 COMMAND("status"));
    else if (rc >= 0)
        rc = parse(&received, p);
    buffer_deinit(&params);
    buffer_deinit(&received);
    return rc ? -1 : 0;
}

static int add_change(void *changes, enum mirror_change change, const struct mirror_entry *e)
{
    static const enum tree_diff_kind kinds[] = {[MIRROR_REMOVE] = TREE_REMOVED,
                                                [MIRROR_ADD] = TREE_ADDED,
                                                [MIRROR_RENAME] = TREE_RENAMED,
                                                [MIRROR_MODIFY] = TREE_MODIFIED};
    struct planned_changes *c = changes;
    c->counts[kinds[change]]++;
    if (!c->top)
        return 0;
    struct tree_difference *d = &c->list[c->count++];
    d->kind = kinds[change];
    d->mode = e->file->mode;
    d->path = mirror_entry_path(e, c->top[0] || e->parent ? c->top : "/");
    d->from = change == MIRROR_RENAME ? mirror_entry_path(e->partner, c->top) : strdup("");
    return d->path && d->from ? 0 : -ENOMEM;
}

int listing_changes(const struct mirror_plan *p, struct planned_changes *c)
{
    memset(c->counts, 0, sizeof c->counts);
    if (c->top && !(c->list = calloc(p->total.changes + 1, sizeof *c->list)))
        return fail(-ENOMEM);
    int rc = mirror_plan_list(p, add_change, c);
    if (rc < 0)
        return fail(rc);
    differences_sort(c->list, c->count);
    return 0;
}

void listing_changes_deinit(struct planned_changes *c)
{
    for (size_t i = 0; i < c->count; i++) {
        free((void *)c->list[i].path);
        free((void *)c->list[i].from);
    }
    free(c->list);
}
