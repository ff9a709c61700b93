/* cli/backup.c: `paxfs backup`: writes a backup to a file or to stdout. */
#include "cli/common/commands.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/read/chain_guard.h"
#include "base/text/arguments.h"
#include "base/disk.h"
#include "base/escape.h"
#include "base/limits.h"
#include "base/text/units.h"
#include "cli/backup/backup_files.h"
#include "cli/backup/backup_stream.h"
#include "cli/backup/backup_verify.h"
#include "cli/backup/verbs.h"
#include "cli/common/locate.h"
#include "cli/common/snapshot_pair.h"
#include "cli/common/usage.h"
#include "base/text/complain.h"
#include "base/text/advice.h"
#include "rpc/admin.h"

static const char usage[] =
    "usage: paxfs backup FILE|- [--snapshot NAME [--since OLDER]] [--strict] [--state DIR|MNT]\n"
    "       paxfs backup ls FILE|-... [PATH] [--recursive] [--salvage]\n"
    "       paxfs backup extract FILE|-... PATH --to DIR [--salvage]\n"
    "       paxfs backup verify FILE|-...|DIR [--json]\n"
    "       paxfs backup init DIR [--keep RULES] [--full-every N] [--overdue-after HOURS]\n"
    "       paxfs backup run DIR [--full] [--record-crash]\n"
    "       paxfs backup list DIR | forget DIR [--host NAME] | record SNAPSHOT\n"
    "       paxfs backup prune DIR [--keep RULES] [--lost] [--dry-run]\n"
    "Write a consistent online backup to FILE, or to stdout (-). FILE is created or replaced\n"
    "atomically when the backup is complete. If it is named like a subcommand, write ./FILE.\n"
    "  --snapshot NAME  write only the files of this snapshot, instead of the whole store\n"
    "  --since OLDER    write only its difference from the snapshot OLDER\n"
    "  --strict         exit with 2 if no majority confirmed that the backup is current\n"
    "ls lists the directory or file PATH in a backup; the default is the root, /. extract copies\n"
    "PATH into DIR with all attributes, and replaces no existing file. Neither needs a cluster.\n"
    "Both need room for a temporary copy of the backup in $TMPDIR, by default /var/tmp.\n"
    "Both accept a snapshot backup followed by incremental ones, from the oldest to the newest.\n"
    "  --salvage        read a damaged backup, list the losses, and exit with 3 if there are any\n"
    "verify unpacks such a chain, or all backups in DIR, and exits with 2 if one would not restore.\n"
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
             "complete, but the name '%s' may belong to a newer snapshot by now; see %s",
             from->snapshot, COMMAND("status"));
    return BACKUP_BEHIND;
}

/* Returns the exit code of --strict. */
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

static int to_stdout(const struct backup_source *from)
{
    struct admin_response response;
    if (isatty(STDOUT_FILENO)) {
        complain("backup: stdout is a terminal; name a file, or use a pipe: paxfs backup - | ...");
        return EXIT_FAILED;
    }
    if (backup_stream(from, STDOUT_FILENO, "stdout", &response) < 0)
        return EXIT_FAILED;
    int code = tell(stderr, from, &response, "backup");
    admin_response_deinit(&response);
    return code;
}

/* ---- into a file ---- */

static int finish_file(int fd, const char *file_new, const char *file)
{
    char path[PATH_MAX];
    if (fsync(fd) < 0 || rename(file_new, file) < 0)
        return -errno;
    snprintf(path, sizeof path, "%s", file);
    return disk_sync_dir(dirname(path));
}

