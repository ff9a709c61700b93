/* cli/snapshot/restore/abandon.c: `paxfs snapshot abandon`. */
#include <unistd.h>

#include "base/escape.h"
#include "base/exit_codes.h"
#include "base/text/advice.h"
#include "base/text/arguments.h"
#include "base/text/complain.h"
#include "cli/common/usage.h"
#include "cli/snapshot/jobs.h"
#include "cli/snapshot/place.h"
#include "cli/snapshot/snapshot.h"
#include "cli/snapshot/usage.h"

int snapshot_abandon(int argc, char **argv)
{
    const char *state = nullptr;
    const struct argument options[] = {{"state", .text = &state},
                                       {"help", 'h', .print = snapshot_usage}};
    char state_dir[PATH_MAX];
    struct place place;
    arguments_read(argc, argv, options, EXIT_FAILED);
    if (argc - optind != 1)
        usage_refuse(snapshot_usage, EXIT_FAILED);
    if (place_find_given(argv[optind], state, &place) < 0)
        return EXIT_FAILED;
    if (!place.mount_size) {
        complain("%s is not below a paxfs mount point; give the path that %s shows", place.path,
                 COMMAND("status"));
        return EXIT_FAILED;
    }
    if (place_state_dir(&place, state_dir) < 0)
        return EXIT_FAILED;
    int rc = jobs_forget(state_dir, JOB_RESTORE, place.path + place.mount_size, NULL);
    if (rc > 0)
        complain("there is no incomplete restore at or below %s; see %s", place.path,
                 COMMAND("status"));
    if (rc == 0)
        printf("abandoned the restore of %s; its files stay as they are\n", ESCAPED(place.path));
    return rc ? EXIT_FAILED : EXIT_FINE;
}
