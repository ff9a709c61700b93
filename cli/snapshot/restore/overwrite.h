/* cli/snapshot/restore/overwrite.h: the sequence of every restore that changes files in place,
 * which are `paxfs snapshot restore --in-place` and `paxfs volume restore`.
 *
 * It plans the changes, checks rights, quotas, space and locks, saves the undo snapshot, records
 * the job (jobs.h), and executes the plan (fs/mirror/). A refusal changes no file, and leaves no
 * snapshot.
 *
 * Errors are printed, except for a shortage, whose remedy depends on the command. */
#ifndef CLI_SNAPSHOT_RESTORE_OVERWRITE_H
#define CLI_SNAPSHOT_RESTORE_OVERWRITE_H

#include "cli/snapshot/jobs.h"
#include "cli/snapshot/place.h"
#include "cli/snapshot/restore/room.h"
#include "fs/mirror/plan.h"

enum overwrite_result {
    OVERWRITE_COMPLETE,
    OVERWRITE_WITHOUT_LINKS, /* complete, except for hard links between quotas */
    OVERWRITE_WITHOUT_LOST,  /* complete, except for files with lost data, and such links */
    OVERWRITE_REFUSED,       /* no file has changed */
    OVERWRITE_INCOMPLETE,
};

struct overwrite;

/* The parts in which the commands differ. Those with an int return 0 or -1. */
struct overwrite_steps {
    /* Calls overwrite_reset_plan(), fills the trees, and calls overwrite_make_plan(). */
    int (*plan)(struct overwrite *o);
    int (*save_undo)(struct overwrite *o);
    void (*delete_undo)(struct overwrite *o);
    /* Calls overwrite_execute(). */
    enum overwrite_result (*execute)(struct overwrite *o);
};

struct overwrite {
    const struct overwrite_steps *steps;
    const char *state_dir;
    const struct place *place;
    const char *top;      /* the path of `target` */
    const char *snapshot; /* the filesystem snapshot that contains `source` */
    const char *detail;   /* as in struct job; read after the undo snapshot is saved */
    int source, target;   /* directories */
    bool skips_undo, ignores_locks;
    /* The undo snapshot is a copy, which uses space and quotas, so it precedes the checks. No part
     * of the plan may be omitted, because an incomplete volume is unusable. */
    bool is_volume;
    bool ignores_missing_space;
    bool is_repeat; /* of an interrupted restore from the same snapshot; given only for a volume */

    struct mirror_plan plan; /* the caller deinitializes it */
    struct shortage shortage;
    uint64_t missing_space; /* an upper bound, in bytes */
    int error;              /* the first errno of the execution */
    bool has_undo;
    struct running_job job;
    uint64_t error_count;
};

enum overwrite_result overwrite_run(struct overwrite *o);
/* Makes the plan and all checks, and changes nothing. Returns 0 if the restore would be complete.
 */
int overwrite_predict(struct overwrite *o);

/* For the steps. overwrite_make_plan() returns -1, or as mirror_plan_make() does. */
void overwrite_reset_plan(struct overwrite *o);
int overwrite_make_plan(struct overwrite *o);
enum overwrite_result overwrite_execute(struct overwrite *o);

#endif
