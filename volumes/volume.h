/* volumes/volume.h: named volumes for containers, as directories of a paxfs mount. This is the
 * common layer of `paxfs volume`, the Docker plugin and the CSI driver. All state is in the
 * filesystem (volumes/README.md), so any host can serve any request.
 *
 * All functions are thread-safe. Those with a struct volume_error return its code, and set their
 * outputs only on success. Outputs other than lists may be NULL. A successful change is durable.
 *
 * No call waits longer than the timeout, because it accesses the mount from a separate thread.
 * Changes to one volume run in the order of their calls. After a timeout, a copy or a detach still
 * completes, an attach is undone, and any other change happens only if its last step had begun. */
#ifndef VOLUMES_VOLUME_H
#define VOLUMES_VOLUME_H

#include <limits.h>
#include <stddef.h>
#include <stdint.h>

#include "base/limits.h"

enum {
    VOLUME_NAME_MAX = 128, /* sizes are in bytes, without the NUL */
    VOLUME_SNAPSHOT_NAME_MAX = 120,
    VOLUME_SOURCE_MAX = VOLUME_NAME_MAX + 1 + VOLUME_SNAPSHOT_NAME_MAX,
    VOLUME_USER_MAX = 1024,
    VOLUME_ID_MAX = 16,
    VOLUME_MESSAGE_SIZE = 1024,
    VOLUME_TIMEOUT_MS = 20000,
    VOLUME_BIND_S = 10, /* see volume_attach() */
};

enum volume_code {
    VOLUME_OK = 0,
    VOLUME_INVALID,     /* a malformed name or option */
    VOLUME_NOT_FOUND,   /* the volume, snapshot or source does not exist */
    VOLUME_EXISTS,      /* the name exists with different settings */
    VOLUME_IN_USE,      /* a user of the volume, or an unfinished restore, prevents the call */
    VOLUME_IN_PROGRESS, /* a copy continues in the background; repeat the call */
    VOLUME_TOO_SMALL,   /* the data does not fit the size */
    VOLUME_NO_SPACE,    /* the filesystem is full, or has the maximum number of quotas */
    VOLUME_NOT_MOUNTED, /* paxfs is not mounted */
    VOLUME_UNAVAILABLE, /* no quorum or no daemon; repeat the call */
    VOLUME_UNSUPPORTED, /* the cluster's feature level is too low */
    VOLUME_FAILED,      /* any other error */
};

#define NO_SPACE_REMEDY                                                                            \
    FORMATTED("delete files or snapshots, or run %s", COMMAND("volume purge NAME"))

struct volume_error {
    enum volume_code code;
    char message[VOLUME_MESSAGE_SIZE]; /* one line of valid UTF-8: object, cause and remedy */
};

/* ---- errors, names and options: pure, in options.c ---- */

/* Returns @code. */
enum volume_code volume_error_set(struct volume_error *error, enum volume_code code,
                                  const char *format, ...) __attribute__((format(printf, 3, 4)));

/* A name begins with an ASCII letter or digit, and may also contain '_', '.' and '-'. */
bool volume_is_name(const char *name);
bool volume_is_snapshot_name(const char *name);

/* All zero: the defaults, which are no limit, root:root and mode 0755, or those of the source. */
struct volume_options {
    uint64_t size_bytes; /* 0: not specified */
    bool has_uid, has_gid, has_mode, has_exclusive, has_shared;
    bool keeps_uid, keeps_gid;        /* set by the keys uid and gid, which override owner */
    bool is_unknown;                  /* the settings of the volume are lost */
    uint32_t uid, gid, mode;          /* of the volume's root directory */
    bool is_exclusive;                /* only one host at a time can change the volume */
    bool is_open;                     /* without an owner or a source, the default mode is 0777 */
    bool is_shared;                   /* a new writer bars no host */
    char from[VOLUME_SOURCE_MAX + 1]; /* "", "VOLUME" or "VOLUME@SNAPSHOT" */
};

/* Keys: size, owner (UID[:GID]), uid, gid, mode (octal), exclusive and shared (true, false; "" is
 * true), and from. */
enum volume_code volume_options_set(struct volume_options *options, const char *key,
                                    const char *value, struct volume_error *error);

