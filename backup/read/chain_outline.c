#include "backup/read/chain_outline.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "backup/read/chain_salvage.h"
#include "backup/read/walk.h"
#include "backup/read/whole_backup.h"

/* The file has no name, because the store expects only its own files in the directory. */
static int open_spool(const char *dir, int *fd)
{
    char path[PATH_MAX];
    if (snprintf(path, sizeof path, "%s/spool-XXXXXX", dir) >= PATH_MAX)
        return -ENAMETOOLONG;
    *fd = mkostemp(path, O_CLOEXEC);
    return *fd < 0 || unlink(path) < 0 ? -errno : 0;
}

static int read_chain(struct chain *c, chain_progress *progress, char *error, size_t error_size)
{
    struct whole_backup pass = {.chain = c, .step = "reading", .progress = progress};
    if (c->salvages)
        return chain_salvage(c, c->outline->store, progress, error, error_size);
    if (c->has_snapshots)
        return chain_unpack(c, c->outline->store, pass.step, progress, error, error_size);
    return whole_backup_read(&pass, error, error_size);
}

int chain_outline_open(struct chain_outline *o, struct chain *c, struct wanted *w, const char *dir,
                       chain_progress *progress, char *error, size_t error_size)
{
    struct store *store;
    *o = (struct chain_outline){.outline.places.spool = -1};
    wanted_attach(w, &o->outline);
    int rc = open_spool(dir, &o->outline.places.spool);
    if (rc == 0)
        rc = store_open(dir, &store, error, error_size);
    error[0] = '\0';
    if (rc)
        return rc;
    o->outline.store = store;
    c->outline = &o->outline;
    rc = read_chain(c, progress, error, error_size);
    c->outline = nullptr;
    if (rc || !o->outline.is_all_in_dump)
        return rc ? rc : store_look(store, &o->reader);
    o->reader = dump_outline_reader(o->outline.dump);
    return 0;
}

void chain_outline_close(struct chain_outline *o)
{
    if (o->reader && !o->outline.is_all_in_dump)
        store_look_end(o->reader);
    dump_outline_close(o->outline.dump);
    store_close(o->outline.store);
    if (o->outline.places.spool >= 0)
        close(o->outline.places.spool);
}

struct search {
    const struct chain_outline *in;
    struct chain *chain;
    int rc;
};

static int check_file(const struct search *x, const struct walk_entry *e)
{
    uint64_t index = 0;
    int rc = outline_next_lost(&x->in->outline, x->in->reader, e->attr.ino, &index);
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    rc = lost_chunks_add(&x->chain->lost, (struct lost_chunk){e->attr.ino, index});
    return rc ? rc : salvage_losses_add(&x->chain->losses, SALVAGE_LOST_DATA, e->path, nullptr);
}

static bool visit(void *search, struct walk_entry *e)
{
    struct search *x = search;
    if (x->rc == 0 && (S_ISREG(e->attr.mode) || S_ISLNK(e->attr.mode)))
        x->rc = check_file(x, e);
    return x->rc == 0 && S_ISDIR(e->attr.mode);
}

int chain_outline_find_lost(const struct chain_outline *o, struct chain *c,
                            const struct fs_attr *attr, const char *found)
{
    struct search x = {.in = o, .chain = c};
    if (!outline_may_lack_data(&o->outline))
        return 0;
    const int rc = walk_tree(o->reader, attr, found, &(struct walk_visitor){&x, visit, nullptr});
    return rc ? rc : x.rc;
}
