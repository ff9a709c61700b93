#include "tests/support/model/outlined_backup.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "backup/read/scratch.h"
#include "base/assert.h"
#include "base/disk.h"

int outlined_backup_open(const struct buffer *files, size_t count, unsigned pipes,
                         struct outlined_backup *o)
{
    char error[TREE_BACKUP_ERROR_SIZE];
    int rc = 0;
    o->backup.outline.places.spool = -1;
    (void)snprintf(o->dir, sizeof o->dir, "%s/paxfs-outline-XXXXXX", scratch_default_parent());
    ASSERT(mkdtemp(o->dir));
    for (size_t i = 0; rc == 0 && i < count; i++) {
        const int fd = memfd_create("backup", 0);
        ASSERT(write(fd, files[i].bytes, files[i].size) == (ssize_t)files[i].size);
        (void)snprintf(o->names[i], sizeof o->names[i], "/proc/self/fd/%d", fd);
        rc = chain_add(&o->chain, o->names[i], error, sizeof error);
        close(fd);
        if (rc == 0 && (pipes >> i & 1))
            o->chain.files[i].size = 0;
    }
    return rc ? rc
              : chain_outline_open(&o->backup, &o->chain, &o->wanted, o->dir, nullptr, error,
                                   sizeof error);
}

void outlined_backup_close(struct outlined_backup *o)
{
    chain_outline_close(&o->backup);
    ASSERT(disk_remove_tree(o->dir) == 0);
    chain_close(&o->chain);
}
