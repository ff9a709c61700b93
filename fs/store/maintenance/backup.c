#include "fs/store/maintenance/backup.h"

#include <errno.h>
#include <poll.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/cursor.h"

enum {
    LOOK_MS = 100, /* how often one that waits looks whether it is still to */
};

/* ---- the header ---- */

void backup_header_encode(const struct backup_header *h, uint8_t bytes[BACKUP_HEADER_SIZE])
{
    struct writer w = writer_of(bytes, BACKUP_HEADER_SIZE);
    write_u64(&w, BACKUP_MAGIC);
    write_u32(&w, h->level);
    write_u64(&w, h->cluster_id);
    write_u64(&w, h->slot);
    write_u64(&w, h->time_ns);
    write_u64(&w, XXH3_64bits(bytes, w.size));
    ASSERT(!w.failed);
    ASSERT(w.size == BACKUP_HEADER_SIZE);
}

const char *backup_header_decode(const uint8_t bytes[BACKUP_HEADER_SIZE], struct backup_header *h)
{
    struct cursor c = cursor_of(bytes, BACKUP_HEADER_SIZE);
    if (cursor_u64(&c) != BACKUP_MAGIC)
        return "not a paxfs backup" BACKUP_MAGIC_REMEDY;
    h->level = cursor_u32(&c);
    h->cluster_id = cursor_u64(&c);
    h->slot = cursor_u64(&c);
    h->time_ns = cursor_u64(&c);
    if (cursor_u64(&c) != XXH3_64bits(bytes, BACKUP_HEADER_SIZE - 8))
        return "the backup header is corrupt" BACKUP_REMEDY;
    return NULL;
}

/* ---- writing ---- */

/* Wait until the output has room. */
static int await_room(int out, const struct backup_patience *p)
{
    uint64_t began_ns = clock_now_ns();
    for (;;) {
        struct pollfd poll_fd = {.fd = out, .events = POLLOUT};
        int ready = poll(&poll_fd, 1, LOOK_MS);
        if (ready < 0 && errno != EINTR)
            return -errno;
        if (atomic_load(p->is_cancelled))
            return -ECANCELED;
        if (ready > 0)
            return 0; /* a hang-up too: the write says so */
        if (clock_now_ns() - began_ns > p->idle_ns)
            return -ETIMEDOUT;
    }
}

int backup_put(int out, const struct backup_patience *p, const uint8_t *bytes, size_t size)
{
    if (atomic_load(p->is_cancelled))
        return -ECANCELED;
    while (size > 0) {
        ssize_t written = write(out, bytes, size);
        int rc = written >= 0 ? 0 : -errno;
        if (rc == -EAGAIN)
            rc = await_room(out, p);
        if (rc < 0 && rc != -EINTR)
            return rc;
        if (written <= 0)
            continue;
        bytes += written;
        size -= (size_t)written;
    }
    return 0;
}
