/* volumes/trash.c: removes volumes, and keeps them for the retention time.
 *
 * A removal creates a bin, the directory .trash/NAME@RANDOM, checks that the volume has no users,
 * and renames it into the bin. A new user deletes the empty bins of its volume. Only one of the
 * rename and the rmdir can succeed, however long either is delayed. */
#include "volumes/volume_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/text/advice.h"

#define RETENTION ".retention"
enum { RETENTION_DEFAULT_S = 7 * 24 * 3600, EMPTY_BIN_S = 3600, IDS_SHOWN_MAX = 20 };

/* ---- removing ---- */

int trash_cancel(struct volume_job *j, const char *name)
{
    struct directory_names list;
    if (directory_list(j->trash, &list) < 0)
        return job_fail_errno(j, "list the removed volumes");
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < list.count; i++)
        if (bins_may_receive(list.names[i], name) &&
            unlinkat(j->trash, list.names[i], AT_REMOVEDIR) < 0 && errno != ENOTEMPTY &&
            !directory_is_absent())
            rc = job_fail_errno(j, "cancel a removal");
    free(list.names);
    return rc;
}

/* Prefers a user on this host. */
static const struct volume_user *find_user(const struct volume_users *users)
{
    const struct volume_user *found = nullptr;
    for (size_t i = 0; i < users->count; i++)
        if (!users->items[i].is_released && (!found || users->items[i].is_local))
            found = &users->items[i];
    return found;
}

/* The hosts are read after the users, so a host whose user has just detached is on record. This
 * host withdraws even while another one runs a container, whose removal can then be the last. */
static int check_unused(struct volume_job *j, struct volume_entry *e)
{
    struct volume_users users;
    int rc = users_open(j, e, LOCK_EX, &users);
    if (rc == 0)
        rc = users_prune(j, j->name, &users);
    const struct volume_user *user = rc == 0 ? find_user(&users) : nullptr;
    if (rc == 0 && j->spares_other_hosts && !(user && user->is_local))
        rc = hosts_withdraw(j, e, users.dir);
    if (user && (rc == 0 || j->error.code == VOLUME_IN_USE))
        rc = users_fail_in_use(j, user);
    users_close(&users);
    return rc;
}

/* Returns 1 if the removal was cancelled or overtaken. */
static int try_remove(struct volume_job *j)
{
    char id[VOLUME_ID_MAX + 1], bin[NAME_MAX + 1], target[PATH_MAX];
    text_random_id(id);
    snprintf(bin, sizeof bin, "%s@%s", j->name, id);
    snprintf(target, sizeof target, "%s/%s", bin, j->name);
    if (mkdirat(j->trash, bin, 0700) < 0)
        return job_fail_errno(j, "remove it");
    int rc = entry_with_volume(j, check_unused) < 0 ? -1 : job_check_wanted(j);
    if (rc == 0 && directory_move(j->root, j->name, j->trash, target) < 0)
        rc = directory_is_gone() ? 1 : job_fail_errno(j, "remove it");
    if (rc != 0)
        unlinkat(j->trash, bin, AT_REMOVEDIR);
    else
        bins_label(j, bin);
    return rc;
}

int trash_run_remove(struct volume_job *j)
{
    int rc = j->root < 0 ? entry_fail_missing(j, j->name) : 1;
    while (rc == 1)
        rc = try_remove(j);
    return rc;
}

/* ---- removed volumes ---- */

static int fail_not_removed(struct volume_job *j)
{
    return job_fail(j, VOLUME_NOT_FOUND, "no removed volume has this name or ID; see %s",
                    COMMAND("volume list --removed"));
}

static int append(struct volume_job *j, struct volume_bin *bin, void *context)
{
    (void)context;
    return bin->is_empty ? 0 : entry_append_volume(j, &bin->entry);
}

int trash_run_list(struct volume_job *j)
{
    return bins_for_each(j, j->name, append, NULL);
}

struct latest {
    uint64_t removed_ns;
    char file[NAME_MAX + 1], name[VOLUME_NAME_MAX + 1];
};

static int keep_latest(struct volume_job *j, struct volume_bin *bin, void *context)
{
    (void)j;
    struct latest *latest = context;
    if (!bin->is_empty && bin->removed_ns >= latest->removed_ns) {
        latest->removed_ns = bin->removed_ns;
        TEXT_COPY(latest->file, bin->file);
        TEXT_COPY(latest->name, bin->entry.info.name);
    }
    return 0;
}

int trash_run_undelete(struct volume_job *j)
{
    struct latest latest = {0};
    struct volume_entry e;
    char source[PATH_MAX];
    if (bins_for_each(j, j->name, keep_latest, &latest) < 0)
        return -1;
    if (!latest.file[0])
        return fail_not_removed(j);
    const char *name = j->new_name[0] ? j->new_name : latest.name;
    snprintf(source, sizeof source, "%s/%s", latest.file, latest.name);
    if (trash_cancel(j, name) < 0 || job_check_wanted(j) < 0)
        return -1;
    if (directory_move(j->trash, source, j->root, name) < 0) {
        if (errno == EEXIST)
            return job_fail(j, VOLUME_EXISTS, "the name '%s' is taken; choose another with --as",
                            name);
        return directory_is_gone() ? fail_not_removed(j) : job_fail_errno(j, "undelete it");
    }
    unlinkat(j->trash, latest.file, AT_REMOVEDIR);
    int rc = entry_open(j, j->root, name, &e) < 0 ? -1 : entry_describe(j, &e);
    entry_close(&e);
    return rc;
}

