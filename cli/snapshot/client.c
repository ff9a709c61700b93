#include "cli/snapshot/client.h"

#include <errno.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/level.h"
#include "base/text/advice.h"
#include "base/text/complain.h"
#include "cli/common/asking.h"
#include "fs/command.h"

struct call {
    const char *state_dir, *method;
    struct buffer params;
    unsigned flags;   /* for admin_ask(), besides ADMIN_REPEAT */
    bool is_repeated; /* an earlier attempt may have taken effect */
    enum fs_set_verdict verdict;
};

static bool has_effect; /* an earlier step of this command has changed something */

void snapshot_client_note_effect(void)
{
    has_effect = true;
}

/* The daemon takes the request for the whole command. */
static const char *corrected(char *error)
{
    static const char claim[] = ", so the command had no effect";
    char *found = has_effect ? strstr(error, claim) : nullptr;
    if (found)
        memmove(found, found + strlen(claim), strlen(found + strlen(claim)) + 1);
    return error;
}

/* Frees the parameters. Returns 0 with @response, the positive errno of the reply, or -1 after
 * printing the error. */
static int call(struct call *c, struct admin_response *response)
{
    int rc = admin_ask(c->state_dir, c->method, &c->params, -1, ADMIN_REPEAT | c->flags, response);
    buffer_deinit(&c->params);
    c->is_repeated = response->is_repeated;
    if (rc == 0)
        return 0;
    if (response->code == ADMIN_NO_QUORUM && c->is_repeated)
        return ETIMEDOUT; /* its text is true only of the last attempt */
    if (response->code == ADMIN_NO_REPLY)
        asking_complain(c->state_dir, response);
    else if (response->cause)
        return response->cause;
    else
        complain("%s: %s%s", asking_command(), corrected(response->error),
                 c->is_repeated ? ". An earlier attempt may have taken effect" : "");
    return -1;
}

/* Prints the errors that any request can have. @error is a result of call(). */
static int fail(int error, bool is_change)
{
    const char *doubt = is_change ? ", but the change may still take effect" : "";
    if (error == ETIMEDOUT)
        complain("%s: timed out after 10 s%s; this host has no quorum or is catching up, see %s",
                 asking_command(), doubt, COMMAND("status"));
    else if (error == ESHUTDOWN)
        complain("%s: this host is starting or stopping%s; run the command on another host",
                 asking_command(), doubt);
    else if (error > 0)
        complain("%s: the request failed: %s; see %s", asking_command(), strerror(error),
                 COMMAND("status"));
    return error ? -1 : 0;
}

/* ---- reading ---- */

static int list_with(const char *state_dir, const uint64_t *slots, size_t count,
                     struct admin_response *list)
{
    struct call c = {state_dir, "snapshot_list", .flags = count ? ADMIN_UNLIMITED : 0};
    pack_map(&c.params, 1);
    pack_text(&c.params, "slots");
    pack_array(&c.params, (uint32_t)count);
    for (size_t i = 0; i < count; i++)
        pack_u64(&c.params, slots[i]);
    return fail(call(&c, list), false);
}

int snapshot_client_list(const char *state_dir, struct admin_response *list)
{
    return list_with(state_dir, NULL, 0, list);
}

int snapshot_client_freed(const char *state_dir, const uint64_t *slots, size_t count,
                          uint64_t *bytes)
{
    struct admin_response list;
    if (list_with(state_dir, slots, count, &list) < 0)
        return -1;
    *bytes = admin_get_u64(&list.result, "freed_bytes", 0);
    admin_response_deinit(&list);
    return 0;
}

static const msgpack_object *lookup(const struct admin_response *list, const char *name)
{
    const msgpack_object_array *all = admin_get_array(&list->result, "snapshots");
    char other[TREE_SNAPSHOT_NAME_MAX + 1];
    for (uint32_t i = 0; i < all->size; i++)
        if (strcmp(admin_get_text(&all->ptr[i], "name", other, sizeof other, ""), name) == 0)
            return &all->ptr[i];
    return NULL;
}

