/* fs/mirror/plan.h: decides which file and name of the target becomes which of the source.
 *
 * The trees come from a scan or from a *listing*. After a scan, files are paired by path and
 * compared by reading them. A listing (fs/store/snapshot_diff/tree_listing.h) omits the entries
 * that are equal, has digests of the files, and marks as *common* the inodes that both trees
 * contain. These are paired first, so a renamed directory is renamed back.
 *
 * A file of the target is replaced instead of modified if it:
 * - needs more than one call to get the source's data, because an interruption would leave a
 * mixture;
 * - has a name outside the target, which must not change;
 * - is a different file in the source, because the next listing would have no digest for it;
 * - is a program or library with other data, because it may be running; or
 * - is not common and has another owner, who could have planted it and kept it open. */
#ifndef FS_MIRROR_PLAN_H
#define FS_MIRROR_PLAN_H

#include <pthread.h>

#include "fs/mirror/tree.h"

struct mirror_plan {
    struct mirror_tree source, target;
    bool is_listing;
    bool skips_root;    /* the attributes of the root directory are not copied */
    bool fits_quotas;   /* the caller has checked the result, so the steps may exceed quotas */
    bool checks_data;   /* the source is on paxfs; see fs/mirror/lost_files.h */
    bool is_sequential; /* in each pass, files are restored one at a time, in the source's order */

    /* During the execution, guards `done`, the callbacks and additions to `target`. */
    pthread_mutex_t lock;
    void *context;
    /* Reports that @verb failed for @e with the positive errno @error. */
    void (*on_error)(void *context, const char *verb, const struct mirror_entry *e, int error);
    /* Optional. Called whenever `done` has grown, and after the check of the data. */
    void (*on_progress)(void *context);
    struct mirror_work {
        uint64_t changes, bytes;
    } total, done;
};

/* One thread's access to the files of a plan. */
struct mirror_worker {
    struct mirror_plan *plan;
    struct mirror_cursor source, target;
};

struct mirror_worker mirror_worker_of(struct mirror_plan *p);
void mirror_worker_close(struct mirror_worker *w);

enum mirror_change { MIRROR_REMOVE, MIRROR_ADD, MIRROR_RENAME, MIRROR_MODIFY };

/* Reads both trees below their roots. Returns 0, or -errno after reporting it. */
int mirror_plan_scan(struct mirror_plan *p);
/* Pairs the files and sets `total`. Changes no file. Returns 0, or -errno after reporting it.
 * -EXDEV is not reported: a directory cannot be renamed back safely, so a listing without common
 * files is needed. */
int mirror_plan_make(struct mirror_plan *p);
/* Calls @each for the planned changes until it fails. @e is in the source, except for a removal. */
int mirror_plan_list(const struct mirror_plan *p,
                     int (*each)(void *context, enum mirror_change change,
                                 const struct mirror_entry *e),
                     void *context);
/* Returns the target's file that is the inode of the source's @e, unless it has the place of @e. */
struct mirror_file *mirror_plan_find_moved(const struct mirror_plan *p,
                                           const struct mirror_entry *e);
/* Returns true if @e needs a hard link from another quota, and therefore becomes a copy. */
bool mirror_plan_splits(const struct mirror_entry *e);

/* Files are restored in this order, so that space is freed before it is used. */
enum mirror_pass { MIRROR_TRUNCATED, MIRROR_SMALLER, MIRROR_EXISTING, MIRROR_NEW, MIRROR_PASSES };
enum mirror_pass mirror_plan_pass(const struct mirror_entry *e);

void mirror_plan_deinit(struct mirror_plan *p);
/* As strerror(), with the meanings that errors have in this library. */
const char *mirror_strerror(int error);

#endif
