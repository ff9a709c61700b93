/* node/integrity/quarantine.h: a host whose state is wrong neither serves it nor builds on it: it
 * starts again, sets that state aside, and gets another member's.
 *
 * STATE/quarantine says so durably, with the reason, the name of the wrong LMDB environment, and
 * the members as last known. Log, promise and votes have checksums of their own and are not in
 * doubt, so the host keeps its id and votes on. But it neither leads nor answers reads until it has
 * installed a snapshot, of at least the last slot that its log knows decided. Then the file goes.
 *
 * A store that cannot be used at the start stays as it is until another host is known to have the
 * files. Loop thread. */
#ifndef NODE_UPKEEP_QUARANTINE_H
#define NODE_UPKEEP_QUARANTINE_H

#include "node/transfer/snapshots.h"
#include "node/integrity/repair.h"

enum { QUARANTINE_REASON_SIZE = 200 };

struct quarantine {
    struct host *host; /* host.is_quarantined tells whether this is on */
    struct repair *repair;
    const struct snapshots *snapshots;
    uint64_t damage_logged; /* count of damaged records when it was last logged */
    uint64_t damaged_ns;    /* since when the store is known to be corrupt; 0: it is not */
    bool has_read_all;      /* the scrubber has, without an error */
    bool waits;             /* until enough others are up to spare this host */
    uint64_t spared_ns;     /* since when it could be spared again; 0: it cannot, or did not wait */
    char reason[QUARANTINE_REASON_SIZE];
    char bad[32];                 /* name of the wrong environment */
    struct membership membership; /* as last known */
    uv_work_t fault_removal;      /* queued once, when `has_read_all` is set */
};

/* Reads STATE/quarantine at the start. 0; -EBADMSG: the file is damaged; -errno. */
int quarantine_load(struct quarantine *q);
/* Begins a quarantine at the start, since the store cannot be used. False: this host is alone, or
 * its disk fails. */
bool quarantine_begin_at_start(struct quarantine *q, const char *reason);
/* Opens a placeholder for the store, at the slot that @log says this host had reached. 0,
 * -errno. */
int quarantine_open_store(struct quarantine *q, const struct wal_recovered *log);
/* Sets aside the store that could not be used at the start, if that is yet to be done: another host
 * is known to have the files. Until then the next start tries it again, for what ails all hosts at
 * once may be their version, or how they were stopped. */
void quarantine_give_up_damaged(struct quarantine *q);
/* Quarantines this host if its store is damaged, once the others can do without it. Twice a second;
 * @quarantine: a struct quarantine. */
void quarantine_tick(void *quarantine);
/* Call this when the store is corrupt. It returns true for the first seconds: if
 * all copies are corrupt, each host must learn that before it gives up its own. */
bool quarantine_awaits_status(struct quarantine *q);
/* Stops the daemon, to start again in quarantine. False: not now, since no other member is up that
 * has a state to send. */
bool quarantine_begin(struct quarantine *q, const char *reason);
/* Deletes the state that was set aside, since a short disk has no room for a snapshot beside it.
 * Keeps it while no member could send one: it may be the best that is left. */
void quarantine_make_room(const struct quarantine *q);
/* Ends the quarantine, once a snapshot is installed; @quarantine: a struct quarantine. */
void quarantine_end(void *quarantine);

#endif
