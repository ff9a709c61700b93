/* fs/store/records/errors.c: LMDB's result codes as errno values. */
#include <errno.h>

#include "fs/store/records/state.h"

int store_errno(int code)
{
    if (code >= 0)
        return -code;
    switch (code) {
    case MDB_NOTFOUND:
        return -ENOENT;
    case MDB_MAP_FULL:
        return -ENOSPC;
    case MDB_READERS_FULL:
        return -EMFILE;
    case MDB_CORRUPTED:
    case MDB_PAGE_NOTFOUND:
    case MDB_INVALID:
        return -EBADMSG;
    case MDB_VERSION_MISMATCH:
        return -EMEDIUMTYPE;
    default:
        return -EIO;
    }
}