enum volume_access { VOLUME_ACCESS_GUARDED, VOLUME_ACCESS_SHARED, VOLUME_ACCESS_EXCLUSIVE };

/* Both take the options of a volume that exists. */
enum volume_access volume_access_of(const struct volume_options *options);
const char *volume_access_name(const struct volume_options *options);

struct volume_hosts {
    uint32_t count;
    char names[MEMBERS_MAX][MEMBER_NAME_MAX + 1];
};

bool volume_hosts_contain(const struct volume_hosts *hosts, const char *name);

/* ---- the handle ---- */

struct volumes;

struct volumes_config {
    const char *mount;     /* a mount point or state directory; NULL: root's only paxfs mount */
    uint32_t timeout_ms;   /* 0: VOLUME_TIMEOUT_MS */
    bool waits_for_copies; /* while there is a quorum, instead of VOLUME_IN_PROGRESS */
    bool maintains;        /* for services: a thread calls volumes_maintain() every 30 s */
};

/* Returns NULL without memory. paxfs need not be mounted, because every call looks for the mount.
 */
struct volumes *volumes_open(const struct volumes_config *config);
/* Does not wait for calls that have timed out. No other call may be running. */
void volumes_close(struct volumes *v);

/* The client for which a thread of a service works. @is_gone must not block, and any thread may
 * call it. */
struct volumes_caller {
    bool (*is_gone)(void *context);
    void *context;
};

/* Once @caller is gone, the calls of this thread end as after their timeout. NULL: no caller. */
void volumes_set_caller(const struct volumes_caller *caller);
bool volumes_caller_is_gone(void);

struct volume_space {
    uint64_t total_bytes, used_bytes, available_bytes;
    uint64_t total_inodes, used_inodes, available_inodes;
};

struct volumes_host {
    char name[MEMBER_NAME_MAX + 1]; /* of this member */
    char mount[PATH_MAX], state_dir[PATH_MAX];
};

/* Needs the mount, but no quorum. */
enum volume_code volumes_host(struct volumes *v, struct volumes_host *host,
                              struct volume_error *error);
/* The space for all volumes together. */
enum volume_code volumes_capacity(struct volumes *v, struct volume_space *space,
                                  struct volume_error *error);
/* Deletes expired removed volumes, the remains of killed calls, and stale users. On a full
 * filesystem, also purges the oldest removed volumes. */
enum volume_code volumes_maintain(struct volumes *v, struct volume_error *error);
/* Purges the oldest removed volume whose space helps a change that needs @bytes. Sets *@has_room
 * unless the shortage remains, and no volume can end it. */
enum volume_code volumes_yield(struct volumes *v, uint64_t bytes, bool *has_room,
                               struct volume_error *error);
/* Deletes only expired removed volumes and the remains of killed calls, and visits no volume. */
enum volume_code volumes_tidy(struct volumes *v, struct volume_error *error);
/* Gets the time for which removed volumes are kept, after setting it if @set_s is not NULL. */
enum volume_code volumes_retention(struct volumes *v, const uint64_t *set_s, uint64_t *retention_s,
                                   struct volume_error *error);

/* ---- volumes ---- */

/* A volume, a removed volume or a snapshot. */
struct volume_info {
    char name[VOLUME_NAME_MAX + 1];              /* for a snapshot, that of its volume */
    char snapshot[VOLUME_SNAPSHOT_NAME_MAX + 1]; /* "" for a volume */
    char id[VOLUME_ID_MAX + 1];                  /* random; differs if a name is used again */
    char path[PATH_MAX];                         /* the directory with the files */
    struct volume_options options;               /* as created, but with the current size */
    struct volume_space space;                   /* for a snapshot, only the used amounts */
    uint64_t created_s, removed_s;
    bool is_restoring;                /* a restore is running, or was interrupted */
    char writer[MEMBER_NAME_MAX + 1]; /* the only host that can change it, or "" */
    struct volume_hosts barred;       /* the hosts whose changes are refused */
    uint32_t user_count, host_count;
    char hosts[MEMBERS_MAX][MEMBER_NAME_MAX + 1]; /* of the users, sorted */
    /* Only in lists: the damage and its remedy, or "". If it is set, the settings and the usage
     * may be missing, and the calls about this volume fail with VOLUME_FAILED. */
    char problem[VOLUME_MESSAGE_SIZE];
    bool has_unknown_users; /* the damage includes the records of the users */
};

