/* fs/store/orphans/holders.h: the hosts that may have an orphan open.
 *
 * Each orphan lists its holders. A host can be in millions of these lists, so no slot could update
 * them all when it leaves, restarts or rejoins. Such an event changes only the host's entry in the
 * holder table, which decides what a listed ID means:
 *
 *   present  the host has an open session
 *   absent   the host is a member whose session has expired
 *   gone     the host was removed, or has restarted since the deletion
 *
 * An absent host opens no file before it has a session again (docs/internals/consensus.md), so it
 * does not become a holder of files that are created during its absence.
 *
 * Below LEVEL_ABSENT_FILES, and in a write buffer, the table is empty and every listed ID counts as
 * present. Functions return 0 or -errno unless stated otherwise. */
#ifndef FS_STORE_ORPHANS_HOLDERS_H
#define FS_STORE_ORPHANS_HOLDERS_H

#include "base/cursor.h"
#include "fs/store/records/record.h"

/* Each entry of the table is for a member or for an open session. */
enum { HOLDERS_MAX = SESSIONS_MAX + MEMBERS_MAX, HOLDERS_SIZE_MAX = 8 + 1 + 8 * HOLDERS_MAX };

struct holders {
    uint64_t slot; /* in which the inode became an orphan */
    uint32_t count;
    uint64_t ids[HOLDERS_MAX]; /* ascending */
};

/* A host gets an entry when a session of it ends. */
struct orphan_holder {
    uint64_t node;
    uint64_t id;            /* in the lists; a host keeps it when it rejoins as another node */
    uint64_t restart_slot;  /* the host holds no orphan of an earlier slot */
    uint64_t next_ino;      /* when its session last expired; 0: it never has */
    uint64_t waiting_files; /* that list this ID */
};

/* The sums over all waiting files (fs/store/orphans/holds.h). */
struct waiting_totals {
    uint64_t files;
    uint64_t space, shared_space; /* as in struct waiting_price */
};

struct holder_table {
    struct waiting_totals waiting;
    uint32_t count;
    struct orphan_holder hosts[HOLDERS_MAX];
};

/* ---- the table ---- */

/* Returns true if the batch of @s uses the table. */
bool holder_table_is_used(const struct store *s);
/* From a read transaction. */
int holder_table_read(const struct store *s, MDB_txn *txn, struct holder_table *t);
/* These two work in the batch. */
int holder_table_get(const struct store *s, struct holder_table *t);
int holder_table_put(struct store *s, const struct holder_table *t);

/* These return nullptr if there is no such entry. */
struct orphan_holder *holder_of_node(struct holder_table *t, uint64_t node);
struct orphan_holder *holder_of_id(struct holder_table *t, uint64_t id);
/* The ID of @node in the lists; 0 if the host has rejoined as another node. */
uint64_t holder_id(struct holder_table *t, uint64_t node);
bool holder_is_present(const struct store *s, uint64_t node);

/* ---- the list of one orphan ---- */

void holders_write(struct writer *w, const struct holders *h);
/* Reads up to the end of @c. */
int holders_read(struct cursor *c, struct holders *h);
/* Lists the hosts that may have @ino open in the current slot. */
void holders_of_inode(const struct store *s, struct holder_table *t, uint64_t ino,
                      struct holders *h);
bool holders_have(const struct holders *h, uint64_t id);
void holders_remove(struct holders *h, uint64_t id);
/* Removes the holders that are gone. Returns true if one of the others is present. */
bool holders_prune(const struct store *s, struct holder_table *t, struct holders *h);

#endif
