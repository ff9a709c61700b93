/* fs/store/records/body.h: the bytes of large records, in pieces of one page.
 *
 * LMDB needs adjacent pages for a value that exceeds one page. When the free pages are scattered,
 * its search takes time in proportion to their number, and then the file grows instead. So a large
 * record is stored as a short head (fs/store/records/head.h) that names a body in the table
 * LOCAL_BODIES:
 *
 *   number, index   a piece; the record's hash covers it, so it has no checksum
 *   number          the number of heads that name the body, if there are several
 *   0, number       the size of a body that no head names any more
 *
 * LMDB's list of the pages that one commit freed is a value too. To keep it within a page, a batch
 * that has freed many pages only marks further bodies, and later commits delete them.
 *
 * The functions return 0 or -errno; -EBADMSG if the table is corrupt. Changes are made in the open
 * batch. */
#ifndef FS_BODY_H
#define FS_BODY_H

#include <sys/uio.h>

#include "fs/store/lmdb/format.h"
#include "fs/store/records/state.h"

enum {
    BODY_PIECE_SIZE = FORMAT_PAGE_SIZE - PAGE_HEAD_SIZE,
    BODY_SIZE_MAX = 1 << 20,
    BODY_PIECES_MAX = BODY_SIZE_MAX / BODY_PIECE_SIZE + 1,
};

struct body {
    uint64_t number; /* 0: there is none */
    size_t size;
};

/* The bytes from @from to @end. */
struct byte_range {
    size_t from, end;
};

static inline size_t body_piece_count(size_t size)
{
    return (size + BODY_PIECE_SIZE - 1) / BODY_PIECE_SIZE;
}

/* Finds the body_piece_count() pieces without reading them. @is_shared may be NULL. */
int body_find(const struct store *s, MDB_txn *txn, struct body b, struct iovec *pieces,
              bool *is_shared);
/* Makes *@b a body that contains @bytes. If it is a body already, its bytes differ only in @changed
 * and beyond the shorter size. */
int body_write(struct store *s, struct body *b, MDB_val bytes, struct byte_range changed);
/* One more head names @b. */
int body_share(struct store *s, struct body b);
/* One head fewer names @b. */
int body_release(struct store *s, struct body b);
/* Deletes marked bodies until the batch is full. Clears s->has_released if none is left. The batch
 * must contain nothing else, and must be aborted after an error. */
int body_delete_released(struct store *s);

/* A head adds body_weight() to a sum. If the table is consistent with the heads, body_weigh_all()
 * gives the same sum. */
uint64_t body_weight(struct body b);
int body_weigh_all(const struct store *s, MDB_txn *txn, uint64_t *sum);

#endif
