#include "cli/backup/directory.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/disk.h"
#include "base/disk_space.h"
#include "base/escape.h"
#include "base/note.h"
#include "base/text/advice.h"
#include "base/text/complain.h"
#include "base/text/quantity.h"
#include "cli/backup/full_disk.h"
#include "cli/backup/outside.h"
#include "cli/common/asking.h"
#include "cli/common/locate.h"
#include "cli/common/own_state.h"
#include "mount-helper/daemon.h"
#include "state/config.h"
#include "state/full_members.h"

enum { SETTINGS_SIZE = ESCAPED_SIZE + 512 };

int backup_dir_fail(const struct backup_dir *d, const char *action, const char *name, int rc)
{
    complain("backup: cannot %s %s/%s: %s; %s", action, d->path, name, strerror(-rc),
             disk_space_ran_out(rc) ? "free some space on that disk"
                                    : "check the directory and its disk");
    return rc;
}

void backup_dir_name_snapshot(const struct backup_dir *d, uint64_t number,
                              char name[TREE_SNAPSHOT_NAME_MAX + 1])
{
    snprintf(name, TREE_SNAPSHOT_NAME_MAX + 1, "backup-%s-%" PRIu64, d->id, number);
}

bool backup_dir_owns_snapshot(const struct backup_dir *d, const char *name)
{
    char own[TREE_SNAPSHOT_NAME_MAX + 1];
    const char *dash = strrchr(name, '-');
    backup_dir_name_snapshot(d, dash ? strtoull(dash + 1, NULL, 10) : 0, own);
    return strcmp(name, own) == 0;
}

/* ---- settings ---- */

static bool parse_hours(const char *text, uint64_t *hours)
{
    const uint64_t hour_ns = 3600 * NS_PER_S;
    uint64_t ns;
    if (quantity_parse_time(text, hour_ns, &ns) < 0)
        return quantity_parse_count(text, hours) == 0; /* releases accept "1k" */
    *hours = ns / hour_ns;
    return ns % hour_ns == 0;
}

int backup_dir_change(struct backup_dir *d, const struct backup_settings *given)
{
    const char *keep = given->keep, *full_every = given->full_every, *hours = given->overdue_after;
    if (keep && !retention_parse(keep, &d->retention)) {
        complain("backup: --keep '%s' is invalid; use a list such as " BACKUP_KEEP_DEFAULT
                 " that keeps at least one backup. The rules are last, hourly, daily, weekly, "
                 "monthly and yearly, with counts up to %d",
                 keep, RETENTION_COUNT_MAX);
        return -1;
    }
    if (full_every && (quantity_parse_count(full_every, &d->full_every) < 0 || d->full_every == 0 ||
                       d->full_every > BACKUP_CHAIN_MAX)) {
        complain("backup: --full-every '%s' is invalid; use a number of backups from 1 to %d",
                 full_every, BACKUP_CHAIN_MAX);
        return -1;
    }
    if (hours &&
        (!parse_hours(hours, &d->overdue_hours) || d->overdue_hours > BACKUP_OVERDUE_MAX)) {
        complain(
            "backup: --overdue-after '%s' is invalid; use a whole number of hours up to %d, or 0 "
            "for never",
            hours, BACKUP_OVERDUE_MAX);
        return -1;
    }
    d->has_overdue |= hours != NULL;
    return 0;
}

uint64_t backup_dir_overdue_s(const struct backup_dir *d)
{
    return d->overdue_hours * 60 * 60;
}

static bool take_line(char **text, const char *key, char *out, size_t room)
{
    const char *value = note_next(text, key);
    return value && value[0] && (size_t)snprintf(out, room, "%s", value) < room;
}

static int read_settings(struct backup_dir *d)
{
    char text[SETTINGS_SIZE], *rest = text, keep[RETENTION_TEXT_SIZE], full_every[16];
    int rc = note_read(".", SETTINGS_FILE, text, sizeof text);
    if (rc < 0 && rc != -EBADMSG)
        return backup_dir_fail(d, "read", SETTINGS_FILE, rc);
    if (rc < 0 || !take_line(&rest, "id=", d->id, sizeof d->id) ||
        !take_line(&rest, "cluster=", d->cluster_id, sizeof d->cluster_id) ||
        !take_line(&rest, "state=", d->state_dir, sizeof d->state_dir) ||
        !take_line(&rest, "keep=", keep, sizeof keep) ||
        !take_line(&rest, "full-every=", full_every, sizeof full_every)) {
        complain("backup: %s/" SETTINGS_FILE
                 " is corrupt or was edited; undo the change, or delete the file and run paxfs "
                 "backup init, after which the existing backups no longer expire",
                 d->path);
        return -1;
    }
    escape_undo(d->state_dir);
    snprintf(d->work_dir, sizeof d->work_dir, "unfinished-%s", d->id);
    const char *hours = note_next(&rest, "overdue-after=");
    struct backup_settings stored = {NULL, keep, full_every,
                                     hours ? hours : BACKUP_OVERDUE_DEFAULT};
    rc = backup_dir_change(d, &stored);
    d->has_overdue = hours != NULL;
    return rc;
}

