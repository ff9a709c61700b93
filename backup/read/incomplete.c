#include "backup/read/incomplete.h"

#include <errno.h>

#include "backup/read/walk.h"
#include "fs/store/chunk.h"
#include "fs/store/maintenance/damaged_files.h"
#include "fs/store/reader.h"
#include "fs/store/records/damage.h"

struct search {
    struct chain *chain;
    struct store_reader *reader;
    int rc;
};

static int add_lost_chunks(const struct search *x, uint64_t ino)
{
    const struct store_reader *r = x->reader;
    struct inode inode;
    size_t size;
    int rc = inode_read(r->s, r->txn, ino, &inode);
    for (uint64_t index = 0;
         rc == 0 && (rc = chunk_next(r->s, r->txn, inode.data, &index, &size)) == 0; index++) {
        struct chunk_view view;
        rc = chunk_read(r->s, r->txn, inode.data, index, &view);
        if (rc == -EBADMSG && view.loss != CHUNK_NOT_LOST)
            rc = lost_chunks_add(&x->chain->lost, (struct lost_chunk){ino, index});
    }
    return rc == -ENOENT ? 0 : rc;
}

static bool visit(void *search, struct walk_entry *e)
{
    struct search *x = search;
    if (x->rc == 0 && (S_ISREG(e->attr.mode) || S_ISLNK(e->attr.mode)))
        x->rc = add_lost_chunks(x, e->attr.ino);
    if (x->rc == 0 && lost_chunks_has_file(&x->chain->lost, e->attr.ino))
        x->rc = salvage_losses_add(&x->chain->losses, SALVAGE_LOST_DATA, e->path, nullptr);
    return x->rc == 0 && S_ISDIR(e->attr.mode);
}

int incomplete_find(struct chain *c, struct store *s)
{
    static const _Atomic bool never;
    struct search x = {.chain = c};
    struct fs_attr root;
    if (s->meta.stubs == 0 && lost_set_totals(damage_lost_chunks(s)).count == 0)
        return 0;
    int rc = store_look(s, &x.reader);
    if (rc)
        return rc;
    rc = store_getattr(x.reader, FS_ROOT_INO, &root);
    if (rc == 0)
        rc = walk_tree(x.reader, &root, "", &(struct walk_visitor){&x, visit, nullptr});
    if (rc == 0)
        rc = x.rc;
    if (rc == 0 && c->lost.count == 0)
        rc = damaged_files_exist(x.reader, damage_lost_chunks(s), &never);
    store_look_end(x.reader);
    if (rc > 0)
        rc = salvage_losses_add(&c->losses, SALVAGE_LOST_HISTORY, "", nullptr);
    return rc;
}
