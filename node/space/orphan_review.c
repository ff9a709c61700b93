#include "node/space/orphan_review.h"

#include <errno.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/level.h"
#include "fs/store/orphans/holds.h"
#include "fs/store/reader.h"

#define STEP_PAUSE_NS (100 * NS_PER_MS) /* as between two FS_FORGET */
#define PASS_PAUSE_NS NS_PER_S          /* for the last FS_FORGET of a pass */

enum {
    STEP_RECORDS = 2048,
    /* Released files count as used until they are reaped, so a step waits for the reaper. */
    GARBAGE_MAX = 2 * STEP_RECORDS,
};
static_assert((int)STEP_RECORDS <= FORGET_INOS_MAX, "one command releases the files of a step");

/* Reads the next orphan of either state, because another host's FS_HOLD can change the state of a
 * file during the pass. */
static int next_orphan(struct store_reader *reader, const struct orphan_holder *self, uint64_t ino,
                       struct hold *h)
{
    struct hold waiting;
    int rc = hold_seek(reader->s, reader->txn, HELD, ino, h);
    if ((rc && rc != -ENOENT) || self->waiting_files == 0)
        return rc;
    int found = hold_seek(reader->s, reader->txn, WAITING, ino, &waiting);
    if (found)
        return found == -ENOENT ? rc : found;
    if (rc || waiting.ino < h->ino)
        *h = waiting;
    return 0;
}

/* Adds the waiting files that are in use to @inos. After an error, the next step repeats the file.
 */
static void step(struct orphan_review *v, struct store_reader *reader,
                 const struct orphan_holder *self, struct writer *inos)
{
    struct inode_refs *refs = v->host->mount.inodes;
    struct hold h;
    int rc = 0;
    for (int i = 0; i < STEP_RECORDS; i++) {
        rc = next_orphan(reader, self, v->next_ino, &h);
        bool is_own = rc == 0 && holders_have(&h.holders, self->id);
        if (rc || (is_own && inode_refs_orphaned(refs, h.ino) < 0))
            break;
        if (is_own && h.is_waiting && inode_refs_holds(refs, h.ino))
            write_u64(inos, h.ino);
        v->next_ino = h.ino + 1;
    }
    if (rc == -ENOENT) {
        v->next_ino = 0;
        v->due_ns += PASS_PAUSE_NS;
    }
}

/* Returns true if the session must be opened first, which any command does. */
static bool examine(struct orphan_review *v, struct store_reader *reader, struct writer *inos)
{
    struct holder_table table;
    struct meta meta;
    uint64_t node = v->host->config.node_id, epoch;
    if (holder_table_read(reader->s, reader->txn, &table) < 0 ||
        store_session_epoch(reader, node, &epoch) < 0 ||
        store_meta_read(reader->s, reader->txn, &meta) < 0)
        return false;
    const struct orphan_holder *self = holder_of_node(&table, node);
    if (!self || self->next_ino == 0)
        return false;
    if (epoch == 0)
        return true;
    if (epoch != v->epoch || (v->next_ino == 0 && self->waiting_files > 0))
        v->next_ino = 1;
    v->epoch = epoch;
    if (v->next_ino && meta.garbage < GARBAGE_MAX)
        step(v, reader, self, inos);
    return false;
}

static void on_complete(struct request *request, int error, const struct fs_outcome *outcome)
{
    (void)error, (void)outcome; /* the next pass finds the files that are still waiting */
    free(request_bytes_take(request));
    atomic_store(&container_of(request, struct orphan_review, request)->is_in_flight, false);
}

/* Until a takeover has counted the kernel's inodes, all numbers count as held, even unused ones. */
static bool may_review(const struct orphan_review *v)
{
    const struct host *h = v->host;
    return h->membership.level >= LEVEL_ABSENT_FILES && h->stop_phase == STOP_NOT && !h->has_left &&
           !h->is_quarantined && !atomic_load(&v->is_in_flight) &&
           !inode_reports_are_releasing(v->reports) &&
           !inode_refs_holds(h->mount.inodes, NODE_INO(UINT64_MAX));
}

void orphan_review_tick(void *orphan_review)
{
    struct orphan_review *v = orphan_review;
    struct store_reader *reader;
    uint64_t now_ns = clock_now_ns();
    if (now_ns < v->due_ns || !may_review(v) || store_look(v->host->store, &reader) < 0)
        return;
    uint8_t list[STEP_RECORDS * sizeof(uint64_t)];
    struct writer inos = writer_of(list, sizeof list);
    v->due_ns = now_ns + STEP_PAUSE_NS;
    bool needs_session = examine(v, reader, &inos);
    store_look_end(reader);
    const struct fs_command hold = {
        .op = FS_HOLD, .inos = list, .ino_count = (uint32_t)(inos.size / sizeof(uint64_t))};
    v->request = (struct request){.complete = on_complete};
    if ((inos.size == 0 && !needs_session) || request_encode(&v->request, &hold) < 0)
        return;
    atomic_store(&v->is_in_flight, true);
    clients_submit(&v->host->clients, &v->request);
}
