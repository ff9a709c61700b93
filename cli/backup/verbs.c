#include "cli/backup/verbs.h"

#include <string.h>
#include <sys/prctl.h>

#include "base/escape.h"
#include "base/exit_codes.h"
#include "base/privileges.h"
#include "base/text/advice.h"
#include "base/text/arguments.h"
#include "base/text/complain.h"
#include "cli/backup/advice.h"
#include "cli/backup/list.h"
#include "cli/backup/monitoring.h"
#include "cli/backup/run.h"
#include "cli/common/host_name.h"
#include "cli/common/locate.h"
#include "cli/common/print.h"
#include "cli/common/usage.h"
#include "cli/snapshot/client.h"
#include "cli/snapshot/jobs.h"

static const char usage[] =
    "usage: paxfs backup init DIR [--keep RULES] [--full-every N] [--overdue-after HOURS]\n"
    "                             [--state DIR|MNT]\n"
    "       paxfs backup run DIR [--full] [--record-crash] [--state DIR|MNT]\n"
    "       paxfs backup list DIR [--json]\n"
    "       paxfs backup prune DIR [--keep RULES] [--lost] [--dry-run]\n"
    "       paxfs backup forget DIR [--host NAME] [--state DIR|MNT]\n"
    "       paxfs backup record SNAPSHOT [--state DIR|MNT]\n"
    "init prepares a directory of backups, or changes its settings.\n"
    "  --keep RULES    how many backups to keep; the default is " BACKUP_KEEP_DEFAULT ".\n"
    "                  The rules are last, hourly, daily, weekly, monthly and yearly\n"
    "  --full-every N  make one backup in N full; the default is " BACKUP_FULL_EVERY_DEFAULT "\n"
    "  --overdue-after HOURS  paxfs status reports a problem after this time without a backup;\n"
    "                  the default is " BACKUP_OVERDUE_DEFAULT ", and 0 means never\n"
    "run adds a backup, verifies it, and then deletes the expired ones. To run it daily:\n"
    "  systemctl enable --now \"paxfs-backup@$(systemd-escape --path DIR).timer\"\n"
    "  --full          make a full backup\n"
    "  --record-crash  add no backup, but show in paxfs status if the run of a systemd service\n"
    "                  was killed or could not start; for ExecStopPost=\n"
    "list checks and prints the backups, and exits with 2 if a kept one cannot be restored,\n"
    "or with 3 if it lacks file data.\n"
    "prune checks the backups and deletes the expired ones, without a cluster.\n"
    "  --keep RULES    use these rules from now on; this works on a full disk\n"
    "  --lost          also delete the backups that cannot be restored\n"
    "  --dry-run       only list the backups, and show which have expired\n"
    "forget removes DIR of this host, or of the host NAME, from paxfs status. It deletes no "
    "backup.\n"
    "record shows in paxfs status that another program has backed up SNAPSHOT.\n";

static const char *read_operand(int argc, char **argv, const struct argument *options)
{
    arguments_read(argc, argv, options, EXIT_FAILED);
    if (argc - optind != 1)
        usage_refuse(usage, EXIT_FAILED);
    return argv[optind];
}

static int init(int argc, char **argv)
{
    struct backup_settings given = {.state = NULL};
    const struct argument options[] = {
        {"state", .text = &given.state},
        {"keep", .text = &given.keep},
        {"full-every", .text = &given.full_every},
        {"overdue-after", .text = &given.overdue_after},
        {"help", 'h', .print = usage},
    };
    struct backup_dir d;
    int rc = backup_dir_init(&d, read_operand(argc, argv, options), &given);
    if (rc < 0)
        return EXIT_FAILED;
    if (!d.has_overdue || (rc > 0 && !given.overdue_after)) /* the cluster has nothing to learn */
        return EXIT_FINE;
    snapshot_client_note_effect();
    if (jobs_expect_backups(d.state_dir, d.path, backup_dir_overdue_s(&d)) == 0)
        return EXIT_FINE;
    complain("backup: the settings are stored in %s, but the cluster has not confirmed when a "
             "backup is overdue; repeat the command when %s shows a majority",
             d.path, COMMAND("status"));
    return EXIT_FAILED;
}

