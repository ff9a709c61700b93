/* cli/mount.c: `paxfs mount`, `paxfs umount`. */
#include "cli/common/commands.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text/arguments.h"
#include "base/escape.h"
#include "cli/common/asking.h"
#include "cli/common/can_stop.h"
#include "cli/common/starting.h"
#include "base/text/complain.h"
#include "base/programs.h"
#include "mount-helper/containers.h"
#include "mount-helper/fstab.h"
#include "mount-helper/holder/displaced.h"
#include "mount-helper/kept_options.h"
#include "mount-helper/service.h"
#include "cli/common/host.h"
#include "cli/common/own_state.h"
#include "mount-helper/mounting.h"
#include "mount-helper/mountpoint.h"
#include "mount-helper/holder/holder_lock.h"
#include "base/linux/mountinfo.h"
#include "base/text/advice.h"
#include "state/config.h"
#include "rpc/admin.h"

#define SYNC_MS 5000 /* longer than an election */

static const char mount_usage[] =
    "usage: paxfs mount [STATE_DIR] DIR [-o OPTIONS] [--keep-options] [--update-fstab]\n"
    "Mount the filesystem on DIR. Creates DIR and starts the daemon if necessary.\n"
    "STATE_DIR defaults to " HOST_STATE_DIR ".\n"
    "On a fenced host, the mount is made, but the command fails.\n"
    "  -o OPTIONS                ro, timeo=SECONDS, fallback=SECONDS, cache=pages, cache=none,\n"
    "                            relaxed, buffered, parallel, and generic mount(8) options.\n"
    "                            They are added to those of a dead mount or of /etc/fstab,\n"
    "                            unless one of them is defaults\n"
    "  --keep-options            also keep the options of a mount that was unmounted\n"
    "                            (unless the entry in /etc/fstab has changed since)\n"
    "  --update-fstab            also mount at boot: add or update the entry in /etc/fstab\n";

struct mount_arguments {
    const char *state, *dir;
    const char *option_list; /* as given */
    struct mount_options options;
    bool updates_fstab, keeps_options;
};

static int read_options(char *text, void *into)
{
    struct mount_arguments *a = into;
    char error[512];
    if (a->option_list)
        complain("mount: -o was given twice; combine the options with a comma");
    else if (options_parse(text, false, &a->options, error, sizeof(error)) < 0)
        complain("%s", error);
    else
        a->option_list = text;
    return a->option_list == text ? 0 : -EINVAL;
}

static void read_mount_arguments(int argc, char **argv, struct mount_arguments *a)
{
    const struct argument options[] = {
        {"update-fstab", .flag = &a->updates_fstab},
        {"keep-options", .flag = &a->keeps_options},
        {.letter = 'o', .read = read_options, .into = a},
        {"help", 'h', .print = mount_usage},
    };
    arguments_read(argc, argv, options, MOUNT_USAGE);
    if (argc - optind < 1 || argc - optind > 2) {
        complain("mount: expected a mount point: paxfs mount DIR, or paxfs mount STATE_DIR DIR");
        exit(MOUNT_USAGE);
    }
    static char standard[PATH_MAX];
    a->state = argc - optind == 2            ? argv[optind]
               : own_state_default(standard) ? standard
                                             : HOST_STATE_DIR;
    a->dir = argv[argc - 1];
}

/* A mount_exit. */
static int resolve_mount(const struct mount_arguments *a, char *state_dir, char *dir, bool *is_made)
{
    char cover[COVER_TEXT_SIZE];
    int rc = displaced_resolve(a->state, state_dir);
    if (rc == -ENOENT && strcmp(a->state, HOST_STATE_DIR) == 0 &&
        !cover_hides_state(a->state, cover)) {
        complain(own_state_is_unmounted() ? OWN_STATE_UNMOUNTED
                                          : "this host is not in a cluster yet; create one with "
                                            "paxfs init, or join one with paxfs join TOKEN");
        return MOUNT_FAILED;
    }
    if (rc < 0) {
        mounting_complain_of_source(a->state, rc);
        return MOUNT_FAILED;
    }
    int status = mounting_check_state(state_dir);
    if (status != MOUNT_OK)
        return status;
    if (config_is_arbiter(state_dir)) {
        complain("mount: " CONFIG_ARBITER_REFUSAL);
        return MOUNT_FAILED;
    }
    *is_made = mkdir(a->dir, 0755) == 0;
    if (*is_made)
        printf("created %s\n", ESCAPED(a->dir));
    rc = mountinfo_resolve(a->dir, dir);
    if (rc == 0)
        return MOUNT_OK;
    complain("mount point %s: %s; create it first: mkdir -p %s", a->dir, strerror(-rc),
             SHELL_WORD(a->dir));
    return MOUNT_FAILED;
}

