/* Operations that change something: encoded, handed to the node, answered when applied. */
#include "fs/fuse/frontend_ops.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/falloc.h>
#include <stdio.h>
#include <stdlib.h>

#include <sys/stat.h>

#include "base/assert.h"
#include "base/clock.h"
#include "fs/fuse/access_times.h"
#include "fs/fuse/locks/database_guard.h"
#include "fs/fuse/ops/early.h"
#include "fs/store/acl.h"
#include "fs/fuse/frontend_call.h"
#include "fs/fuse/held_changes.h"
#include "fs/fuse/frontend_cache.h"
#include "fs/fuse/frontend_pseudo.h"
#include "fs/fuse/frontend_reply.h"
#include "fs/fuse/ops/changed_bytes.h"
#include "fs/fuse/direct_request.h"
#include "fs/fuse/locks/fencing.h"
#include "fs/fuse/locks/pid_files.h"
#include "fs/fuse/locks/pid_locks.h"
#include "fs/fuse/locks/refused_handles.h"
#include "fs/fuse/ops/append.h"
#include "fs/fuse/ops/cached_write.h"
#include "fs/fuse/ops/opening.h"
#include "fs/fuse/ops/rights.h"
#include "fs/fuse/ops/rollback.h"
#include "fs/fuse/ops/shared_pages.h"
#include "fs/fuse/refused_pages.h"
#include "fs/fuse/settle.h"
#include "fs/fuse/sqlite/frames.h"
#include "fs/fuse/system/caller.h"

/* ESTALE makes the kernel look the name up again and open what it finds, as open(2) of an existing
 * file; once: who makes and removes the file all the time could make it fail. */
static void answer_change(struct call *c, bool is_awaited, int error,
                          const struct fs_outcome *outcome)
{
    shared_pages_end(c);
    if (is_awaited) {
        if (error < 0)
            fuse_reply_err(c->fuse, error == -ENOMEM ? ENOMEM : EIO);
        else if (outcome->error == EEXIST && c->u.change.look_again)
            fuse_reply_err(c->fuse, ESTALE);
        else if (outcome->error)
            fuse_reply_err(c->fuse, outcome->error);
        else
            c->u.change.answer(c, outcome);
    } else {
        doubted_sizes_add(&c->frontend->doubted_sizes, c->u.change.ino);
    }
    call_unref(c);
}

/* Without its reply, the kernel has not made the change. */
static void answer_held(struct call *c, const struct fs_outcome *outcome)
{
    struct frontend *f = c->frontend;
    bool is_awaited = call_claim(c);
    uint64_t ino = c->u.change.ino ? c->u.change.ino : outcome->attr.ino;
    if (!is_awaited && inode_refs_holds(f->config.inodes, ino))
        doubts_add(f->caches.doubts, ino, DOUBT_ALL, 0);
    if (!is_awaited && c->u.change.parent)
        (void)notify_entry(f->inodes.notify, inode_refs_node(f->config.inodes, c->u.change.parent),
                           c->name, strlen(c->name), 0);
    answer_change(c, is_awaited, 0, outcome);
}

static bool holds_reply(struct call *c, const struct fs_outcome *outcome)
{
    atomic_fetch_add(&c->refs, 1); /* another thread can end a held call immediately */
    bool is_held = hold_change(c, outcome, answer_held);
    if (is_held)
        call_on_applied(c);
    call_unref(c);
    return is_held;
}

/* The cached pages have the data of a write that has failed. */
static void drop_written_pages(struct frontend *f, enum change_pages pages, uint64_t ino)
{
    if (pages == CHANGE_WRITES_CACHED || pages == CHANGE_WRITES_BACK)
        settle_soon(f, ino);
}