/* Under an administrator's system call filter, capset could kill the process. A failure must not
 * prevent the backup. */
static void drop_capabilities(void)
{
    const uint64_t unused = PRIVILEGE(CAP_AUDIT_CONTROL) | PRIVILEGE(CAP_AUDIT_READ) |
                            PRIVILEGE(CAP_MAC_ADMIN) | PRIVILEGE(CAP_MAC_OVERRIDE) |
                            PRIVILEGE(CAP_SYS_PACCT) | PRIVILEGE(CAP_SYS_RAWIO) |
                            PRIVILEGE(CAP_SYS_TTY_CONFIG);
    if (prctl(PR_GET_SECCOMP, 0, 0, 0, 0) <= 0)
        (void)privileges_restrict(~unused, ~unused);
}

static int run(int argc, char **argv)
{
    const char *state = NULL;
    char state_dir[PATH_MAX], resolved[PATH_MAX];
    char cause[JOB_DETAIL_MAX + 1] = "the directory is not mounted, unreadable or in use";
    bool is_full = false, records_crash = false;
    const struct argument options[] = {
        {"state", .text = &state},
        {"full", .flag = &is_full},
        {"record-crash", .flag = &records_crash},
        {"help", 'h', .print = usage},
    };
    const char *path = read_operand(argc, argv, options);
    if (records_crash && !monitoring_find_crash(cause))
        return BACKUP_RUN_DONE;
    if (records_crash)
        complain("backup: the backup to %s has failed: %s", path, cause);
    drop_capabilities();
    if (state && locate_state_dir(state, state_dir) < 0)
        return BACKUP_RUN_FAILED;
    struct backup_dir d;
    monitoring_resolve(path, resolved);
    int code = records_crash ? BACKUP_RUN_DONE : BACKUP_RUN_FAILED;
    /* The service may have another user, who could not open a lock file that root has created. */
    int rc = records_crash ? backup_dir_open_unlocked(&d, path) : backup_dir_open(&d, path);
    if (state)
        memcpy(d.state_dir, state_dir, sizeof state_dir);
    else if (rc == 0)
        backup_dir_follow_state(&d);
    /* A light member records no failure, because no later run there could clear it. */
    bool has_data = backup_dir_check_source(d.state_dir) == 0;
    if (has_data && rc == 0 && !records_crash)
        code = backup_run(&d, is_full);
    else if (has_data)
        monitoring_report_failure(d.state_dir, resolved, cause);
    backup_dir_close(&d);
    return code;
}

static int list(int argc, char **argv)
{
    bool as_json = false;
    const struct argument options[] = {
        {"json", .flag = &as_json},
        {"help", 'h', .print = usage},
    };
    const char *path = read_operand(argc, argv, options);
    return print_report("backup list", backup_list(path, as_json));
}

static int print_plan(const struct catalog *c)
{
    for (const struct backup_entry *e = c->entries; e < c->entries + c->count; e++)
        if (e->is_kept || !e->is_missing)
            printf("%-6s %s/%s%s\n", e->is_kept ? "keep" : "delete", ESCAPED(c->dir->path), e->name,
                   e->is_restorable ? "" : " (cannot be restored)");
    return BACKUP_RUN_DONE;
}

struct prune_options {
    struct backup_settings settings;
    bool is_dry_run, deletes_lost;
};

/* New rules are saved first, so that after an interruption the deleted files count as expired, not
 * as missing. On a full disk, saving may succeed only after the deletion. */
