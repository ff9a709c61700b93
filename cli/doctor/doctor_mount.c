#include "cli/doctor/doctor.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/libc.h"
#include "base/linux/mount_table.h"
#include "mount-helper/mounting.h"
#include "base/linux/mountinfo.h"
#include "mount-helper/mountpoint.h"
#include "base/text/advice.h"

#define ANSWER_MS 1000

static int mounted_at(const char *state_dir, struct mountinfo *mount)
{
    int rc;
    for (unsigned i = 0; (rc = mountinfo_paxfs(i, mount)) == 0; i++)
        if (mount->is_whole && strcmp(mount->source, state_dir) == 0)
            return 0;
    return rc;
}

/* The directory under what is mounted on it, by a view of its parent that has no mounts in it.
 * Root's alone, and of Linux 5.2. */
static DIR *open_under(const char *dir)
{
    char above[PATH_MAX], name[PATH_MAX];
    struct mountinfo mount;
    snprintf(above, sizeof above, "%s", dir);
    snprintf(name, sizeof name, "%s", dir);
    const char *parent = dirname(above);
    if (mountinfo_of(parent, &mount) < 0 || strcmp(mount.type, PAXFS_MOUNT_TYPE) == 0)
        return NULL; /* which may wait */
    int tree = open_tree(AT_FDCWD, parent, OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);
    if (tree < 0)
        return NULL;
    int fd = openat(tree, basename(name), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    close(tree);
    DIR *under = fd < 0 ? NULL : fdopendir(fd);
    if (!under && fd >= 0)
        close(fd);
    return under;
}

/* Files written to @dir while nothing was mounted are on this host alone, and out of sight. */
static void look_under(struct findings *f, const char *dir, DIR *under, bool is_mounted)
{
    char names[160] = "";
    unsigned count = 0;
    const struct dirent *entry;
    while (under && (entry = readdir(under))) {
        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0 ||
            strcmp(entry->d_name, MOUNTPOINT_NOTE) == 0)
            continue;
        size_t used = strlen(names);
        if (count++ < 3)
            snprintf(names + used, sizeof names - used, "%s%.40s", used ? ", " : "", entry->d_name);
    }
    if (under)
        closedir(under);
    if (count)
        findings_add(f, FINDING_WARN, "mount",
                     is_mounted
                         ? "unmount, move them away, mount again, then copy them to the mount"
                         : "move them away, mount, then copy them to the mount",
                     "%u unreplicated files are in the local directory %s%s: %s%s", count,
                     is_mounted ? "under the mount " : "", dir, names, count > 3 ? ", ..." : "");
}

static const char *advise_mount(const char *state_dir, const char *dir, char out[ADVICE_SIZE])
{
    snprintf(out, ADVICE_SIZE, "mount again: paxfs mount %s %s --keep-options", SHELL_WORD(state_dir),
             SHELL_WORD(dir));
    return out;
}

static void look_at_mounted(struct findings *f, const struct mountinfo *mount)
{
    int rc = mounting_await_usable(mount->dir, ANSWER_MS);
    if (rc == -ENOTCONN || rc == -ECONNABORTED)
        findings_add(f, FINDING_FAIL, "mount",
                     advise_mount(mount->source, mount->dir, (char[ADVICE_SIZE]){0}),
                     "the daemon that served %s has exited", mount->dir);
    else if (rc == -ETIMEDOUT)
        findings_add(f, FINDING_FAIL, "mount",
                     FORMATTED("to find the cause, run: %s", COMMAND("status")),
                     "calls on %s are blocked", mount->dir);
    else if (rc < 0)
        findings_add(f, FINDING_FAIL, "mount", FORMATTED("see %s", COMMAND("status")),
                     "cannot access %s: %s", mount->dir, strerror(-rc));
    else
        findings_add(f, FINDING_OK, "mount", NULL, "%s is responding", mount->dir);
    look_under(f, mount->dir, open_under(mount->dir), true);
    doctor_look_at_updatedb(f, mount->dir);
}

void doctor_look_at_mount(struct doctor *d)
{
    struct findings *f = &d->findings;
    struct mountinfo mount;
    char dir[PATH_MAX];
    struct stat st;
    if (mounted_at(d->state_dir, &mount) == 0) {
        look_at_mounted(f, &mount);
    } else if (fstab_find("/etc/fstab", d->state_dir, dir) < 0) {
        bool is_listed = fstab_options("/etc/fstab", d->state_dir, "", dir, sizeof dir);
        findings_add(f, FINDING_OK, "mount", NULL, "not mounted, and %s in /etc/fstab",
                     is_listed ? "marked noauto" : "not listed");
    } else if (stat(dir, &st) < 0 || !S_ISDIR(st.st_mode)) {
        findings_add(f, FINDING_FAIL, "mount", "create it with mkdir -p",
                     "%s, the mount point in /etc/fstab, is not a directory", dir);
    } else {
        findings_add(f, FINDING_WARN, "mount",
                     advise_mount(d->state_dir, dir, (char[ADVICE_SIZE]){0}),
                     "%s is listed in /etc/fstab but is not mounted", dir);
        look_under(f, dir, opendir(dir), false);
    }
}
