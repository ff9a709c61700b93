#include "cli/offline/recover.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/disk_space.h"
#include "base/note.h"
#include "fs/store/records/damage.h"
#include "fs/store/store.h"
#include "mount-helper/holder/holder_lock.h"
#include "base/text/advice.h"
#include "state/config.h"
#include "state/incarnations.h"
#include "state/former.h"
#include "cli/offline/rebirth.h"
#include "cli/offline/recover_loss.h"
#include "state/full_members.h"
#include "state/predecessor.h"
#include "state/wal/wal.h"

enum { BATCH_SLOTS = 256, BATCH_BYTES = 16 << 20, JOURNAL_SIZE_MAX = 2048, AGAIN_MAX = 99 };

static const char journal_name[] = "recovering";

/* A directory that is looked at or worked on. */
struct work {
    const char *dir;
    struct recovery *r;
    struct config config; /* the former one */
    struct store *store;
    struct wal *wal; /* NULL: there is none */
    struct wal_recovered log;
    uint64_t failed_slot; /* that could not be applied; 0: none */
    char *error;
    size_t error_size;
};

static int fail(const struct work *w, int rc, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

static int fail(const struct work *w, int rc, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(w->error, w->error_size, format, arguments);
    va_end(arguments);
    return rc;
}

static int path_in(const struct work *w, const char *name, const char *suffix, char path[PATH_MAX])
{
    int size = snprintf(path, PATH_MAX, "%s/%s%s", w->dir, name, suffix);
    return size > 0 && size < PATH_MAX ? 0 : -ENAMETOOLONG;
}

static bool is_there(const struct work *w, const char *name)
{
    char path[PATH_MAX];
    return path_in(w, name, "", path) == 0 && access(path, F_OK) == 0;
}

/* ---- opening ---- */

static void close_state(struct work *w)
{
    if (w->wal)
        wal_close(w->wal);
    store_close(w->store);
    w->wal = NULL;
    w->store = NULL;
}

static int open_log(struct work *w)
{
    char dir[PATH_MAX];
    int rc = path_in(w, "wal", "", dir);
    if (rc < 0 || !wal_is_born(dir))
        return rc; /* then the store is all there is */
    rc = wal_open(dir, &w->wal, &w->log, w->error, w->error_size);
    if (rc == -EBADMSG) /* what is left of it may lack anything: then the store is all there is */
        return 0;
    if (rc == 0 && w->log.collected > store_applied(w->store))
        return fail(w, -EBADMSG,
                    "the log begins after slot %" PRIu64 " but the store ends at %" PRIu64
                    ": the store is older than the log; restore the matching store, or move %s/wal "
                    "away to recover from the store only",
                    w->log.collected, store_applied(w->store), w->dir);
    return rc;
}

static int refuse_without_files(const struct work *w)
{
    struct positions p;
    positions_read(w->dir, w->config.cluster_id, &p);
    positions_credit_current_voter(&p, positions_outdated(&p));
    uint32_t newest = positions_newest(&p, UINT32_MAX);
    char names[FULL_MEMBERS_SIZE] = "";
    const char *why = w->config.is_light ? LIGHT_REFUSAL : CONFIG_ARBITER_REFUSAL;
    if (w->config.is_light)
        (void)full_members_read(w->dir, names);
    if (newest == MEMBERS_MAX)
        return fail(w, -EINVAL, "%s: %s%s", w->dir, why, names);
    return fail(w, -EINVAL, "%s: %s%s. The newest known data is on %s (slot %" PRIu64 ")", w->dir,
                why, names, p.at[newest].name, p.at[newest].last.slot);
}

/* On failure all is closed. */
static int open_state(struct work *w)
{
    if (!is_there(w, "checkpoint"))
        return fail(w, -EBADMSG,
                    "%s contains no data: no daemon has written a checkpoint there; use another "
                    "host's state directory",
                    w->dir);
    if (is_there(w, "quarantine"))
        return fail(
            w, -EBADMSG,
            "%s is corrupt (see the file quarantine in it); use another host's state directory",
            w->dir);
    int rc = store_open(w->dir, &w->store, w->error, w->error_size);
    if (rc < 0)
        return rc;
    bool is_blank = store_membership_version(w->store) == 0;
    if (is_blank && former_exists(w->dir))
        rc = fail(w, -EBADMSG,
                  "this host lost its log and is waiting to rejoin the cluster; its previous state "
                  "is in the subdirectory former. Move that state back, then try again: "
                  "(cd %s && ls -d former/store.* && d=$(mktemp -d .lost.XXXXXX) && "
                  "find * -prune ! -name lost+found ! -name keys ! -name reads "
                  "-exec mv -t $d {} + && mv $d/former/* .)",
                  SHELL_WORD(w->dir));
    else if (is_blank && w->config.has_joined)
        rc = fail(w, -EBADMSG,
                  "%s joined the cluster but never received the files; use another host's state "
                  "directory",
                  w->dir);
    if (rc == 0)
        rc = open_log(w);
    if (rc < 0)
        close_state(w);
    return rc;
}

/* ---- looking ---- */

static int look_at(void *context, const struct pvalue *pvalue)
{
    struct recovery *r = context;
    if (pvalue->slot == r->kept + 1) {
        r->kept++;
        r->time_ns = pvalue->time_ns;
    }
    if (pvalue->slot > r->kept)
        r->beyond++;
    else if (ballot_cmp(pvalue->ballot, r->ballot) > 0)
        r->ballot = pvalue->ballot;
    command_unref(pvalue->command);
    return 0;
}

static uint64_t count_voters(const struct membership *m)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        count += m->members[i].node != 0 && m->members[i].role == MEMBER_VOTER;
    return count;
}