static void change_complete(struct request *request, int error, const struct fs_outcome *outcome)
{
    struct call *c = container_of(request, struct call, request);
    if (fencing_on_result(c, error, &outcome))
        return;
    pid_locks_on_result(c);
    bool is_applied = error == 0 && outcome->error == 0;
    if (error == 0 && !request->was_ahead)
        c->frontend->caches.is_unawaited = false;
    if (is_applied && c->is_claimable && request->result_slot)
        kcache_on_own_reply(c->frontend->caches.names, request->result_slot, c->caller);
    if (is_applied)
        changed_bytes_on_applied(c, outcome);
    if (is_applied && holds_reply(c, outcome))
        return;
    bool is_awaited = call_claim(c);
    if (is_applied && !is_awaited)
        call_note_late_success(c);
    if (!is_applied && is_awaited)
        call_note_refusal(c, error ? EIO : outcome->error,
                          error == 0 && (outcome->error == EIO || outcome->error == EROFS));
    if (!is_applied)
        drop_written_pages(c->frontend, c->u.change.pages, c->u.change.ino);
    if (error == 0 && request->was_ahead && !is_awaited) {
        frontend_cache_on_unawaited(c->frontend, request);
        if (c->u.change.question != EXCHANGE_NOTHING)
            settle_soon(c->frontend, c->u.change.ino);
    }
    if (error == 0 && !request->was_ahead) {
        c->frontend->caches.is_unawaited = !is_awaited;
        c->frontend->caches.was_unawaited |= !is_awaited;
    }
    answer_change(c, is_awaited, error, outcome);
}

static void precede(struct request *request, const struct touched *touched)
{
    const struct call *c = container_of(request, struct call, request);
    frontend_on_ahead(c->frontend, c->caller, touched);
}

/* Let a change through a locked handle pass only while nobody has taken its lock away. 0 or -EIO. */
static int fence(struct frontend *f, struct fs_command *command, uint64_t *epoch)
{
    struct locked_fence fence = locked_look(f->locked, command->ino, command->through);
    if (!fence.is_locked)
        command->through = 0;
    *epoch = fencing_bind(f, fence.epoch);
    return fence.is_lost ? -EIO : 0;
}

/* A create without O_EXCL may meet a file that another host made since the kernel looked. Apply
 * opens it where its mode surely allows that. In a sticky directory the mode is not all that the
 * kernel asks for (fs.protected_regular). */
static bool has_to_look_again(const struct fs_command *command)
{
    if (command->op != FS_CREATE || (command->flags & O_EXCL))
        return false;
    struct fs_attr dir = look_attr(&worker_self()->look, command->parent, NULL, 0);
    return dir.ino == 0 || (dir.mode & S_ISVTX);
}

/* Only a write that bypasses the page cache names a lock owner. */
static enum change_pages pages_changed_by(const struct fs_command *command)
{
    if (command->op == FS_SETATTR)
        return command->set & FS_SET_SIZE ? CHANGE_TRUNCATES : CHANGE_SETS_ATTRIBUTES;
    if (command->op == FS_FALLOCATE &&
        (command->mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE)))
        return CHANGE_ZEROES;
    if (command->op != FS_WRITE || (command->flags & FS_WRITE_COPIED))
        return CHANGE_KEEPS_PAGES;
    if (worker_self()->asked.is_written_back)
        return CHANGE_WRITES_BACK;
    return command->lock.owner ? CHANGE_WRITES_DIRECT : CHANGE_WRITES_CACHED;
}

/* @command is about to fail with @error without reaching the node. */
static void note_refusal(struct frontend *f, const struct fs_command *command, uint64_t handle,
                         int error, bool is_fenced)
{
    enum change_pages pages = pages_changed_by(command);
    if (pages == CHANGE_WRITES_BACK)
        refused_pages_add(f, (struct refused_writeback){command->ino, handle, command->offset,
                                                        command->size, error, is_fenced});
    drop_written_pages(f, pages, command->ino);
}

static uint64_t removed_by(const struct fs_command *command)
{
    if (command->op == FS_RENAME && !(command->flags & (RENAME_EXCHANGE | RENAME_NOREPLACE)))
        return renamed_dirs_key(command->new_parent, command->new_name, command->new_name_size);
    if (command->op == FS_RMDIR)
        return renamed_dirs_key(command->parent, command->name, command->name_size);
    return 0;
}

/* The previous daemon may not have finished the waits of its reply. */
static void answer_resent(struct call *c, const struct fs_outcome *held)
{
    shared_pages_inherit(c);
    if (!holds_reply(c, held))
        answer_held(c, held);
}