/* Checks what the line in /etc/fstab needs, and enables the unit of a further filesystem. */
static void prepare_boot(const char *state_dir)
{
    char helper[PATH_MAX];
    struct service service;
    fflush(stdout);
    programs_find("mount.paxfs", helper, sizeof helper);
    if (!fstab_has_helper() && !fstab_needs_no_helper())
        complain("warning: mount(8) cannot find mount.paxfs, so the mount will fail at boot; run: "
                 "ln -s %s /sbin/mount.paxfs",
                 helper);
    if (service_find(state_dir, &service) && strchr(service.unit, '@') &&
        service_enable(&service) < 0)
        complain("warning: cannot enable the service; run: systemctl enable %s", service.unit);
}

/* Puts the mount into /etc/fstab. The mount itself stays, whatever comes of this. */
static int update_fstab(const struct mount_arguments *a, const char *state_dir, const char *dir)
{
    static const char *const did[] = {
        [FSTAB_RIGHT] = "already has the entry",
        [FSTAB_ADDED] = "now has an entry",
        [FSTAB_CORRECTED] = "had a different entry, which was updated",
    };
    char kept[OPTIONS_TEXT_SIZE], options[OPTIONS_TEXT_SIZE];
    bool is_listed = fstab_options("/etc/fstab", state_dir, dir, kept, sizeof kept);
    if (!is_listed)
        kept_options_find(state_dir, dir, kept);
    kept_options_merge(kept, a->option_list ? a->option_list : "", options);
    int rc =
        fstab_update("/etc/fstab", state_dir, dir, is_listed && !a->option_list ? NULL : options);
    if (rc >= 0 && mount_table_has_option(options, "noauto"))
        printf("/etc/fstab %s; with its option noauto, nothing is mounted at boot\n", did[rc]);
    else if (rc >= 0)
        printf("/etc/fstab %s: the filesystem is mounted at each boot\n", did[rc]);
    else if (rc == -EEXIST)
        complain("/etc/fstab was not changed: it mounts another filesystem on %s; edit that entry",
                 dir);
    else if (rc == -EMLINK)
        complain(
            "/etc/fstab was not changed: it has several paxfs entries for %s or %s; keep only one",
            state_dir, dir);
    else
        complain("cannot update /etc/fstab: %s; add this line: %s %s paxfs %s%s" FSTAB_OPTIONS
                 " 0 0",
                 strerror(-rc), state_dir, dir, options, options[0] ? "," : "");
    if (rc < 0)
        return MOUNT_FSTAB;
    kept_options_note_fstab(state_dir, dir, options);
    prepare_boot(state_dir);
    return MOUNT_OK;
}

/* paxfs-holder mounts again with the options of the first mount. A remount may have changed them.
 */
static void keep_current_flags(const char *state_dir, const char *dir,
                               struct mount_options *options)
{
    struct mountinfo dead;
    if (mountinfo_at(dir, &dead) == 0 && strcmp(dead.type, PAXFS_MOUNT_TYPE) == 0 &&
        strcmp(dead.source, state_dir) == 0)
        options->flags = options_flags_of(dead.options);
}

/* Scripts unmount and mount again in order to end an option, so only those of /etc/fstab stay. */
static void drop_unlisted_options(const struct mounting *m, const char *given, char *kept)
{
    char with[OPTIONS_TEXT_SIZE], without[OPTIONS_TEXT_SIZE];
    kept_options_merge(kept, given, with);
    (void)fstab_options("/etc/fstab", m->launch.state_dir, m->dir, kept, OPTIONS_TEXT_SIZE);
    kept_options_merge(kept, given, without);
    if (!kept_options_have_same_effect(with, without))
        complain("warning: the previous mount on %s had other options; to keep them, unmount and "
                 "repeat this command with -o %s",
                 m->dir, with[0] ? with : "defaults");
}