struct volume_list {
    struct volume_info *items; /* sorted by name, then snapshot; the caller calls free() */
    size_t count;
};

/* Succeeds if the volume exists and agrees with every option that is specified. */
enum volume_code volume_create(struct volumes *v, const char *name,
                               const struct volume_options *options, struct volume_info *info,
                               struct volume_error *error);
enum volume_code volume_get(struct volumes *v, const char *name, struct volume_info *info,
                            struct volume_error *error);
/* Whether this host's own copy of the files has the volume, even a damaged one. This needs no
 * quorum, so the result may be outdated. False without the mount. */
bool volume_is_stored_here(struct volumes *v, const char *name);
/* Lists only the names of those volumes. The list is empty if nothing has changed since the call
 * that set *@version, which starts as 0. An incomplete list leaves it unchanged. */
enum volume_code volume_list_stored(struct volumes *v, uint64_t *version, struct volume_list *list,
                                    struct volume_error *error);
enum volume_code volume_list(struct volumes *v, struct volume_list *list,
                             struct volume_error *error);
/* A size of 0 removes the limit. With @only_grows, a larger or unlimited volume stays as it is. */
enum volume_code volume_resize(struct volumes *v, const char *name, uint64_t size_bytes,
                               bool only_grows, struct volume_info *info,
                               struct volume_error *error);
/* Makes a volume shared or guarded, also while it is in use. Existing bars remain. */
enum volume_code volume_set_shared(struct volumes *v, const char *name, bool is_shared,
                                   struct volume_info *info, struct volume_error *error);
/* Fails with VOLUME_IN_USE if any host uses the volume. Its snapshots remain. */
enum volume_code volume_remove(struct volumes *v, const char *name, struct volume_error *error);
/* For a caller that knows only the containers of this host. Also fails with VOLUME_IN_USE while
 * another member has the volume on record: it has created or attached the volume, and has not made
 * this call since. */
enum volume_code volume_remove_if_last(struct volumes *v, const char *name,
                                       struct volume_error *error);

/* @name is a name, an ID, or NULL for all. */
enum volume_code volume_list_removed(struct volumes *v, const char *name, struct volume_list *list,
                                     struct volume_error *error);
/* @name is an ID, or selects the last removed volume of that name. @new_name may be NULL. */
enum volume_code volume_undelete(struct volumes *v, const char *name, const char *new_name,
                                 struct volume_info *info, struct volume_error *error);
/* Permanently deletes the removed volume with this name or ID, and fails with VOLUME_INVALID if
 * there are several. NULL deletes all removed volumes. */
enum volume_code volume_purge(struct volumes *v, const char *name, struct volume_error *error);

/* ---- users ---- */

enum volume_attach_flag {
    VOLUME_READ_ONLY = 1, /* the caller mounts it read-only; never moves an exclusive volume */
    VOLUME_EXCLUSIVE = 2, /* treat the volume as exclusive, even if it was not created so */
    VOLUME_SINGLE = 4,    /* exclusive, and no second user on this host either */
    VOLUME_EXPIRES = 8,   /* the user is stale if, after 2 minutes, this host has no mount of the
                             volume in any mount namespace; such a mount also defers a detach */
};

/* The mount option that distinguishes a writer's bind mount, and all mounts that are made from it,
 * from the other mounts of its volume. The kernel copies it, and it has no effect on paxfs. */
#define VOLUME_MOUNT_MARK "nodiratime"

/* Records that @user, any text that is unique on this host, uses the volume until it is detached or
 * the host reboots. Mounts nothing. A repeated call succeeds, but fails with VOLUME_EXISTS if the
 * flags differ.
 *
 * A @user that is an absolute path, or "sha256-" and its hash, names the caller's bind mount. It is
 * stale if, after VOLUME_BIND_S, this host has no mount of the volume in any mount namespace. For
 * a writer, only writable mounts count, and those with VOLUME_MOUNT_MARK also defer its detach.
 *
 * An exclusive volume moves to this host, unless a reachable host is writing to it, or a user on
 * this host remains from before it moved away. Both give VOLUME_IN_USE.
 *
 * A writer of a guarded volume waits until each other writing host is healthy or barred. It gets
 * VOLUME_IN_USE if that takes too long, or if this host is barred and still has a writer. */
