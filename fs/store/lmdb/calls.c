#include "fs/store/lmdb/calls.h"

#include <sys/mman.h>

static _Thread_local void *last_map;

void *calls_last_map(void)
{
    return last_map;
}

void *lmdb_mmap(void *address, size_t size, int protection, int flags, int fd, off_t offset)
{
    void *map = mmap(address, size, protection, flags, fd, offset);
    if (map != MAP_FAILED && protection == PROT_READ) /* the reader table is writable */
        last_map = map;
    return map;
}

void *lmdb_mmap64(void *address, size_t size, int protection, int flags, int fd, off_t offset)
{
    return lmdb_mmap(address, size, protection, flags, fd, offset);
}
