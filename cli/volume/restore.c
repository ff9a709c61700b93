#include "cli/volume/restore.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "base/text/advice.h"
#include "cli/snapshot/restore/lost_data.h"
#include "cli/snapshot/restore/overwrite.h"

struct restore {
    struct overwrite run; /* first, so that a step can convert its argument */
    struct volume_restore *volume;
    char detail[JOB_DETAIL_MAX + 1];
};

static void set_detail(struct restore *r)
{
    snprintf(r->detail, sizeof r->detail, "@%s@%s", r->volume->snapshot, r->volume->undo);
}

static int plan(struct overwrite *run)
{
    overwrite_reset_plan(run);
    return mirror_plan_scan(&run->plan) < 0 || overwrite_make_plan(run) < 0 ? -1 : 0;
}

static int save_undo(struct overwrite *run)
{
    struct restore *r = (struct restore *)run;
    int rc = volume_restore_save(r->volume);
    set_detail(r);
    return rc;
}

static void delete_undo(struct overwrite *run)
{
    volume_restore_discard(((struct restore *)run)->volume);
}

static enum overwrite_result execute(struct overwrite *run)
{
    struct volume_restore *volume = ((struct restore *)run)->volume;
    if (!volume->is_repeat && volume_restore_begin(volume) < 0)
        return OVERWRITE_REFUSED;
    /* Repeating cannot bring lost data back, so the volume must not wait for that. */
    const enum overwrite_result result = overwrite_execute(run);
    const bool is_over = result == OVERWRITE_COMPLETE || result == OVERWRITE_WITHOUT_LOST;
    return is_over && volume_restore_finish(volume) == 0 ? result : OVERWRITE_INCOMPLETE;
}

static const struct overwrite_steps steps = {plan, save_undo, delete_undo, execute};

static const char *describe_refusal(const struct restore *r)
{
    return r->volume->was_interrupted ? "the volume is still not completely restored"
                                      : "nothing was restored";
}

static int fail_shortage(const struct restore *r)
{
    const struct shortage *s = &r->run.shortage;
    enum volume_code code = s->quota ? VOLUME_TOO_SMALL : VOLUME_NO_SPACE;
    char message[VOLUME_MESSAGE_SIZE];
    char text[ADVICE_SIZE];
    const char *remedy = "raise the limit with paxfs quota set";
    if (s->quota == r->run.plan.target.entries[0]->file->ino)
        remedy = "give the volume a larger size";
    else if (!s->quota && !s->is_quota)
        remedy = advice_format(text, "%s", NO_SPACE_REMEDY);
    else if (!s->quota)
        remedy = advice_format(text, "raise the limit above the volumes with paxfs quota set, %s",
                               NO_SPACE_REMEDY);
    snprintf(message, sizeof message, "%.600s; %s; %s%s", s->cause, describe_refusal(r), remedy,
             !s->quota && r->run.has_undo ? "; --no-undo needs less space" : "");
    if (!s->quota && !s->lacks_inodes)
        r->volume->missing_bytes = MAX(s->bytes, r->run.missing_space);
    r->volume->is_estimate = !s->is_quota;
    return volume_restore_fail(r->volume, code, message);
}

static int fail(const struct restore *r, enum overwrite_result result)
{
    char message[VOLUME_MESSAGE_SIZE];
    const char *undo = r->volume->undo;
    if (r->run.shortage.cause[0])
        return fail_shortage(r);
    if (result == OVERWRITE_REFUSED)
        return volume_restore_fail(r->volume, VOLUME_FAILED, describe_refusal(r));
    snprintf(message, sizeof message, "%s%s%s",
             result == OVERWRITE_WITHOUT_LOST
                 ? "it " LOST_DATA_OMITTED
                 : "it is not completely restored; run the command again to complete it",
             undo[0] ? "; the previous files are in its snapshot " : "", undo);
    if (r->run.error == ENOSPC)
        r->volume->missing_bytes = r->run.missing_space;
    bool lacks_space = r->run.error == ENOSPC || r->run.error == EDQUOT;
    return volume_restore_fail(r->volume, lacks_space ? VOLUME_NO_SPACE : VOLUME_FAILED, message);
}

static int overwrite(struct volume_restore *volume, bool ignores_locks)
{
    struct place place = {.mount_size = strlen(volume->host->mount)};
    struct restore r = {.volume = volume};
    snprintf(place.path, sizeof place.path, "%s", volume->path);
    set_detail(&r);
    r.run = (struct overwrite){.steps = &steps,
                               .state_dir = volume->host->state_dir,
                               .place = &place,
                               .top = place.path,
                               .snapshot = volume->frozen_name,
                               .detail = r.detail,
                               .source = volume->source,
                               .target = volume->target,
                               .skips_undo = !volume->keeps_previous,
                               .ignores_locks = ignores_locks,
                               .is_volume = true,
                               .ignores_missing_space = volume->ignores_estimate,
                               .is_repeat = volume->is_repeat};
    enum overwrite_result result = overwrite_run(&r.run);
    int rc = result == OVERWRITE_COMPLETE ? 0 : fail(&r, result);
    mirror_plan_deinit(&r.run.plan);
    return rc;
}

int volume_overwrite(struct volume_restore *volume)
{
    return overwrite(volume, false);
}

int volume_overwrite_ignoring_locks(struct volume_restore *volume)
{
    return overwrite(volume, true);
}