enum volume_code volume_attach(struct volumes *v, const char *name, const char *user,
                               unsigned flags, struct volume_info *info,
                               struct volume_error *error);
/* Gives all files to @group, and lets it read and write them. If the volume's root already has that
 * group, only the root is made writable. The root changes last, so the next call completes an
 * interrupted one. The caller must be attached as a writer. After VOLUME_IN_PROGRESS, the work
 * continues. */
enum volume_code volume_set_group(struct volumes *v, const char *name, uint32_t group,
                                  struct volume_error *error);
/* Succeeds if @user is not attached. */
enum volume_code volume_detach(struct volumes *v, const char *name, const char *user,
                               struct volume_error *error);
/* Detaches all users on @host, and takes it off the record (see volume_remove_if_last()). */
enum volume_code volume_release(struct volumes *v, const char *name, const char *host,
                                struct volume_error *error);

/* ---- snapshots ---- */

/* Fails with VOLUME_EXISTS if any volume has a snapshot of that name. Among concurrent calls with
 * one snapshot name, on any hosts, at most one succeeds. */
enum volume_code volume_snapshot_create_unique(struct volumes *v, const char *name,
                                               const char *snapshot, struct volume_info *info,
                                               struct volume_error *error);
/* Fails with VOLUME_EXISTS if the volume has a snapshot of that name. */
enum volume_code volume_snapshot_create(struct volumes *v, const char *name, const char *snapshot,
                                        struct volume_info *info, struct volume_error *error);
/* @name and @snapshot are filters, and may be NULL. No match gives an empty list. */
enum volume_code volume_snapshot_list(struct volumes *v, const char *name, const char *snapshot,
                                      struct volume_list *list, struct volume_error *error);
enum volume_code volume_snapshot_delete(struct volumes *v, const char *name, const char *snapshot,
                                        struct volume_error *error);

/* An admitted restore. No other user can attach the volume until it ends. */
struct volume_restore {
    const struct volumes_host *host;
    const char *path, *snapshot;
    const char *frozen_name; /* the temporary filesystem snapshot that contains `source` */
    const char *undo;        /* the snapshot of volume_restore_save(); "": none */
    int source, target;      /* the data directories of the snapshot and of the volume */
    bool keeps_previous;
    bool was_interrupted;   /* an earlier volume_restore_begin() is still in effect */
    bool is_repeat;         /* the interrupted restore had the same snapshot */
    bool ignores_estimate;  /* removed volumes can be purged if the space runs out */
    uint64_t missing_bytes; /* set with VOLUME_NO_SPACE, so that removed volumes are purged */
    bool is_estimate;       /* set if only an upper bound of its space has refused the restore */
    struct volume_job *job;
    const struct volume_entry *volume;
};

/* Makes `target` equal to `source`, using the functions below. It runs in the thread of the call,
 * and again after room was made. All return 0, or -1 after setting the error. */
typedef int volume_restorer(struct volume_restore *r);
/* Creates and deletes the snapshot of the previous files. */
int volume_restore_save(struct volume_restore *r);
void volume_restore_discard(struct volume_restore *r);
/* Between these two, and after a crash there, users are kept away from the volume. */
int volume_restore_begin(struct volume_restore *r);
int volume_restore_finish(struct volume_restore *r);
/* Keeps the error of an earlier step. */
int volume_restore_fail(struct volume_restore *r, enum volume_code code, const char *message);

/* Has @restorer make an unused volume equal to its snapshot. With @keeps_previous, the name of the
 * snapshot of the previous files is returned in @info->snapshot. */
enum volume_code volume_restore(struct volumes *v, const char *name, const char *snapshot,
                                bool keeps_previous, volume_restorer *restorer,
                                struct volume_info *info, struct volume_error *error);

#endif
