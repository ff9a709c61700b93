#include "fs/store/orphans/waiting_check.h"

#include <errno.h>

#include "fs/store/orphans/holds.h"

static int check_file(const struct store *s, MDB_txn *txn, const struct hold *h)
{
    struct inode inode;
    uint64_t slot = h->holders.slot, ino = h->ino;
    int rc = inode_read(s, txn, h->ino, &inode);
    if (rc == 0)
        rc = hold_seek_in_order(s, txn, &slot, &ino);
    if (rc)
        return rc == -ENOENT ? -EBADMSG : rc;
    bool is_sound = slot == h->holders.slot && ino == h->ino && inode.attr.nlink == 0 &&
                    inode.quota == h->quota && inode.attr.blocks * 512 == h->bytes;
    return is_sound ? 0 : -EBADMSG;
}

static int count_files(const struct store *s, MDB_txn *txn, struct waiting_totals *totals)
{
    struct hold h = {};
    int rc;
    while ((rc = hold_seek(s, txn, WAITING, h.ino + 1, &h)) == 0 &&
           (rc = check_file(s, txn, &h)) == 0) {
        totals->files++;
        totals->space += h.price.space;
        totals->shared_space += h.price.shared_space;
    }
    return rc == -ENOENT ? 0 : rc;
}

static int count_order(const struct store *s, MDB_txn *txn, uint64_t *count)
{
    int rc;
    for (uint64_t slot = UINT64_MAX, ino = 0; (rc = hold_seek_in_order(s, txn, &slot, &ino)) == 0;
         ino++)
        ++*count;
    return rc == -ENOENT ? 0 : rc;
}

int waiting_check(const struct store *s, MDB_txn *txn)
{
    struct holder_table t;
    struct waiting_totals found = {};
    uint64_t ordered = 0;
    int rc = holder_table_read(s, txn, &t);
    if (rc == 0)
        rc = count_files(s, txn, &found);
    if (rc == 0)
        rc = count_order(s, txn, &ordered);
    if (rc)
        return rc;
    bool is_sound = found.files == t.waiting.files && ordered == found.files &&
                    found.space == t.waiting.space && found.shared_space == t.waiting.shared_space;
    return is_sound ? 0 : -EBADMSG;
}
