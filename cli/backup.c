/* cli/backup.c: `paxfs backup`: writes a backup to a file or to stdout. */
#include "cli/common/commands.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/text/arguments.h"
#include "base/escape.h"
#include "base/limits.h"
#include "base/text/units.h"
#include "cli/backup/backup_files.h"
#include "cli/backup/backup_stream.h"
#include "cli/backup/backup_verify.h"
#include "cli/backup/destination.h"
#include "cli/backup/outside.h"
#include "cli/backup/verbs.h"
#include "cli/common/locate.h"
#include "cli/common/print.h"
#include "cli/common/snapshot_pair.h"
#include "cli/common/usage.h"
#include "base/text/complain.h"
#include "base/text/advice.h"
#include "rpc/admin.h"

static const char usage[] =
    "usage: paxfs backup FILE|- [--snapshot NAME [--since OLDER]] [--strict] [--state DIR|MNT]\n"
    "       paxfs backup ls FILE|-...|DIR [PATH] [--at TIME] [--recursive] [--salvage]\n"
    "       paxfs backup extract FILE|-...|DIR PATH --to DIR [--at TIME] [--salvage]\n"
    "       paxfs backup verify FILE|-...|DIR [--json]\n"
    "       paxfs backup init DIR [--keep RULES] [--full-every N] [--overdue-after HOURS]\n"
    "       paxfs backup run DIR [--full] [--record-crash]\n"
    "       paxfs backup list DIR | forget DIR [--host NAME] | record SNAPSHOT\n"
    "       paxfs backup prune DIR [--keep RULES] [--lost] [--dry-run]\n"
    "Write a consistent online backup to FILE, or to stdout (-). FILE must be outside the\n"
    "filesystem, and appears when the backup is complete. It replaces only an empty file, or an\n"
    "earlier backup that was made without --snapshot. If it is named like a subcommand, write\n"
    "./FILE. Without a majority, the command replaces nothing, and exits with 2.\n"
    "If some file data has no good copy, it saves the rest, replaces nothing, and exits with 3.\n"
    "  --snapshot NAME  write only the files of this snapshot, instead of the whole store\n"
    "  --since OLDER    write only its difference from the snapshot OLDER\n"
    "  --strict         has no effect\n"
    "With --snapshot, the backup fails if you delete either snapshot before it is complete.\n"
    "ls lists the directory or file PATH in a backup; the default is the root, /. extract copies\n"
    "PATH to the directory --to with all attributes, and replaces no existing file. PATH may begin\n"
    "with a mount point. Neither needs a cluster. Both keep the backup's metadata in $TMPDIR, by\n"
    "default /var/tmp. Both accept a backup directory, of which they read the newest backup, or a\n"
    "snapshot backup followed by incremental ones, from the oldest to the newest.\n"
    "  --at TIME        read the directory's last backup up to TIME, such as 2026-12-30, yesterday,\n"
    "                   '2026-12-30 14:00 UTC' or '2 hours ago'; without a zone, TIME is local\n"
    "  --salvage        read a damaged backup, list the losses, and exit with 3 if there are any\n"
    "verify unpacks such a chain, or all backups in DIR, and exits with 2 if one would not restore.\n"
    "ls, extract and verify exit with 3 if the backup lacks data of the files in question.\n"
    "ls prints the mode, link count, user ID, group ID, size, modification time and path.\n"
    "Symbolic links in PATH are not followed.\n"
    "extract creates a missing target with mode 0700, or for the PATH / with the attributes of\n"
    "the root. Only root can restore other users' ownership. After an error, the other files are\n"
    "still extracted, and the exit code is 1.\n"
    "See also paxfs restore, and for scheduled backups paxfs backup run --help.\n";

