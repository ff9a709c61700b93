#include "cli/snapshot/restore/overwrite.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/exit_codes.h"
#include "base/text/advice.h"
#include "base/text/complain.h"
#include "cli/common/asking.h"
#include "cli/common/progress.h"
#include "cli/snapshot/restore/forecast.h"
#include "cli/snapshot/restore/locks_in_use.h"
#include "cli/snapshot/restore/lost_data.h"
#include "cli/snapshot/restore/quotas.h"
#include "cli/snapshot/restore/rights_forecast.h"
#include "cli/snapshot/restore/space_forecast.h"
#include "fs/mirror/execute.h"

enum { ERRORS_SHOWN_MAX = 20 };

/* ---- errors and progress ---- */

static const char *remedy_for(int error, char out[ADVICE_SIZE])
{
    if (error == EROFS)
        return advice_format(
            out,
            "; this mount is read-only, or the directory is exclusive and this host does not "
            "own it (see %s)",
            COMMAND("quota list"));
    if (error == EDQUOT)
        return "; raise the limit with paxfs quota set";
    if (error == ENOSPC)
        return "; delete other files or snapshots";
    if (error == EPERM)
        return "; run the restore as root, outside of any container";
    if (error == ESTALE)
        return "; the snapshot has been deleted";
    return error == EBUSY ? "; unmount it, or stop the database whose PID file it is" : "";
}

static void on_error(void *overwrite, const char *verb, const struct mirror_entry *e, int error)
{
    struct overwrite *o = overwrite;
    if (error != EBADMSG && o->error_count++ >= ERRORS_SHOWN_MAX)
        return;
    char *path = mirror_entry_path(e, o->top);
    const char *cause = o->is_volume && error == EMLINK
                            ? "its other name is in another quota; see paxfs quota remove"
                            : mirror_strerror(error);
    complain("cannot %s %.1500s: %s%s", verb, path ? path : e->name, cause,
             remedy_for(error, (char[ADVICE_SIZE]){0}));
    free(path);
}

static void show_progress(const struct mirror_plan *p)
{
    static char what[80]; /* one buffer, so that a new count does not start a new step */
    snprintf(what, sizeof what, "restoring, %" PRIu64 " of %" PRIu64 " changes", p->done.changes,
             p->total.changes);
    progress_update(what, p->done.bytes, p->total.bytes);
}

/* After a pause or partition, the files may be in use again. Exiting stops all threads, and is safe
 * after any step. */
static void on_progress(void *overwrite)
{
    struct overwrite *o = overwrite;
    if (jobs_confirm(&o->job) < 0)
        _Exit(EXIT_FAILED);
    if (progress_is_shown() && o->plan.done.changes + o->plan.done.bytes > 0)
        show_progress(&o->plan);
}

static void print_hidden_errors(const struct overwrite *o)
{
    if (o->error_count > ERRORS_SHOWN_MAX)
        complain("%" PRIu64 " more errors are not shown", o->error_count - ERRORS_SHOWN_MAX);
}

/* ---- for the steps ---- */

void overwrite_reset_plan(struct overwrite *o)
{
    bool is_sequential = o->plan.is_sequential;
    bool checks_data = o->skips_undo || lost_data_is_suspected(o->state_dir);
    mirror_plan_deinit(&o->plan);
    o->plan = (struct mirror_plan){.source.root = o->source,
                                   .target.root = o->target,
                                   .fits_quotas = true,
                                   .checks_data = checks_data,
                                   .is_sequential = is_sequential,
                                   .context = o,
                                   .on_error = on_error,
                                   .on_progress = on_progress};
}

int overwrite_make_plan(struct overwrite *o)
{
    return forecast_find_quotas(o->state_dir, &o->plan) < 0 ? -1 : mirror_plan_make(&o->plan);
}

/* Also syncs the changes of an interrupted run. */
enum overwrite_result overwrite_execute(struct overwrite *o)
{
    if (o->ignores_locks && o->plan.total.changes > 0)
        locks_in_use_break_pid_locks(o->place, o->state_dir);
    asking_watch_quorum(o->state_dir);
    o->error = -mirror_execute(&o->plan);
    progress_erase();
    if (o->error == 0)
        return OVERWRITE_COMPLETE;
    if (o->error == EBADMSG)
        return OVERWRITE_WITHOUT_LOST;
    return o->error == EMLINK ? OVERWRITE_WITHOUT_LINKS : OVERWRITE_INCOMPLETE;
}

/* ---- the sequence ---- */

