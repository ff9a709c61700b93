/* paxfs: the command a person types. */
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "base/escape.h"
#include "base/limits.h"
#include "cli/common/asking.h"
#include "cli/common/commands.h"
#include "cli/help.h"
#include "cli/volume/purger.h"
#include "mount-helper/holder/holder.h"
#include "base/text/complain.h"

static bool is_help(const char *word)
{
    return strcmp(word, "--help") == 0 || strcmp(word, "-h") == 0 || strcmp(word, "help") == 0;
}

/* Returns true if the words differ by one wrong, missing or extra letter, or by one exchange. */
static bool is_typo(const char *a, const char *b)
{
    while (*a && *a == *b)
        a++, b++;
    if (!*a || !*b)
        return strlen(a) + strlen(b) == 1;
    return strcmp(a + 1, b + 1) == 0 || strcmp(a + 1, b) == 0 || strcmp(a, b + 1) == 0 ||
           (a[0] == b[1] && a[1] == b[0] && strcmp(a + 2, b + 2) == 0);
}

/* A verb that only reports has failed if its output is lost. The other verbs call print_report() in
 * those subcommands that report. Returns the final exit code. */
static int check_output(const char *verb, int code)
{
    static const struct {
        const char *name;
        int failed;
    } reports[] = {
        {"bench", EXIT_FAILED}, {"doctor", DOCTOR_WRONG},     {"fsck", FSCK_UNCHECKED},
        {"ps", EXIT_FAILED},    {"status", STATUS_NO_DAEMON}, {"top", EXIT_FAILED},
        {"trace", EXIT_FAILED}, {"verify", EXIT_FAILED},
    };
    for (size_t i = 0; code == EXIT_FINE && i < ARRAY_COUNT(reports); i++)
        if (strcmp(verb, reports[i].name) == 0 && print_finish(verb) < 0)
            return reports[i].failed;
    return code;
}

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
        {"watch", command_watch},     {"volume", command_volume},   {"incidents", command_incidents},
        {"quota", command_quota},     {"fence", command_fence},     {"unfence", command_unfence},
    };

    if (argc > 0 && strcmp(argv[0], HOLDER_PURGER_NAME) == 0)
        return purger_main(argc, argv);
    if (argc < 2) {
        fputs(help_summary, stderr);
        return EXIT_FAILED;
    }
    if (is_help(argv[1])) {
        if (argc == 2 || is_help(argv[2]) || strcmp(argv[2], "all") == 0) {
            fputs(argc > 2 && !is_help(argv[2]) ? help_all : help_summary, stdout);
            return print_report("help", EXIT_FINE);
        }
        argv[1] = argv[2]; /* `paxfs help COMMAND` is `paxfs COMMAND --help` */
        argv[2] = (char *)"--help";
        argv[3] = NULL;
        argc = 3;
    }
    if (strcmp(argv[1], "--version") == 0 || strcmp(argv[1], "version") == 0) {
        puts("paxfs " PAXFS_VERSION);
        return print_report("version", EXIT_FINE);
    }
    for (int i = 2; i < argc; i++)
        escape_read_path(argv[i]); /* every command accepts a path as it was printed */
    for (size_t i = 0; i < ARRAY_COUNT(verbs); i++) {
        if (strcmp(argv[1], verbs[i].name) != 0)
            continue;
        asking_set_command(verbs[i].name);
        return check_output(verbs[i].name, verbs[i].run(argc - 1, argv + 1));
    }
    complain("unknown command '%s'; see paxfs --help, or paxfs help all", argv[1]);
    for (size_t i = 0; i < ARRAY_COUNT(verbs); i++)
        if (is_typo(argv[1], verbs[i].name))
            complain("did you mean 'paxfs %s'?", verbs[i].name);
    return EXIT_FAILED;
}