/* Adds the options that the administrator chose earlier to those of -o. */
static void inherit_options(const struct mount_arguments *a, bool is_mounted, struct mounting *m)
{
    const char *given = a->option_list ? a->option_list : "";
    char kept[OPTIONS_TEXT_SIZE], all[OPTIONS_TEXT_SIZE];
    if (m->options.flags & MS_REMOUNT)
        kept_options_of_kernel(m->launch.state_dir, m->dir, kept);
    else
        kept_options_find(m->launch.state_dir, m->dir, kept);
    if (!a->keeps_options && mounting_state(m->dir, m->launch.state_dir) == MOUNT_NONE)
        drop_unlisted_options(m, given, kept);
    kept_options_merge(kept, given, all);
    m->options = kept_options_parse(all);
    if (!is_mounted && !kept_options_have_same_effect(all, given)) {
        if (given[0] && strlen(all) > strlen(given))
            all[strlen(all) - strlen(given) - 1] = '\0'; /* the list ends with the given ones */
        printf("keeping earlier options: %s; -o defaults drops them\n", ESCAPED(all));
    }
}

/* The write-behind state of a daemon. Only is_held can be set if it does not reply. */
struct buffered {
    uint64_t changes;
    bool is_stopped;
    bool is_held; /* a holder keeps the buffer for the next daemon */
};

static struct buffered ask_buffered(const char *state_dir)
{
    struct admin_response response;
    displaced_warn(state_dir);
    int rc = daemon_status(state_dir, &response);
    if (rc < 0)
        return (struct buffered){.is_held =
                                     asking_found_none(rc) && holder_lock_owner(state_dir) != 0};
    const msgpack_object *ahead = admin_get(&response.result, "ahead");
    struct buffered b = {.changes = admin_get_u64(ahead, "changes", 0),
                         .is_stopped = admin_get_bool(ahead, "mount_stopped", false)};
    admin_response_deinit(&response);
    return b;
}

/* Removes a mount point that this command has created. Returns @status. */
static int abandon(const struct mounting *m, int status)
{
    if (!m->has_made_dir)
        return status;
    mountpoint_release(m->dir);
    if (rmdir(m->dir) == 0)
        printf("removed %s again\n", ESCAPED(m->dir));
    return status;
}

int command_mount(int argc, char **argv)
{
    struct mount_arguments a = {0};
    char state_dir[PATH_MAX], dir[PATH_MAX], log_path[PATH_MAX + 16], starting[256];
    read_mount_arguments(argc, argv, &a);
    bool is_made;
    int status = resolve_mount(&a, state_dir, dir, &is_made);
    if (status != MOUNT_OK)
        return status;
    snprintf(log_path, sizeof(log_path), "%s/paxfsd.log", state_dir);
    struct mounting m = {
        .launch = {.state_dir = state_dir, .log_path = log_path},
        .dir = dir,
        .options = a.options,
        .verbose = true,
        .has_made_dir = is_made,
        .guards_dir = true,
    };
    if (daemon_holder(getpid()))
        keep_current_flags(state_dir, dir, &m.options);
    else if (!(a.options.flags & MS_REMOUNT) && containers_prevent_mount(state_dir))
        return abandon(&m, MOUNT_FAILED);
    bool is_mounted =
        !(a.options.flags & MS_REMOUNT) && mounting_state(dir, state_dir) == MOUNT_OURS;
    if (is_mounted && !daemon_await_takeover(state_dir, starting, sizeof starting)) {
        complain("%s is mounted, but %s", dir, starting);
        return MOUNT_FAILED;
    }
    /* The holder may have exited instead of starting a daemon. */
    is_mounted = is_mounted && mounting_state(dir, state_dir) == MOUNT_OURS;
    if (is_mounted && ask_buffered(state_dir).is_stopped) {
        complain("the mount on %s was stopped because it lost changes; unmount it first: "
                 "paxfs umount %s",
                 dir, SHELL_WORD(dir));
        return MOUNT_FAILED;
    }
    if (is_mounted && a.option_list && !daemon_holder(getpid()) &&
        !kept_options_are_in_effect(state_dir, dir, a.option_list)) {
        complain("%s: -o does not change an existing mount; run paxfs umount %s, then repeat this "
                 "command with --keep-options",
                 a.updates_fstab ? "warning" : "mount", SHELL_WORD(dir));
        if (!a.updates_fstab) /* with it, the options are meant for the next mount */
            return MOUNT_FAILED;
    }
    if (!daemon_holder(getpid()))
        inherit_options(&a, is_mounted, &m);
    if (is_mounted)
        printf("%s is already mounted on %s\n", ESCAPED(state_dir), ESCAPED(dir));
    else
        starting_warn_of_full_disk(state_dir);
    status = is_mounted ? MOUNT_OK : mounting_mount(&m);
    if (status != MOUNT_OK)
        return abandon(&m, status);
    if (a.updates_fstab)
        status = update_fstab(&a, state_dir, dir);
    return starting_report("mount", state_dir, NULL) < 0 ? MOUNT_FAILED : status;
}