static const char *path_in_filesystem(const struct overwrite *o)
{
    return o->place->path + o->place->mount_size;
}

/* An interrupted restore has passed the check, and the quotas may still count the open files that
 * it has removed. volume_restore() has checked that the result fits the volume's own size. */
static enum forecast_limit limit_of(const struct overwrite *o)
{
    if (o->is_repeat)
        return FORECAST_NOTHING;
    return o->is_volume ? FORECAST_ADDED : FORECAST_RESULT;
}

/* A full quota takes precedence, but the space is examined too. */
static int check_room(struct overwrite *o)
{
    struct shortage quota = {0}, space = {0};
    bool needs_snapshot = !o->skips_undo && !o->has_undo;
    if (forecast_check_quotas(o->state_dir, &o->plan, o->top, limit_of(o), &quota) < 0 &&
        !quota.cause[0])
        return -1;
    if (space_forecast_check(o->state_dir, &o->plan, o->place->path, needs_snapshot, &space) < 0 &&
        !space.cause[0])
        return -1;
    o->missing_space = space.bytes;
    if (quota.cause[0] || !o->ignores_missing_space)
        o->shortage = quota.cause[0] ? quota : space;
    return o->shortage.cause[0] ? -1 : 0;
}

/* Everything for which a restore is refused as a whole. A shortage can purge removed volumes, so it
 * is reported only if nothing else refuses. The real check of the locks can fence a database. */
static int plan_and_check(struct overwrite *o, bool is_dry_run)
{
    if (!o->is_volume) {
        int is_incomplete = jobs_is_incomplete(o->state_dir, path_in_filesystem(o), o->snapshot);
        if (is_incomplete < 0)
            return -1;
        o->is_repeat = is_incomplete;
    }
    if (quotas_check_owner(o->state_dir, o->place) < 0 || o->steps->plan(o) < 0)
        return -1;
    if (o->plan.total.changes == 0)
        return 0;
    if (rights_forecast_check(&o->plan) < 0 ||
        (o->is_volume && forecast_check_changes(o->state_dir, &o->plan) < 0))
        return -1;
    if (check_room(o) == 0)
        return o->ignores_locks ? 0 : locks_in_use_check(o->place, is_dry_run);
    if (o->is_volume && !o->ignores_locks && locks_in_use_check(o->place, true) < 0)
        o->shortage = (struct shortage){0};
    return -1;
}

static int save_undo(struct overwrite *o)
{
    o->has_undo = o->steps->save_undo(o) == 0;
    return o->has_undo ? 0 : -1;
}

/* The plan follows the undo snapshot, so that only files that it contains are removed. */
static int prepare(struct overwrite *o)
{
    if (jobs_begin_restore(&o->job, o->state_dir, path_in_filesystem(o)) < 0)
        return -1;
    if ((o->is_volume && !o->skips_undo && save_undo(o) < 0) || plan_and_check(o, false) < 0)
        return -1;
    if (o->plan.total.changes == 0 && !o->is_volume)
        return 0;
    if (!o->skips_undo && !o->has_undo && (save_undo(o) < 0 || o->steps->plan(o) < 0))
        return -1;
    return jobs_change_files(&o->job, o->snapshot, o->detail);
}

enum overwrite_result overwrite_run(struct overwrite *o)
{
    /* Only the restore of a volume can be refused in its last step. */
    int has_earlier =
        o->is_volume ? jobs_has_restores(o->state_dir, path_in_filesystem(o), o->snapshot) : 0;
    bool is_prepared = has_earlier >= 0 && prepare(o) == 0;
    enum overwrite_result result = is_prepared ? o->steps->execute(o) : OVERWRITE_REFUSED;
    print_hidden_errors(o);
    if (result == OVERWRITE_REFUSED && o->has_undo)
        o->steps->delete_undo(o);
    /* A refusal in the last step withdraws its record, but JOB_GOOD removes earlier ones too. */
    bool is_over =
        result == OVERWRITE_REFUSED ? is_prepared && !has_earlier : result != OVERWRITE_INCOMPLETE;
    if (jobs_end(&o->job, is_over ? JOB_GOOD : JOB_FAILED, "") < 0 && result != OVERWRITE_REFUSED)
        return OVERWRITE_INCOMPLETE;
    return result;
}

int overwrite_predict(struct overwrite *o)
{
    int rc = plan_and_check(o, true) < 0 ? -1 : forecast_check_changes(o->state_dir, &o->plan);
    if (rc == 0 && mirror_check_data(&o->plan) < 0)
        rc = -1;
    print_hidden_errors(o);
    return rc;
}
