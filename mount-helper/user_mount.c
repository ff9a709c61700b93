#include "mount-helper/user_mount.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>

#include "base/limits.h"
#include "base/linux/fusermount.h"
#include "base/text/complain.h"

/* fusermount3 lets an ordinary user give others a way in only where this line is there. */
static bool may_allow_other(void)
{
    char line[256];
    bool may = false;
    FILE *conf = fopen("/etc/fuse.conf", "re");
    while (conf && !may && fgets(line, sizeof(line), conf)) {
        line[strcspn(line, " \t\r\n#")] = '\0';
        may = strcmp(line, "user_allow_other") == 0;
    }
    if (conf)
        fclose(conf);
    return may;
}

/* Appends the flags by the names that fusermount3 knows; it adds nosuid and nodev itself. False:
 * there is a flag that it does not know. */
static bool append_flags(FILE *out, unsigned long flags)
{
    static const struct {
        unsigned long flag;
        const char *name;
    } known[] = {
        {MS_RDONLY, ",ro"},       {MS_NOEXEC, ",noexec"},   {MS_SYNCHRONOUS, ",sync"},
        {MS_DIRSYNC, ",dirsync"}, {MS_NOATIME, ",noatime"}, {MS_NOSUID | MS_NODEV, ""},
        {MS_RELATIME, ""}, /* which is the kernel's default */
    };
    for (size_t i = 0; i < ARRAY_COUNT(known); i++) {
        if (flags & known[i].flag)
            fputs(known[i].name, out);
        flags &= ~known[i].flag;
    }
    return flags == 0;
}

/* A comma would end the option. */
static void append_escaped(FILE *out, const char *text)
{
    for (; *text; text++) {
        if (*text == ',' || *text == '\\')
            fputc('\\', out);
        fputc(*text, out);
    }
}

int user_mount(const struct mounting *m, const char *contexts, int *fuse_fd)
{
    char *options = NULL;
    size_t size;
    bool others = may_allow_other();
    FILE *out = open_memstream(&options, &size);
    if (!out)
        return MOUNT_SYSTEM;
    fputs("subtype=paxfs,default_permissions,fsname=", out);
    append_escaped(out, m->launch.state_dir);
    if (others)
        fputs(",allow_other", out);
    fputs(contexts, out);
    bool is_known = append_flags(out, m->options.flags);
    fclose(out);
    int rc = is_known ? fusermount_mount(m->dir, options, fuse_fd) : -EINVAL;
    free(options);
    if (rc == 0) {
        if (m->verbose && !others)
            puts("only you can access this mount; to allow other users, root must add "
                 "user_allow_other to /etc/fuse.conf");
        return MOUNT_OK;
    }
    if (rc == -EINVAL)
        complain("only root may mount with these options; the generic options for other users are "
                 "ro, noexec, sync, dirsync and noatime");
    else if (rc == -ENOENT)
        complain(
            "without fusermount3 only root may mount; install it (package fuse3), or use sudo");
    else
        complain("cannot mount %s on %s: fusermount3 failed; check that you own the mount point, "
                 "and that AppArmor permits it: Ubuntu 25.04 and later allow only the directories "
                 "in /etc/apparmor.d/fusermount3, such as your home directory",
                 m->launch.state_dir, m->dir);
    return MOUNT_USAGE;
}
