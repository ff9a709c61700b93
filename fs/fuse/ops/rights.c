#include "fs/fuse/ops/rights.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/privileges.h"
#include "fs/fuse/system/caller.h"

enum { GID_NOGROUP = 65534 };
enum { RECHECK_S = 10 }; /* how long a call may take from the kernel's check to its request */

/* Inodes whose permissions another host has changed: the number, then 16 bits of the time in s. */
static _Atomic uint64_t changed[4096];

void rights_on_change(uint64_t ino)
{
    atomic_store(&changed[ino % ARRAY_COUNT(changed)],
                 ino << 16 | (uint16_t)(clock_now_ns() / NS_PER_S));
}

static bool have_just_changed(uint64_t ino)
{
    uint64_t entry = atomic_load(&changed[ino % ARRAY_COUNT(changed)]);
    return entry >> 16 == ino && (uint16_t)(clock_now_ns() / NS_PER_S - entry) <= RECHECK_S;
}

static bool has_uid(fuse_req_t fuse)
{
    return fuse_req_ctx(fuse)->uid != UID_UNKNOWN;
}

/* The caller's uid, and whether it has any of @capabilities. */
static uint32_t uid_of(fuse_req_t fuse, uint64_t capabilities, bool *has_any)
{
    struct caller caller = caller_credentials(fuse_req_ctx(fuse)->pid);
    free(caller.user.groups);
    *has_any = caller.capabilities & capabilities;
    return has_uid(fuse) ? fuse_req_ctx(fuse)->uid : caller.user.uid;
}

bool rights_are_unknown(fuse_req_t fuse)
{
    return !has_uid(fuse) && fuse_req_ctx(fuse)->pid == 0;
}

bool rights_are_roots(fuse_req_t fuse)
{
    return (has_uid(fuse) ? fuse_req_ctx(fuse)->uid : uid_of(fuse, 0, &(bool){false})) == 0;
}

bool rights_may_read_trusted(fuse_req_t fuse)
{
    const struct fuse_ctx *context = fuse_req_ctx(fuse);
    struct caller caller = caller_credentials(context->pid);
    free(caller.user.groups);
    if (has_uid(fuse) && context->uid != caller.user.uid)
        return context->uid == 0;
    if (caller.user.uid == UID_UNKNOWN)
        return true;
    uint64_t before = privileges_raise(CALLER_PRIVILEGES);
    bool is_nested = privileges_are_nested(context->pid);
    privileges_restore(before);
    return (caller.capabilities & PRIVILEGE(CAP_SYS_ADMIN)) && !is_nested;
}

/* @uid is the one that the kernel has checked. */
static bool is_kernels_uid(fuse_req_t fuse, uint32_t uid)
{
    const struct frontend *f = fuse_req_userdata(fuse);
    return has_uid(fuse) || (uid != UID_UNKNOWN &&
                             !caller_ids_may_be_mapped(fuse_req_ctx(fuse)->pid, f->device_minor));
}

bool rights_may_have(fuse_req_t fuse, uint64_t ino, uint32_t bits)
{
    const struct frontend *f = fuse_req_userdata(fuse);
    const struct frontend_backend *backend = &f->config.backend;
    struct look *look = &worker_self()->look;
    struct fs_attr attr;
    if (!backend->read_may_begin(backend->context) || look_begin(look) < 0)
        return true;
    bool may = store_getattr(look->both, ino, &attr) < 0 || (attr.mode & bits) ||
               !look_is_current(look, backend, ino);
    look_end(look);
    return may;
}

/* @caller has CAP_FSETID, and not only in a user namespace of its own. If /proc lacks the
 * credentials that the kernel used, as for an NFS server, uid 0 stands for the capability. */
static bool may_keep_set_ids(fuse_req_t fuse, const struct caller *caller)
{
    const struct fuse_ctx *context = fuse_req_ctx(fuse);
    if (has_uid(fuse) && context->uid != caller->user.uid)
        return context->uid == 0;
    return (caller->capabilities & PRIVILEGE(CAP_FSETID)) && caller_shares_uid_map(context->pid);
}

/* The mode is tested first because that is cheaper than reading /proc. */
bool rights_clear_suid(fuse_req_t fuse, uint64_t ino)
{
    if (rights_are_unknown(fuse))
        return false;
    if (!rights_may_have(fuse, ino, S_ISUID | S_ISGID))
        return true;
    struct caller caller = caller_credentials(fuse_req_ctx(fuse)->pid);
    free(caller.user.groups);
    return !may_keep_set_ids(fuse, &caller);
}

/* ---- sticky directories ---- */

/* The uid that apply must accept for the removal of @name, or UID_UNKNOWN if any will do. If the
 * kernel has checked a different uid, the present owner of the entry stands for the caller. */
static uint32_t uid_for_entry(fuse_req_t fuse, uint32_t uid, uint64_t parent, const char *name,
                              uint32_t name_size)
{
    if (!rights_may_have(fuse, parent, S_ISVTX))
        return UID_UNKNOWN;
    struct fs_attr entry = look_attr(&worker_self()->look, parent, name, name_size);
    if (entry.ino == 0 || entry.uid == uid ||
        look_attr(&worker_self()->look, parent, NULL, 0).uid == uid)
        return uid;
    return is_kernels_uid(fuse, uid) ? uid : entry.uid;
}

