/* node/watch/watch_reader.h: reads change events in order, and resolves their names.
 *
 * A reader uses only the local store and the history (node/watch/watch_log.h), so it needs no lease
 * and recalls no claim. It may scan directories and read the disk: use it on a thread of its own,
 * never on the loop or the store thread. No lock or read transaction is held during a callback. */
#ifndef NODE_WATCH_READER_H
#define NODE_WATCH_READER_H

#include "node/watch/watch_names.h"

struct watch_reader;

struct watch_reader_callbacks {
    void *context;
    /* An event that changes no name has one of its inode's names in `name`, or none for the root.
     * Returns false to end the current watch_reader_poll() after this event. */
    bool (*on_event)(void *context, const struct fs_event *e);
    /* Events were lost. The reader continues at @position. */
    void (*on_reset)(void *context, struct fs_position position);
    const atomic_bool *is_cancelled; /* ends a long scan early; may be NULL */
};

/* Returns a reader of the events after @position, or NULL without memory. To start at the present,
 * pass fs_position_after_slot(store_applied(store)). */
struct watch_reader *watch_reader_new(struct watch_log *log, struct store *store,
                                      struct fs_position position,
                                      const struct watch_reader_callbacks *callbacks);
void watch_reader_free(struct watch_reader *r);

/* Delivers the next batch of committed events, if there is one. Returns the number of milliseconds
 * to wait at least before the next call, up to 1000. The wait limits the reader's share of the CPU.
 */
int watch_reader_poll(struct watch_reader *r);
/* Returns true if the last batch was full, so that more events are probably waiting. */
bool watch_reader_has_backlog(const struct watch_reader *r);
/* All events up to this position have been delivered. */
struct fs_position watch_reader_position(const struct watch_reader *r);

/* During on_event(): returns all names that @ino had immediately before the event, in no particular
 * order. @ino is the inode of an event that changes no name, the parent in one of the event's
 * names, or the parent in a name that this function has returned. The root has no name. */
const struct watch_name *watch_reader_names(const struct watch_reader *r, uint64_t ino);

#endif
