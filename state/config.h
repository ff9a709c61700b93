/* state/config.h: the state directory: what `paxfs init` writes and `paxfsd` reads.
 *
 *   config      key=value lines: version (the level that a program must know, base/level.h),
 *               founding_level, cluster_id, node_id, name, listen (where this host is reached), joined=1 (it
 *               joined, rather than began, the cluster, or was restored or recovered: its members
 *               are the store's), took_part=1 (it may have promised something: without its log it
 *               is nobody any more, see node/members/comeback.h); for each member known at first
 *               member=NAME=ADDR (none: a join that is not finished), and of the others
 *               pin=NAME=ID, their node ids
 *   keys, keys.own  its secrets, and the keys that it trusts (state/keyfile.h)
 *   local-address  where a host behind address translation listens; `listen` is then only the
 *               address that the others dial
 *   names       members that a person called by a host name (state/names.h)
 *   durable     what was chosen for a new cluster (state/choice.h)
 *   members     who belonged to the cluster when this host last heard (state/known.h)
 *   copied      the directory is an outdated copy or a clone: no daemon starts
 *   predecessor, rival  the other cluster after `paxfs recover` (node/members/recovery.h)
 *   life, incarnations  the current and the earlier incarnations (state/incarnations.h)
 *   seen        the latest state of each other member (state/seen.h)
 *   NAME.spare  reserves the space for the next version of NAME (disk_exchange())
 *   lock        flock()ed by the daemon, so that a second one refuses
 *   holder.lock locked by the daemon's supervisor (mount-helper/holder/holder_lock.h)
 *   http        where `paxfsd --http` put metrics and the status page (node/report/http.h)
 *   reads       "majority", where `paxfsd --reads` chose that
 *   cache-size  the setting of a light member (state/cache_size.h)
 *   notify, notify.*  the setting and progress of `paxfs notify` (node/inotify/notifier.h)
 *   mountpoints directories that paxfs made or guards (mount-helper/mountpoint.h)
 *   mount-options  the options of the last mount (mount-helper/kept_options.h)
 *   admin.sock  admin requests (rpc/admin.h)
 *   wal/        the log (state/wal/wal.h)
 *   comeback    it lost its log, and comes back as another node (node/members/comeback.h)
 *   former/     what it had as the one before (state/former.h)
 *   quarantine  its state is wrong, and another host's is awaited (node/integrity/quarantine.h)
 *   ahead       what this host had answered, and the log had not, when it was stopped
 *               (fs/writebehind/saved.h)
 *   losses      the changes that this host lost after their calls had returned
 *               (node/writebehind/losses.h)
 *   scrub       the position of an unfinished scrub (node/integrity/scrub_position.h)
 *   fault       why the last process ended by itself (fs/store/lmdb/fault.h)
 *   fault.forgiven      one that did
 *   snapshot-installed  the slots for which the log has no records (node/transfer/snapshots.c)
 *   snapshot-diff  the records fetched for an incremental snapshot (fs/store/catch_up/spool.h)
 *   restoring, recovering  what `paxfs restore` and `paxfs recover` began and did not end: no
 *               daemon starts
 *   watch-history  recent change events (node/watch/watch_log.h)
 *   store.N/    the LMDB environment; `checkpoint` names the one in use (fs/store/store.h)
 *
 * The text files end with a checksum (base/note.h), so none is to be changed by hand.
 */
#ifndef NODE_CONFIG_H
#define NODE_CONFIG_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/limits.h"
#include "consensus/state/membership.h"
#include "state/choice.h"
#include "rpc/tls/credentials.h"

struct peer_joined; /* rpc/codec.h */

struct config_member {
    char name[MEMBER_NAME_MAX + 1];
    char address[ADDRESS_MAX + 1];
    uint64_t node_id; /* pinned; 0 until met */
};

