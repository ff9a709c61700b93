/* node/backup/backups.h: `paxfs backup` streams a consistent snapshot of the store into a pipe
 * that the command passes to the daemon.
 *
 * First a no-op goes through the log (node/writebehind/returned.h). The local store then has every
 * change that returned on any host before the request. Without a majority, the backup has only the
 * slots that this host has applied, and not its write-behind buffer; the reply reports this.
 *
 * One thread exports the store into an internal pipe; a second thread copies the data into the
 * command's pipe and adds a header and a trailer. Only one backup runs at a time. The export
 * prevents the reuse of store pages, so its duration is bounded. Loop thread. */
#ifndef NODE_BACKUP_BACKUPS_H
#define NODE_BACKUP_BACKUPS_H

#include "node/writebehind/returned.h"

#define BACKUP_LACKS_LEVEL                                                                         \
    "this host's store is damaged, and no reachable host has a good copy of some file data. A "    \
    "backup can leave that data out once the cluster is upgraded; until then, restore or delete "  \
    "the files that %s names, and close any deleted ones"

struct backups {
    struct host *host;
    struct returned *returned;
    struct backup *current; /* NULL: none */
};

/* Takes ownership of @fd, the write end of the pipe, or -1. Replies to @r when all data is
 * written. With @can_repeat, the reply can be `must_repeat`: the output is useless, because a
 * corrupt chunk was found too late. */
void backups_on_request(struct backups *all, struct admin_request *r, bool can_repeat, int fd);
/* Every tick; @backups: a struct backups. */
void backups_tick(void *backups);
/* Before the store closes. */
void backups_stop(struct backups *all);

#endif
