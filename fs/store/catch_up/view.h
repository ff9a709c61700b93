/* fs/store/catch_up/view.h: long reads of a store. Unlike a reader, they do not delay the
 * replacement of the store's environment: the last of them closes a replaced environment. Any
 * thread. */
#ifndef FS_DIFF_VIEW_H
#define FS_DIFF_VIEW_H

#include "fs/store/catch_up/diff.h"
#include "fs/store/records/range.h"

/* Makes a store that shares the environment and the damage list of @s, for reading only. Returns 0;
 * -EBADMSG if @s refuses reads; -EBUSY while it is being patched; or -ENOMEM. */
int view_borrow(struct store *s, struct store **out);
void view_return(struct store *s, struct store *borrowed);
/* The same during a patch, for the thread that patches. Its readers see the frozen state. */
int view_borrow_frozen(struct store *s, struct store **out);
/* Call before and after reading the whole file through the map, which needs read-ahead. */
void view_count_copy(struct store *s, const struct store *borrowed, bool begins);

/* One snapshot of a store. */
struct view {
    struct store *owner, *borrowed;
    struct range_source source;
    struct meta meta;
};

/* Waits up to about 2 s for a commit whose range sums are current. Returns 0 or -errno. */
int view_open(struct view *v, struct store *s, const struct diff_edges *edges);
/* The latest commit, whether or not its range sums are current. Returns 0 or -errno. */
int view_open_latest(struct view *v, struct store *s);
/* Does nothing if @v is closed or zeroed. */
void view_close(struct view *v);

#endif
