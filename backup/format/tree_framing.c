#include "backup/format/tree_framing.h"

#include "base/assert.h"

enum { HOLE_SIZE = 1 + 8 + 4 }; /* a TREE_CHUNK without data */

static int write_next_record(struct framing_writer *w, struct cursor *c)
{
    const struct cursor start = *c;
    enum tree_record kind = tree_record_skip(c);
    const struct iovec record = {(void *)(uintptr_t)start.at, start.left - c->left};
    ASSERT(kind != TREE_MALFORMED);
    if (kind == TREE_INODE || kind == TREE_INODE_GONE)
        w->subject = tree_record_ino(start);
    return framing_write_record(w, &record, 1, kind == TREE_CHUNK && record.iov_len > HOLE_SIZE);
}

int tree_framing_write(struct framing_writer *w, const struct tree_export *e, size_t size)
{
    if (size == 0)
        return 0;
    if (w->offset == 0)
        return framing_write_header(w, e->block, size);
    struct cursor c = cursor_of(e->block, size);
    int rc = 0;
    while (rc == 0 && c.left > 0)
        rc = write_next_record(w, &c);
    return rc == 0 && e->phase == EXPORT_DONE ? framing_write_end(w) : rc;
}