static int look_into_store(const struct work *w)
{
    struct store_reader *reader;
    struct store_usage usage;
    int rc = store_look(w->store, &reader);
    if (rc < 0)
        return rc;
    rc = store_usage(reader, &usage);
    store_look_end(reader);
    if (rc < 0)
        return rc;
    w->r->inodes = usage.inodes;
    w->r->bytes = usage.bytes;
    return 0;
}

static int look(const struct work *w)
{
    struct recovery *r = w->r;
    struct membership m;
    store_membership(w->store, &m);
    uint64_t founders = w->config.member_count; /* not yet in a checkpoint, in a young cluster */
    *r = (struct recovery){.from_cluster = w->config.cluster_id,
                           .voters = membership_is_empty(&m) ? founders : count_voters(&m),
                           .stored = store_applied(w->store),
                           .kept = store_applied(w->store),
                           .time_ns = store_time_ns(w->store),
                           .has_log = w->wal != NULL};
    uint32_t seat = membership_seat(&m, w->config.node_id);
    r->is_sole_voter = r->voters == 1 && (seat < MEMBERS_MAX ? m.members[seat].role == MEMBER_VOTER
                                                             : !w->config.has_joined);
    positions_read(w->dir, r->from_cluster, &r->positions);
    memcpy(r->name, w->config.name, sizeof r->name);
    memcpy(r->listen, w->config.listen, sizeof r->listen);
    int rc = w->wal ? wal_read(w->wal, 1, UINT64_MAX, UINT64_MAX, look_at, r) : 0;
    r->decided = w->log.decided_through < r->kept ? w->log.decided_through : r->kept;
    if (r->decided < r->stored)
        r->decided = r->stored;
    if (rc == 0 && r->kept == 0)
        return fail(w, -EBADMSG,
                    "%s contains no changes; use another host's state directory, or create a new "
                    "cluster with paxfs init",
                    w->dir);
    return rc < 0 ? rc : look_into_store(w);
}

/* ---- the journal ---- */

#define JOURNAL_FORMAT(x64, u64, s31, s63)                                                         \
    "version=1\ndate=" s31 "\nname=" s31 "\nlisten=" s63 "\nfrom=" x64 "\ncluster_id=" x64         \
    "\nnode_id=" x64 "\nvoters=" u64 "\nstored=" u64 "\ndecided=" u64 "\nkept=" u64                \
    "\nbeyond=" u64 "\nround=" u64 "\nof=" x64 "\ntime_ns=" u64 "\ninodes=" u64 "\nbytes=" u64     \
    "\nhas_log=%d\n"
