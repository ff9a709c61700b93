/* node/integrity/page_check.h: moves the check of the store's tree pages out of a restart.
 *
 * The check (fs/store/lmdb/pages.h) takes seconds on a large store, which is long enough for a host
 * to lose its write-behind changes. If the previous daemon was using the store without any sign of
 * corruption, and was killed or restarted, then continuing without the check is as safe as if that
 * daemon were still running. The next daemon opens the store immediately and checks it in the
 * background. If that check fails, the daemon exits as on a fault (fs/store/lmdb/fault.h), and its
 * successor checks the store before it opens it.
 *
 * The evidence is in the holder's memory, so every start after a reboot makes the check first. So
 * does a start after a failed start, a fault, a crash by SIGSEGV or SIGABRT, or a corrupt record.
 * Loop thread. */
#ifndef NODE_INTEGRITY_PAGE_CHECK_H
#define NODE_INTEGRITY_PAGE_CHECK_H

#include "node/host/host.h"

struct page_check {
    struct host *host;
    bool is_due, is_running;
    uint64_t retry_ns; /* the earliest time of the next attempt */
    struct room_mark room_before;
    pthread_t thread;
    _Atomic bool is_cancelled, has_ended;
    int result; /* valid after has_ended */
};

/* Call before the store of @h is opened. Returns true if it may be opened without the check.
 * @had_fault: the previous daemon exited on a fault. */
bool page_check_defer(struct page_check *p, struct host *h, bool had_fault);
/* Call when the log has been replayed, and then periodically. */
void page_check_tick(struct page_check *p);
/* The daemon stops. The next daemon checks the store first. */
void page_check_stop(struct page_check *p);

#endif
