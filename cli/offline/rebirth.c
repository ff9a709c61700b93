#include "cli/offline/rebirth.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/disk.h"
#include "fs/store/maintenance/rebase.h"
#include "state/shares.h"
#include "state/wal/wal.h"

static struct member alone_in(const struct config *c)
{
    ASSERT(c->member_count == 1);
    struct member alone = {.node = c->node_id};
    memcpy(alone.name, c->name, sizeof alone.name);
    memcpy(alone.address, c->listen, sizeof alone.address);
    return alone;
}

int rebirth_store(struct store *s, const struct config *c, char *error, size_t error_size)
{
    struct member alone = alone_in(c);
    int rc = store_rebase(s, &alone);
    if (rc < 0)
        snprintf(error, error_size, "cannot replace the member list: %s", strerror(-rc));
    return rc;
}

void rebirth_note_level(struct store *s, struct config *c)
{
    struct membership m;
    store_membership(s, &m);
    c->level = m.level;
}

int rebirth_log(const char *state_dir, uint64_t slot, char *error, size_t error_size)
{
    char dir[PATH_MAX];
    struct wal *wal;
    struct wal_recovered recovered;
    int size = snprintf(dir, sizeof dir, "%s/wal", state_dir);
    ASSERT(size > 0 && size < (int)sizeof dir);
    /* The log keeps this size, and the capacity is reduced by several segments. */
    const struct wal_options options = {.segment_size = shares_of(disk_size(state_dir)).segment};
    int rc = wal_open_sized(dir, &options, &wal, &recovered, error, error_size);
    if (rc < 0)
        return rc;
    rc = wal_collect(wal, slot);
    if (rc == 0)
        rc = wal_sync(wal);
    wal_close(wal);
    if (rc < 0)
        snprintf(error, error_size, "cannot write the new log: %s", strerror(-rc));
    return rc;
}