static int tell_of_snapshot(FILE *out, const struct backup_source *from,
                            const struct admin_response *response, const char *where)
{
    char size[UNITS_TEXT_SIZE];
    fprintf(out, "%s: %s, snapshot %s (slot %" PRIu64 ")%s%s\n", ESCAPED(where),
            units_bytes(admin_get_u64(&response->result, "bytes", 0), size), from->snapshot,
            admin_get_u64(&response->result, "slot", 0), from->since ? " since " : "",
            from->since ? from->since : "");
    if (!admin_get_bool(&response->result, "behind", false))
        return BACKUP_CURRENT;
    complain("backup: warning: no majority confirmed that this host is up to date. The backup is "
             "consistent, but the name '%s' may belong to a newer snapshot by now; see %s",
             from->snapshot, COMMAND("status"));
    return BACKUP_BEHIND;
}

/* Returns the exit code. */
static int tell(FILE *out, const struct backup_source *from, const struct admin_response *response,
                const char *where)
{
    if (from->snapshot)
        return tell_of_snapshot(out, from, response, where);
    uint64_t bytes = admin_get_u64(&response->result, "bytes", 0);
    fprintf(out, "%s: %" PRIu64 ".%" PRIu64 " MiB, includes all changes through slot %" PRIu64 "\n",
            ESCAPED(where), bytes / MIB, bytes % MIB * 10 / MIB,
            admin_get_u64(&response->result, "slot", 0));
    if (!admin_get_bool(&response->result, "behind", false))
        return BACKUP_CURRENT;
    complain("backup: warning: no majority confirmed that this host is up to date. The backup is "
             "consistent, but recent changes may be missing, including changes made on this host "
             "whose calls have returned. Repeat it when '%s' shows a majority.",
             COMMAND("status"));
    return BACKUP_BEHIND;
}

static bool lacks_data(const struct admin_response *response)
{
    return admin_get_u64(&response->result, "lost_chunks", 0) > 0;
}

static int tell_incomplete(const struct admin_response *response, const char *where)
{
    const uint64_t count = admin_get_u64(&response->result, "lost_chunks", 0);
    complain("backup: %s is incomplete: it lacks %" PRIu64 " chunk%s of file data, of which no "
             "reachable host has a good copy. Keep the earlier backups. paxfs backup ls lists the "
             "files of this backup that lack data, and %s names up to 32 files and snapshots; "
             "restore or delete them, or start the hosts that are down, then repeat the backup",
             where, count, count == 1 ? "" : "s", COMMAND("status"));
    return BACKUP_INCOMPLETE;
}

static int to_stdout(const struct backup_source *from)
{
    struct admin_response response;
    if (isatty(STDOUT_FILENO)) {
        complain("backup: stdout is a terminal; name a file, or use a pipe: paxfs backup - | ...");
        return EXIT_FAILED;
    }
    if (outside_check(STDOUT_FILENO, "", "stdout", from->state_dir) < 0 ||
        backup_stream(from, STDOUT_FILENO, "stdout", &response) < 0)
        return EXIT_FAILED;
    int code = tell(stderr, from, &response, "backup");
    if (lacks_data(&response))
        code = tell_incomplete(&response, "the output");
    admin_response_deinit(&response);
    return code;
}

static int to_file(const struct backup_source *from, const char *file)
{
    struct destination d;
    struct admin_response response;
    int code = BACKUP_FAILED;
    if (destination_open(&d, from, file) < 0)
        return code;
    if (backup_stream(from, d.fd, file, &response) == 0) {
        bool is_behind = admin_get_bool(&response.result, "behind", false);
        bool is_incomplete = lacks_data(&response);
        int rc = destination_commit(&d, is_behind, &is_incomplete);
        if (rc == 0)
            code = tell(stdout, from, &response, d.file);
        if (rc == 0 && is_incomplete)
            code = tell_incomplete(&response, d.file);
        else if (rc > 0)
            code = BACKUP_BEHIND;
        admin_response_deinit(&response);
    }
    destination_close(&d);
    return code;
}

/* A subcommand whose operand was forgotten, or a guessed one, must not overwrite a file. */
static bool is_reserved(const char *word)
{
    static const char *const others[] = {"ls", "extract", "verify", "status", "help"};
    for (size_t i = 0; i < ARRAY_COUNT(others); i++)
        if (strcmp(word, others[i]) == 0)
            return true;
    return backup_verbs_has(word);
}