static int delete_if_abandoned(const struct volume_job *j, const struct volume_bin *empty)
{
    if (clock_wall_ns() > empty->removed_ns + EMPTY_BIN_S * NS_PER_S)
        unlinkat(j->trash, empty->file, AT_REMOVEDIR);
    return 0;
}

static int purge(struct volume_job *j, struct volume_bin *bin, void *is_found)
{
    if (bin->is_empty)
        return delete_if_abandoned(j, bin);
    if (job_begin_long(j) < 0 || bins_purge(j, bin) < 0)
        return -1;
    *(bool *)is_found = true;
    return 0;
}

struct matches {
    size_t count;
    char ids[(IDS_SHOWN_MAX + 1) * (VOLUME_ID_MAX + 2)];
    bool lacks_own_id; /* a copied volume has the ID of its original, and a damaged one has none */
};

static int add_match(struct volume_job *, struct volume_bin *bin, void *context)
{
    struct matches *m = context;
    const char *id = bin->entry.info.id;
    size_t size = strlen(m->ids);
    if (bin->is_empty)
        return 0;
    m->lacks_own_id |= strstr(m->ids, id) != nullptr;
    if (m->count++ <= IDS_SHOWN_MAX)
        snprintf(m->ids + size, sizeof m->ids - size, "%s%s", size ? ", " : "",
                 m->count > IDS_SHOWN_MAX ? "..."
                 : id[0]                  ? id
                                          : "none");
    return 0;
}

static int fail_ambiguous(struct volume_job *j, const struct matches *m)
{
    const char *separation = FORMATTED(". To separate volumes that have no ID of their own, run %s",
                                       COMMAND("volume undelete %s --as NEW", j->name));
    return job_fail(j, VOLUME_INVALID,
                    "%zu removed volumes match, so none was purged; give one of their IDs, which "
                    "are, from the oldest to the newest: %s; see %s%s",
                    m->count, m->ids, COMMAND("volume list %s --removed", j->name),
                    m->lacks_own_id ? separation : "");
}

/* Stops at the oldest match, because another host may have just removed one more of that name. */
static int purge_oldest(struct volume_job *j, struct volume_bin *bin, void *is_found)
{
    return purge(j, bin, is_found) < 0 ? -1 : *(bool *)is_found;
}

int trash_run_purge(struct volume_job *j)
{
    struct matches matches = {};
    bool is_found = false;
    if (!j->name[0])
        return bins_for_each(j, "", purge, &is_found);
    if (bins_for_each(j, j->name, add_match, &matches) < 0)
        return -1;
    if (matches.count > 1)
        return fail_ambiguous(j, &matches);
    if (bins_for_each(j, j->name, purge_oldest, &is_found) < 0)
        return -1;
    return is_found ? 0 : fail_not_removed(j);
}

/* ---- retention ---- */

static int read_retention(struct volume_job *j)
{
    char text[32], *end;
    j->retention_s = RETENTION_DEFAULT_S;
    if (directory_read(j->root, RETENTION, text, sizeof text) < 0)
        return errno == ENOENT ? 0 : job_fail_errno(j, "read the retention time");
    j->retention_s = strtoull(text, &end, 10);
    if (end != text && *end == '\n')
        return 0;
    return job_fail(j, VOLUME_FAILED, "the stored retention time is invalid; set it with %s",
                    COMMAND("volume retention TIME"));
}

int trash_run_retention(struct volume_job *j)
{
    char text[32];
    if (!j->is_change)
        return read_retention(j);
    snprintf(text, sizeof text, "%" PRIu64 "\n", j->retention_s);
    if (directory_write(j->root, RETENTION, text) < 0)
        return job_fail_errno(j, "store the retention time");
    return 0;
}

static bool is_expired(const struct volume_job *j, const struct volume_bin *bin, uint64_t now_ns)
{
    return j->retention_s == 0 ||
           (now_ns > bin->removed_ns && (now_ns - bin->removed_ns) / NS_PER_S >= j->retention_s);
}

/* The cluster's clock must agree, so that one wrong host clock purges nothing early. */
static int expire(struct volume_job *j, struct volume_bin *bin, void *is_found)
{
    struct stat st;
    if (bin->is_empty)
        return delete_if_abandoned(j, bin);
    if (!is_expired(j, bin, clock_wall_ns()))
        return 1;
    if (futimens(j->trash, NULL) < 0 || fstat(j->trash, &st) < 0)
        return job_fail_errno(j, "read the cluster's clock");
    if (read_retention(j) < 0) /* it may have been raised during an earlier purge */
        return -1;
    return is_expired(j, bin, (uint64_t)st.st_ctime * NS_PER_S) ? purge(j, bin, is_found) : 1;
}

int trash_expire(struct volume_job *j)
{
    bool is_found;
    return read_retention(j) < 0 || bins_for_each(j, "", expire, &is_found) < 0 ? -1 : 0;
}

int trash_run_tidy(struct volume_job *j)
{
    if (j->work < 0) /* no volume was ever created */
        return 0;
    int rc = trash_expire(j);
    struct volume_error error = j->error;
    if (work_collect(j) < 0)
        return -1;
    reserve_fill(j);
    j->error = error;
    return rc;
}
