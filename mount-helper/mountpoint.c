#include "base/anchor.h"
#include "base/escape.h"
#include "base/libc.h"
#include "mount-helper/mountpoint.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/fs.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text/advice.h"

/* Opens no mount: somebody else may just have made one, and all hosts would have the change. */
static int open_directory(const char *dir)
{
    struct statx st;
    int place = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (place < 0)
        return -errno;
    int rc = statx(place, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &st) < 0 ? -errno : 0;
    if (rc == 0 && st.stx_attributes & STATX_ATTR_MOUNT_ROOT)
        rc = -EBUSY;
    if (rc == 0 && (rc = openat(place, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC)) < 0)
        rc = -errno;
    close(place);
    return rc;
}

/* 0: nothing, or our note alone. */
static int check_empty(int fd)
{
    int own = openat(fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *directory = own < 0 ? NULL : fdopendir(own);
    int rc = 0;
    if (!directory) {
        rc = -errno;
        if (own >= 0)
            close(own);
        return rc;
    }
    for (struct dirent *e = readdir(directory); e && rc == 0; e = readdir(directory))
        if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0 &&
            strcmp(e->d_name, MOUNTPOINT_NOTE) != 0)
            rc = -ENOTEMPTY;
    closedir(directory);
    return rc;
}

static bool has_note(int fd)
{
    return faccessat(fd, MOUNTPOINT_NOTE, F_OK, AT_SYMLINK_NOFOLLOW) == 0;
}

/* @command gives the directory its former self back. */
static int write_note(int fd, const char *state_dir, const char *dir, const char *command)
{
    int note =
        openat(fd, MOUNTPOINT_NOTE, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0444);
    if (note < 0)
        return -errno;
    const char *word = ESCAPED(SHELL_WORD(dir));
    int rc =
        dprintf(note,
                "The files of %s are unavailable because paxfs is not mounted.\n"
                "To mount it:  paxfs mount %s %s --keep-options\n\n"
                "This directory is write-protected, so that programs cannot write to the local\n"
                "disk by mistake. To remove the protection, run as root:\n\n"
                "  %s %s && rm %s/%s\n",
                ESCAPED(dir), ESCAPED(SHELL_WORD(state_dir)), word, command, word, word,
                MOUNTPOINT_NOTE) < 0
            ? -errno
            : 0;
    close(note);
    return rc;
}

/* 0 or -errno; the filesystem may have no such attribute. */
static int set_immutable(int fd, bool on)
{
    int flags;
    if (ioctl(fd, FS_IOC_GETFLAGS, &flags) < 0)
        return -errno;
    int wanted = on ? flags | FS_IMMUTABLE_FL : flags & ~FS_IMMUTABLE_FL;
    return wanted == flags || ioctl(fd, FS_IOC_SETFLAGS, &wanted) == 0 ? 0 : -errno;
}

static bool is_immutable(int fd)
{
    int flags;
    return ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0 && flags & FS_IMMUTABLE_FL;
}

/* For a filesystem without the immutable attribute. This stops all but root. */
static int clear_write_bits(int fd, const char *state_dir, const char *dir, mode_t mode)
{
    char undo[32];
    snprintf(undo, sizeof undo, "chmod %04o", mode & 07777);
    int rc = write_note(fd, state_dir, dir, undo);
    return rc < 0 || fchmod(fd, mode & 07555) == 0 ? rc : -errno;
}

static int guard(int fd, const char *state_dir, const char *dir)
{
    struct stat st;
    if (fstat(fd, &st) < 0)
        return -errno;
    /* People make mount points of their own below /mnt. */
    if (st.st_uid != 0 || st.st_mode & S_ISVTX || strcmp(dir, "/mnt") == 0)
        return -EPERM;
    int rc = check_empty(fd);
    if (rc < 0 || is_immutable(fd) || (has_note(fd) && !(st.st_mode & 0222)))
        return rc;
    rc = write_note(fd, state_dir, dir,
                    "chattr -i"); /* before: an immutable directory takes no file */
    if (rc == 0 && set_immutable(fd, true) < 0)
        rc = clear_write_bits(fd, state_dir, dir, st.st_mode);
    if (rc < 0)
        unlinkat(fd, MOUNTPOINT_NOTE, 0);
    return rc;
}

int mountpoint_guard(const char *state_dir, const char *dir)
{
    int fd = open_directory(dir);
    if (fd < 0)
        return fd;
    int rc = guard(fd, state_dir, dir);
    close(fd);
    return rc;
}

void mountpoint_release(const char *dir)
{
    struct stat st;
    int fd = open_directory(dir);
    if (fd < 0)
        return;
    if (has_note(fd) && fstat(fd, &st) == 0) {
        set_immutable(fd, false);
        fchmod(fd, st.st_mode | S_IWUSR);
        unlinkat(fd, MOUNTPOINT_NOTE, 0);
    }
    close(fd);
}

static bool has_line(FILE *file, const char *wanted)
{
    char line[PATH_MAX + 16];
    while (fgets(line, sizeof line, file))
        if (strcmp(line, wanted) == 0)
            return true;
    return false;
}

void mountpoint_remember(const char *state_dir, const char *dir, bool is_made)
{
    char path[PATH_MAX + 16], line[PATH_MAX + 16];
    snprintf(path, sizeof path, "%s/mountpoints", state_dir);
    snprintf(line, sizeof line, "%s %s\n", is_made ? "made" : "guarded",
             escape_line(dir, (char[PATH_MAX]){0}, PATH_MAX));
    FILE *file = fopen(ANCHORED(path), "a+e");
    if (!file)
        return;
    rewind(file);
    if (!has_line(file, line)) {
        fseek(file, 0, SEEK_END);
        fputs(line, file);
    }
    fclose(file);
}