static int fail_missing(const char *name)
{
    complain("snapshot '%s' does not exist; see %s", name, COMMAND("snapshot list"));
    return -1;
}

const msgpack_object *snapshot_client_find(const struct admin_response *list, const char *name)
{
    const msgpack_object *entry = lookup(list, name);
    if (!entry)
        fail_missing(name);
    return entry;
}

int snapshot_client_find_slot(const char *state_dir, const char *name, uint64_t *slot)
{
    struct admin_response list;
    if (snapshot_client_list(state_dir, &list) < 0)
        return -1;
    const msgpack_object *entry = lookup(&list, name);
    *slot = entry ? admin_get_u64(entry, "slot", 0) : 0;
    admin_response_deinit(&list);
    return 0;
}

/* The parts of this host's status that concern automatic snapshots. All 0 without a reply. */
struct local_view {
    uint64_t level, automatic_count;
    bool has_quorum;
};

static struct local_view read_local_view(const char *state_dir)
{
    struct admin_response status;
    if (admin_ask(state_dir, "status", nullptr, -1, ADMIN_REPEAT, &status) != 0)
        return (struct local_view){};
    const msgpack_object *membership = admin_get(&status.result, "membership");
    const struct local_view view = {
        .level = admin_get_u64(membership, "level", 0),
        .automatic_count =
            admin_get_u64(admin_get(&status.result, "snapshots"), "automatic_count", 0),
        .has_quorum = admin_get_bool(membership, "has_quorum", false)};
    admin_response_deinit(&status);
    return view;
}

/* ---- changing ---- */

/* The caller adds @pairs more parameters. */
static struct call begin_change(const char *state_dir, enum fs_op op, uint32_t pairs)
{
    struct call c = {.state_dir = state_dir, .method = "snapshot_change"};
    pack_map(&c.params, 1 + pairs);
    pack_key_u64(&c.params, "op", op);
    return c;
}

/* Returns as call() does. @slot may be NULL. */
static int change(struct call *c, uint64_t *slot)
{
    struct admin_response response;
    int rc = call(c, &response);
    if (rc)
        return rc;
    if (slot)
        *slot = admin_get_u64(&response.result, "slot", 0);
    c->verdict = changed_verdict(&response);
    has_effect = true;
    admin_response_deinit(&response);
    return 0;
}

/* Returns as call() does. The daemon replies EAGAIN for as long as it waits for buffered writes. */
static int create(const char *state_dir, const char *name, uint64_t *slot, bool *is_repeated)
{
    uint64_t began_ns = clock_now_ns();
    int rc = EAGAIN;
    *is_repeated = false;
    while (rc == EAGAIN) {
        struct call c = begin_change(state_dir, FS_SNAPSHOT, 2);
        pack_key_text(&c.params, "name", name);
        pack_key_u64(&c.params, "waited_ns", clock_now_ns() - began_ns);
        rc = change(&c, slot);
        *is_repeated |= c.is_repeated;
    }
    return rc;
}

static int fail_create(const char *name, int error)
{
    if (error == EEXIST)
        complain("snapshot '%s' already exists; choose another name, or delete it first", name);
    else if (error == ENOSPC)
        complain("snapshot '%s' was not created: the filesystem has no room for the snapshot "
                 "reserve; delete files or snapshots",
                 name);
    else if (error == EOVERFLOW)
        complain("snapshot '%s' was not created: the limit of %d snapshots is reached; delete one "
                 "first",
                 name, TREE_SNAPSHOTS_MAX);
    else
        return fail(error, true);
    return error == ENOSPC ? -ENOSPC : -1;
}

