/* The methods of the Node service. Each target path is one user of its volume. The user is attached
 * before the mount and detached after the unmount, so a mounted volume always counts as in use. */
#include "volumes/csi/driver_internal.h"

#include <errno.h>
#include <linux/mount.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/escape.h"
#include "base/linux/mountinfo.h"
#include "base/log.h"
#include "volumes/csi/target.h"

static bool fail_on_path(struct grpc_reply *reply, const char *action, const char *path, int rc)
{
    return grpc_fail(reply, GRPC_INTERNAL, "cannot %s %s: %s", action, ESCAPED(path),
                     strerror(-rc));
}

static bool inspect(const char *volume, const char *path, struct csi_target *target,
                    struct grpc_reply *reply)
{
    if (!csi_require(volume, "volume_id", reply) || !csi_require(path, "target_path", reply))
        return false;
    int rc = csi_target_inspect(path, volume, target);
    if (rc == -EINVAL)
        return grpc_fail(reply, GRPC_INVALID_ARGUMENT,
                         "target_path %s must be absolute and end with a name", ESCAPED(path));
    return rc == 0 || fail_on_path(reply, "look up", path, rc);
}

static const char *user_of(const char *path, char hash[CSI_ID_SIZE])
{
    csi_hash(path, hash);
    return strlen(path) <= VOLUME_USER_MAX ? path : hash;
}

static bool read_access(const Csi__PublishRequest *request, struct csi_access *access,
                        struct grpc_reply *reply)
{
    if (!csi_read_capability(request->volume_capability, access, reply))
        return false;
    if (request->readonly || access->attach_flags & VOLUME_READ_ONLY ||
        access->attributes & MOUNT_ATTR_RDONLY) {
        access->attach_flags |= VOLUME_READ_ONLY;
        access->attributes |= MOUNT_ATTR_RDONLY;
    }
    for (size_t i = 0; i < request->n_volume_context; i++) {
        const Csi__Pair *pair = request->volume_context[i];
        if (strcmp(pair->key, CSI_CONTEXT_SHARED) == 0 && strcmp(pair->value, "true") == 0)
            access->attach_flags &= ~(unsigned)VOLUME_EXCLUSIVE;
    }
    return true;
}

static uint64_t mark_of(const struct csi_access *access)
{
    return access->attach_flags & VOLUME_READ_ONLY ? 0 : csi_mount_attributes(VOLUME_MOUNT_MARK);
}

/* Checks a request against the mount that is already at its target. */
static bool check_mounted(const struct csi_target *target, const struct volume_info *info,
                          const struct csi_access *access, struct grpc_reply *reply)
{
    if (target->state != CSI_TARGET_VOLUME)
        return grpc_fail(reply, GRPC_ALREADY_EXISTS,
                         "another volume or filesystem is mounted at %s", ESCAPED(target->path));
    struct mountinfo source, mounted;
    int rc = mountinfo_of(info->path, &source);
    if (rc < 0)
        return fail_on_path(reply, "look up", info->path, rc);
    rc = mountinfo_at(target->path, &mounted);
    if (rc < 0)
        return fail_on_path(reply, "look up", target->path, rc);
    uint64_t differences = csi_mount_attributes(mounted.options) ^ access->attributes;
    if (differences & ~(csi_mount_attributes(source.options) | mark_of(access)))
        return grpc_fail(reply, GRPC_ALREADY_EXISTS,
                         "volume %s is published at %s with different options", info->name,
                         ESCAPED(target->path));
    return true;
}

/* Frees a target that belongs to a paxfs mount that has ended. */
static bool free_if_dead(const struct csi_driver *driver, const struct volume_info *info,
                         const char *user, struct csi_target *target, struct grpc_reply *reply)
{
    struct stat root;
    struct volume_error error;
    if (target->state == CSI_TARGET_FREE)
        return true;
    if (lstat(info->path, &root) < 0)
        return fail_on_path(reply, "look up", info->path, -errno);
    if (root.st_dev == target->mount.device)
        return true;
    int rc = csi_target_unmount(target);
    if (rc < 0)
        return fail_on_path(reply, "unmount", target->path, rc);
    target->state = CSI_TARGET_FREE;
    return volume_detach(driver->volumes, info->name, user, &error) == VOLUME_OK ||
           csi_fail(reply, &error);
}

static bool attach_and_mount(const struct csi_driver *driver, const char *name, const char *user,
                             const struct csi_access *access, const struct csi_target *target,
                             struct grpc_reply *reply)
{
    struct volumes *v = driver->volumes;
    struct volume_info info;
    struct volume_error error;
    uint64_t stale_ns = clock_now_ns() + VOLUME_BIND_S * NS_PER_S;
    if (volume_attach(v, name, user, access->attach_flags, &info, &error) != VOLUME_OK)
        return csi_fail(reply, &error);
    if (target->state != CSI_TARGET_FREE)
        return true;
    if (access->has_group && !(access->attach_flags & VOLUME_READ_ONLY) &&
        volume_set_group(v, name, access->group, &error) != VOLUME_OK) {
        csi_fail(reply, &error);
        (void)volume_detach(v, name, user, &error); /* follows a change that continues */
        return false;
    }
    int rc = csi_target_mount(target, info.path, access->attributes | mark_of(access));
    if (rc < 0) {
        fail_on_path(reply, "mount the volume at", target->path, rc);
    } else if (volumes_caller_is_gone()) {
        grpc_fail(reply, GRPC_DEADLINE_EXCEEDED, "the caller has stopped waiting");
    } else {
        /* Before a late mount, the user may have been deleted as stale. */
        if (clock_now_ns() < stale_ns ||
            volume_attach(v, name, user, access->attach_flags, NULL, &error) == VOLUME_OK)
            return true;
        csi_fail(reply, &error);
    }
    if (rc < 0 || csi_target_unmount(target) == 0)
        (void)volume_detach(v, name, user, &error);
    return false;
}