enum { JOURNAL_FIELDS = 17 };

static int journal_write(const struct work *w)
{
    const struct recovery *r = w->r;
    char text[JOURNAL_SIZE_MAX];
    int size = snprintf(text, sizeof text, JOURNAL_FORMAT("%" PRIx64, "%" PRIu64, "%s", "%s"),
                        r->date, r->name, r->listen, r->from_cluster, r->cluster_id, r->node_id,
                        r->voters, r->stored, r->decided, r->kept, r->beyond, r->ballot.round,
                        r->ballot.leader, r->time_ns, r->inodes, r->bytes, r->has_log);
    ASSERT(size > 0 && size < JOURNAL_SIZE_MAX);
    return note_write(w->dir, journal_name, text);
}

static_assert(MEMBER_NAME_MAX == 31 && ADDRESS_MAX == 63 && RECOVER_DATE_SIZE == 32,
              "as the format says");

/* 0; -ENOENT: none was begun. */
static int journal_read(const struct work *w)
{
    struct recovery *r = w->r;
    char path[PATH_MAX], text[JOURNAL_SIZE_MAX] = "";
    int has_log = 0;
    int rc = path_in(w, journal_name, "", path);
    if (rc == 0)
        rc = note_read(w->dir, journal_name, text, sizeof text);
    if (rc < 0 && rc != -EBADMSG)
        return rc;
    *r = (struct recovery){.kept = 0};
    int found =
        rc < 0 ? 0
               : sscanf(text, JOURNAL_FORMAT("%" SCNx64, "%" SCNu64, "%31s", "%63s"), r->date,
                        r->name, r->listen, &r->from_cluster, &r->cluster_id, &r->node_id,
                        &r->voters, &r->stored, &r->decided, &r->kept, &r->beyond, &r->ballot.round,
                        &r->ballot.leader, &r->time_ns, &r->inodes, &r->bytes, &has_log);
    r->has_log = has_log;
    positions_read(w->dir, r->from_cluster, &r->positions);
    return found == JOURNAL_FIELDS ? 0
                                   : fail(w, -EBADMSG,
                                          "%s is corrupt; the previous config is beside it as "
                                          "config.before-recover-DATE. Remove %s, rename the "
                                          "previous config to config, then run recover again",
                                          path, path);
}

/* ---- doing it ---- */

struct replay {
    struct store *store;
    uint64_t next, last;
    uint32_t count;
};

static int replay_one(void *context, const struct pvalue *pvalue)
{
    struct replay *p = context;
    int rc = 1; /* a gap, or enough for one batch */
    if (pvalue->slot == p->next && p->next <= p->last && p->count < BATCH_SLOTS) {
        struct store_applied result;
        rc = store_apply(p->store, pvalue->slot, pvalue->time_ns, pvalue->command, &result, NULL,
                         NULL);
        p->next += rc == 0;
        p->count += rc == 0;
    }
    command_unref(pvalue->command);
    return rc;
}

/* Applies the log through slot @last to the store. */
static int apply_log(struct work *w, uint64_t last)
{
    struct replay p = {.store = w->store, .next = store_applied(w->store) + 1, .last = last};
    while (w->wal && p.next <= p.last) {
        int rc = store_begin(w->store);
        if (rc < 0)
            return rc;
        p.count = 0;
        rc = wal_read(w->wal, p.next, p.last, BATCH_BYTES, replay_one, &p);
        if (rc < 0) {
            w->failed_slot = p.next;
            store_abort(w->store);
            return rc;
        }
        rc = store_commit(w->store);
        if (rc < 0)
            return rc;
        if (p.count == 0)
            break;
    }
    return store_applied(w->store) == last
               ? 0
               : fail(w, -EBADMSG,
                      "the log could be replayed only through slot %" PRIu64 " of %" PRIu64,
                      store_applied(w->store), last);
}

