#include "cli/backup/backup_stream.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/disk.h"
#include "base/disk_space.h"
#include "base/text/complain.h"
#include "cli/common/asking.h"
#include "cli/common/progress.h"
#include "cli/snapshot/client.h"

enum {
    STATUS_MS = 5000,
    PIECE_SIZE = 256 << 10,
};

/* Copies from the daemon's pipe to the destination. It needs a thread, because the daemon replies
 * only after all data has been read. */
struct drain {
    int from, to;
    uint64_t total; /* estimated bytes; 0: unknown */
    int rc;
    pthread_t thread;
};

static int copy(const struct drain *d, char *piece)
{
    for (uint64_t bytes = 0;;) {
        ssize_t got = read(d->from, piece, PIECE_SIZE);
        if (got < 0 && errno == EINTR)
            continue;
        if (got <= 0)
            return got < 0 ? -errno : 0;
        int rc = disk_append(d->to, "backup", piece, (size_t)got);
        if (rc == 0 && bytes % DISK_WRITE_BACK_BYTES + (uint64_t)got >= DISK_WRITE_BACK_BYTES)
            rc = disk_write_back(d->to, "backup");
        if (rc < 0)
            return rc;
        bytes += (uint64_t)got;
        progress_update("backup", bytes, d->total);
    }
}

static void *drain_main(void *argument)
{
    struct drain *d = argument;
    char *piece = malloc(PIECE_SIZE);
    d->rc = piece ? copy(d, piece) : -ENOMEM;
    free(piece);
    close(d->from); /* after a failure, this stops the daemon's writer */
    return NULL;
}

static uint64_t estimate_size(const char *state_dir)
{
    struct admin_response response;
    if (!progress_is_shown() || admin_call(state_dir, "status", NULL, -1, STATUS_MS, &response) < 0)
        return 0;
    const msgpack_object *space = admin_get(&response.result, "space");
    uint64_t size = admin_get_u64(space, "store_bytes", 0);
    uint64_t unused = admin_get_u64(space, "store_free_bytes", 0);
    admin_response_deinit(&response);
    return size > unused ? size - unused : 0;
}

static int fetch(const struct backup_source *from, const struct buffer *params, int to,
                 const char *where, struct admin_response *response)
{
    int ends[2];
    struct drain d = {.to = to, .total = from->snapshot ? 0 : estimate_size(from->state_dir)};
    if (pipe2(ends, O_CLOEXEC) < 0) {
        complain("backup: cannot create a pipe: %s", strerror(errno));
        return -errno;
    }
    d.from = ends[0];
    int rc = -pthread_create(&d.thread, NULL, drain_main, &d);
    if (rc < 0) {
        close(ends[0]);
        close(ends[1]);
        complain("backup: cannot create a thread: %s", strerror(-rc));
        return rc;
    }
    rc = admin_ask(from->state_dir, from->snapshot ? "snapshot_backup" : "backup", params, ends[1],
                   ADMIN_UNLIMITED, response);
    close(ends[1]);
    pthread_join(d.thread, NULL);
    progress_erase();
    if (d.rc < 0) /* the daemon's error, a broken pipe, is only the consequence */
        complain("backup: cannot write %s: %s; %s. %s, then try again", where, strerror(-d.rc),
                 to == STDOUT_FILENO ? "the output is incomplete and cannot be restored"
                                     : "no backup was written, and no file was replaced",
                 disk_space_ran_out(d.rc) ? "Free some space" : "Check the destination");
    else if (rc < 0)
        asking_complain(from->state_dir, response);
    if (rc == 0 && d.rc < 0)
        admin_response_deinit(response);
    return d.rc < 0 ? d.rc : rc < 0 ? -EIO : 0;
}

static int fetch_snapshot(const struct backup_source *from, int to, const char *where,
                          struct admin_response *response)
{
    if ((from->since && snapshot_client_make_ordinary(from->state_dir, from->since) < 0) ||
        snapshot_client_make_ordinary(from->state_dir, from->snapshot) < 0)
        return -EIO;
    return fetch(from, &from->params, to, where, response);
}

/* If the daemon may assume that its file data is intact, it saves one pass over that data. The
 * output is then useless if a chunk turns out to be corrupt, so only a file allows this. */
static int fetch_store(const struct backup_source *from, int to, const char *where,
                       struct admin_response *response)
{
    struct buffer params = {};
    pack_map(&params, 1);
    pack_key_bool(&params, "can_repeat", to != STDOUT_FILENO);
    int rc = fetch(from, &params, to, where, response);
    buffer_deinit(&params);
    if (rc < 0 || !admin_get_bool(&response->result, "must_repeat", false))
        return rc;
    admin_response_deinit(response);
    if (ftruncate(to, 0) == 0 && lseek(to, 0, SEEK_SET) == 0)
        return fetch(from, nullptr, to, where, response);
    rc = -errno;
    complain("backup: cannot write %s: %s; check the destination, then try again", where,
             strerror(-rc));
    return rc;
}

int backup_stream(const struct backup_source *from, int to, const char *where,
                  struct admin_response *response)
{
    if (from->snapshot)
        return fetch_snapshot(from, to, where, response);
    const int rc = fetch_store(from, to, where, response);
    if (rc == 0 && admin_get_bool(&response->result, "has_automatic_snapshots", false))
        complain("backup: note: this backup includes deleted data, which the automatic snapshots "
                 "keep for up to a week; to omit it, use --snapshot or paxfs backup run");
    return rc;
}