static const char *format_settings(const struct backup_dir *d, char text[SETTINGS_SIZE])
{
    char keep[RETENTION_TEXT_SIZE], overdue[48] = "";
    if (d->has_overdue)
        snprintf(overdue, sizeof overdue, "overdue-after=%" PRIu64 "\n", d->overdue_hours);
    snprintf(text, SETTINGS_SIZE,
             "id=%s\ncluster=%s\nstate=%s\nkeep=%s\nfull-every=%" PRIu64 "\n%s", d->id,
             d->cluster_id, ESCAPED(d->state_dir), retention_format(&d->retention, keep),
             d->full_every, overdue);
    return text;
}

int backup_dir_save_quietly(const struct backup_dir *d)
{
    char text[SETTINGS_SIZE];
    return full_disk_write_note(SETTINGS_FILE, format_settings(d, text));
}

int backup_dir_save(const struct backup_dir *d)
{
    char keep[RETENTION_TEXT_SIZE];
    int rc = backup_dir_save_quietly(d);
    if (rc < 0)
        return backup_dir_fail(d, "write", SETTINGS_FILE, rc);
    printf("%s: keeps %s; one backup in %" PRIu64 " is full\n", ESCAPED(d->path),
           retention_format(&d->retention, keep), d->full_every);
    return 0;
}

static bool has_settings(void)
{
    return access(SETTINGS_FILE, F_OK) == 0 || errno != ENOENT;
}

/* ---- opening ---- */

static int enter(struct backup_dir *d, const char *path)
{
    if (chdir(path) == 0 && getcwd(d->path, sizeof d->path))
        return 0;
    complain("backup: cannot open %s: %s; %s", path, strerror(errno),
             errno == EACCES ? "run the command as root"
                             : "check the path and that its disk is mounted. A new directory needs "
                               "paxfs backup init");
    return -1;
}

