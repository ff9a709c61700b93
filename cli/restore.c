/* cli/restore.c: `paxfs restore`: a new cluster, of this host alone, from a backup. */
#include "cli/common/commands.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/text/arguments.h"
#include "base/escape.h"
#include "base/linux/mountinfo.h"
#include "cli/backup/salvage_report.h"
#include "cli/common/endpoint.h"
#include "cli/common/host.h"
#include "cli/common/naming.h"
#include "cli/common/progress.h"
#include "cli/common/usage.h"
#include "base/text/complain.h"
#include "cli/offline/restore.h"
#include "base/text/advice.h"

static const char usage[] =
    "usage: paxfs restore FILE... --new-cluster [--listen ADDR[:PORT]] [--name NAME] [--state DIR]\n"
    "                     [--advertise ADDR[:PORT]] [--salvage]\n"
    "Create a new single-host cluster from the backup FILE, or from stdin (-), and start its\n"
    "daemon. A snapshot backup may be followed by incremental backups, from the oldest to the\n"
    "newest. Running clusters are not affected.\n"
    "  --listen ADDR[:PORT]      address or host name at which other hosts reach this host;\n"
    "                            default: its own address, port " HOST_PORT "\n" ENDPOINT_USAGE
    "  --name NAME               the name of this member; default: n1\n"
    "  --state DIR               use the new or empty directory DIR instead of " HOST_STATE_DIR
    ",\n                            and do not start the daemon\n"
    "  --salvage                 restore the undamaged files of a damaged backup, list the\n"
    "                            losses, and exit with 3 if there are any\n"
    "If the backup lacks file data, the command lists those files, and exits with 3.\n"
    "Add more hosts afterwards with paxfs member add and paxfs join.\n";

static void tell(const struct restored *r, const char *dir)
{
    char state[PATH_MAX], when[64] = "?", text[ENDPOINT_TEXT_SIZE];
    struct endpoint e = endpoint_of(&r->config);
    time_t seconds = (time_t)(r->time_ns / NS_PER_S);
    struct tm tm;
    if (gmtime_r(&seconds, &tm))
        strftime(when, sizeof when, "%Y-%m-%d %H:%M:%S UTC", &tm);
    if (mountinfo_resolve(dir, state) < 0)
        snprintf(state, sizeof state, "%s", dir);
    printf("restored: cluster %016" PRIx64 " through slot %" PRIu64 ", as of %s\n"
           "node %s is the only member of the new cluster %016" PRIx64
           ", listening on %s, state in %s\n",
           r->from_cluster, r->slot, when, r->config.name, r->config.cluster_id,
           endpoint_text(&e, text), ESCAPED(state));
    host_suggest_mount(state);
    advice_set_state(state);
    advice_print(stdout, "then add other hosts: %s", COMMAND("member add NAME"));
}

int command_restore(int argc, char **argv)
{
    const char *state = NULL, *listen = NULL, *advertise = NULL, *name = "n1";
    bool is_new = false;
    struct restored restored;
    struct chain chain = {.count = 0};
    char error[1024], given[NAMING_TEXT_SIZE];
    struct endpoint e;
    const struct argument options[] = {
        {"new-cluster", .flag = &is_new}, {"state", .text = &state},
        {"listen", .text = &listen},      {"name", .text = &name},
        {"advertise", .text = &advertise},
        {"salvage", .flag = &chain.salvages},
        {"help", 'h', .print = usage},
    };
    arguments_read(argc, argv, options, EXIT_FAILED);
    if (argc - optind < 1)
        usage_refuse(usage, EXIT_FAILED);
    if (!is_new && argc - optind == 2 && !strchr(argv[optind], '/') &&
        strcmp(argv[optind], "-") != 0 && access(argv[optind], F_OK) < 0) {
        complain("restore: there is no backup file %s; to restore from a snapshot, run: "
                 "paxfs snapshot restore %s %s",
                 argv[optind], SHELL_WORD(argv[optind]), SHELL_WORD(argv[optind + 1]));
        return EXIT_FAILED;
    }
    if (!is_new) {
        complain("restore: a backup can be restored only as a new cluster, not into a running "
                 "cluster; confirm with --new-cluster");
        return EXIT_FAILED;
    }
    const char *state_dir = state ? state : HOST_STATE_DIR;
    if ((!state && !host_is_for_user("restore")) ||
        endpoint_choose("restore", listen, advertise, NULL, &e) < 0 ||
        (!state && !host_can_listen("restore", NULL, e.local)))
        return EXIT_FAILED;
    int rc = 0;
    for (int i = optind; rc == 0 && i < argc; i++)
        rc = chain_add(&chain, argv[i], error, sizeof error);
    if (rc == 0)
        rc = restore_run(&chain, state_dir, name, e.advertised, progress_update, &restored,
                         error, sizeof error);
    progress_erase();
    if (rc == -EBADMSG)
        complain("restore: %s: %s; nothing was changed", chain.current, error);
    else if (rc < 0)
        complain("restore: %s", error);
    int code = rc < 0 ? EXIT_FAILED : salvage_report_all(&chain.losses);
    chain_close(&chain);
    if (rc < 0 || endpoint_save("restore", state_dir, &restored.config, &e) < 0)
        return EXIT_FAILED;
    if (advertise || listen)
        naming_note(state_dir, name,
                    naming_with_port(advertise ? advertise : listen, e.advertised, given));
    tell(&restored, state_dir);
    return !state && host_start_daemon() < 0 ? EXIT_FAILED : code;
}
