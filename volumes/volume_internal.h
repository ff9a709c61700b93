/* volumes/volume_internal.h: shared by the files that implement volumes/volume.h.
 * volumes/README.md describes the layout and the protocols.
 *
 * Functions that take a job and return int return 0 or a descriptor, or -1 after they have set the
 * job's error. */
#ifndef VOLUMES_VOLUME_INTERNAL_H
#define VOLUMES_VOLUME_INTERNAL_H

#include <sys/file.h>
#include <sys/stat.h>
#include <sys/types.h>

#include "fs/tree_snapshot.h"
#include "fs/volume_layout.h"
#include "rpc/admin.h"
#include "volumes/ownership.h"
#include "volumes/volume.h"

#define SNAPSHOTS_DIR ".snapshots"
#define DATA_DIR      "data"
#define USERS_DIR     "users"
#define SETTINGS      "settings"
#define RESTORING     "restoring"
#define WAIVER        ".waiver.released" /* the suffix of a file in USERS_DIR; see hosts.c */

/* ---- job.c: runs each call in a thread ---- */

/* A job has copies of its arguments and results, because it can outlive its caller. */
struct volume_job {
    int (*run)(struct volume_job *j);
    bool is_change;       /* waits for the earlier changes of `name`, and syncs afterwards */
    bool is_creation;     /* creates the volumes directory if necessary */
    bool frees_space;     /* may spend all of the reserve */
    bool must_finish;     /* runs even after its caller has given up */
    bool needs_no_quorum; /* runs without the open directories */
    int (*undo)(struct volume_job *j); /* runs unless the caller receives a success */

    char name[VOLUME_NAME_MAX + 1], snapshot[VOLUME_SNAPSHOT_NAME_MAX + 1];
    char new_name[VOLUME_NAME_MAX + 1], user[VOLUME_USER_MAX + 1], member[MEMBER_NAME_MAX + 1];
    struct volume_options options;
    unsigned flags;
    bool only_grows, keeps_previous, is_unique, spares_other_hosts;
    uint64_t retention_s, listed_ns;
    volume_restorer *restorer;

    struct volume_error error;
    struct volume_info info;
    struct volume_list list;

    struct volumes_host host;
    struct volume_hosts members;    /* empty: not fetched yet */
    struct volume_hosts fenced;     /* among `members` */
    struct volume_hosts data_hosts; /* `members` without arbiters */
    uint64_t began_ns;              /* when the call was made */
    unsigned early_purges;
    uint64_t available_bytes, missing_bytes; /* before a restore that was too large */
    bool is_estimate, ignores_estimate;      /* as in struct volume_restore */
    uint64_t wanted_bytes;                   /* of room_run_yield() */
    bool has_room;
    dev_t device;
    int mount, root, snapshots, trash, work; /* directories; -1 if they do not exist */
    struct volume_thread *thread;
};