static int check_and_prune(struct catalog *c, const struct prune_options *given)
{
    bool has_problem = !given->is_dry_run && backup_dir_remove_work(c->dir) < 0;
    if (catalog_scrub(c) < 0)
        return BACKUP_RUN_FAILED;
    if (given->deletes_lost && catalog_give_up_lost(c) < 0)
        return BACKUP_RUN_FAILED;
    if (given->is_dry_run)
        return print_plan(c);
    if (c->count > 0 && !catalog_has_restorable(c) && !given->deletes_lost) {
        complain("backup: no backup in %s can be restored, so nothing was deleted; first use paxfs "
                 "backup run, or add --lost if you will not salvage them",
                 c->dir->path);
        return BACKUP_RUN_FAILED;
    }
    if (given->settings.keep)
        (void)backup_dir_save_quietly(c->dir);
    has_problem |= catalog_prune(c) < 0;
    has_problem |= given->settings.keep && backup_dir_save(c->dir) < 0;
    has_problem |= catalog_save(c) < 0;
    has_problem |= advice_on_losses(c) > 0 || c->unreadable_count > 0;
    return has_problem || c->has_found_damage ? BACKUP_RUN_WARNING : BACKUP_RUN_DONE;
}

static int prune(int argc, char **argv)
{
    struct prune_options given = {.is_dry_run = false};
    const struct argument options[] = {
        {"keep", .text = &given.settings.keep},
        {"lost", .flag = &given.deletes_lost},
        {"dry-run", .flag = &given.is_dry_run},
        {"help", 'h', .print = usage},
    };
    const char *path = read_operand(argc, argv, options);
    struct backup_dir d;
    struct catalog c = {.count = 0};
    int code = BACKUP_RUN_FAILED;
    int rc = given.is_dry_run ? backup_dir_open_unlocked(&d, path) : backup_dir_open(&d, path);
    if (rc == 0 && backup_dir_change(&d, &given.settings) == 0 && catalog_load(&c, &d) == 0)
        code = check_and_prune(&c, &given);
    catalog_free(&c);
    backup_dir_close(&d);
    return code;
}

static int forget(int argc, char **argv)
{
    const char *state = NULL, *host = NULL;
    char state_dir[PATH_MAX], resolved[PATH_MAX];
    const struct argument options[] = {
        {"state", .text = &state},
        {"host", .text = &host},
        {"help", 'h', .print = usage},
    };
    const char *path = read_operand(argc, argv, options);
    if (locate_state_dir(state, state_dir) < 0)
        return EXIT_FAILED;
    monitoring_resolve(path, resolved);
    /* The recorded path comes first: it may resolve differently on this host, or by now. */
    int rc = path[0] == '/' ? jobs_forget(state_dir, JOB_BACKUP, path, host) : 1;
    if (rc > 0)
        rc = jobs_forget(state_dir, JOB_BACKUP, resolved, host);
    if (rc > 0)
        complain("backup: the cluster has no record of %s on %s; use the path and the --host that "
                 "%s shows",
                 resolved, host ? host : "this host", COMMAND("status"));
    if (rc > 0 && host)
        host_name_explain(state_dir, host);
    if (rc != 0)
        return EXIT_FAILED;
    printf("paxfs status no longer shows %s on %s; disable any timer that remains there\n"
           "if another host now uses the directory, keep its snapshot; otherwise delete it. Its "
           "name starts with backup- and the id in the directory's file paxfs-backups\n",
           ESCAPED(path), host ? ESCAPED(host) : "this host");
    return EXIT_FINE;
}

static int record(int argc, char **argv)
{
    const char *state = NULL;
    char state_dir[PATH_MAX];
    const struct argument options[] = {
        {"state", .text = &state},
        {"help", 'h', .print = usage},
    };
    const char *name = read_operand(argc, argv, options);
    if (locate_state_dir(state, state_dir) < 0 || snapshot_client_backed_up(state_dir, name) < 0)
        return EXIT_FAILED;
    printf("recorded a good backup of snapshot %s\n", name);
    return EXIT_FINE;
}

static const struct verb {
    const char *name;
    int (*run)(int argc, char **argv);
} verbs[] = {{"init", init},   {"run", run},       {"list", list},
             {"prune", prune}, {"forget", forget}, {"record", record}};

static const struct verb *find_verb(const char *name)
{
    for (size_t i = 0; i < ARRAY_COUNT(verbs); i++)
        if (strcmp(name, verbs[i].name) == 0)
            return &verbs[i];
    return NULL;
}

bool backup_verbs_has(const char *name)
{
    return find_verb(name) != NULL;
}

int backup_verbs_run(int argc, char **argv)
{
    return find_verb(argv[0])->run(argc, argv);
}