static void change_submit(struct call *c)
{
    if (!sqlite_frames_delay(c))
        shared_pages_submit(c);
}

static void submit_unless_running(struct call *c, const struct fs_outcome *check)
{
    c->request.skips_room_wait = true;
    if (check->error)
        call_complete(c, check->error);
    else
        change_submit(c);
}

static void change_begin(struct call *c)
{
    const struct frontend *f = c->frontend;
    if (!call_wait(c))
        return;
    const struct fs_outcome *held = c->u.change.is_resent ? held_outcome(f, c->request.call) : NULL;
    if (held)
        answer_resent(c, held);
    else if (c->u.change.may_be_running)
        opening_check_truncation(c, submit_unless_running);
    else
        change_submit(c);
}

/* The session of a previous node ID cannot tell whether a resent change took effect. */
static bool could_execute_twice(const struct frontend *f)
{
    return f->config.has_new_node_id && worker_self()->asked.is_repeat &&
           !held_outcome(f, call_number(f));
}

/* The kernel turns the error of a split write into a short count, so the program writes the rest
 * again. After the error of a mapping's page, the program continues without that data. */
static bool error_reaches_writer(fuse_req_t fuse, size_t size)
{
    return !worker_self()->asked.is_written_back &&
           caller_writes_exactly(fuse_req_ctx(fuse)->pid, size);
}

static struct request_early classify(fuse_req_t fuse, const struct fs_command *command,
                                      int open_flags, bool is_durable)
{
    struct request_early early = call_descriptor(command->ino, command->through);
    enum change_pages pages = pages_changed_by(command);
    early_note_name(fuse_req_userdata(fuse), command);
    if (!is_durable && fs_command_can_be_late(command) && pages != CHANGE_WRITES_BACK)
        early_classify(fuse, command, open_flags, &early);
    return early;
}

static void submit_open(fuse_req_t fuse, struct fs_command *command, answer_fn *answer,
                        int open_flags)
{
    struct frontend *f = fuse_req_userdata(fuse);
    if (command->name)
        command->name_size = (uint32_t)strlen(command->name);
    if (command->new_name)
        command->new_name_size = (uint32_t)strlen(command->new_name);
    bool is_too_long = command->name_size > FILE_NAME_MAX || command->new_name_size > FILE_NAME_MAX;
    int refused = is_too_long ? ENAMETOOLONG : pseudo_refuses(command);
    if (refused) {
        fuse_reply_err(fuse, refused);
        return;
    }
    bool is_durable =
        handle_is_synced(command->through) || (command->op == FS_WRITE && (open_flags & O_DSYNC));
    const struct request_early early = classify(fuse, command, open_flags, is_durable);
    uint64_t epoch = 0, handle = command->through;
    if (could_execute_twice(f) ||
        (handle && (fence(f, command, &epoch) < 0 || refused_handles_fail(f, handle)))) {
        note_refusal(f, command, handle, EIO, true);
        fuse_reply_err(fuse, EIO);
        return;
    }
    if (worker_refuses_change()) {
        note_refusal(f, command, handle, EROFS, false);
        fuse_reply_err(fuse, EROFS);
        return;
    }
    size_t name_size = command->parent ? command->name_size : 0;
    struct call *c = call_new(f, fuse, name_size + 1);
    if (!c)
        return;
    if (name_size > 0)
        memcpy(c->name, command->name, name_size);
    c->op = command->op;
    rights_attach(fuse, command);
    c->request.complete = change_complete;
    c->request.precede = precede;
    c->request.is_durable = is_durable;
    c->request.call = call_number(f);
    c->request.patient = true;
    c->request.epoch = epoch;
    c->request.early = early;
    if (epoch && early.role == EARLY_ALLOWED) /* a late change would outlast that session */
        c->request.early.role = EARLY_NEVER;
    c->u.change.answer = answer;
    c->u.change.begin = change_begin;
    c->u.change.ino = command->ino;
    c->u.change.parent = command->parent;
    c->u.change.new_parent = command->new_parent;
    c->u.change.offset = command->offset;
    c->u.change.removed = removed_by(command);
    c->u.change.size = (uint32_t)command->size;
    c->u.change.open_flags = open_flags;
    c->u.change.is_resent = worker_self()->asked.is_repeat;
    c->u.change.pages = pages_changed_by(command);
    c->u.change.locks_no_page = write_locks_no_page(c, &worker_self()->look);
    c->u.change.look_again = has_to_look_again(command);
    c->u.change.may_be_running = command->op == FS_SETATTR && (command->set & FS_SET_UNOPENED) &&
                                 !c->u.change.is_resent && opening_may_be_running(f, command->ino);
    if (command->op == FS_CREATE || command->op == FS_TMPFILE)
        c->u.change.opener = opener_service(fuse, open_flags);
    c->fence.applies = true;
    c->fence.handle = handle;
    c->fence.is_writeback = c->u.change.pages == CHANGE_WRITES_BACK;
    c->fence.service = (uint16_t)(handle >> HANDLE_NUMBER_BITS);
    c->fence.number = c->fence.is_writeback || c->u.change.is_resent ? 0 : c->request.call;
    refused = pid_files_admit(c, command);
    if (refused) {
        note_refusal(f, command, handle, refused, true);
        call_discard(c, refused);
        return;
    }
    if (sqlite_frames_collect(c, command))
        return;
    held_change_prepare(c, command);
    if (c->u.change.look_again)
        command->flags = O_EXCL;
    if (c->u.change.pages == CHANGE_WRITES_DIRECT || c->u.change.pages == CHANGE_WRITES_CACHED)
        append_prepare(c, command);
    if (request_encode(&c->request, command) < 0) {
        note_refusal(f, command, handle, ENOMEM, false);
        call_discard(c, ENOMEM);
        return;
    }
    if (!pid_files_guard(c, command))
        change_begin(c);
}

