/* volumes/attach.c: admits the users of a volume, and moves exclusive volumes between hosts.
 *
 * A user writes its record before it reads the others. Of two conflicting users, at least one
 * therefore sees the other. */
#include "volumes/volume_internal.h"

#include <errno.h>
#include <string.h>

static bool is_shared_writer(unsigned flags)
{
    return !(flags & (USER_OWNS | VOLUME_READ_ONLY));
}

static bool conflicts(unsigned flags, const struct volume_user *other)
{
    unsigned either = flags | other->flags;
    if (either & USER_RESTORES)
        return true;
    if (flags & other->flags & USER_OWNS && !other->is_local)
        return false; /* the quota decides, so that a failed host does not block the volume */
    if (either & VOLUME_SINGLE)
        return true;
    return either & USER_OWNS && (is_shared_writer(flags) || is_shared_writer(other->flags));
}

static int check_conflicts(struct volume_job *j, const struct volume_users *users, unsigned flags)
{
    const struct volume_user *self = flags & USER_RESTORES ? NULL : users_find(j, users);
    for (size_t i = 0; i < users->count; i++) {
        const struct volume_user *u = &users->items[i];
        bool is_ignored = u->is_local ? u == self || u->is_pending : u->is_released;
        if (!is_ignored && conflicts(flags, u))
            return users_fail_in_use(j, u);
    }
    return 0;
}

/* Finds a user on this host, other than @except, that has received the ownership. */
static const struct volume_user *find_local_owner(const struct volume_users *users,
                                                  const struct volume_user *except)
{
    for (size_t i = 0; i < users->count; i++) {
        const struct volume_user *u = &users->items[i];
        if (u != except && u->is_local && !u->is_pending && u->flags & USER_OWNS)
            return u;
    }
    return NULL;
}

static bool has_owning_user(const struct volume_users *users, const char *host)
{
    for (size_t i = 0; i < users->count; i++) {
        const struct volume_user *u = &users->items[i];
        if (u->flags & USER_OWNS && !u->is_released && strcmp(u->host, host) == 0)
            return true;
    }
    return false;
}

static int acquire(struct volume_job *j, uint64_t ino, struct volume_users *users,
                   uint64_t *generation)
{
    const char *state_dir = j->host.state_dir;
    const struct volume_user *local = find_local_owner(users, NULL);
    struct ownership o;
    /* Taking the volume back would let an old container write to it again. */
    int rc = local ? ownership_confirm(state_dir, ino, local->generation, &o)
                   : ownership_take(state_dir, ino, 0, &o);
    if (rc == -EBUSY && !local) {
        /* The records are read after the generation, so they include all of its users. */
        if (users_reload(j, users) < 0 || job_check_wanted(j) < 0)
            return -1;
        if (!has_owning_user(users, o.owner))
            rc = ownership_take(state_dir, ino, o.generation, &o);
    }
    *generation = o.generation;
    return requests_check_ownership(j, rc, &o);
}

/* Ends the exclusive use of a shared volume. The pending record keeps new owners away. */
static int share(struct volume_job *j, uint64_t ino)
{
    struct ownership o;
    int rc = ownership_clear(j->host.state_dir, ino, OWNERSHIP_FORCE, &o);
    return requests_check_ownership(j, rc, &o);
}

static int check_not_removed(struct volume_job *j, const struct volume_entry *e)
{
    struct volume_entry current;
    if (trash_cancel(j, j->name) < 0 || entry_open(j, j->root, j->name, &current) < 0)
        return -1;
    entry_close(&current);
    return current.data_ino == e->data_ino ? 0 : entry_fail_missing(j, j->name);
}

int attach_admit(struct volume_job *j, const struct volume_entry *e, struct volume_users *users,
                 unsigned flags, uint64_t *generation)
{
    struct volume_quota quota;
    if (users_announce(j, users, flags) < 0 || check_not_removed(j, e) < 0 ||
        users_reload(j, users) < 0 || check_conflicts(j, users, flags) < 0)
        return -1;
    if (!(flags & USER_RESTORES) && entry_check_complete(j, e) < 0)
        return -1;
    if (entry_require_quota(j, e, &quota) < 0 || job_check_wanted(j) < 0)
        return -1;
    if (guard_admit(j, e, users, &quota, flags) < 0)
        return -1;
    *generation = quota.epoch;
    if (flags & USER_OWNS)
        return acquire(j, e->data_ino, users, generation);
    return quota.is_exclusive && is_shared_writer(flags) ? share(j, e->data_ino) : 0;
}