bool csi_publish(const struct csi_driver *driver, const void *message, struct grpc_reply *reply)
{
    const Csi__PublishRequest *request = message;
    const char *name = request->volume_id;
    struct csi_target target = {0};
    struct csi_access access;
    struct volume_info info;
    if (!inspect(name, request->target_path, &target, reply) ||
        !read_access(request, &access, reply) || !csi_find_volume(driver, name, &info, reply) ||
        (target.state != CSI_TARGET_FREE && !check_mounted(&target, &info, &access, reply)))
        return false;
    if (access.has_many_writers && info.options.is_exclusive)
        return grpc_fail(
            reply, target.state == CSI_TARGET_FREE ? GRPC_FAILED_PRECONDITION : GRPC_ALREADY_EXISTS,
            "volume %s is exclusive; use an access mode with one writing node", name);

    char hash[CSI_ID_SIZE];
    const char *user = user_of(request->target_path, hash);
    return free_if_dead(driver, &info, user, &target, reply) &&
           attach_and_mount(driver, name, user, &access, &target, reply);
}

bool csi_unpublish(const struct csi_driver *driver, const void *message, struct grpc_reply *reply)
{
    const Csi__UnpublishRequest *request = message;
    const char *name = request->volume_id;
    struct csi_target target = {0};
    if (!inspect(name, request->target_path, &target, reply))
        return false;
    if (!volume_is_name(name))
        return grpc_fail(reply, GRPC_NOT_FOUND, "volume %s does not exist", ESCAPED(name));
    if (target.state == CSI_TARGET_OTHER) /* it may cover the volume, which then is still in use */
        return grpc_fail(reply, GRPC_FAILED_PRECONDITION,
                         "the mount at %s is not volume %s; unmount it first", ESCAPED(target.path),
                         name);
    int rc = target.state == CSI_TARGET_FREE ? 0 : csi_target_unmount(&target);
    if (rc < 0)
        return fail_on_path(reply, "unmount", target.path, rc);
    /* This also ends the target's copies in other mount namespaces, which would defer the detach. */
    rc = rmdir(target.path) < 0 ? -errno : 0;

    char hash[CSI_ID_SIZE];
    struct volume_error error;
    enum volume_code code =
        volume_detach(driver->volumes, name, user_of(request->target_path, hash), &error);
    /* The pod must be able to end on a fenced host too. Without its mount, the user is stale. */
    if (code != VOLUME_OK && code != VOLUME_NOT_FOUND)
        log_event(LOG_WARN, "event=csi_detach_deferred error=\"%s\"",
                  ESCAPED_IN_QUOTES(error.message));
    if (rc == 0)
        return true;
    if (rc != -ENOENT)
        return fail_on_path(reply, "remove", target.path, rc);
    return code != VOLUME_NOT_FOUND || csi_fail(reply, &error);
}

static Csi__Usage usage_of(Csi__Unit unit, uint64_t total, uint64_t used, uint64_t available)
{
    Csi__Usage usage = CSI__USAGE__INIT;
    usage.unit = unit;
    usage.total = (int64_t)total;
    usage.used = (int64_t)used;
    usage.available = (int64_t)available;
    return usage;
}

bool csi_stats(const struct csi_driver *driver, const void *message, struct grpc_reply *reply)
{
    const Csi__GetStatsRequest *request = message;
    struct volume_info info;
    if (!csi_require(request->volume_path, "volume_path", reply) ||
        !csi_find_volume(driver, request->volume_id, &info, reply))
        return false;
    struct csi_target target;
    if (csi_target_inspect(request->volume_path, info.name, &target) < 0 ||
        target.state != CSI_TARGET_VOLUME)
        return grpc_fail(reply, GRPC_NOT_FOUND, "volume %s is not published at %s", info.name,
                         ESCAPED(request->volume_path));
    const struct volume_space *space = &info.space;
    Csi__Usage bytes =
        usage_of(CSI__UNIT__BYTES, space->total_bytes, space->used_bytes, space->available_bytes);
    Csi__Usage inodes = usage_of(CSI__UNIT__INODES, space->total_inodes, space->used_inodes,
                                 space->available_inodes);
    Csi__Stats stats = CSI__STATS__INIT;
    stats.usage = (Csi__Usage *[]){&bytes, &inodes};
    stats.n_usage = 2;
    return grpc_succeed(reply, &stats.base);
}
