/* volumes/create.c: builds a volume in .work, and renames it into place when it is complete. */
#include "volumes/volume_internal.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/text/advice.h"
#include "fs/mirror/mirror.h"

int create_entry(struct volume_job *j, const struct volume_work *w, struct volume_entry *e)
{
    struct stat st;
    *e = (struct volume_entry){.dir = directory_open(w->dir, "."), .data = -1};
    (void)fremovexattr(w->dir, "system.posix_acl_default"); /* inherited from the mount's root */
    if (e->dir < 0 || (e->data = directory_make(e->dir, DATA_DIR, 0700)) < 0 ||
        fstat(e->data, &st) < 0)
        return job_fail_errno(j, "create a directory");
    e->data_ino = st.st_ino;
    e->info.created_s = (uint64_t)st.st_ctime;
    text_random_id(e->info.id);
    return 0;
}

/* Whether a quota around all volumes has less room than the quota of @e. */
static bool is_limited_from_outside(struct volume_job *j, const struct volume_entry *e)
{
    struct volume_space all, mount;
    struct volume_quota own;
    if (entry_measure(j, j->root, &all) < 0 || entry_measure(j, j->mount, &mount) < 0 ||
        requests_get_quota(j, e->data_ino, &own) < 0)
        return false;
    return all.available_bytes < mount.available_bytes &&
           own.used_bytes + all.available_bytes < own.limit_bytes;
}

int create_copy(struct volume_job *j, const struct volume_entry *from,
                const struct volume_entry *to)
{
    char message[MIRROR_MESSAGE_SIZE];
    int rc = mirror_directory(from->data, to->data, message);
    if (rc == -EDQUOT && !to->info.snapshot[0] && to->info.options.size_bytes &&
        !is_limited_from_outside(j, to))
        return job_fail(j, VOLUME_TOO_SMALL, "%s; give the volume a larger size", message);
    if (rc == -EDQUOT || rc == -ENOSPC)
        return job_fail(j, VOLUME_NO_SPACE, "%s; %s", message, NO_SPACE_REMEDY);
    return rc < 0
               ? job_fail(j, VOLUME_FAILED, "%s; see %s, and try again", message, COMMAND("status"))
               : 0;
}

static const char *find_difference(const struct volume_options *wanted,
                                   const struct volume_options *actual)
{
    if (wanted->size_bytes && wanted->size_bytes != actual->size_bytes)
        return "size";
    if ((wanted->has_uid && wanted->uid != actual->uid) ||
        (wanted->has_gid && wanted->gid != actual->gid))
        return "owner";
    if (wanted->has_mode && wanted->mode != actual->mode)
        return "mode";
    if ((wanted->has_exclusive || wanted->is_exclusive) &&
        wanted->is_exclusive != actual->is_exclusive)
        return "exclusive";
    if (wanted->has_shared &&
        wanted->is_shared != (volume_access_of(actual) == VOLUME_ACCESS_SHARED))
        return "shared";
    return wanted->from[0] && strcmp(wanted->from, actual->from) != 0 ? "from" : NULL;
}

static int compare(struct volume_job *j, struct volume_entry *e)
{
    requests_catch_up(j);
    if (entry_describe(j, e) < 0)
        return -1;
    const char *key = find_difference(&j->options, &j->info.options);
    if (!key)
        return 0;
    return job_fail(j, VOLUME_EXISTS,
                    "it already exists with a different value of the option %s; omit the option, "
                    "or choose another name",
                    key);
}

/* Fills in the options that were not specified. @source may be NULL. */
static int choose_options(struct volume_job *j, const struct volume_entry *source,
                          struct volume_options *o)
{
    struct stat st = {.st_uid = geteuid(), .st_gid = getegid(), .st_mode = 0755};
    if (j->options.is_open && !j->options.has_uid && !j->options.has_gid)
        st.st_mode = 0777;
    if (source && fstat(source->data, &st) < 0)
        return job_fail_errno(j, "examine its source");
    *o = j->options;
    o->uid = o->has_uid ? o->uid : st.st_uid;
    o->gid = o->has_gid ? o->gid : st.st_gid;
    o->mode = o->has_mode ? o->mode : st.st_mode & 07777;
    if (source && o->size_bytes == 0)
        o->size_bytes = source->info.options.size_bytes;
    if (source && !o->has_exclusive && !o->is_shared)
        o->is_exclusive |= source->info.options.is_exclusive;
    if (source && !o->has_shared && !o->is_exclusive)
        o->is_shared = volume_access_of(&source->info.options) == VOLUME_ACCESS_SHARED;
    o->has_shared = true;
    return 0;
}

static int fill(struct volume_job *j, const struct volume_entry *source, struct volume_entry *e)
{
    struct volume_options *o = &e->info.options;
    /* The quota comes first, because counting existing files pauses write-behind on all hosts. */
    if (choose_options(j, source, o) < 0 || room_add_quota(j, e->data_ino, o->size_bytes) < 0)
        return -1;
    if (source && create_copy(j, source, e) < 0)
        return -1;
    if (fchown(e->data, o->uid, o->gid) < 0 || fchmod(e->data, o->mode) < 0)
        return job_fail_errno(j, "set its owner and mode");
    return entry_protect(j, e) < 0 || hosts_init(j, e) < 0 ? -1 : entry_save(j, e);
}

/* Also succeeds if the name was taken meanwhile. */
static int build(struct volume_job *j, struct volume_work *w)
{
    struct volume_entry source = {.dir = -1, .data = -1}, e;
    bool has_source = j->options.from[0] != '\0';
    if (has_source && work_freeze(j, w, j->options.from, &source) < 0)
        return -1;
    int rc = create_entry(j, w, &e) < 0 ? -1 : fill(j, has_source ? &source : NULL, &e);
    entry_close(&e);
    entry_close(&source);
    if (rc < 0 || trash_cancel(j, j->name) < 0 || job_check_wanted(j) < 0)
        return -1;
    if (directory_move(j->work, w->name, j->root, j->name) < 0 && errno != EEXIST)
        return job_fail_errno(j, "move it into place");
    return 0;
}

int create_run(struct volume_job *j)
{
    struct volume_work w;
    if (entry_with_volume(j, compare) == 0)
        return 0;
    if (j->error.code != VOLUME_NOT_FOUND || work_begin(j, &w) < 0)
        return -1;
    reserve_fill(j);
    int rc = build(j, &w);
    work_end(j, &w);
    if (rc < 0 || entry_with_volume(j, compare) == 0)
        return rc;
    if (j->error.code != VOLUME_NOT_FOUND)
        return -1;
    return job_fail(j, VOLUME_EXISTS,
                    VOLUMES_DIR "/%s is not a volume, or has just been removed; move it away, or "
                                "choose another name",
                    j->name);
}
