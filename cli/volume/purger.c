#include "cli/volume/purger.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/log.h"
#include "volumes/volume.h"

int purger_main(int argc, char **argv)
{
    struct volume_error error;
    bool has_room;
    if (argc != 3)
        return EXIT_FAILED;
    (void)signal(SIGPIPE, SIG_IGN); /* the daemon may have been restarted */
    struct volumes *v = volumes_open(&(struct volumes_config){argv[1], .waits_for_copies = true});
    if (!v)
        return EXIT_FAILED;
    if (volumes_yield(v, strtoull(argv[2], nullptr, 10), &has_room, &error) != VOLUME_OK)
        log_event(LOG_WARN, "event=volume_not_purged why=\"%s\"", error.message);
    volumes_close(v);
    return has_room && write(STDOUT_FILENO, "\n", 1) == 1 ? EXIT_FINE : EXIT_FAILED;
}