static int attach_locked(struct volume_job *j, const struct volume_entry *e,
                         struct volume_users *users)
{
    unsigned flags = j->flags;
    uint64_t generation = 0;
    bool is_exclusive = e->info.options.is_exclusive || flags & VOLUME_EXCLUSIVE;
    if (flags & VOLUME_SINGLE || (is_exclusive && !(flags & VOLUME_READ_ONLY)))
        flags |= USER_OWNS;
    /* A container that fails to start needs its volume too. */
    if (users_prune(j, j->name, users) < 0 || hosts_record(j, e, users->dir) < 0)
        return -1;
    const struct volume_user *previous = users_find(j, users);
    bool is_new = !previous;
    if (previous && (previous->flags & ~(unsigned)USER_LINGERS) != flags)
        return job_fail(j, VOLUME_EXISTS,
                        "it is already attached there with another access mode; detach it first");
    int rc = attach_admit(j, e, users, flags, &generation);
    if (rc == 0 && is_new)
        j->undo = attach_run_detach;
    if (rc == 0)
        rc = users_record(j, users, flags, generation);
    users_withdraw(j, users);
    return rc;
}

static int attach(struct volume_job *j, struct volume_entry *e)
{
    struct volume_users users;
    if (entry_protect(j, e) < 0)
        return -1;
    int rc = users_open(j, e, LOCK_EX, &users) < 0 ? -1 : attach_locked(j, e, &users);
    users_close(&users);
    return rc < 0 ? -1 : entry_describe(j, e);
}

int attach_run(struct volume_job *j)
{
    return entry_with_volume(j, attach);
}

/* The record is deleted last. Otherwise another host could take the volume before the release has
 * flushed this host's changes. If the release fails, the next user evicts this host. */
static int end_use(struct volume_job *j, const struct volume_entry *e, struct volume_users *users,
                   const struct volume_user *u)
{
    struct ownership o;
    if (u->flags & USER_OWNS && !find_local_owner(users, u))
        (void)ownership_release(j->host.state_dir, e->data_ino, u->generation, &o);
    return users_delete(j, users, u) < 0 ? -1 : users_reload(j, users);
}

static const struct volume_user *find_lingering(const struct volume_users *users)
{
    for (size_t i = 0; i < users->count; i++) {
        const struct volume_user *u = &users->items[i];
        if (u->is_local && !u->is_released && u->flags & USER_LINGERS)
            return u;
    }
    return NULL;
}

/* Whether another record has the effect of @u, and will remain while @u may have a mount. */
static bool has_substitute(const struct volume_users *users, const struct volume_user *u)
{
    for (size_t i = 0; i < users->count; i++) {
        const struct volume_user *other = &users->items[i];
        if (other != u && other->is_local && !other->is_pending && !other->is_released &&
            (other->flags | USER_LINGERS) == (u->flags | USER_LINGERS) &&
            (other->flags & USER_LINGERS || other->writes_at_target))
            return true;
    }
    return false;
}

static bool is_bound_after_detach(const struct volume_job *j, const struct volume_user *u)
{
    struct volume_user detached = *u;
    detached.flags |= USER_LINGERS;
    return layout_is_bound(j, j->name, &detached);
}

/* Docker detaches a running container after `docker cp`, and an orchestrator can unpublish the
 * target of one. One record therefore lingers for all such containers of this host, until their
 * last mount is gone. */
static int detach_locked(struct volume_job *j, const struct volume_entry *e,
                         struct volume_users *users)
{
    const struct volume_user *u = users_find(j, users);
    bool may_linger = u && (u->flags & VOLUME_EXPIRES || u->writes_at_target) &&
                      (u->is_released || !has_substitute(users, u));
    if (may_linger && is_bound_after_detach(j, u))
        return u->is_released || u->flags & USER_LINGERS
                   ? 0
                   : users_record(j, users, u->flags | USER_LINGERS, u->generation);
    if (u && end_use(j, e, users, u) < 0)
        return -1;
    u = find_lingering(users);
    return u && !layout_is_bound(j, j->name, u) ? end_use(j, e, users, u) : 0;
}

static int detach(struct volume_job *j, struct volume_entry *e)
{
    struct volume_users users;
    int rc = users_open(j, e, LOCK_EX, &users) < 0 ? -1 : detach_locked(j, e, &users);
    if (rc == 0) /* after a failure, the cleanup or the next writer ends the bar */
        (void)guard_unbar_if_unused(j, e, &users);
    users_close(&users);
    return rc;
}

int attach_run_detach(struct volume_job *j)
{
    return entry_with_volume(j, detach);
}