struct config {
    uint32_t level; /* that a program must know to open the directory (base/level.h) */
    /* Of the state before slot 1. 0: this host has joined, or an earlier release ran `init`. */
    uint32_t founding_level;
    bool begins_with_undo; /* `paxfs init` has asked for automatic snapshots */
    uint64_t cluster_id;
    uint64_t node_id;
    char name[MEMBER_NAME_MAX + 1];
    char listen[ADDRESS_MAX + 1]; /* the own address, as other hosts dial it */
    char local[ADDRESS_MAX + 1];  /* where it listens instead, behind address translation; or "" */
    bool has_joined;              /* a running cluster, rather than begun one */
    bool is_arbiter;              /* arbiter=1 in the file: this host stores no files */
    bool is_light;                /* light=1 in the file: its store has stubs, not file data */
    bool has_taken_part;          /* a core has run here */
    /* As known at first; later the replicated membership tells. Sorted by name: where the cluster
     * was begun, the index is the same on every host. */
    uint32_t self, member_count;
    struct config_member members[MEMBERS_MAX];
    struct credentials keys; /* none: the cluster speaks plain text */
    bool asks_majority;  /* for each read, rather than rely on a lease */
    enum choice durable; /* for config_init(): of the cluster that begins; none: as new ones are */
};

#define CONFIG_ARBITER_REFUSAL                                                                     \
    "this host is an arbiter and has no files; run the command on a host that stores them"

/* Returns the text after "paxfs member add NAME" with which a removed host keeps its role. */
const char *config_advise_role(const struct config *c);

/* Is @name one for a member? */
bool config_name_is_valid(const char *name);
/* @text, "IPV4:PORT" or "[IPV6]:PORT", in the one way that it is written. False: it is neither, or
 * an address nobody can dial. */
bool config_address(const char *text, char out[ADDRESS_MAX + 1]);
/* Parse "n1=A:P,n2=A:P" into @c->members, sorted by name; finds @name. 0 or -EINVAL with @error. */
int config_parse_cluster(struct config *c, const char *cluster, const char *name, char *error,
                         size_t error_size);
/* Create @dir (mode 0700) with @c->keys and a new random node id. -EEXIST when it holds a config
 * already (nothing is changed), -ENOTEMPTY when it holds something else; @error is what a person
 * reads. */
int config_init(const char *dir, struct config *c, char *error, size_t error_size);
/* Read `config`, not the keys. 0; -ENOENT: not a state directory; -EINPROGRESS: its join, restore
 * or recovery is not finished; -EPERM: it is a copy; -EBADMSG: damaged; -EPROTONOSUPPORT: of a
 * level that this program does not know; other
 * -errno; @error is what a person reads: what, why, what to do. */
int config_load(const char *dir, struct config *c, char *error, size_t error_size);
/* Like config_load(), but also accepts a copy, which may be the only one that is left. */
int config_load_any_copy(const char *dir, struct config *c, char *error, size_t error_size);
/* Durably makes config_load() refuse @dir as a copy. 0 or -errno. */
int config_mark_copy(const char *dir);
/* The same, because the member @name was recovered as a new cluster. */
int config_mark_superseded(const char *dir, const char *name);
/* Like cover_open_hidden(), but only for another directory of member @c, without that mark. */
int config_open_covered(const char *dir, const struct config *c, char mount_point[PATH_MAX]);
enum { CONFIG_ADVICE_SIZE = 1024 };
/* Returns what an administrator can do about the copy @dir of member @c. */
const char *config_advise_copy(const char *dir, const struct config *c, char out[CONFIG_ADVICE_SIZE]);
/* Returns how a clone of member @c, with the state directory @dir, becomes a member. */
const char *config_advise_clone(const char *dir, const struct config *c, char out[CONFIG_ADVICE_SIZE]);
/* Whether @dir is the state directory of an arbiter. */
bool config_is_arbiter(const char *dir);
/* Whether @dir is the state directory of a light member. */
bool config_is_light(const char *dir);
/* `paxfs join`, in two steps: make @dir for a host that is to join cluster @cluster_id as @name,
 * or, where a former try left it unfinished or finished, find its identity again; fills @c (name,
 * listen, node_id, cluster_id). @listen may differ from the former try's: it is taken over.
 * 0; -EINVAL (@listen is no address); -EEXIST: it is the state of something else; -ENOTEMPTY;
 * -errno; @error is what a person reads. */