int snapshot_client_create(const char *state_dir, const char *name, uint64_t *slot)
{
    if (!tree_snapshot_is_name(name, strlen(name))) {
        complain("snapshot name '%s' is invalid; use 1 to %d letters, digits and the characters "
                 "%s, and begin with a letter or digit",
                 name, TREE_SNAPSHOT_NAME_MAX, TREE_SNAPSHOT_PUNCTUATION);
        return -1;
    }
    /* Without a quorum this fails first, so that no snapshot appears long after the error. */
    if (snapshot_client_find_slot(state_dir, name, slot) < 0) {
        complain("snapshot '%s' was not created", name);
        return -1;
    }
    if (*slot != 0)
        return fail_create(name, EEXIST);
    bool is_repeated;
    int rc = create(state_dir, name, slot, &is_repeated);
    if (rc == EEXIST && is_repeated) {
        if (snapshot_client_find_slot(state_dir, name, slot) < 0)
            return -1;
        return *slot ? 0 : fail_missing(name);
    }
    return fail_create(name, rc);
}

/* An existing snapshot is never adopted, even after a repeated request: it may be another's. */
int snapshot_client_create_dated(const char *state_dir, const char *prefix,
                                 char name[TREE_SNAPSHOT_NAME_MAX + 1], uint64_t *slot)
{
    char date[32];
    struct tm utc;
    int rc = EEXIST;
    strftime(date, sizeof date, "%Y%m%dT%H%M%SZ", gmtime_r(&(time_t){time(NULL)}, &utc));
    for (int attempt = 1; rc == EEXIST && attempt <= TREE_SNAPSHOTS_MAX; attempt++) {
        if (attempt == 1)
            snprintf(name, TREE_SNAPSHOT_NAME_MAX + 1, "%.40s-%s", prefix, date);
        else
            snprintf(name, TREE_SNAPSHOT_NAME_MAX + 1, "%.40s-%s-%d", prefix, date, attempt);
        bool is_repeated;
        rc = create(state_dir, name, slot, &is_repeated);
    }
    return fail_create(name, rc);
}

/* With @slot, a repeated request cannot delete a newer snapshot that has taken the name. */
int snapshot_client_delete(const char *state_dir, const char *name, uint64_t slot)
{
    struct call c = begin_change(state_dir, FS_SNAPSHOT_DELETE, 2);
    pack_key_u64(&c.params, "slot", slot);
    pack_key_text(&c.params, "name", name);
    int rc = change(&c, NULL);
    return rc == ENOENT ? 0 : fail(rc, true);
}

int snapshot_client_expire(const char *state_dir, const char *name, uint64_t slot)
{
    struct call c = begin_change(state_dir, FS_SNAPSHOT_EXPIRE, 2);
    pack_key_u64(&c.params, "slot", slot);
    pack_key_text(&c.params, "name", name);
    int rc = change(&c, NULL);
    return rc == EBUSY ? 1 : rc == ENOENT ? 0 : fail(rc, true);
}

int snapshot_client_job(const char *state_dir, enum job_step step, const struct job *job)
{
    struct call c = begin_change(state_dir, FS_JOB, 10);
    pack_key_u64(&c.params, "flags", step);
    pack_key_u64(&c.params, "kind", job->kind);
    pack_key_u64(&c.params, "result", job->result);
    pack_key_u64(&c.params, "path_hash", job->path_hash);
    pack_key_u64(&c.params, "token", job->token);
    pack_key_u64(&c.params, "snapshot", job->snapshot);
    pack_key_u64(&c.params, "overdue_s", job->overdue_s);
    pack_key_text(&c.params, "host", job->host[0] ? job->host : NULL);
    pack_key_text(&c.params, "path", job->path);
    pack_key_text(&c.params, "detail", job->detail);
    int rc = change(&c, NULL);
    return rc == ENOENT || rc == EOVERFLOW || rc == EBUSY || rc == ESTALE ? rc : fail(rc, false);
}

int snapshot_client_keep(const char *state_dir, const char *name)
{
    struct call c = begin_change(state_dir, FS_SNAPSHOT_KEEP, 1);
    pack_key_text(&c.params, "name", name);
    int rc = change(&c, NULL);
    return rc == ENOENT ? fail_missing(name) : fail(rc, true);
}