static int lock(struct backup_dir *d)
{
    d->lock = open(LOCK_FILE, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (d->lock >= 0 && flock(d->lock, LOCK_EX | LOCK_NB) == 0)
        return 0;
    if (errno != EWOULDBLOCK)
        return backup_dir_fail(d, "lock", LOCK_FILE, -errno);
    complain("backup: another command is using %s; wait for it to end", d->path);
    return -1;
}

static int enter_existing(struct backup_dir *d, const char *path)
{
    *d = (struct backup_dir){.lock = -1};
    if (enter(d, path) < 0)
        return -1;
    if (!has_settings()) {
        complain("backup: %s is not a backup directory; check that its disk is mounted. A new "
                 "directory needs paxfs backup init",
                 d->path);
        return -1;
    }
    return 0;
}

int backup_dir_open(struct backup_dir *d, const char *path)
{
    return enter_existing(d, path) < 0 || lock(d) < 0 ? -1 : read_settings(d);
}

int backup_dir_open_unlocked(struct backup_dir *d, const char *path)
{
    return enter_existing(d, path) < 0 ? -1 : read_settings(d);
}

void backup_dir_close(struct backup_dir *d)
{
    if (d->lock >= 0)
        close(d->lock);
}

int backup_dir_remove_work(const struct backup_dir *d)
{
    int rc = disk_remove_tree(d->work_dir);
    return rc < 0 ? backup_dir_fail(d, "delete", d->work_dir, rc) : 0;
}

void backup_dir_follow_state(struct backup_dir *d)
{
    char found[PATH_MAX];
    if (daemon_probe(d->state_dir) != 0 &&
        own_state_moved_from(d->state_dir, strtoull(d->cluster_id, NULL, 16), found))
        memcpy(d->state_dir, found, sizeof found);
}

int backup_dir_check_cluster(struct backup_dir *d)
{
    struct admin_response status;
    char id[BACKUP_ID_SIZE + 1] = "";
    advice_set_state(d->state_dir);
    if (asking_call(d->state_dir, "status", NULL, &status) < 0)
        return -1;
    admin_get_text(&status.result, "cluster_id", id, sizeof id, "");
    d->recorded_slot = admin_get_u64(admin_get(&status.result, "last_backup"), "slot", 0);
    admin_response_deinit(&status);
    if (strtoull(id, NULL, 16) == 0) {
        complain("backup: the daemon of %s has no cluster yet; see %s", d->state_dir,
                 COMMAND("status"));
        return -1;
    }
    if (!d->cluster_id[0])
        memcpy(d->cluster_id, id, sizeof id);
    if (strcmp(id, d->cluster_id) == 0)
        return 0;
    complain("backup: %s has the backups of cluster %s, but %s belongs to cluster %s; give each "
             "cluster its own directory, also after a restore or a reinstallation",
             d->path, d->cluster_id, d->state_dir, id);
    return -1;
}

/* ---- init ---- */

static int check_disk(const struct backup_dir *d)
{
    struct stat here, state;
    if (outside_check(AT_FDCWD, "", d->path, d->state_dir) < 0)
        return -1;
    if (stat(".", &here) == 0 && stat(d->state_dir, &state) == 0 && here.st_dev == state.st_dev)
        complain("backup: warning: %s is on the same disk as %s, so backups take space from the "
                 "cluster and are lost with that disk; is the backup disk mounted?",
                 d->path, d->state_dir);
    return 0;
}

static int choose_id(struct backup_dir *d)
{
    uint64_t id = 0;
    int rc = getrandom(&id, sizeof id, 0) < 0 ? -errno : 0;
    snprintf(d->id, sizeof d->id, "%016" PRIx64, id);
    return rc < 0 ? backup_dir_fail(d, "create", SETTINGS_FILE, rc) : 0;
}

/* @state_dir is empty if none was given. A full disk can be pruned without a cluster. */
static int update(struct backup_dir *d, const char *state_dir, const struct backup_settings *given)
{
    if (lock(d) < 0 || (has_settings() ? read_settings(d) : choose_id(d)) < 0)
        return -1;
    char previous[SETTINGS_SIZE] = "", text[SETTINGS_SIZE];
    if (has_settings())
        (void)format_settings(d, previous);
    if (state_dir[0])
        snprintf(d->state_dir, sizeof d->state_dir, "%s", state_dir);
    else
        backup_dir_follow_state(d);
    bool is_offline = !state_dir[0] && daemon_probe(d->state_dir) != 0;
    if (is_offline)
        complain("backup: warning: %s has the backups of cluster %s, whose daemon is not running "
                 "in %s; the settings apply to those backups. Another cluster needs its own "
                 "directory",
                 d->path, d->cluster_id, d->state_dir);
    else if (backup_dir_check_cluster(d) < 0)
        return -1;
    if (backup_dir_change(d, given) < 0 || backup_dir_save(d) < 0)
        return -1;
    print_if_unchanged(strcmp(previous, format_settings(d, text)) != 0);
    return is_offline;
}

static bool is_initialized(const char *path)
{
    char file[PATH_MAX];
    return snprintf(file, sizeof file, "%s/" SETTINGS_FILE, path) < PATH_MAX &&
           access(file, F_OK) == 0;
}

int backup_dir_check_source(const char *state_dir)
{
    char names[FULL_MEMBERS_SIZE];
    if (!state_dir[0] || !config_is_light(state_dir))
        return 0;
    complain("backup: " LIGHT_REFUSAL "%s", full_members_read(state_dir, names));
    return -1;
}

int backup_dir_init(struct backup_dir *d, const char *path, const struct backup_settings *given)
{
    const struct backup_settings defaults = {NULL, BACKUP_KEEP_DEFAULT, BACKUP_FULL_EVERY_DEFAULT,
                                             BACKUP_OVERDUE_DEFAULT};
    char state_dir[PATH_MAX] = "";
    *d = (struct backup_dir){.lock = -1};
    if (backup_dir_change(d, &defaults) < 0 || backup_dir_change(d, given) < 0)
        return -1;
    if ((given->state || !is_initialized(path)) && locate_state_dir(given->state, state_dir) < 0)
        return -1;
    if (backup_dir_check_source(state_dir) < 0)
        return -1;
    bool is_new = mkdir(path, 0700) == 0;
    if (!is_new && errno != EEXIST) {
        complain("backup: cannot create %s: %s; check the path and that its disk is mounted", path,
                 strerror(errno));
        return -1;
    }
    memcpy(d->state_dir, state_dir, sizeof state_dir);
    int rc = enter(d, path) < 0 || check_disk(d) < 0 ? -1 : update(d, state_dir, given);
    backup_dir_close(d);
    if (is_new && rc < 0)
        (void)rmdir(d->path);
    else if (is_new && (rc = disk_sync_dir("..")) < 0)
        return backup_dir_fail(d, "sync", "..", rc);
    return rc;
}