static int begin_anew(struct work *w, const struct config *c)
{
    struct membership m;
    store_membership(w->store, &m);
    if (membership_seat(&m, c->node_id) < MEMBERS_MAX)
        return 0; /* a former try came as far */
    int rc = apply_log(w, w->r->kept);
    return rc < 0 ? rc : rebirth_store(w->store, c, w->error, w->error_size);
}

static int aside_path(const struct work *w, const char *name, char path[PATH_MAX])
{
    char suffix[RECOVER_DATE_SIZE + 32];
    snprintf(suffix, sizeof suffix, ".before-recover-%s", w->r->date);
    return path_in(w, name, suffix, path);
}

static bool is_aside(const struct work *w, const char *name)
{
    char path[PATH_MAX];
    return aside_path(w, name, path) == 0 && access(path, F_OK) == 0;
}

/* @name becomes @name.before-recover-DATE, if that is not there yet. */
static int set_aside(const struct work *w, const char *name)
{
    char from[PATH_MAX], to[PATH_MAX];
    int rc = path_in(w, name, "", from);
    if (rc == 0)
        rc = aside_path(w, name, to);
    if (rc < 0 || is_aside(w, name))
        return rc;
    if (rename(from, to) < 0 && errno != ENOENT)
        return -errno;
    return disk_sync_dir(w->dir);
}

/* Writes to the daemon's log too, where one looks first. */
static void tell_log(const struct work *w)
{
    char path[PATH_MAX];
    FILE *f = path_in(w, "paxfsd.log", "", path) == 0 ? fopen(path, "ae") : NULL;
    if (!f)
        return;
    fprintf(f,
            "time=%s level=warn node=%s event=recovered cluster=%016" PRIx64
            " from_cluster=%016" PRIx64 " stored=%" PRIu64 " decided=%" PRIu64 " kept=%" PRIu64
            " beyond=%" PRIu64 " record=RECOVERED-%s\n",
            w->r->date, w->r->name, w->r->cluster_id, w->r->from_cluster, w->r->stored,
            w->r->decided, w->r->kept, w->r->beyond, w->r->date);
    fclose(f);
}

static int write_record(const struct work *w)
{
    char name[RECOVER_DATE_SIZE + 16], text[RECOVER_TEXT_SIZE];
    snprintf(name, sizeof name, "RECOVERED-%s", w->r->date);
    recover_text(w->r, text);
    return disk_replace(w->dir, name, text, strlen(text));
}

static int finish(const struct work *w)
{
    int rc = note_remove(w->dir, "copied"); /* the mark concerned the previous node ID */
    if (rc == 0)
        rc = note_remove(w->dir, journal_name);
    if (rc == 0)
        tell_log(w);
    return rc;
}

static int write_checkpoint(const struct work *w)
{
    struct store_checkpoint *checkpoint;
    int rc = store_checkpoint_begin(w->store, &checkpoint);
    return rc < 0 ? rc : store_checkpoint_finish(w->store, checkpoint);
}

/* Makes the slots before the failed one independent of the log. The host can still return to its
 * cluster, so only decided slots may enter its checkpoint. */
static int store_decided_slots(struct work *w)
{
    uint64_t last = w->r->decided < w->failed_slot ? w->r->decided : w->failed_slot - 1;
    close_state(w);
    int rc = open_state(w);
    if (rc == 0)
        rc = apply_log(w, last);
    return rc < 0 ? rc : write_checkpoint(w);
}

/* The log needs a corrupt record, so a repeat would fail too. Returns the directory to its cluster. */
static int abandon(struct work *w, const char *record)
{
    char aside[PATH_MAX], config[PATH_MAX];
    if (aside_path(w, "config", aside) || path_in(w, "config", "", config))
        return -ENAMETOOLONG;
    int rc = store_decided_slots(w);
    if (rc == 0)
        rc = disk_rename(aside, config);
    if (rc == 0)
        rc = disk_sync_dir(w->dir);
    if (rc == 0)
        rc = note_remove(w->dir, journal_name);
    if (rc < 0)
        return rc;
    return fail(w, -EBADMSG,
                "the log cannot be applied, because the store is corrupt (%s). Use another host's "
                "state directory if there is one. To lose the changes in slots %" PRIu64
                " to %" PRIu64 " instead, run: cd %s && mv wal wal.before-recover-%s && "
                "paxfs recover --state . --force-new-cluster",
                record, store_applied(w->store) + 1, w->r->kept, SHELL_WORD(w->dir), w->r->date);
}