static const char umount_usage[] =
    "usage: paxfs umount [-l] DIR\n"
    "Wait up to 5 s until this host's changes are on the disks of a majority, then unmount. The\n"
    "daemon continues as a replica. -l: unmount even if the mount is in use.\n"
    "If the wait fails, or the mount has lost changes, the command warns and unmounts anyway.\n";

/* A failure is only a warning: it must always be possible to unmount, and the daemon continues to
 * send its buffer afterwards. An empty buffer is not synced, because opening the root would wait
 * for a majority with nothing at stake. */
static void sync_before_unmount(const char *dir)
{
    struct mountinfo mount;
    if (mountinfo_at(dir, &mount) < 0 || strcmp(mount.type, PAXFS_MOUNT_TYPE) != 0)
        return;
    advice_set_state(mount.source);
    struct buffered buffered = ask_buffered(mount.source);
    if (buffered.is_stopped) {
        complain("warning: the mount on %s was stopped because it lost changes; see '%s'. Mounting "
                 "it again restores access.",
                 dir, COMMAND("status"));
        return;
    }
    int rc = buffered.changes || buffered.is_held ? mounting_sync(dir, SYNC_MS) : 0;
    if (rc < 0)
        complain(
            "warning: cannot sync %s: %s. Its last changes may not be on the disks of a majority "
            "yet; keep this host running until '%s' shows an empty write-behind buffer.",
            dir, rc == -ETIMEDOUT ? "no majority completed it within 5 s" : strerror(-rc),
            COMMAND("status"));
    can_stop_warn_of_unmount(mount.source, rc == 0);
}

int command_umount(int argc, char **argv)
{
    char dir[PATH_MAX];
    bool lazily = false;
    const struct argument options[] = {{.letter = 'l', .flag = &lazily},
                                       {"help", 'h', .print = umount_usage}};
    arguments_read(argc, argv, options, EXIT_FAILED);
    if (argc - optind != 1) {
        complain("umount: expected one directory: paxfs umount [-l] DIR");
        return EXIT_FAILED;
    }
    int rc = mountinfo_resolve(argv[optind], dir);
    struct mountinfo mount = {.user = 0};
    if (rc == 0) {
        bool is_listed = mountinfo_at(dir, &mount) == 0;
        sync_before_unmount(dir);
        rc = mounting_unmount(dir, lazily);
        if (rc == 0 && is_listed)
            containers_warn_if_detached(mount.source);
    }
    if (rc == 0)
        return EXIT_FINE;
    if (rc == -EINVAL)
        complain("%s is not a paxfs mount; to list them, run: grep " PAXFS_MOUNT_TYPE
                 " /proc/mounts",
                 dir);
    else if (rc == -EBUSY)
        complain("%s is in use; stop the programs that use it, or detach it: paxfs umount -l %s",
                 dir, SHELL_WORD(dir));
    else if (rc == -EPERM && geteuid() != 0 && mount.user == geteuid())
        complain("fusermount3 did not unmount %s; if it is in use: paxfs umount -l %s", dir,
                 SHELL_WORD(dir));
    else
        complain("cannot unmount %s: %s; check the path, and run as root", argv[optind],
                 strerror(-rc));
    return EXIT_FAILED;
}