/* Returns the remedy if @word is a verb of another command, or else NULL. */
static const char *advise_on_guess(const char *word)
{
    static const struct {
        const char *words, *remedy;
    } guesses[] = {
        {" restore recover ", "to get files back, use paxfs backup extract FILE PATH --to DIR; "
                              "for a whole cluster, use paxfs restore FILE --new-cluster"},
        {" rm remove delete purge ", "delete a single backup file with rm, and the expired backups "
                                     "of a directory with paxfs backup prune DIR"},
        {" create add take start snapshot ",
         "to write a backup, use paxfs backup FILE, or paxfs backup run DIR"},
        {" schedule retention keep config set ",
         "to set up a backup directory, use paxfs backup init DIR"},
        {" abandon access acknowledge diff down finish get kill mount off on promote release "
         "replace resize restart rotate share stop transfer umount undelete up watch ",
         "see paxfs backup --help"},
    };
    for (size_t i = 0; !strchr(word, ' ') && i < ARRAY_COUNT(guesses); i++)
        if (strstr(guesses[i].words, FORMATTED(" %s ", word)))
            return guesses[i].remedy;
    return NULL;
}

/* A script may name its backup like a verb, so a single word is refused only at a terminal. */
static bool refuse_guess(char **words, int count)
{
    const char *remedy = count > 0 ? advise_on_guess(words[0]) : NULL;
    if (!remedy || (count == 1 && !(isatty(STDIN_FILENO) && isatty(STDOUT_FILENO))))
        return false;
    complain("backup: '%s' is not a subcommand; %s. To write a backup to a file of that name, "
             "use ./%s",
             words[0], remedy, words[0]);
    return true;
}

int command_backup(int argc, char **argv)
{
    if (argc > 1 && backup_verbs_has(argv[1]))
        return backup_verbs_run(argc - 1, argv + 1);
    const char *given = NULL, *to = NULL, *at = NULL;
    struct backup_source from = {.snapshot = NULL};
    bool is_strict = false, is_recursive = false, as_json = false, salvages = false;
    const struct argument options[] = {
        {"state", .text = &given},
        {"snapshot", .text = &from.snapshot},
        {"since", .text = &from.since},
        {"strict", .flag = &is_strict},
        {"recursive", .flag = &is_recursive},
        {"json", .flag = &as_json},
        {"salvage", .flag = &salvages},
        {"to", .text = &to},
        {"at", .text = &at},
        {"help", 'h', .print = usage},
    };
    arguments_read(argc, argv, options, EXIT_FAILED);
    int count = argc - optind;
    char **words = argv + optind;
    if (count == 1 && is_reserved(words[0])) {
        complain("backup: '%s' needs more arguments, or is not a subcommand; see paxfs backup --help. "
                 "To write a backup to a file of that name, use ./%s",
                 words[0], words[0]);
        return EXIT_FAILED;
    }
    if (refuse_guess(words, count))
        return EXIT_FAILED;
    bool may_read = count > 1 && !given && !is_strict && !from.snapshot && !from.since;
    if (may_read && strcmp(words[0], "verify") == 0 && !to && !at && !is_recursive && !salvages)
        return print_report("backup verify", backup_verify(words + 1, count - 1, as_json));
    if (as_json)
        usage_refuse(usage, EXIT_FAILED);
    const struct backup_reading reading = {words + 1, count - 1, at, salvages};
    if (may_read && strcmp(words[0], "ls") == 0 && !to)
        return backup_files_list(&reading, is_recursive);
    if (may_read && strcmp(words[0], "extract") == 0 && count >= 3 && to && !is_recursive)
        return backup_files_extract(&reading, to);
    if (count != 1 || to || at || is_recursive || salvages || (from.since && !from.snapshot))
        usage_refuse(usage, EXIT_FAILED);
    const char *file = argv[optind];
    int code = EXIT_FAILED;
    if (snapshot_pair_pack(&from.params, from.since, from.snapshot) == 0 &&
        locate_state_dir(given, from.state_dir) >= 0)
        code = strcmp(file, "-") == 0 ? to_stdout(&from) : to_file(&from, file);
    buffer_deinit(&from.params);
    return code;
}
