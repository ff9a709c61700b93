/* volumes/maintain.c: the periodic cleanup. Any number of processes and hosts may run it. */
#include "volumes/volume_internal.h"

static int prune(struct volume_job *j, struct volume_entry *e)
{
    struct volume_users users;
    int rc = users_open(j, e, LOCK_EX | LOCK_NB, &users);
    if (rc == 0)
        rc = users_prune(j, e->info.name, &users);
    if (rc == 0)
        rc = guard_unbar_if_unused(j, e, &users);
    users_close(&users);
    return rc < 0 && j->error.code != VOLUME_IN_USE ? -1 : 0;
}

static int prune_all(struct volume_job *j)
{
    return entry_for_each(j, j->root, prune);
}

/* The backup of a filesystem snapshot contains no quotas. */
static int repair_quota(struct volume_job *j, struct volume_entry *e)
{
    struct volume_quota quota;
    if (requests_get_quota(j, e->data_ino, &quota) < 0)
        return -1;
    return quota.exists ? 0 : entry_require_quota(j, e, &quota);
}

static int repair_quotas(struct volume_job *j)
{
    return entry_for_each(j, j->root, repair_quota);
}

static int protect_all(struct volume_job *j)
{
    return entry_for_each(j, j->root, entry_protect);
}

int maintain_run(struct volume_job *j)
{
    int (*const steps[])(struct volume_job *) = {protect_all,  prune_all,     trash_expire,
                                                 work_collect, room_maintain, repair_quotas};
    struct volume_error error = {.code = VOLUME_OK};
    if (j->work < 0) /* no volume was ever created */
        return 0;
    for (size_t i = 0; i < ARRAY_COUNT(steps); i++)
        if (steps[i](j) < 0)
            error = j->error;
    j->error = error;
    return error.code == VOLUME_OK ? 0 : -1;
}