static int replace_state(struct work *w, struct config *c)
{
    int rc = open_state(w);
    if (rc < 0)
        return rc;
    rc = begin_anew(w, c);
    rebirth_note_level(w->store, c);
    uint64_t slot = store_applied(w->store);
    struct store_damage damage;
    if (rc == -EBADMSG && w->failed_slot && store_damage(w->store, &damage))
        rc = abandon(w, damage.first);
    /* The saved log reduces the capacity, and the store's checkpoint now has these slots. */
    if (rc == 0 && w->wal)
        (void)wal_shrink(w->wal, w->r->kept);
    close_state(w);
    if (rc == 0)
        rc = set_aside(w, "wal");
    return rc < 0 ? rc : rebirth_log(w->dir, slot, w->error, w->error_size);
}

/* Goes on from wherever a former try ended. */
static int go_on(struct work *w)
{
    struct config c;
    const struct recovery *r = w->r;
    if (is_there(w, "config") && is_aside(w, "config")) /* so it is the new one */
        return finish(w);
    int rc = config_renew(&c, r->name, r->listen, w->error, w->error_size);
    if (rc < 0)
        return rc;
    c.cluster_id = r->cluster_id;
    c.node_id = c.members[0].node_id = r->node_id;
    rc = set_aside(w, "config");
    if (rc == 0)
        rc = replace_state(w, &c);
    if (rc == 0)
        rc = write_record(w);
    if (rc == 0) /* the daemon would otherwise resume a rejoin of the previous cluster */
        rc = note_remove(w->dir, "comeback");
    if (rc == 0) /* like the log, it is kept: it may have changes that the recovery has lost */
        rc = set_aside(w, "former");
    if (rc == 0)
        rc = config_finish_join(w->dir, &c);
    return rc < 0 ? rc : finish(w);
}

/* Chooses a date under which nothing was set aside yet. */
static int choose_date(const struct work *w)
{
    struct recovery *r = w->r;
    time_t seconds = (time_t)(clock_wall_ns() / NS_PER_S);
    struct tm tm;
    gmtime_r(&seconds, &tm);
    size_t size = strftime(r->date, sizeof r->date, "%Y-%m-%dT%H:%M:%SZ", &tm);
    for (int again = 2; is_aside(w, "config") || is_aside(w, "wal"); again++) {
        if (again > AGAIN_MAX)
            return -EEXIST;
        snprintf(r->date + size, sizeof r->date - size, "-%d", again);
    }
    return 0;
}

/* A store that was not checkpointed since its cluster began has no members, and how the log applies
 * depends on them: they agreed on the level, and on working ahead. */
static int found(const struct work *w)
{
    struct membership m;
    store_membership(w->store, &m);
    if (!membership_is_empty(&m))
        return 0;
    if (!config_is_formed(&w->config))
        return fail(w, -EBADMSG,
                    "%s/config does not list the members of the cluster that wrote the log; use "
                    "another host's state directory",
                    w->dir);
    config_begin_membership(&w->config, &m);
    int rc = store_begin_membership(w->store, &m);
    return rc < 0 ? rc : write_checkpoint(w);
}

/* A cluster of one host leaves none behind, so a repeated recovery keeps the earlier record. */
static int note_predecessor(const struct work *w)
{
    struct membership m;
    uint32_t count = 0;
    store_membership(w->store, &m);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        count += m.members[i].node != 0;
    if (count <= 1 && is_there(w, "predecessor"))
        return 0;
    uint64_t last_change_ns = positions_latest_ns(&w->r->positions, 0, w->r->time_ns);
    uint64_t now_ns = clock_wall_ns();
    return predecessor_write(w->dir, w->config.cluster_id,
                             now_ns > last_change_ns ? now_ns / NS_PER_MS : PREDECESSOR_UNDATED);
}