/* The name of a scheduled snapshot begins with that of its rule. */
static bool may_be_automatic(const char *name)
{
    for (enum tree_snapshot_rule rule = TREE_SNAPSHOT_HOURLY; rule < TREE_SNAPSHOT_RULES; rule++) {
        const char *prefix = tree_snapshot_rule_name(rule);
        if (tree_snapshot_automatic_count(rule) > 0 && strncmp(name, prefix, strlen(prefix)) == 0)
            return true;
    }
    return false;
}

int snapshot_client_make_ordinary(const char *state_dir, const char *name)
{
    struct admin_response list;
    if (!may_be_automatic(name))
        return 0;
    const struct local_view view = read_local_view(state_dir);
    if (view.automatic_count == 0 || !view.has_quorum)
        return 0;
    if (snapshot_client_list(state_dir, &list) < 0)
        return -1;
    const msgpack_object *entry = lookup(&list, name);
    const uint64_t slot =
        entry && admin_get_bool(entry, "automatic", false) ? admin_get_u64(entry, "slot", 0) : 0;
    admin_response_deinit(&list);
    if (slot == 0)
        return 0;
    struct call c = begin_change(state_dir, FS_SNAPSHOT_KEEP, 2);
    pack_key_u64(&c.params, "slot", slot);
    pack_key_text(&c.params, "name", name);
    const int rc = change(&c, nullptr);
    if (rc == 0)
        complain("note: snapshot %s no longer yields its space; it stays until the schedule "
                 "replaces it, or you delete it",
                 name);
    return rc == ENOENT ? fail_missing(name) : fail(rc, true);
}

int snapshot_client_backed_up(const char *state_dir, const char *name)
{
    if (!tree_snapshot_is_name(name, strlen(name)))
        return fail_missing(name);
    struct call c = begin_change(state_dir, FS_SNAPSHOT_BACKED_UP, 1);
    pack_key_text(&c.params, "name", name);
    int rc = change(&c, NULL);
    return rc == ENOENT ? fail_missing(name) : fail(rc, true);
}

int snapshot_client_schedule(const char *state_dir, const uint64_t keep[TREE_SNAPSHOT_RULES],
                             enum fs_set_verdict *verdict)
{
    struct call c = begin_change(state_dir, FS_SNAPSHOT_SCHEDULE, 1);
    pack_text(&c.params, "keep");
    pack_array(&c.params, TREE_SNAPSHOT_RULES - 1);
    for (int rule = TREE_SNAPSHOT_HOURLY; rule < TREE_SNAPSHOT_RULES; rule++)
        pack_u64(&c.params, keep[rule]);
    int rc = change(&c, NULL);
    *verdict = c.verdict;
    if (rc != EOVERFLOW)
        return fail(rc, true);
    const bool wants_automatic = keep[TREE_SNAPSHOT_HOURLY] == TREE_SNAPSHOT_KEEP_AUTOMATIC ||
                                 keep[TREE_SNAPSHOT_DAILY] == TREE_SNAPSHOT_KEEP_AUTOMATIC;
    if (wants_automatic && read_local_view(state_dir).level < LEVEL_AUTOMATIC_SNAPSHOTS)
        complain("snapshot: automatic snapshots need feature level %d; upgrade all hosts, see %s",
                 LEVEL_AUTOMATIC_SNAPSHOTS, COMMAND("upgrade"));
    else
        complain("snapshot: the schedule would keep more than the limit of %d snapshots; use "
                 "lower counts",
                 TREE_SNAPSHOTS_MAX);
    return -1;
}

int snapshot_client_access(const char *state_dir, enum tree_snapshot_access access, uint64_t gid,
                           enum fs_set_verdict *verdict)
{
    struct call c = begin_change(state_dir, FS_SNAPSHOT_ACCESS, 2);
    pack_key_u64(&c.params, "flags", access);
    pack_key_u64(&c.params, "number", gid);
    int rc = change(&c, NULL);
    *verdict = c.verdict;
    return fail(rc, true);
}
