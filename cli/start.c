/* cli/start.c: `paxfs start`: start the daemon, and mount its entry in /etc/fstab. */
#include <limits.h>
#include <unistd.h>

#include "cli/common/commands.h"
#include "cli/common/locate.h"
#include "cli/common/own_state.h"
#include "cli/common/starting.h"
#include "cli/common/usage.h"
#include "mount-helper/fstab.h"
#include "mount-helper/mounting.h"

static const char usage[] =
    "usage: paxfs start [--state DIR|MNT]\n"
    "Start the daemon if it is not running, and mount its entry in /etc/fstab, if any.\n"
    "A dead mount is replaced. The options of the previous mount are kept.\n";

int command_start(int argc, char **argv)
{
    const char *given = NULL;
    char state_dir[PATH_MAX], standard[PATH_MAX], dir[PATH_MAX];
    usage_read_state(argc, argv, usage, &given);
    usage_take_state(argc, argv, &given, EXIT_FAILED);
    /* The only mounted filesystem, which other commands choose, does not need to be started. */
    bool is_default = !given && geteuid() == 0 && own_state_default(standard) &&
                      mounting_of_daemon(standard, dir) != DAEMON_MOUNTED &&
                      fstab_find("/etc/fstab", standard, dir) == 0;
    if (locate_state_dir(is_default ? standard : given, state_dir) < 0 ||
        mounting_check_state(state_dir) != MOUNT_OK)
        return EXIT_FAILED;
    if (starting_daemon("start", state_dir) < 0 || starting_mount(state_dir) < 0)
        return EXIT_FAILED;
    return EXIT_FINE;
}
