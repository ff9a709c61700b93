/* fs/store/reader.h: a reader from the inside: one read transaction, used again and again.
 *
 * Between begin and end it holds the store's `swap` lock with the other readers: so the environment
 * stays. One that takes its place ends the transactions of all readers, and each begins a new one
 * when it is next used. */
#ifndef FS_READER_H
#define FS_READER_H

#include "fs/store/records/state.h"
#include "fs/store/store.h"

/* The environment is about to go; `swap` is held alone, and `lock`. */
void reader_detach_all(struct store *s);
/* Takes `swap` exclusively: waits until no read is open. */
void reader_lock_all(struct store *s);

/* Makes all reads see the last commit, whatever is committed later, until reader_thaw(). *@out must
 * be freed after that. Returns 0; -EBUSY during an export, which would not be frozen; or -errno. */
int reader_freeze(struct store *s, struct frozen **out);
/* The caller has called reader_lock_all(). */
void reader_thaw(struct store *s);
void reader_free_frozen(struct frozen *f);

#endif