static void submit(fuse_req_t fuse, struct fs_command *command, answer_fn *answer)
{
    submit_open(fuse, command, answer, 0);
}

/* ---- answers ---- */

static void answer_done(struct call *c, const struct fs_outcome *outcome)
{
    (void)outcome;
    if (c->u.change.removed)
        renamed_dirs_on_removal(
            &c->frontend->caches.renamed_dirs, c->u.change.removed,
            lookups_get_slot(c->frontend->caches.lookups, c->caller, c->u.change.removed));
    fuse_reply_err(c->fuse, 0);
}

static void answer_entry(struct call *c, const struct fs_outcome *outcome)
{
    if (S_ISDIR(outcome->attr.mode))
        kcache_on_mkdir(c->frontend->caches.names, outcome->attr.ino, clock_now_ns());
    reply_entry(c->frontend, c->fuse, &outcome->attr, false,
                (struct lifetime){.is_forced = c->u.change.is_forced});
}

static void answer_create(struct call *c, const struct fs_outcome *outcome)
{
    if (c->frontend->config.is_relaxed)
        database_guard_on_entry(c->frontend, c->u.change.parent, c->name, outcome->attr.ino);
    reply_create(c->frontend, c->fuse, &outcome->attr, c->u.change.open_flags,
                 c->u.change.opener, c->u.change.is_forced);
}

static void answer_setattr(struct call *c, const struct fs_outcome *outcome)
{
    if (c->u.change.pages == CHANGE_TRUNCATES && outcome->attr.size == 0)
        (void)refusals_acknowledge(c->frontend->config.refusals, outcome->attr.ino, UINT64_MAX);
    if (c->u.change.pages == CHANGE_TRUNCATES)
        refused_pages_on_truncate(c->frontend, outcome->attr.ino, c->fence.handle,
                                  outcome->attr.size);
    reply_setattr(c->fuse, &outcome->attr);
}

static void answer_write(struct call *c, const struct fs_outcome *)
{
    if (c->u.change.pages == CHANGE_WRITES_DIRECT)
        rollback_on_written(c->u.change.ino, c->caller);
    fuse_reply_write(c->fuse, c->u.change.size);
}

/* ---- names ---- */

/* Permissions as they were asked for, and the umask, which apply is to judge: the directory may
 * have a default ACL by then. */
static uint32_t mode_to_make(fuse_req_t fuse, mode_t mode)
{
    return mode | (fuse_req_ctx(fuse)->umask & 0777) << FS_UMASK_SHIFT;
}

