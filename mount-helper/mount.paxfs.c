/* mount.paxfs: what mount(8) runs for `mount -t paxfs STATE_DIR DIR -o OPTIONS`. */
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <unistd.h>

#include "base/text/arguments.h"
#include "base/limits.h"
#include "base/text/complain.h"
#include "mount-helper/containers.h"
#include "mount-helper/holder/displaced.h"
#include "mount-helper/mount_fault.h"
#include "mount-helper/mounting.h"
#include "base/linux/mountinfo.h"

static const char usage[] =
    "usage: mount.paxfs STATE_DIR DIR [-sfnv] [-o OPTIONS]\n"
    "Mount the paxfs filesystem of STATE_DIR on DIR, and start its daemon if necessary.\n"
    "  -o ro, timeo=SECONDS, fallback=SECONDS, cache=pages, cache=none, relaxed, buffered,\n"
    "     parallel, allow_other, and generic mount(8) options\n"
    "  -s ignore unknown options   -f check, but do not mount   -n no mtab (ignored)   -v verbose\n"
    "Exit codes as for mount(8): 0 mounted, 1 usage or permission error, 2 system error,\n"
    "8 interrupted, 32 mount failed.\n";

struct arguments {
    const char *option_lists[16];
    size_t option_list_count;
    bool sloppy, fake, verbose;
};

static int add_options(char *text, void *into)
{
    struct arguments *a = into;
    if (a->option_list_count == ARRAY_COUNT(a->option_lists)) {
        complain("too many -o options; combine them with commas");
        return -EINVAL;
    }
    a->option_lists[a->option_list_count++] = text;
    return 0;
}

static void read_arguments(int argc, char **argv, struct arguments *a)
{
    bool no_mtab;
    const char *type; /* mount.fuse.paxfs is called with it */
    const struct argument options[] = {
        {.letter = 's', .flag = &a->sloppy},
        {.letter = 'f', .flag = &a->fake},
        {.letter = 'n', .flag = &no_mtab},
        {.letter = 'v', .flag = &a->verbose},
        {.letter = 'o', .read = add_options, .into = a},
        {.letter = 't', .text = &type},
        {"version", 'V', .print = "mount.paxfs " PAXFS_VERSION "\n"},
        {"help", 'h', .print = usage},
    };
    arguments_read(argc, argv, options, MOUNT_USAGE);
    if (argc - optind != 2) {
        complain("expected STATE_DIR and DIR; see mount.paxfs --help");
        exit(MOUNT_USAGE);
    }
}

static int resolve(const char *source, const char *point, char *state_dir, char *dir)
{
    int rc = displaced_resolve(source, state_dir);
    if (rc < 0)
        mounting_complain_of_source(source, rc);
    else if ((rc = mountinfo_resolve(point, dir)) < 0)
        complain("mount point %s: %s; check the path", point, strerror(-rc));
    return rc;
}

int main(int argc, char **argv)
{
    struct arguments arguments = {0};
    struct mounting m = {0};
    char state_dir[PATH_MAX], dir[PATH_MAX], log_path[PATH_MAX + 16], error[512];

    complain_as("mount.paxfs");
    read_arguments(argc, argv, &arguments);
    for (size_t i = 0; i < arguments.option_list_count; i++) {
        if (options_parse(arguments.option_lists[i], arguments.sloppy, &m.options, error,
                          sizeof(error)) < 0) {
            complain("%s", error);
            return MOUNT_USAGE;
        }
    }
    if (resolve(argv[optind], argv[optind + 1], state_dir, dir) < 0)
        return MOUNT_FAILED;
    int status = mounting_check_state(state_dir);
    if (status != MOUNT_OK)
        return status;
    if (!(m.options.flags & MS_REMOUNT) && containers_prevent_mount(state_dir))
        return MOUNT_FAILED;
    snprintf(log_path, sizeof(log_path), "%s/paxfsd.log", state_dir);
    m.launch = (struct daemon_launch){.state_dir = state_dir, .log_path = log_path};
    m.dir = dir;
    m.guards_dir = true;
    m.fake = arguments.fake;
    m.verbose = arguments.verbose;
    status = mounting_mount(&m);
    if (!m.fake) /* the exit code tells mount(8) and systemd only whether there is a mount */
        (void)mount_fault_report("warning", state_dir);
    return status;
}