/* Unless @j already has an error, runs a copy of it, and copies it back if it ends in time. */
enum volume_code job_run(struct volumes *v, struct volume_job *j, struct volume_error *error);
/* Fails if the caller has given up. Call it before the step that makes a change visible. */
int job_check_wanted(struct volume_job *j);
/* Declares that the job takes time in proportion to the data, and continues after the timeout. */
int job_begin_long(struct volume_job *j);
/* Marks a step that takes as long, in a job that must still end when its caller gives up. */
void job_set_busy(struct volume_job *j, bool is_busy);
/* Sets the error. The message is prefixed with the name of the volume. */
int job_fail(struct volume_job *j, enum volume_code code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Sets the error from errno. @action completes "cannot ...". */
int job_fail_errno(struct volume_job *j, const char *action);

/* ---- directory.c: file operations that follow no symbolic link; -1 with errno on failure ---- */

struct directory_names {
    char (*names)[NAME_MAX + 1]; /* the caller calls free() */
    size_t count;
};

/* Copies as much of @text as fits into the array @to. */
#define TEXT_COPY(to, text) text_copy(to, sizeof(to), text)
void text_copy(char *to, size_t room, const char *text);
void text_random_id(char id[VOLUME_ID_MAX + 1]);

/* Whether errno says that a file or its directory does not exist. */
bool directory_is_gone(void);
/* Also true if the name has a different file type. */
bool directory_is_absent(void);
/* In these functions, a @dir of -1 is an empty directory. */
int directory_open(int dir, const char *name);
int directory_open_to_write(int dir, const char *name);
int directory_list(int dir, struct directory_names *list);
int directory_read(int dir, const char *name, char *text, size_t room);
/* Ignores -1, and preserves errno. */
void directory_close(int dir);
/* Opens a subdirectory, after creating it if necessary. */
int directory_make(int dir, const char *name, mode_t mode);
/* Replaces a file atomically. */
int directory_write(int dir, const char *name, const char *text);
/* Never replaces the target. */
int directory_move(int from_dir, const char *from, int to_dir, const char *to);
/* Deletes a tree of any depth. */
int directory_delete(int dir, const char *name);

/* ---- layout.c, mounts.c: the mount and the volumes directory ---- */

/* Sets `host` and `device`, without a call into the mount. @given may be "". */
int layout_find_mount(struct volume_job *j, const char *given);
int layout_fail_not_mounted(struct volume_job *j, const char *place);
int layout_open(struct volume_job *j);
void layout_close(struct volume_job *j);
/* Whether any process of this host has a bind mount of the volume, or of a part of it, that can
 * belong to @u. */
struct volume_user;
bool layout_is_bound(const struct volume_job *j, const char *name, const struct volume_user *u);
/* Whether a directory is in the mount, and only root or the caller can replace its entries. */
bool layout_is_trusted(const struct volume_job *j, const struct stat *st);
/* False in a container, where layout_is_bound() misses the host's other processes. */
bool layout_sees_host(const struct volume_job *j);

/* ---- requests.c: admin requests to the local daemon ---- */

struct volume_quota {
    bool exists, is_counting, is_exclusive;
    uint64_t limit_bytes, used_bytes, used_inodes;
    char owner[MEMBER_NAME_MAX + 1];
    struct volume_hosts barred;
    uint64_t epoch; /* of this host's session */
};

/* Frees @params, which may be NULL. After a success, the caller deinitializes @response. */
int requests_call(struct volume_job *j, const char *method, struct buffer *params,
                  struct admin_response *response);
void requests_catch_up(struct volume_job *j);
int requests_get_quota(struct volume_job *j, uint64_t ino, struct volume_quota *quota);
/* Returns once the files are counted. A limit of 0 only counts. */
int requests_set_quota(struct volume_job *j, uint64_t ino, uint64_t limit_bytes);
/* Turns the result of a function of volumes/ownership.h into that of a job. */
int requests_check_ownership(struct volume_job *j, int rc, const struct ownership *o);
/* Fetches the job's lists of members again. */
int requests_refresh_members(struct volume_job *j);
/* Whether @host is known not to be a member. */
bool requests_has_left(struct volume_job *j, const char *host);
/* Whether `paxfs fence` is known to have stopped the mount of @host. */
bool requests_is_fenced(struct volume_job *j, const char *host);
/* Fails if the daemon reports that a fence stops this host's mount. */
int requests_check_own_fence(struct volume_job *j);
/* Lists, creates and deletes snapshots of the whole filesystem. All need a quorum. */
int requests_list_snapshots(struct volume_job *j, struct admin_response *response);
/* @slot is 0 if the reply was lost. The deletion then relies on the name, which is random. */
int requests_create_snapshot(struct volume_job *j, const char *name, uint64_t *slot);
int requests_delete_snapshot(struct volume_job *j, const char *name, uint64_t slot);

/* ---- entry.c: the directory of a volume, a removed volume or a snapshot ---- */

struct volume_entry {
    int dir, data;
    uint64_t data_ino;
    struct volume_info info; /* the names, the path and the stored settings */
};

/* Opens the entry @name of @parent. Fails with VOLUME_NOT_FOUND if it is missing or an unrelated
 * file, and with VOLUME_FAILED if it is damaged. */
int entry_open(struct volume_job *j, int parent, const char *name, struct volume_entry *e);
/* Also opens a damaged entry, and sets its `problem`. Its `data` may then be -1. */
int entry_open_any(struct volume_job *j, int parent, const char *name, struct volume_entry *e);
void entry_close(struct volume_entry *e);
/* Sets the names and the path from @name, which is "VOLUME" or "VOLUME@SNAPSHOT". */
void entry_set_name(const struct volume_job *j, struct volume_info *info, const char *name);
int entry_fail_missing(struct volume_job *j, const char *name);
int entry_check_fits(struct volume_job *j, uint64_t used_bytes, uint64_t size_bytes);

typedef int entry_action(struct volume_job *j, struct volume_entry *e);
/* Calls @action for the job's volume. */
int entry_with_volume(struct volume_job *j, entry_action *action);
/* Calls @action for each entry of @parent that has the job's names, as far as they are set.
 * Continues after a damaged entry or a failed action, and fails at the end. */
int entry_for_each(struct volume_job *j, int parent, entry_action *action);
/* Like entry_for_each(), but also passes damaged entries to @action. */
int entry_list(struct volume_job *j, int parent, entry_action *action);

/* Closes the directory of a volume to other users, if they could otherwise change its data. */
int entry_protect(struct volume_job *j, struct volume_entry *e);
int entry_save(struct volume_job *j, const struct volume_entry *e);
/* Returns 1 if a restore has begun and not finished. */
int entry_is_restoring(struct volume_job *j, const struct volume_entry *e);
int entry_check_complete(struct volume_job *j, const struct volume_entry *e);
/* Gets the quota, and first sets it again if a backup or a copy of the tree has lost it. */
int entry_require_quota(struct volume_job *j, const struct volume_entry *e,
                        struct volume_quota *quota);
/* Sets the job's `info` to the settings, the usage and the users of a volume. */
int entry_describe(struct volume_job *j, struct volume_entry *e);
/* Appends @info to the job's list. */
int entry_append(struct volume_job *j, const struct volume_info *info);
/* Describes and appends a volume, which may be damaged. */
int entry_append_volume(struct volume_job *j, struct volume_entry *e);
int entry_measure(struct volume_job *j, int dir, struct volume_space *space);
int entry_run_get(struct volume_job *j);
int entry_run_find_stored(struct volume_job *j);
int entry_run_list_stored(struct volume_job *j);
int entry_run_list(struct volume_job *j);
int entry_run_resize(struct volume_job *j);
int entry_run_capacity(struct volume_job *j);

/* ---- users.c: the records in NAME/users ---- */

/* Stored together with enum volume_attach_flag. */
enum {
    USER_OWNS = 0x100,     /* needs the ownership of the quota */
    USER_RESTORES = 0x200, /* tolerates no other user */
    USER_LINGERS = 0x400,  /* detached while its host had a mount of the volume */
};
enum { USER_BOOT_ID_SIZE = 36 };

struct volume_user {
    char file[NAME_MAX + 1], host[MEMBER_NAME_MAX + 1], boot_id[USER_BOOT_ID_SIZE + 1];
    unsigned flags;
    uint64_t generation; /* of the ownership; without USER_OWNS, the epoch of its host's session */
    uint64_t since_s;    /* on the host's boot clock */
    bool is_local, is_pending;
    bool writes_at_target; /* its ID names a bind mount, which is writable */
    bool is_released;      /* by an administrator, or for as long as its host is fenced */
};

struct volume_users {
    int dir;
    struct volume_user *items;
    size_t count;
};

/* Opens and loads the records. With @lock, an operation of flock(), first locks the volume against
 * the other processes of this host. Call users_close() even after a failure. */
int users_open(struct volume_job *j, const struct volume_entry *e, int lock,
               struct volume_users *users);
void users_close(struct volume_users *users);
int users_reload(struct volume_job *j, struct volume_users *users);
/* Deletes the records that are provably stale. Needs the lock. */
int users_prune(struct volume_job *j, const char *name, struct volume_users *users);
/* Finds the record of the job's user on this host. */
const struct volume_user *users_find(const struct volume_job *j, const struct volume_users *users);
/* Creates and deletes this host's pending record. */
int users_announce(struct volume_job *j, const struct volume_users *users, unsigned flags);
void users_withdraw(const struct volume_job *j, const struct volume_users *users);
/* Creates or replaces the record of the job's user. */
int users_record(struct volume_job *j, const struct volume_users *users, unsigned flags,
                 uint64_t generation);
int users_delete(struct volume_job *j, const struct volume_users *users,
                 const struct volume_user *user);
void users_summarize(const struct volume_users *users, struct volume_info *info);
int users_fail_in_use(struct volume_job *j, const struct volume_user *user);
int users_run_release(struct volume_job *j);

/* ---- hosts.c: the hosts that have a volume on record; @users_dir is its USERS_DIR ---- */

/* Creates the directories of a new volume's records, with only this host on record. */
int hosts_init(struct volume_job *j, const struct volume_entry *e);
/* Puts this host on record. Needs the lock. */
int hosts_record(struct volume_job *j, const struct volume_entry *e, int users_dir);
/* Takes @host off the record, until its next attach. */
int hosts_release(struct volume_job *j, const struct volume_entry *e, int users_dir,
                  const char *host);
int hosts_find(struct volume_job *j, const struct volume_entry *e, int users_dir,
               struct volume_hosts *found);
/* Succeeds if no other host is on record. Otherwise takes this host off the record, and fails with
 * VOLUME_IN_USE. Needs the lock. */
int hosts_withdraw(struct volume_job *j, const struct volume_entry *e, int users_dir);

/* ---- guard.c: bars ---- */

/* For a writer, ends this host's bar, and bars the silent writers of a guarded volume. Needs the
 * lock and a pending record. May reload @users. */
int guard_admit(struct volume_job *j, const struct volume_entry *e, struct volume_users *users,
                const struct volume_quota *quota, unsigned flags);
/* Ends this host's bar, if @quota has one. */
int guard_unbar(struct volume_job *j, uint64_t ino, const struct volume_quota *quota);
/* Ends this host's bar unless it has a writer. Needs the lock. */
int guard_unbar_if_unused(struct volume_job *j, const struct volume_entry *e,
                          const struct volume_users *users);
int guard_run_set_shared(struct volume_job *j);

/* ---- attach.c ---- */

/* Leaves a pending record, which prevents conflicting users and removal until the caller withdraws
 * it. Sets @generation for the record. Needs the lock. */
int attach_admit(struct volume_job *j, const struct volume_entry *e, struct volume_users *users,
                 unsigned flags, uint64_t *generation);
int attach_run(struct volume_job *j);
int attach_run_detach(struct volume_job *j);

/* ---- group.c ---- */

int group_run(struct volume_job *j);

/* ---- work.c: the directories in .work, in which entries are built and deleted ---- */

struct volume_work {
    int dir;
    char name[MEMBER_NAME_MAX + 1 + VOLUME_ID_MAX + 1];
    char snapshot[TREE_SNAPSHOT_NAME_MAX + 1]; /* of work_freeze(); "": none */
    uint64_t snapshot_slot;
};

int work_begin(struct volume_job *j, struct volume_work *w);
/* Opens an unchanging view of @source, "VOLUME" or "VOLUME@SNAPSHOT", valid until work_end(). */
int work_freeze(struct volume_job *j, struct volume_work *w, const char *source,
                struct volume_entry *frozen);
/* Deletes the directory, unless it was moved into place. Preserves the job's error. */
void work_end(struct volume_job *j, struct volume_work *w);
/* Atomically takes the entry @name from @parent, and deletes it. Fails with VOLUME_NOT_FOUND. */
int work_discard(struct volume_job *j, int parent, const char *name);
/* Deletes the remains of killed jobs. */
int work_collect(struct volume_job *j);

/* ---- create.c, snapshots.c ---- */

/* Creates an entry with an empty data directory in @w. Close @e even after a failure. */
int create_entry(struct volume_job *j, const struct volume_work *w, struct volume_entry *e);
/* Copies the files of @from into the new entry @to. */
int create_copy(struct volume_job *j, const struct volume_entry *from,
                const struct volume_entry *to);
int create_run(struct volume_job *j);
int snapshots_run_create(struct volume_job *j);
int snapshots_run_list(struct volume_job *j);
int snapshots_run_delete(struct volume_job *j);
int snapshots_run_restore(struct volume_job *j);

/* ---- bins.c: the directories in .trash ---- */

struct volume_bin {
    const char *file;
    int dir;
    bool is_empty;             /* a removal, undeletion or purge is running, or was killed */
    uint64_t removed_ns;       /* of an empty bin: its last change */
    struct volume_entry entry; /* may be damaged */
};

typedef int bin_action(struct volume_job *j, struct volume_bin *bin, void *context);
/* Calls @action for the bins with the name or ID @filter ("": all), oldest first, and returns its
 * first result other than 0. Ignores VOLUME_NOT_FOUND. */
int bins_for_each(struct volume_job *j, const char *filter, bin_action *action, void *context);
/* Renames the bin @file, which has received the job's volume. A failure is harmless. */
void bins_label(struct volume_job *j, const char *file);
/* Whether the bin @file may belong to an unfinished removal of the volume @name. */
bool bins_may_receive(const char *file, const char *name);
int bins_purge(struct volume_job *j, struct volume_bin *bin);

/* ---- trash.c ---- */

/* Makes every unfinished removal of @name fail. */
int trash_cancel(struct volume_job *j, const char *name);
int trash_run_remove(struct volume_job *j);
int trash_run_list(struct volume_job *j);
int trash_run_undelete(struct volume_job *j);
int trash_run_purge(struct volume_job *j);
int trash_run_retention(struct volume_job *j);
int trash_expire(struct volume_job *j);
int trash_run_tidy(struct volume_job *j);

/* ---- gain.c: lower bounds of the bytes that a deletion frees ---- */

struct volume_gain {
    uint64_t enough;          /* the search may end once `freed` has reached this */
    uint64_t freed, examined; /* `examined` also counts shared data */
};

/* Gets the amount by which the cluster's usage exceeds its capacity, and whether deleted files are
 * kept for a silent host. */
int gain_needed(struct volume_job *j, uint64_t *excess, bool *is_held);
/* Whether the cluster has less than @wanted free, and the daemon purges for the calls that lack it.
 */
bool gain_is_left_to_daemon(struct volume_job *j, uint64_t wanted);
int gain_of_inode(struct volume_job *j, const struct stat *st, uint64_t enough, uint64_t *freed);
int gain_of_bin(struct volume_job *j, const struct volume_bin *bin, struct volume_gain *gain);

/* ---- reserve.c ---- */

void reserve_fill(struct volume_job *j);
/* Both return false if nothing is left to free. */
bool reserve_shorten(const struct volume_job *j);
bool reserve_delete(const struct volume_job *j);

/* ---- room.c: spends the reserve, and purges removed volumes early ---- */

/* Calls @run, and repeats it after VOLUME_NO_SPACE while room can be made. */
int room_run(struct volume_job *j, int (*run)(struct volume_job *j));
/* Like requests_set_quota(), but makes room if the cluster has the maximum number of quotas. */
int room_add_quota(struct volume_job *j, uint64_t ino, uint64_t limit_bytes);
/* Makes room for the files of containers, and fills the reserve. */
int room_maintain(struct volume_job *j);
/* Purges one volume for a change that needs `wanted_bytes`, and sets `has_room`. */
int room_run_yield(struct volume_job *j);

/* ---- maintain.c ---- */

int maintain_run(struct volume_job *j);

#endif