/* The lock distinguishes the file of a running backup from that of an interrupted one. */
static int create_file(const char *file_new)
{
    if (disk_is_locked(file_new)) {
        complain("backup: another backup is writing %s; wait for it to end, or use another name",
                 file_new);
        return -1;
    }
    (void)unlink(file_new);
    int fd = open(file_new, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        complain("backup: cannot create %s: %s; choose another place", file_new, strerror(errno));
    else
        (void)flock(fd, LOCK_EX); /* not every filesystem has locks */
    return fd;
}

/* Without locks, or if two backups start at the same moment, the name can pass to another one. */
static bool is_own_file(int fd, const char *file_new)
{
    struct stat own, named;
    return fstat(fd, &own) == 0 && lstat(file_new, &named) == 0 && own.st_dev == named.st_dev &&
           own.st_ino == named.st_ino;
}

/* The check comes last, because only the header of the new backup @fd identifies its base. */
static bool may_replace(int fd, const char *file)
{
    struct tree_identity found;
    int rc = chain_may_need(fd, file, &found);
    if (rc < 0)
        complain("backup: cannot check whether the new backup needs %s: %s; use another name", file,
                 strerror(-rc));
    else if (rc > 0)
        complain(
            "backup: %s is the backup of snapshot '%s', which may be needed to restore the new "
            "one; use another name, or first delete the file if it is from an older chain",
            file, found.name);
    return rc == 0;
}

/* An existing FILE.new is normally the remains of an interrupted backup, and is deleted. If it is
 * complete, though, it may be a base of the new backup, which then takes a longer name. */
static bool choose_new_name(const struct backup_source *from, const char *file,
                            char file_new[PATH_MAX])
{
    int size = snprintf(file_new, PATH_MAX, "%s.new", file);
    while (size < PATH_MAX && from->since && !disk_is_locked(file_new) &&
           chain_is_complete_at(file_new))
        size += snprintf(file_new + size, (size_t)(PATH_MAX - size), ".new");
    return size < PATH_MAX;
}

static int to_file(const struct backup_source *from, const char *file)
{
    char file_new[PATH_MAX];
    struct admin_response response;
    struct stat s;
    if (lstat(file, &s) == 0 && !S_ISREG(s.st_mode)) {
        complain("backup: %s exists and is not a regular file; use another name, or - for stdout",
                 file);
        return EXIT_FAILED;
    }
    if (!choose_new_name(from, file, file_new)) {
        complain("backup: the file name is too long; use a shorter name");
        return EXIT_FAILED;
    }
    int fd = create_file(file_new);
    if (fd < 0)
        return EXIT_FAILED;
    int code = BACKUP_FAILED, rc = backup_stream(from, fd, file_new, &response);
    if (rc == 0 && !is_own_file(fd, file_new)) {
        complain("backup: %s was removed or replaced during the backup; make sure that no other "
                 "backup uses this name, then try again",
                 file_new);
        admin_response_deinit(&response);
    } else if (rc == 0 && from->since && !may_replace(fd, file)) {
        rc = -EEXIST;
        admin_response_deinit(&response);
    } else if (rc == 0) {
        rc = finish_file(fd, file_new, file);
        if (rc < 0)
            complain("backup: cannot write %s: %s; free some space, or choose another place", file,
                     strerror(-rc));
        else
            code = tell(stdout, from, &response, file);
        admin_response_deinit(&response);
    }
    if (rc < 0 && is_own_file(fd, file_new))
        (void)unlink(file_new);
    close(fd);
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
    const char *given = NULL, *to = NULL;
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
    if (may_read && strcmp(words[0], "verify") == 0 && !to && !is_recursive && !salvages)
        return backup_verify(words + 1, count - 1, as_json);
    if (as_json)
        usage_refuse(usage, EXIT_FAILED);
    if (may_read && strcmp(words[0], "ls") == 0 && !to)
        return backup_files_list(words + 1, count - 1, is_recursive, salvages);
    if (may_read && strcmp(words[0], "extract") == 0 && count >= 3 && to && !is_recursive)
        return backup_files_extract(words + 1, count - 1, to, salvages);
    if (count != 1 || to || is_recursive || salvages || (from.since && !from.snapshot))
        usage_refuse(usage, EXIT_FAILED);
    const char *file = argv[optind];
    int code = EXIT_FAILED;
    if (snapshot_pair_pack(&from.params, from.since, from.snapshot) == 0 &&
        locate_state_dir(given, from.state_dir) >= 0)
        code = strcmp(file, "-") == 0 ? to_stdout(&from) : to_file(&from, file);
    buffer_deinit(&from.params);
    return code == BACKUP_BEHIND && !is_strict ? EXIT_FINE : code;
}