int config_begin_join(const char *dir, const char *name, const char *listen, uint64_t cluster_id,
                      struct config *c, char *error, size_t error_size);
/* The second step: write down @c->keys and @c->members, with their ids, as the cluster told them.
 * From now on a daemon may start there. 0 or -errno. */
int config_finish_join(const char *dir, const struct config *c);
/* A cluster of this host alone that does not begin at slot 0, restored or recovered: @name and
 * @listen with ids and a shared key that nobody had before, in @c. config_finish_join() writes it down, in
 * the place of what is there. 0; -EINVAL with @error; -errno. */
int config_renew(struct config *c, const char *name, const char *listen, char *error,
                 size_t error_size);
/* A core is about to run: durably. 0 or -errno. */
int config_take_part(const char *dir, struct config *c);
/* Put the members into @c, as one of them told this host when it was let in. */
void config_note_members(struct config *c, const struct peer_joined *joined);
/* An id that nobody ever had. 0 or -EIO. */
int config_random_id(uint64_t *id);
/* From now on no program opens @dir, nor the log in it, that does not know @level: durably, and in
 * @c. Before anything of that level is written there; a lower one again only where nothing is. 0 or
 * -errno. */
int config_set_level(const char *dir, struct config *c, uint32_t level);
/* Like config_set_level(), but only on disk, and never to a lower level. Any thread. */
int config_raise_level(const char *dir, uint32_t level);
/* The own address has changed: durably. 0 or -errno. */
int config_set_listen(const char *dir, const char *listen);
/* Durably sets c->local, which may be "". 0, -EINVAL or -errno. */
int config_set_local(const char *dir, struct config *c, const char *local);
/* Durably sets both addresses; equal ones mean that there is no translation. Returns as above. */
int config_set_addresses(const char *dir, struct config *c, const char *advertised,
                         const char *local);
/* Returns the address on which the daemon listens, and which this host must have. */
const char *config_local(const struct config *c);
enum { CONFIG_MOVE_SIZE = 768 };
/* Returns the command that replaces that address. */
const char *config_advise_move(const struct config *c, char out[CONFIG_MOVE_SIZE]);
/* Set the kind of reads, as `paxfsd --reads` does: "leases" or "majority". Durably, and in @c. 0;
 * -EINVAL: neither is meant; -errno. */
int config_choose_reads(const char *dir, struct config *c, const char *choice);
/* Write the pinned ids durably. 0 or -errno. */
int config_pin_members(const char *dir, const struct config *c);
/* The members of the cluster that @c began, as its state has them before slot 1. */
void config_begin_membership(const struct config *c, struct membership *m);
/* Returns a hash of the founders' names and addresses, by which they find each other. It is the
 * cluster ID until all have met. The oldest clusters have kept it. */
uint64_t config_cluster_id(const struct config *c);
/* Returns the cluster ID of founders that have met: it also depends on their random @node_ids, in
 * the order of c->members. NULL: the pinned IDs. */
uint64_t config_unique_cluster_id(const struct config *c, const uint64_t *node_ids);
/* True when every member's id is pinned. */
bool config_is_formed(const struct config *c);
/* Reads the number of the last incarnation: 0 before the first. 0, -EBADMSG, -errno. */
int config_life(const char *dir, uint64_t *life);
/* Durably begin life number @life. 0 or -errno. */
int config_begin_life(const char *dir, uint64_t life);
/* Take STATE/lock. Returns a descriptor to keep open; -EWOULDBLOCK: another daemon has it. */
int config_lock(const char *dir);

#endif
