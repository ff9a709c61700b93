/* fs/store/maintenance/compacted_copy.c: store_export().
 *
 * mdb_env_copyfd2() does not report its progress, which the lookahead needs. It therefore writes to
 * a pipe, and a second thread counts the bytes while it moves them to their destination. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include "fs/store/catch_up/view.h"
#include "fs/store/lmdb/lookahead.h"
#include "fs/store/store.h"

enum { PIPE_SIZE = 1 << 20 };

struct relay {
    int from, to;
    int rc;
    struct lookahead lookahead;
};

static void *relay_main(void *argument)
{
    struct relay *r = argument;
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGPIPE);
    pthread_sigmask(SIG_BLOCK, &signals, NULL);
    uint64_t total = 0;
    ssize_t moved;
    while (r->rc == 0 && (moved = splice(r->from, NULL, r->to, NULL, PIPE_SIZE, 0)) != 0) {
        if (moved > 0)
            total += (uint64_t)moved;
        else if (errno != EINTR)
            r->rc = -errno;
        lookahead_after_pages(&r->lookahead, total / r->lookahead.page_size);
    }
    close(r->from); /* after an error, this ends the copy */
    return NULL;
}

static int copy_through_relay(const struct store *s, MDB_txn *txn, int fd)
{
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) < 0)
        return -errno;
    (void)fcntl(ends[1], F_SETPIPE_SZ, PIPE_SIZE);
    struct relay r = {.from = ends[0], .to = fd};
    lookahead_begin(&r.lookahead, txn, TRANSACTION_MAIN_DBI, s->map, s->page_size);
    lookahead_after_pages(&r.lookahead, 0);
    pthread_t thread;
    int rc = -pthread_create(&thread, NULL, relay_main, &r);
    if (rc) {
        close(ends[0]);
        close(ends[1]);
        return rc;
    }
    rc = store_errno(mdb_env_copyfd2(s->env, ends[1], MDB_CP_COMPACT));
    close(ends[1]);
    pthread_join(thread, NULL);
    return r.rc ? r.rc : rc;
}

/* LMDB begins its own transaction, which can be a few commits later than that of the lookahead. The
 * kernel's read-ahead stays on for the pages that the lookahead misses as a result. */
int store_export(struct store *s, int fd)
{
    struct store *borrowed;
    MDB_txn *txn;
    int rc = view_borrow(s, &borrowed);
    if (rc)
        return rc;
    view_count_copy(s, borrowed, true);
    rc = store_errno(mdb_txn_begin(borrowed->env, NULL, MDB_RDONLY, &txn));
    if (rc == 0) {
        rc = copy_through_relay(borrowed, txn, fd);
        mdb_txn_abort(txn);
    }
    view_count_copy(s, borrowed, false);
    view_return(s, borrowed);
    return rc;
}