static void on_create(fuse_req_t fuse, fuse_ino_t parent, const char *name, mode_t mode,
                      struct fuse_file_info *file)
{
    struct fs_command command = {
        .op = FS_TMPFILE, .parent = parent, .mode = mode_to_make(fuse, mode)};
    if (!worker_self()->asked.tmpfile) {
        command.op = FS_CREATE;
        command.name = name;
        command.flags = (uint32_t)(file->flags & (O_EXCL | O_TRUNC | O_ACCMODE));
    }
    submit_open(fuse, &command, answer_create, file->flags);
}

static void on_mkdir(fuse_req_t fuse, fuse_ino_t parent, const char *name, mode_t mode)
{
    struct fs_command command = {
        .op = FS_MKDIR, .parent = parent, .name = name, .mode = mode_to_make(fuse, mode)};
    submit(fuse, &command, answer_entry);
}

static void on_mknod(fuse_req_t fuse, fuse_ino_t parent, const char *name, mode_t mode, dev_t rdev)
{
    struct fs_command command = {
        .op = FS_MKNOD,
        .parent = parent,
        .name = name,
        .mode = mode_to_make(fuse, mode),
        .rdev = (uint32_t)rdev,
    };
    submit(fuse, &command, answer_entry);
}

static void on_symlink(fuse_req_t fuse, const char *target, fuse_ino_t parent, const char *name)
{
    struct fs_command command = {
        .op = FS_SYMLINK,
        .parent = parent,
        .name = name,
        .data = target,
        .data_size = (uint32_t)strlen(target),
    };
    submit(fuse, &command, answer_entry);
}

static void on_link(fuse_req_t fuse, fuse_ino_t ino, fuse_ino_t parent, const char *name)
{
    struct fs_command command = {.op = FS_LINK, .ino = ino, .parent = parent, .name = name};
    submit(fuse, &command, answer_entry);
}

static void on_unlink(fuse_req_t fuse, fuse_ino_t parent, const char *name)
{
    struct fs_command command = {.op = FS_UNLINK, .parent = parent, .name = name};
    submit(fuse, &command, answer_done);
}

static void on_rmdir(fuse_req_t fuse, fuse_ino_t parent, const char *name)
{
    struct fs_command command = {.op = FS_RMDIR, .parent = parent, .name = name};
    submit(fuse, &command, answer_done);
}

static void on_rename(fuse_req_t fuse, fuse_ino_t parent, const char *name, fuse_ino_t new_parent,
                      const char *new_name, unsigned int flags)
{
    struct fs_command command = {
        .op = FS_RENAME,
        .parent = parent,
        .name = name,
        .new_parent = new_parent,
        .new_name = new_name,
        .flags = flags,
    };
    submit(fuse, &command, answer_done);
}

/* ---- inodes ---- */

static uint32_t set_of(int to_set)
{
    static_assert(FUSE_SET_ATTR_MODE == FS_SET_MODE && FUSE_SET_ATTR_UID == FS_SET_UID &&
                      FUSE_SET_ATTR_GID == FS_SET_GID && FUSE_SET_ATTR_SIZE == FS_SET_SIZE &&
                      FUSE_SET_ATTR_ATIME == FS_SET_ATIME && FUSE_SET_ATTR_MTIME == FS_SET_MTIME,
                  "these bits need no translation");
    int set = to_set & (FS_SET_MODE | FS_SET_UID | FS_SET_GID | FS_SET_SIZE);
    /* The kernel sends "now" beside the field itself, whose value is then its own clock's. */
    set |= to_set & FUSE_SET_ATTR_ATIME_NOW ? FS_SET_ATIME_NOW : to_set & FS_SET_ATIME;
    set |= to_set & FUSE_SET_ATTR_MTIME_NOW ? FS_SET_MTIME_NOW : to_set & FS_SET_MTIME;
    return (uint32_t)set;
}

