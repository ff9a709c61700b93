/* fs/store/maintenance/free_pages.h: sorts the store's free pages by address before large writes.
 *
 * LMDB keeps one list of free pages for each commit, and reuses the lists in the order of their
 * commits. It does not notice that pages of different lists are adjacent. After random writes, a
 * large file is therefore scattered even in an empty store.
 *
 * To place a value of several pages, LMDB merges its lists, oldest first, until they contain such
 * a run. The commit saves the merged lists in the order of their addresses. A sort therefore reads
 * the oldest lists, finds the longest runs that they contain together, reserves a value for each,
 * and deletes these values again. They are never written.
 *
 * A sort changes no record, and uses only lists that no reader pins. It needs no checkpoint: after
 * a crash, the pages are merely unsorted again. Store thread, between batches. */
#ifndef FS_FREE_PAGES_H
#define FS_FREE_PAGES_H

struct store;

/* Takes one step of bounded work, if that makes the free pages substantially more contiguous.
 * Returns 1 if it has made a commit, 0, or -errno. */
int free_pages_sort(struct store *s);
/* Call before each batch. Calls free_pages_sort() if the batch has large writes (@is_bulk) or the
 * files have grown by 1 MiB, unless a sort has already declined the same lists. Returns 0, or
 * -errno if the disk has failed. */
int free_pages_sort_if_due(struct store *s, bool is_bulk);

#endif
