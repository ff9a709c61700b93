/* volumes/calls.c: the public functions, which check their arguments and run a job. */
#include "volumes/volume_internal.h"

#include <stdlib.h>
#include <string.h>

#include "base/escape.h"
#include "base/text/advice.h"
#include "state/config.h"

static void refuse_name(struct volume_job *j, const char *kind, const char *name, int size_max)
{
    volume_error_set(&j->error, VOLUME_INVALID,
                     "%s name '%.200s' is invalid; use 1 to %d letters, digits and the characters "
                     "_.-, and begin with a letter or digit",
                     kind, ESCAPED(name), size_max);
}

/* Either name may be NULL. */
static void set_names(struct volume_job *j, const char *name, const char *snapshot)
{
    if (snapshot && !volume_is_snapshot_name(snapshot))
        refuse_name(j, "snapshot", snapshot, VOLUME_SNAPSHOT_NAME_MAX);
    if (name && !volume_is_name(name))
        refuse_name(j, "volume", name, VOLUME_NAME_MAX);
    TEXT_COPY(j->name, name ? name : "");
    TEXT_COPY(j->snapshot, snapshot ? snapshot : "");
}

static void set_user(struct volume_job *j, const char *user)
{
    if (strlen(user) > VOLUME_USER_MAX)
        job_fail(j, VOLUME_INVALID, "the mount ID or path is too long; use at most %d bytes",
                 VOLUME_USER_MAX);
    TEXT_COPY(j->user, user);
}

static enum volume_code run_for_info(struct volumes *v, struct volume_job *j,
                                     struct volume_info *info, struct volume_error *error)
{
    if (job_run(v, j, error) == VOLUME_OK && info)
        *info = j->info;
    return error->code;
}

static int compare_infos(const void *left, const void *right)
{
    const struct volume_info *a = left, *b = right;
    int order = strcmp(a->name, b->name);
    if (order == 0)
        order = strcmp(a->snapshot, b->snapshot);
    return order ? order : (a->removed_s > b->removed_s) - (a->removed_s < b->removed_s);
}

static enum volume_code run_for_list(struct volumes *v, struct volume_job *j,
                                     struct volume_list *list, struct volume_error *error)
{
    if (job_run(v, j, error) != VOLUME_OK)
        return error->code;
    *list = j->list;
    if (list->count > 1)
        qsort(list->items, list->count, sizeof *list->items, compare_infos);
    return VOLUME_OK;
}

enum volume_code volumes_capacity(struct volumes *v, struct volume_space *space,
                                  struct volume_error *error)
{
    struct volume_job j = {.run = entry_run_capacity};
    if (job_run(v, &j, error) == VOLUME_OK && space)
        *space = j.info.space;
    return error->code;
}

enum volume_code volumes_maintain(struct volumes *v, struct volume_error *error)
{
    struct volume_job j = {.run = maintain_run, .is_change = true, .frees_space = true};
    return job_run(v, &j, error);
}

/* It is not `is_change`, because the sync would wait for a creation in the root directory. */
enum volume_code volumes_yield(struct volumes *v, uint64_t bytes, bool *has_room,
                               struct volume_error *error)
{
    struct volume_job j = {.run = room_run_yield, .frees_space = true, .wanted_bytes = bytes};
    *has_room = job_run(v, &j, error) == VOLUME_OK && j.has_room;
    return error->code;
}

enum volume_code volumes_tidy(struct volumes *v, struct volume_error *error)
{
    struct volume_job j = {.run = trash_run_tidy, .is_change = true, .frees_space = true};
    return job_run(v, &j, error);
}

enum volume_code volumes_retention(struct volumes *v, const uint64_t *set_s, uint64_t *retention_s,
                                   struct volume_error *error)
{
    struct volume_job j = {.run = trash_run_retention, .retention_s = set_s ? *set_s : 0};
    j.is_change = j.is_creation = set_s != NULL;
    if (job_run(v, &j, error) == VOLUME_OK && retention_s)
        *retention_s = j.retention_s;
    return error->code;
}

enum volume_code volume_create(struct volumes *v, const char *name,
                               const struct volume_options *options, struct volume_info *info,
                               struct volume_error *error)
{
    struct volume_job j = {
        .run = create_run, .is_change = true, .is_creation = true, .options = *options};
    if (options->from[0]) /* the caller may have set it directly */
        volume_options_set(&j.options, "from", options->from, &j.error);
    set_names(&j, name, NULL);
    return run_for_info(v, &j, info, error);
}

enum volume_code volume_get(struct volumes *v, const char *name, struct volume_info *info,
                            struct volume_error *error)
{
    struct volume_job j = {.run = entry_run_get};
    set_names(&j, name, NULL);
    return run_for_info(v, &j, info, error);
}

bool volume_is_stored_here(struct volumes *v, const char *name)
{
    struct volume_job j = {.run = entry_run_find_stored, .needs_no_quorum = true};
    struct volume_error error;
    set_names(&j, name, NULL);
    return job_run(v, &j, &error) == VOLUME_OK;
}

enum volume_code volume_list_stored(struct volumes *v, uint64_t *version, struct volume_list *list,
                                    struct volume_error *error)
{
    struct volume_job j = {
        .run = entry_run_list_stored, .needs_no_quorum = true, .listed_ns = *version};
    if (run_for_list(v, &j, list, error) == VOLUME_OK)
        *version = j.listed_ns;
    return error->code;
}

enum volume_code volume_list(struct volumes *v, struct volume_list *list,
                             struct volume_error *error)
{
    struct volume_job j = {.run = entry_run_list};
    return run_for_list(v, &j, list, error);
}

