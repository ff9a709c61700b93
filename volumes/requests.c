/* volumes/requests.c: the admin requests for quotas, members and filesystem snapshots. */
#include "volumes/volume_internal.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/text/advice.h"
#include "fs/command.h"

enum { DIAGNOSIS_MS = 2000, POLL_US = 20000 };

/* Every request is idempotent, and is repeated while the daemon restarts or has too many clients.
 * Frees @params. */
static int ask(const struct volume_job *j, const char *method, struct buffer *params,
               struct admin_response *response)
{
    int rc = admin_ask(j->host.state_dir, method, params, -1, ADMIN_REPEAT | ADMIN_EXPECT_DAEMON,
                       response);
    if (params)
        buffer_deinit(params);
    return rc;
}

static int fail(struct volume_job *j, const struct admin_response *response)
{
    if (response->code == ADMIN_LIMIT)
        job_fail(j, VOLUME_NO_SPACE,
                 "the cluster has the maximum of %d quotas, and each volume needs one; remove "
                 "a volume or a quota",
                 QUOTAS_MAX);
    else if (response->code == ADMIN_NO_QUORUM) /* earlier steps or attempts may have succeeded */
        job_fail(j, VOLUME_UNAVAILABLE, "this host has no quorum; see %s, then try again",
                 COMMAND("status"));
    else if (response->cause)
        job_fail(j, VOLUME_UNAVAILABLE, "%s%s; see %s",
                 response->code == ADMIN_NO_REPLY
                     ? ""
                     : "the request for a filesystem snapshot failed: ",
                 response->error, COMMAND("status"));
    else
        job_fail(j, response->code == ADMIN_UNSUPPORTED ? VOLUME_UNSUPPORTED : VOLUME_UNAVAILABLE,
                 "%s", response->error);
    return -1;
}

int requests_call(struct volume_job *j, const char *method, struct buffer *params,
                  struct admin_response *response)
{
    return ask(j, method, params, response) == 0 ? 0 : fail(j, response);
}

void requests_catch_up(struct volume_job *j)
{
    struct admin_response response;
    if (admin_ask(j->host.state_dir, "catch_up", NULL, -1, 0, &response) == 0)
        admin_response_deinit(&response);
}

static void read_hosts(const msgpack_object_array *list, struct volume_hosts *hosts)
{
    for (uint32_t i = 0; i < list->size && i < MEMBERS_MAX; i++)
        if (list->ptr[i].type == MSGPACK_OBJECT_STR)
            snprintf(hosts->names[hosts->count++], sizeof hosts->names[0], "%.*s",
                     (int)list->ptr[i].via.str.size, list->ptr[i].via.str.ptr);
}

int requests_get_quota(struct volume_job *j, uint64_t ino, struct volume_quota *quota)
{
    struct admin_response response;
    struct buffer params = {0};
    *quota = (struct volume_quota){0};
    pack_map(&params, 2);
    pack_key_bool(&params, "path", false);
    pack_key_u64(&params, "inode", ino);
    if (requests_call(j, "quota_list", &params, &response) < 0)
        return -1;
    const msgpack_object_array *list = admin_get_array(&response.result, "quotas");
    if (list->size > 0) {
        quota->exists = true;
        quota->is_counting = admin_get_bool(list->ptr, "counting", false);
        quota->is_exclusive = admin_get_bool(list->ptr, "exclusive", false);
        quota->limit_bytes = admin_get_u64(list->ptr, "limit_bytes", 0);
        quota->used_bytes = admin_get_u64(list->ptr, "used_bytes", 0);
        quota->used_inodes = admin_get_u64(list->ptr, "used_inodes", 0);
        admin_get_text(list->ptr, "owner", quota->owner, sizeof quota->owner, "");
        read_hosts(admin_get_array(list->ptr, "barred"), &quota->barred);
    }
    quota->epoch = admin_get_u64(&response.result, "epoch", 0);
    admin_response_deinit(&response);
    return 0;
}

int requests_set_quota(struct volume_job *j, uint64_t ino, uint64_t limit_bytes)
{
    for (;; usleep(POLL_US)) {
        struct admin_response response;
        struct buffer params = {0};
        if (job_check_wanted(j) < 0)
            return -1;
        pack_map(&params, 2);
        pack_key_u64(&params, "inode", ino);
        pack_key_u64(&params, "bytes", limit_bytes);
        if (requests_call(j, "quota_set", &params, &response) < 0)
            return -1;
        bool is_busy = admin_get_bool(&response.result, "busy", false);
        admin_response_deinit(&response);
        if (!is_busy)
            break;
    }
    for (struct volume_quota quota; requests_get_quota(j, ino, &quota) == 0; usleep(POLL_US))
        if (!quota.is_counting)
            return 0;
    return -1;
}