/* 0: apply does not check. */
static uint32_t uid_for_removal(fuse_req_t fuse, const struct fs_command *c)
{
    bool is_rename = c->op == FS_RENAME, owns_all;
    if (!rights_may_have(fuse, c->parent, S_ISVTX) &&
        !(is_rename && rights_may_have(fuse, c->new_parent, S_ISVTX)))
        return UID_UNKNOWN;
    uint32_t uid = uid_of(fuse, PRIVILEGE(CAP_FOWNER), &owns_all);
    if (uid == 0 || owns_all)
        return 0;
    uint32_t first = uid_for_entry(fuse, uid, c->parent, c->name, c->name_size), second = first;
    if (is_rename &&
        look_attr(&worker_self()->look, c->new_parent, c->new_name, c->new_name_size).ino)
        second = uid_for_entry(fuse, uid, c->new_parent, c->new_name, c->new_name_size);
    if (first == UID_UNKNOWN || first == second)
        return first == UID_UNKNOWN && second == UID_UNKNOWN ? uid : second;
    return second == UID_UNKNOWN ? first : 0; /* one uid cannot stand for two owners */
}

/* ---- owner and groups ---- */

/* Makes apply check that the caller owns the inode. If it does not own it now, either the kernel's
 * owner is out of date, or the kernel has checked other credentials. */
static void attach_owner(fuse_req_t fuse, struct fs_command *c)
{
    bool is_privileged;
    if (fuse_req_ctx(fuse)->uid == 0)
        return;
    uint32_t uid = uid_of(fuse, PRIVILEGE(CAP_FOWNER) | PRIVILEGE(CAP_CHOWN), &is_privileged);
    if (is_privileged || uid == UID_UNKNOWN)
        return;
    if (uid != look_attr(&worker_self()->look, c->ino, NULL, 0).uid &&
        !((have_just_changed(c->ino) || caller_uses_descriptor(fuse_req_ctx(fuse)->pid, c->ino)) &&
          is_kernels_uid(fuse, uid)))
        return;
    c->uid = uid;
    if (c->op == FS_SETATTR)
        c->set |= FS_SET_AS_OWNER;
    else
        c->flags |= FS_ACL_AS_OWNER;
}

/* Without group execute, sgid stays if the caller is in the group that the file has at apply. */
static void attach_groups(fuse_req_t fuse, struct fs_command *c, bool is_chown)
{
    static thread_local uint8_t groups[FS_GROUPS_MAX * 4];
    if (!rights_may_have(fuse, c->ino, S_ISGID))
        return;
    struct writer w = writer_of(groups, sizeof groups);
    struct caller caller = caller_credentials(fuse_req_ctx(fuse)->pid);
    uint32_t gid = look_attr(&worker_self()->look, c->ino, NULL, 0).gid;
    bool keeps_any = may_keep_set_ids(fuse, &caller) || (is_chown && rights_are_unknown(fuse));
    c->gid = keeps_any || acl_user_is_in(&caller.user, gid) ? gid : c->gid;
    if (keeps_any)
        write_u32(&w, FS_GROUP_ANY);
    for (size_t i = 0; i < caller.user.group_count && w.size < sizeof groups; i++)
        write_u32(&w, caller.user.groups[i]);
    c->groups = groups;
    c->group_count = (uint32_t)w.size / 4;
    free(caller.user.groups);
}

/* Root in a container can choose any group, but must not exceed the size of its volume. The group
 * comes from /proc, because the kernel may send it only with requests that create an inode. */
static void attach_restore_group(fuse_req_t fuse, struct fs_command *c)
{
    pid_t thread = fuse_req_ctx(fuse)->pid;
    struct caller caller = caller_credentials(thread);
    if (caller.user.group_count > 0 && caller.user.groups[0] == FS_GID_RESTORE &&
        (caller.capabilities & PRIVILEGE(CAP_SYS_ADMIN)) && caller_shares_user_namespace(thread))
        c->gid = FS_GID_RESTORE;
    else if (c->gid == FS_GID_RESTORE)
        c->gid = GID_NOGROUP;
    free(caller.user.groups);
}

void rights_attach(fuse_req_t fuse, struct fs_command *c)
{
    const uint32_t owner_only = FS_SET_MODE | FS_SET_UID | FS_SET_GID | FS_SET_ATIME | FS_SET_MTIME;
    bool is_chown = c->set & (FS_SET_UID | FS_SET_GID);
    bool clears_suid = is_chown || (c->set & FS_SET_KILL_PRIV) ||
                       ((c->op == FS_WRITE || c->op == FS_COPY || c->op == FS_SNAPSHOT_COPY) &&
                        (c->flags & FS_WRITE_KILL_PRIV));
    c->uid = fuse_req_ctx(fuse)->uid;
    c->gid = fuse_req_ctx(fuse)->gid;
    if (c->op == FS_FALLOCATE) { /* apply clears suid for any uid but 0 */
        clears_suid = rights_clear_suid(fuse, c->ino);
        c->uid = clears_suid ? UID_UNKNOWN : 0;
    } else if (c->op == FS_UNLINK || c->op == FS_RMDIR ||
               (c->op == FS_RENAME && !(c->flags & RENAME_WHITEOUT))) { /* a whiteout has a uid */
        c->uid = uid_for_removal(fuse, c);
    } else if (c->op == FS_SET_ACL || ((c->set & owner_only) && !(c->set & FS_SET_SIZE))) {
        attach_owner(fuse, c);
    }
    if (clears_suid)
        attach_groups(fuse, c, is_chown);
    if (c->gid == FS_GID_RESTORE || c->op == FS_SNAPSHOT_COPY)
        attach_restore_group(fuse, c);
}