enum volume_code volume_resize(struct volumes *v, const char *name, uint64_t size_bytes,
                               bool only_grows, struct volume_info *info,
                               struct volume_error *error)
{
    struct volume_job j = {.run = entry_run_resize, .is_change = true, .only_grows = only_grows};
    j.options.size_bytes = size_bytes;
    set_names(&j, name, NULL);
    return run_for_info(v, &j, info, error);
}

enum volume_code volume_set_shared(struct volumes *v, const char *name, bool is_shared,
                                   struct volume_info *info, struct volume_error *error)
{
    struct volume_job j = {.run = guard_run_set_shared, .is_change = true};
    j.options.is_shared = is_shared;
    set_names(&j, name, NULL);
    return run_for_info(v, &j, info, error);
}

enum volume_code volume_remove(struct volumes *v, const char *name, struct volume_error *error)
{
    struct volume_job j = {.run = trash_run_remove, .is_change = true, .frees_space = true};
    set_names(&j, name, NULL);
    return job_run(v, &j, error);
}

enum volume_code volume_remove_if_last(struct volumes *v, const char *name,
                                       struct volume_error *error)
{
    struct volume_job j = {.run = trash_run_remove,
                           .is_change = true,
                           .frees_space = true,
                           .spares_other_hosts = true};
    set_names(&j, name, nullptr);
    return job_run(v, &j, error);
}

enum volume_code volume_list_removed(struct volumes *v, const char *name, struct volume_list *list,
                                     struct volume_error *error)
{
    struct volume_job j = {.run = trash_run_list};
    set_names(&j, name, NULL);
    return run_for_list(v, &j, list, error);
}

enum volume_code volume_undelete(struct volumes *v, const char *name, const char *new_name,
                                 struct volume_info *info, struct volume_error *error)
{
    struct volume_job j = {.run = trash_run_undelete, .is_change = true};
    if (new_name && !volume_is_name(new_name))
        refuse_name(&j, "volume", new_name, VOLUME_NAME_MAX);
    TEXT_COPY(j.new_name, new_name ? new_name : "");
    set_names(&j, name, NULL);
    return run_for_info(v, &j, info, error);
}

enum volume_code volume_purge(struct volumes *v, const char *name, struct volume_error *error)
{
    struct volume_job j = {.run = trash_run_purge, .is_change = true, .frees_space = true};
    set_names(&j, name, NULL);
    return job_run(v, &j, error);
}

enum volume_code volume_attach(struct volumes *v, const char *name, const char *user,
                               unsigned flags, struct volume_info *info, struct volume_error *error)
{
    struct volume_job j = {.run = attach_run, .is_change = true, .flags = flags};
    set_user(&j, user);
    set_names(&j, name, NULL);
    return run_for_info(v, &j, info, error);
}

enum volume_code volume_set_group(struct volumes *v, const char *name, uint32_t group,
                                  struct volume_error *error)
{
    struct volume_job j = {.run = group_run, .is_change = true, .options.gid = group};
    set_names(&j, name, NULL);
    return job_run(v, &j, error);
}

enum volume_code volume_detach(struct volumes *v, const char *name, const char *user,
                               struct volume_error *error)
{
    struct volume_job j = {.run = attach_run_detach, .is_change = true, .must_finish = true};
    set_user(&j, user);
    set_names(&j, name, NULL);
    return job_run(v, &j, error);
}

enum volume_code volume_release(struct volumes *v, const char *name, const char *host,
                                struct volume_error *error)
{
    struct volume_job j = {.run = users_run_release, .is_change = true};
    if (!config_name_is_valid(host))
        job_fail(&j, VOLUME_INVALID, "'%.200s' is not a member name; see %s", ESCAPED(host),
                 COMMAND("volume list"));
    TEXT_COPY(j.member, host);
    set_names(&j, name, NULL);
    return job_run(v, &j, error);
}

enum volume_code volume_snapshot_create(struct volumes *v, const char *name, const char *snapshot,
                                        struct volume_info *info, struct volume_error *error)
{
    struct volume_job j = {.run = snapshots_run_create, .is_change = true};
    set_names(&j, name, snapshot);
    return run_for_info(v, &j, info, error);
}

enum volume_code volume_snapshot_create_unique(struct volumes *v, const char *name,
                                               const char *snapshot, struct volume_info *info,
                                               struct volume_error *error)
{
    struct volume_job j = {.run = snapshots_run_create, .is_change = true, .is_unique = true};
    set_names(&j, name, snapshot);
    return run_for_info(v, &j, info, error);
}

enum volume_code volume_snapshot_list(struct volumes *v, const char *name, const char *snapshot,
                                      struct volume_list *list, struct volume_error *error)
{
    struct volume_job j = {.run = snapshots_run_list};
    set_names(&j, name, snapshot);
    return run_for_list(v, &j, list, error);
}

enum volume_code volume_snapshot_delete(struct volumes *v, const char *name, const char *snapshot,
                                        struct volume_error *error)
{
    struct volume_job j = {.run = snapshots_run_delete, .is_change = true, .frees_space = true};
    set_names(&j, name, snapshot);
    return job_run(v, &j, error);
}

enum volume_code volume_restore(struct volumes *v, const char *name, const char *snapshot,
                                bool keeps_previous, volume_restorer *restorer,
                                struct volume_info *info, struct volume_error *error)
{
    struct volume_job j = {.run = snapshots_run_restore,
                           .is_change = true,
                           .keeps_previous = keeps_previous,
                           .restorer = restorer};
    set_names(&j, name, snapshot);
    return run_for_info(v, &j, info, error);
}