int requests_check_ownership(struct volume_job *j, int rc, const struct ownership *o)
{
    if (rc == 0)
        return 0;
    if (rc == -EBUSY || rc == -ESTALE)
        return job_fail(j, VOLUME_IN_USE, "%s", o->error);
    return job_fail(j, VOLUME_UNAVAILABLE, "%s", o->error);
}

static void append_host(struct volume_hosts *hosts, const char *name)
{
    text_copy(hosts->names[hosts->count++], sizeof hosts->names[0], name);
}

int requests_refresh_members(struct volume_job *j)
{
    struct admin_response response;
    j->members.count = j->fenced.count = j->data_hosts.count = 0;
    if (requests_call(j, "catch_up", NULL, &response) < 0)
        return -1;
    admin_response_deinit(&response);
    if (requests_call(j, "status", NULL, &response) < 0)
        return -1;
    const msgpack_object_array *list = admin_get_array(&response.result, "members");
    for (uint32_t i = 0; i < list->size && i < MEMBERS_MAX; i++) {
        char name[MEMBER_NAME_MAX + 1];
        admin_get_text(&list->ptr[i], "name", name, sizeof name, "");
        append_host(&j->members, name);
        if (admin_get_bool(&list->ptr[i], "fenced", false))
            append_host(&j->fenced, name);
        if (!admin_get_bool(&list->ptr[i], "arbiter", false))
            append_host(&j->data_hosts, name);
    }
    admin_response_deinit(&response);
    if (j->members.count > 0)
        return 0;
    return job_fail(j, VOLUME_UNAVAILABLE,
                    "this host does not know the members; see %s, then try again",
                    COMMAND("status"));
}

/* Only a fresh list proves that a host has left, because it may have just joined. */
bool requests_has_left(struct volume_job *j, const char *host)
{
    if (volume_hosts_contain(&j->members, host))
        return false;
    return requests_refresh_members(j) == 0 && !volume_hosts_contain(&j->members, host);
}

/* The change of a volume needs a fresh list, because the host may have returned meanwhile. */
bool requests_is_fenced(struct volume_job *j, const char *host)
{
    if (j->is_change && j->name[0] && volume_hosts_contain(&j->fenced, host))
        j->members.count = 0;
    if (j->members.count == 0)
        (void)requests_refresh_members(j);
    return volume_hosts_contain(&j->fenced, host);
}

int requests_check_own_fence(struct volume_job *j)
{
    struct admin_response response;
    if (admin_call(j->host.state_dir, "status", NULL, -1, DIAGNOSIS_MS, &response) < 0)
        return 0;
    const msgpack_object *fencing = admin_get(&response.result, "fencing");
    bool is_fenced = fencing && admin_get_bool(fencing, "host_fenced", false);
    admin_response_deinit(&response);
    if (!is_fenced)
        return 0;
    return job_fail(j, VOLUME_UNAVAILABLE,
                    "paxfs fence has stopped this host's mount; once the host is unfenced, unmount "
                    "and mount again, as %s shows",
                    COMMAND("status"));
}

int requests_list_snapshots(struct volume_job *j, struct admin_response *response)
{
    return requests_call(j, "snapshot_list", NULL, response);
}

/* @harmless is the error of a repeated request. Sends *@slot, and replaces it with the reply's. */
static int change_snapshot(struct volume_job *j, enum fs_op op, const char *name, uint64_t *slot,
                           int harmless)
{
    struct admin_response response;
    struct buffer params = {0};
    pack_map(&params, 3);
    pack_key_u64(&params, "op", op);
    pack_key_u64(&params, "slot", *slot);
    pack_key_text(&params, "name", name);
    int rc = ask(j, "snapshot_change", &params, &response);
    int error = response.code == ADMIN_REFUSED ? response.cause : 0;
    if (rc == 0 || error == harmless) {
        *slot = rc == 0 ? admin_get_u64(&response.result, "slot", 0) : 0;
        admin_response_deinit(&response);
        return 0;
    }
    if (error == ENOSPC || error == EOVERFLOW)
        return job_fail(j, VOLUME_NO_SPACE,
                        "there is no room for a temporary filesystem snapshot; %s",
                        NO_SPACE_REMEDY);
    return fail(j, &response);
}

int requests_create_snapshot(struct volume_job *j, const char *name, uint64_t *slot)
{
    *slot = 0;
    return change_snapshot(j, FS_SNAPSHOT, name, slot, EEXIST);
}

int requests_delete_snapshot(struct volume_job *j, const char *name, uint64_t slot)
{
    return change_snapshot(j, FS_SNAPSHOT_DELETE, name, &slot, ENOENT);
}