static int begin(struct work *w)
{
    struct config renewed;
    int rc = open_state(w);
    if (rc < 0)
        return rc;
    rc = look(w);
    if (rc == 0)
        rc = found(w);
    if (rc == 0)
        rc = note_predecessor(w);
    close_state(w);
    if (rc == 0)
        rc = config_renew(&renewed, w->config.name, w->config.listen, w->error, w->error_size);
    if (rc < 0)
        return rc;
    if (choose_date(w) < 0)
        return fail(w, -EEXIST, "%s was recovered too many times within one second; try again",
                    w->dir);
    w->r->cluster_id = renewed.cluster_id;
    w->r->node_id = renewed.node_id;
    rc = journal_write(w);
    return rc < 0 ? rc : go_on(w);
}

/* ---- both ---- */

/* The recovery would give the copy a new node ID, after which nothing points to the hidden state. */
static int refuse_covering_copy(const struct work *w)
{
    char mount_point[PATH_MAX];
    int hidden = config_open_covered(w->dir, &w->config, mount_point);
    if (hidden < 0)
        return 0;
    enum kinship kinship =
        incarnations_compare(w->dir, FORMATTED("/proc/self/fd/%d", hidden), w->config.node_id);
    close(hidden);
    if (kinship != KINSHIP_BEHIND)
        return 0;
    return fail(w, -EPERM,
                "%s is an outdated copy, which is mounted over the current state of %s, so nothing "
                "was changed. Remove that mount from /etc/fstab if it is there, and run: umount -l "
                "%s; then run %s. To recover from the copy instead, give --state another path to it",
                w->dir, w->config.name, SHELL_WORD(mount_point), COMMAND("start"));
}

static int run(struct work *w, bool is_forced)
{
    int rc = journal_read(w);
    if (rc == 0 && !is_forced)
        return fail(w, -EINPROGRESS,
                    "%s: a previous recovery was interrupted; to complete it, run: paxfs recover "
                    "--force-new-cluster --state %s",
                    w->dir, SHELL_WORD(w->dir));
    if (rc == 0)
        return go_on(w);
    if (rc != -ENOENT)
        return rc;
    rc = config_load_any_copy(w->dir, &w->config, w->error, w->error_size);
    if (rc == 0)
        rc = refuse_covering_copy(w);
    if (rc < 0)
        return rc;
    if (is_forced)
        return begin(w);
    rc = open_state(w);
    if (rc < 0)
        return rc;
    rc = look(w);
    close_state(w);
    return rc;
}

static int run_locked(const char *state_dir, bool is_forced, struct recovery *r, char *error,
                      size_t error_size)
{
    struct work w = {.dir = state_dir, .r = r, .error = error, .error_size = error_size};
    *r = (struct recovery){.kept = 0};
    if (access(state_dir, X_OK) < 0 && errno == EACCES)
        return fail(&w, -EACCES, "%s: %s; run the command as root", state_dir, strerror(EACCES));
    if (!is_there(&w, "config") && !is_there(&w, journal_name))
        return fail(&w, -ENOENT, "%s is not a state directory (it has no file `config`)",
                    state_dir);
    /* Before the lock, so that the user does not stop the daemon in vain. */
    if (config_load_any_copy(state_dir, &w.config, error, error_size) == 0 &&
        (w.config.is_arbiter || w.config.is_light))
        return refuse_without_files(&w);
    error[0] = '\0';
    int lock = holder_lock_stays(state_dir) ? -EWOULDBLOCK : config_lock(state_dir);
    if (lock < 0)
        return fail(&w, lock, "%s: %s", state_dir,
                    lock == -EWOULDBLOCK
                        ? FORMATTED("a daemon is running on it; stop it first: %s", COMMAND("stop"))
                        : strerror(-lock));
    int rc = run(&w, is_forced);
    close(lock);
    if (rc < 0 && error[0] == '\0')
        return fail(&w, rc, "%s: %s", state_dir,
                    disk_space_ran_out(rc) ? "the disk is full; free some space, then try again"
                                           : strerror(-rc));
    return rc;
}