static bool permits_truncation(fuse_req_t fuse, uint64_t ino, bool may_be_rollback)
{
    const struct frontend *f = fuse_req_userdata(fuse);
    const struct frontend_backend *backend = &f->config.backend;
    pid_t thread = fuse_req_ctx(fuse)->pid;
    if (worker_self()->asked.is_repeat &&
        (backend->has_heir(backend->context, call_number(f)) || held_outcome(f, call_number(f))))
        rollback_on_probe(ino, thread); /* the previous daemon has received it */
    return rollback_permits_truncation(ino, thread, may_be_rollback);
}

static void on_setattr(fuse_req_t fuse, fuse_ino_t ino, struct stat *st, int to_set,
                       struct fuse_file_info *file)
{
    struct fs_command command = {
        .op = FS_SETATTR,
        .ino = ino,
        .through = file ? file->fh : 0,
        .set = set_of(to_set),
        .mode = st->st_mode,
        .set_uid = st->st_uid,
        .set_gid = st->st_gid,
        .size = (uint64_t)st->st_size,
        .atime_ns = time_to_ns(st->st_atim),
        .mtime_ns = time_to_ns(st->st_mtim),
    };
    if ((command.set & FS_SET_SIZE) &&
        !permits_truncation(fuse, ino, file && command.set == FS_SET_SIZE)) {
        /* The kernel ignores the result of a rollback. A program can repeat its call. */
        fuse_reply_err(fuse, could_execute_twice(fuse_req_userdata(fuse)) ? EIO : EINTR);
        return;
    }
    if ((command.set & FS_SET_SIZE) && rights_clear_suid(fuse, ino))
        command.set |= FS_SET_KILL_PRIV;
    struct frontend *f = fuse_req_userdata(fuse);
    if (to_set & FUSE_SET_ATTR_ATIME)
        access_times_on_set(f, ino);
    if ((command.set & FS_SET_SIZE) && !open_files_have(f->open_files, ino, USE_WRITE))
        command.set |= FS_SET_UNOPENED;
    submit(fuse, &command, answer_setattr);
}

static void on_write(fuse_req_t fuse, fuse_ino_t ino, const char *bytes, size_t size, off_t offset,
                     struct fuse_file_info *file)
{
    struct fs_command command = {
        .op = FS_WRITE,
        .ino = ino,
        .through = file->fh,
        .offset = (uint64_t)offset,
        .data = bytes,
        .data_size = (uint32_t)size,
        .size = size,
        .lock.owner = file->lock_owner,
    };
    const struct frontend *f = fuse_req_userdata(fuse);
    ASSERT(size <= WRITE_SIZE_MAX); /* max_write */
    if (file->lock_owner)
        rollback_on_write(ino, fuse_req_ctx(fuse)->pid);
    if (could_execute_twice(f) && !error_reaches_writer(fuse, size))
        f->config.backend.abandon(f->config.backend.context);
    if (file->lock_owner == 0 && !file->writepage)
        pages_on_fill(f->caches.pages, ino, PAGES_FROM_WRITE, size);
    else if (file->lock_owner && direct_request_refuse(fuse, ino, file, offset, size))
        return;
    if (file->writepage)
        command.flags |= FS_WRITE_MAPPED;
    /* The kernel has cleared suid by a SETATTR of its own; a chmod may have come in between. */
    if (file->lock_owner ? worker_self()->asked.kill_suid
                         : !file->writepage && rights_clear_suid(fuse, ino))
        command.flags |= FS_WRITE_KILL_PRIV;
    submit_open(fuse, &command, answer_write, file->flags);
}

static void on_fallocate(fuse_req_t fuse, fuse_ino_t ino, int mode, off_t offset, off_t size,
                         struct fuse_file_info *file)
{
    struct fs_command command = {
        .op = FS_FALLOCATE,
        .ino = ino,
        .through = file->fh,
        .offset = (uint64_t)offset,
        .size = (uint64_t)size,
        .mode = (uint32_t)mode,
    };
    submit(fuse, &command, answer_done);
}

static void answer_copy(struct call *c, const struct fs_outcome *outcome)
{
    if (outcome->offset > 0 && shared_pages_repeat_copy(c->frontend, c->u.change.ino))
        fuse_reply_err(c->fuse, EOPNOTSUPP);
    else
        fuse_reply_write(c->fuse, outcome->offset);
}

