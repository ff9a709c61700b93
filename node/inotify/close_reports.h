/* node/inotify/close_reports.h: submits FS_CLOSE for the written files that are no longer open, and
 * when this host begins or ceases to want close events (fs/fuse/inotify/README.md).
 *
 * It compares the store's records with the mount's open files, so a command that is lost or has no
 * effect is simply made again. Loop thread. */
#ifndef NODE_INOTIFY_CLOSE_REPORTS_H
#define NODE_INOTIFY_CLOSE_REPORTS_H

#include "node/host/host.h"

enum { CLOSE_RECORDS_MAX = 512 }; /* that one tick examines */

/* All zeros is the initial state. */
struct close_reports {
    bool is_in_audience; /* the store has recorded that this host wants close events */
    bool has_audience;
    uint64_t due_ns;
    uint64_t submitted_ns, released_ns; /* of the last command, and the last change of `version` */
    uint64_t last_ino;         /* where the current pass over the records continues; 0: none */
    uint64_t applied, version; /* of the store and the mount, when the last pass began */
    /* The next command. It follows the changes that had returned early when its files were closed.
     */
    bool has_command;
    struct fs_command command;
    uint8_t inos[CLOSE_RECORDS_MAX * sizeof(uint64_t)];
    uint64_t last_returned;
    atomic_bool is_in_flight;
    struct request request;
};

void close_reports_tick(struct close_reports *r, struct host *h, bool wants_events);
/* For a stopping daemon whose mount has ended: returns true if it still has closes to report. */
bool close_reports_are_pending(const struct host *h);

#endif
