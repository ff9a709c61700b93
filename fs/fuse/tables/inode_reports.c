#include "fs/fuse/tables/inode_reports.h"

#include <errno.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/cursor.h"
#include "base/log.h"
#include "base/scoped_lock.h"

enum {
    WORDS_MAX = 4096,                                 /* in the list of one command */
    COMMAND_ROOM = 256 + WORDS_MAX * sizeof(uint64_t) /* the fixed fields, and the list */
};
static_assert(2 * INODE_REPORTS_READS <= WORDS_MAX, "a read takes two words");

void inode_reports_on_change(struct inode_reports *r, const struct fs_change *change)
{
    if (change->kind == FS_ADOPTED)
        inode_refs_adopted(r->inodes, change->ino);
    if (change->kind == FS_ORPHANED && inode_refs_orphaned(r->inodes, change->ino) < 0)
        log_event(LOG_WARN, "event=forget_dropped ino=%lu error=%d", change->ino, -ENOMEM);
}

bool inode_reports_add_read(struct inode_reports *r, uint64_t ino, uint64_t mtime_ns)
{
    LOCK_UNTIL_RETURN(r);
    if (r->read_count == INODE_REPORTS_READS)
        return false;
    r->reads[r->read_count].ino = ino;
    r->reads[r->read_count++].mtime_ns = mtime_ns;
    return true;
}

void inode_reports_remove_read(struct inode_reports *r, uint64_t ino)
{
    size_t kept = 0;
    LOCK_UNTIL_RETURN(r);
    for (size_t i = 0; i < r->read_count; i++)
        if (r->reads[i].ino != ino)
            r->reads[kept++] = r->reads[i];
    r->read_count = kept;
}

static size_t take_reads(struct inode_reports *r, uint64_t words[WORDS_MAX])
{
    size_t count = 0;
    LOCK_UNTIL_RETURN(r);
    for (size_t i = 0; i < r->read_count; i++) {
        words[count++] = r->reads[i].ino;
        words[count++] = r->reads[i].mtime_ns;
    }
    r->read_count = 0;
    return count;
}

/* A failed command is not repeated here. The session then ends, which releases its orphans, and
 * fs/fuse/access_times.h reports its files again. */
static void on_complete(struct request *request, int error, const struct fs_outcome *outcome)
{
    struct inode_report *report = container_of(request, struct inode_report, request);
    (void)outcome;
    if (error < 0 && report->op == FS_FORGET)
        log_event(LOG_DEBUG, "event=forget_dropped error=%d", error);
    free(request_bytes_take(request));
    atomic_store(&report->in_flight, false);
}

static void send_report(struct inode_reports *r, struct inode_report *report, enum fs_op op)
{
    uint64_t words[WORDS_MAX];
    uint8_t list[sizeof words];
    /* Allocated first, because taking the list cannot be undone. */
    uint8_t *bytes = atomic_load(&report->in_flight) ? NULL : malloc(COMMAND_ROOM);
    if (!bytes)
        return;
    size_t count =
        op == FS_READ ? take_reads(r, words) : inode_refs_gather(r->inodes, words, WORDS_MAX);
    if (count == 0) {
        free(bytes);
        return;
    }
    struct writer w = writer_of(list, sizeof list);
    for (size_t i = 0; i < count; i++)
        write_u64(&w, words[i]);
    struct fs_command command = {.op = op, .inos = list, .ino_count = (uint32_t)count};
    report->op = op;
    report->request = (struct request){.bytes = bytes, .complete = on_complete};
    report->request.size = (uint32_t)fs_command_encode(&command, bytes, COMMAND_ROOM);
    ASSERT(report->request.size > 0);
    atomic_store(&report->in_flight, true);
    r->submit(r->context, &report->request);
}

bool inode_reports_are_releasing(const struct inode_reports *r)
{
    return atomic_load(&r->forgets[0].in_flight) || atomic_load(&r->forgets[1].in_flight);
}

void inode_reports_tick(struct inode_reports *r)
{
    bool is_second = atomic_load(&r->forgets[0].in_flight);
    send_report(r, &r->forgets[is_second ? 1 : 0], FS_FORGET);
    send_report(r, &r->read, FS_READ);
}