void submit_copy(fuse_req_t fuse, struct fs_command *command)
{
    command->flags = rights_clear_suid(fuse, command->ino) ? FS_WRITE_KILL_PRIV : 0;
    if (!could_execute_twice(fuse_req_userdata(fuse)) && rights_are_unknown(fuse) &&
        rights_may_have(fuse, command->ino, S_ISUID | S_ISGID)) {
        fuse_reply_err(fuse, EOPNOTSUPP); /* the kernel then uses WRITE, which has kill_suid */
        return;
    }
    if (shared_pages_forbid_copy(fuse_req_userdata(fuse), command) ||
        mixed_copy_has_lost_input(command)) {
        fuse_reply_err(fuse, EOPNOTSUPP);
        return;
    }
    void *bytes =
        command->op == FS_COPY ? small_copy_as_write(fuse_req_userdata(fuse), command) : NULL;
    submit(fuse, command, answer_copy);
    free(bytes);
}

static void on_copy_file_range(fuse_req_t fuse, fuse_ino_t from, off_t from_offset,
                               struct fuse_file_info *from_file, fuse_ino_t to, off_t to_offset,
                               struct fuse_file_info *to_file, size_t size, int flags)
{
    struct frontend *f = fuse_req_userdata(fuse);
    struct fs_command command = {
        .op = FS_COPY,
        .ino = to,
        .through = to_file->fh,
        .offset = (uint64_t)to_offset,
        .from_ino = from,
        .from_offset = (uint64_t)from_offset,
        .size = size,
    };
    if (flags != 0) {
        fuse_reply_err(fuse, EINVAL);
    } else if (locked_look(f->locked, from, from_file->fh).is_lost || /* as a read of it */
               refused_pages_fail_read(f, from, from_file->fh, true, command.from_offset, size)) {
        fuse_reply_err(fuse, EIO);
    } else {
        access_times_on_copy(f, from, from_file->fh);
        submit_copy(fuse, &command);
    }
}

/* ---- extended attributes ---- */

/* Empty data removes the list. Where the kernel does not say who may keep sgid, it stays. */
static void set_acl(fuse_req_t fuse, struct fs_command *c)
{
    c->op = FS_SET_ACL;
    c->flags = (strcmp(c->name, ACL_DEFAULT_NAME) == 0 ? FS_ACL_DEFAULT : 0) |
               (worker_self()->asked.kill_sgid ? FS_ACL_KILL_SGID : 0);
    c->name = NULL;
    submit(fuse, c, answer_done);
}

/* The attributes of paxfs itself are read-only. */
static void change_xattr(fuse_req_t fuse, struct fs_command *c)
{
    if (acl_is_name(c->name))
        set_acl(fuse, c);
    else if (strncmp(c->name, "system.", 7) == 0 || strncmp(c->name, "paxfs.", 6) == 0)
        fuse_reply_err(fuse, EOPNOTSUPP);
    else
        submit(fuse, c, answer_done);
}

static void on_setxattr(fuse_req_t fuse, fuse_ino_t ino, const char *name, const char *value,
                        size_t size, int flags)
{
    struct fs_command command = {
        .op = FS_SETXATTR,
        .ino = ino,
        .name = name,
        .data = value,
        .data_size = (uint32_t)size,
        .flags = (uint32_t)flags,
    };
    change_xattr(fuse, &command);
}

static void on_removexattr(fuse_req_t fuse, fuse_ino_t ino, const char *name)
{
    change_xattr(fuse, &(struct fs_command){.op = FS_REMOVEXATTR, .ino = ino, .name = name});
}

void frontend_change_ops(struct fuse_lowlevel_ops *ops)
{
    ops->create = on_create;
    ops->mkdir = on_mkdir;
    ops->mknod = on_mknod;
    ops->symlink = on_symlink;
    ops->link = on_link;
    ops->unlink = on_unlink;
    ops->rmdir = on_rmdir;
    ops->rename = on_rename;
    ops->setattr = on_setattr;
    ops->write = on_write;
    ops->fallocate = on_fallocate;
    ops->copy_file_range = on_copy_file_range;
    ops->setxattr = on_setxattr;
    ops->removexattr = on_removexattr;
}