int recover_look(const char *state_dir, struct recovery *r, char *error, size_t error_size)
{
    return run_locked(state_dir, false, r, error, error_size);
}

int recover_force(const char *state_dir, struct recovery *r, char *error, size_t error_size)
{
    return run_locked(state_dir, true, r, error, error_size);
}

/* ---- in sentences ---- */

struct text {
    char *out;
    size_t size;
};

static void add(struct text *t, const char *format, ...) __attribute__((format(printf, 2, 3)));

static void add(struct text *t, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    int size = vsnprintf(t->out + t->size, RECOVER_TEXT_SIZE - t->size, format, arguments);
    va_end(arguments);
    t->size += size > 0 ? (size_t)size : 0;
    ASSERT(t->size < RECOVER_TEXT_SIZE);
}

static void add_found(struct text *t, const struct recovery *r)
{
    char when[64] = "never";
    time_t seconds = (time_t)(r->time_ns / NS_PER_S);
    struct tm tm;
    if (r->time_ns && gmtime_r(&seconds, &tm))
        strftime(when, sizeof when, "%Y-%m-%d %H:%M:%S UTC", &tm);
    add(t,
        "found:  %s (%s) of cluster %016" PRIx64 ", which had %" PRIu64 " voters\n"
        "        %" PRIu64 " files and directories, %" PRIu64 " MiB\n"
        "        last change: slot %" PRIu64 ", at %s by the leader's clock\n",
        r->name, r->listen, r->from_cluster, r->voters, r->inodes, r->bytes / MIB, r->kept, when);
    if (!ballot_is_bottom(r->ballot))
        add(t, "        highest ballot of the accepted slots: %" PRIu64 ".%016" PRIx64 "\n",
            r->ballot.round, r->ballot.leader);
    if (!r->has_log)
        add(t, "        the log is missing or corrupt: only the store is recovered, and it can\n"
               "        lack the changes that were acknowledged in the last 70 s\n");
}

static void add_kept(struct text *t, const struct recovery *r)
{
    add(t, "kept:   slots through %" PRIu64 ", which are known to be decided\n", r->decided);
    if (r->kept > r->decided)
        add(t,
            "        slots %" PRIu64 " to %" PRIu64
            ", which this host had accepted but which may not have been\n"
            "        acknowledged; they are treated as decided, so unacknowledged changes may "
            "appear\n",
            r->decided + 1, r->kept);
    if (r->beyond)
        add(t,
            "lost:   %" PRIu64 " slots that this host had accepted above slot %" PRIu64
            ", because earlier slots\n"
            "        are missing\n",
            r->beyond, r->kept + 1);
    char losses[RECOVER_LOSS_SIZE];
    struct survivor survivor = {r->name, r->kept, r->time_ns, r->is_sole_voter, r->date[0] != '\0'};
    add(t, "%s", recover_loss_text(&r->positions, &survivor, losses));
}

void recover_text(const struct recovery *r, char *out)
{
    struct text t = {.out = out};
    bool is_done = r->date[0] != '\0';
    if (is_done)
        add(&t, "paxfs recover --force-new-cluster, %s\n", r->date);
    add_found(&t, r);
    add_kept(&t, r);
    if (!is_done)
        return;
    add(&t,
        "done:   this directory is now the single-host cluster %016" PRIx64 ", as node %016" PRIx64
        "\n        the previous config and the end of the log are saved as *.before-recover-%s;\n"
        "        they reduce the capacity, so delete them when you no longer need them\n"
        "next:   check the files, then add other hosts\n"
        "        the other state directories of the previous cluster cannot be used in the new\n"
        "        cluster: move them away, and join those hosts with new state directories\n",
        r->cluster_id, r->node_id, r->date);
}
