/* paxfs: the command a person types. */
#include <stdio.h>
#include <string.h>

#include "base/limits.h"
#include "mount-helper/cli/common/commands.h"
#include "mount-helper/complain.h"

static const char help[] =
    "usage: paxfs COMMAND [ARGUMENTS]\n\n"
    "Administration:\n"
    "  init    [--listen ADDR]                             create a cluster; print the join "
    "commands\n"
    "  init    --cluster n1=A:P,n2=A:P,n3=A:P --name n1    create a cluster from a list of hosts\n"
    "  join    [--listen ADDR] TOKEN                       add this host to a cluster\n"
    "  member  ls | add NAME | remove NAME | replace OLD NEW | promote NAME |\n"
    "          set-addr NAME ADDR:PORT                     list or change members; add prints a "
    "TOKEN\n"
    "  keys    rotate                                      replace the cluster key\n"
    "  mount   DIR [-o OPTIONS] [--update-fstab]           start the daemon and mount\n"
    "  umount  [-l] DIR                                    unmount; the daemon keeps running\n"
    "  start   [--state DIR|MNT]                           start the daemon; mount as in "
    "/etc/fstab\n"
    "  stop    [--state DIR|MNT]                           unmount and stop the daemon cleanly\n"
    "  restart [--state DIR|MNT]                           restart the daemon without unmounting\n"
    "  config  [get [NAME] | set NAME VALUE] [--state DIR|MNT]\n"
    "                                                      show or change the settings\n"
    "  fence   HOST | --list [--state DIR|MNT] [--json]    stop all changes by a host\n"
    "  unfence HOST [--state DIR|MNT] [--json]             allow them again, after a new mount\n"
    "  leader  transfer [--state DIR|MNT]                  transfer leadership to another voter\n"
    "  upgrade [finish] [--state DIR|MNT]                  show versions, or raise the feature "
    "level\n"
    "  ahead   [on|off|acknowledge] [--state DIR|MNT] [--json]\n"
    "                                                      show or set write-behind; clear losses\n"
    "  notify  [on|off] [--state DIR|MNT] [--json]         inotify for other hosts' changes\n"
    "  quota   set DIR [--bytes SIZE] [--inodes COUNT] | list [DIR] | remove DIR [--json]\n"
    "                                                      limit or measure a directory tree\n"
    "  compact [--state DIR|MNT]                           return the store's free space to the "
    "disk\n\n"
    "Monitoring and diagnosis:\n"
    "  status  [--state DIR|MNT] [--json] [--watch]        show cluster health; exit 0 fine,\n"
    "                                                      1 degraded, 2 not working, 3 no daemon\n"
    "  verify  [--state DIR|MNT] [--json]                  compare all replicas; exit 0 equal,\n"
    "                                                      1 a member did not respond, 2 "
    "different\n"
    "  top     [--interval S] [--once] [--json]            show live rates and latencies of this "
    "host\n"
    "  locks   [--json] | --break FILE [--state DIR|MNT]   list or revoke file locks\n"
    "  ps      [--json] [--state DIR|MNT]                  list blocked calls on this host's "
    "mount\n"
    "  trace   SLOT|FILE|--last [--json] [--state DIR|MNT]\n"
    "                                                      show the timeline of a log slot\n"
    "  watch   DIR [--since POSITION] [--json]             print the changes of all hosts below "
    "DIR\n"
    "  fsck    STATE_DIR                                   check a stopped replica, read-only; "
    "exit\n"
    "                                                      0 clean, 1 problems, 2 not checked\n"
    "  doctor  [--state DIR|MNT] [--json]                  check this host and its peers; exit\n"
    "                                                      0 passed, 1 warnings, 2 failures\n"
    "  debug   [FILE|-] [--state DIR|MNT]                  write an archive for a bug report\n"
    "  bench   DIR [--seconds S] [--json]                  benchmark a directory on any "
    "filesystem\n\n"
    "Snapshots:\n"
    "  snapshot create NAME | list | delete NAME...        manage read-only copies of all files\n"
    "  snapshot schedule [RULE=COUNT...] | keep NAME       create and delete them automatically\n"
    "  snapshot access [root|group GROUP|all]              set who may browse them\n\n"
    "Backup and recovery:\n"
    "  backup  FILE|- [--strict] [--state DIR|MNT]         write a consistent online backup\n"
    "  backup  ls FILE|- [PATH] [--recursive]              list the files in a backup\n"
    "  backup  extract FILE|- PATH --to DIR                copy files out of a backup\n"
    "  restore FILE|- --new-cluster [--listen ADDR[:PORT]] [--name NAME] [--state DIR]\n"
    "                                                      create a new cluster from a backup\n"
    "  recover --state DIR [--force-new-cluster]           recover from the loss of a majority\n\n"
    "Test cluster on this machine:\n"
    "  dev up N [--dir D] [--base PORT]                    start N nodes on 127.0.0.1 to "
    "127.0.0.N\n"
    "  dev kill nK | start nK | stop nK [--dir D]          crash, start or stop a node\n"
    "  dev add | remove nK | replace nK [--dir D]          change the members\n"
    "  dev status | verify | down [--delete] [--dir D]     inspect or shut down the cluster\n\n"
    "  --help, --version; for the details of a command: paxfs COMMAND --help\n";

int main(int argc, char **argv)
{
    static const struct {
        const char *name;
        int (*run)(int argc, char **argv);
    } verbs[] = {
        {"init", command_init},       {"mount", command_mount},     {"umount", command_umount},
        {"stop", command_stop},       {"leader", command_leader},   {"status", command_status},
        {"verify", command_verify},   {"member", command_member},   {"join", command_join},
        {"dev", command_dev},         {"backup", command_backup},   {"restore", command_restore},
        {"recover", command_recover}, {"fsck", command_fsck},       {"keys", command_keys},
        {"locks", command_locks},     {"compact", command_compact}, {"bench", command_bench},
        {"doctor", command_doctor},   {"top", command_top},         {"ps", command_ps},
        {"trace", command_trace},     {"debug", command_debug},     {"restart", command_restart},
        {"upgrade", command_upgrade}, {"start", command_start},     {"ahead", command_ahead},
        {"config", command_config},   {"notify", command_notify},   {"snapshot", command_snapshot},
        {"watch", command_watch},
        {"quota", command_quota},     {"fence", command_fence},     {"unfence", command_unfence},
    };

    if (argc < 2) {
        fputs(help, stderr);
        return EXIT_FAILED;
    }
    if (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0 ||
        strcmp(argv[1], "help") == 0) {
        fputs(help, stdout);
        return EXIT_FINE;
    }
    if (strcmp(argv[1], "--version") == 0 || strcmp(argv[1], "version") == 0) {
        puts("paxfs " PAXFS_VERSION);
        return EXIT_FINE;
    }
    for (size_t i = 0; i < ARRAY_COUNT(verbs); i++) {
        if (strcmp(argv[1], verbs[i].name) == 0)
            return verbs[i].run(argc - 1, argv + 1);
    }
    complain("unknown command '%s'; see paxfs --help", argv[1]);
    return EXIT_FAILED;
}
