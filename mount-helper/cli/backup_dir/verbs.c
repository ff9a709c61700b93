#include "mount-helper/cli/backup_dir/verbs.h"

#include <string.h>

#include "base/arguments.h"
#include "base/escape.h"
#include "base/exit_codes.h"
#include "mount-helper/cli/backup_dir/run.h"
#include "mount-helper/cli/common/locate.h"
#include "mount-helper/cli/common/usage.h"
#include "mount-helper/cli/snapshot/client.h"
#include "mount-helper/complain.h"

static const char usage[] =
    "usage: paxfs backup init DIR [--keep RULES] [--full-every N] [--state DIR|MNT]\n"
    "       paxfs backup run DIR [--full] [--state DIR|MNT]\n"
    "       paxfs backup prune DIR [--dry-run]\n"
    "       paxfs backup record SNAPSHOT [--state DIR|MNT]\n"
    "init prepares a directory of backups, or changes its settings.\n"
    "  --keep RULES    how many backups to keep; the default is " BACKUP_KEEP_DEFAULT ".\n"
    "                  The rules are last, hourly, daily, weekly, monthly and yearly\n"
    "  --full-every N  make one backup in N full; the default is " BACKUP_FULL_EVERY_DEFAULT "\n"
    "run adds a backup, verifies it, and then deletes the expired ones. To run it daily:\n"
    "  systemctl enable --now \"paxfs-backup@$(systemd-escape --path DIR).timer\"\n"
    "prune checks the backups and deletes the expired ones, without a cluster.\n"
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
        {"help", 'h', .print = usage},
    };
    return backup_dir_init(read_operand(argc, argv, options), &given) < 0 ? EXIT_FAILED : EXIT_FINE;
}

static int run(int argc, char **argv)
{
    const char *state = NULL;
    char state_dir[PATH_MAX];
    bool is_full = false;
    const struct argument options[] = {
        {"state", .text = &state},
        {"full", .flag = &is_full},
        {"help", 'h', .print = usage},
    };
    const char *path = read_operand(argc, argv, options);
    if (state && locate_state_dir(state, state_dir) < 0)
        return BACKUP_RUN_FAILED;
    struct backup_dir d;
    struct catalog c = {.count = 0};
    int code = BACKUP_RUN_FAILED, rc = backup_dir_open(&d, path);
    if (state)
        memcpy(d.state_dir, state_dir, sizeof state_dir);
    else if (rc == 0)
        backup_dir_follow_state(&d);
    if (rc == 0 && backup_dir_check_cluster(&d) == 0 && catalog_load(&c, &d) == 0)
        code = backup_run(&c, is_full);
    catalog_free(&c);
    backup_dir_close(&d);
    return code;
}

static int print_plan(const struct catalog *c)
{
    for (const struct backup_entry *e = c->entries; e < c->entries + c->count; e++)
        printf("%-6s %s/%s%s\n", e->is_kept ? "keep" : "delete", ESCAPED(c->dir->path), e->name,
               e->is_restorable ? "" : " (cannot be restored)");
    return BACKUP_RUN_DONE;
}

static int check_and_prune(struct catalog *c)
{
    if (catalog_scrub(c, c->count) < 0)
        return BACKUP_RUN_FAILED;
    if (c->count > 0 && !c->entries[c->count - 1].is_restorable) {
        complain("backup: the newest backup in %s cannot be restored, so nothing was deleted; "
                 "first use paxfs backup run",
                 c->dir->path);
        return BACKUP_RUN_FAILED;
    }
    return catalog_prune(c) < 0 || c->has_found_damage ? BACKUP_RUN_WARNING : BACKUP_RUN_DONE;
}

static int prune(int argc, char **argv)
{
    bool is_dry_run = false;
    const struct argument options[] = {
        {"dry-run", .flag = &is_dry_run},
        {"help", 'h', .print = usage},
    };
    struct backup_dir d;
    struct catalog c = {.count = 0};
    int code = BACKUP_RUN_FAILED;
    if (backup_dir_open(&d, read_operand(argc, argv, options)) == 0 && catalog_load(&c, &d) == 0)
        code = is_dry_run ? print_plan(&c) : check_and_prune(&c);
    catalog_free(&c);
    backup_dir_close(&d);
    return code;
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
    if (locate_state_dir(state, state_dir) < 0 || snapshot_client_backed_up(state_dir, name) != 0)
        return EXIT_FAILED;
    printf("recorded a good backup of snapshot %s\n", name);
    return EXIT_FINE;
}

static const struct verb {
    const char *name;
    int (*run)(int argc, char **argv);
} verbs[] = {{"init", init}, {"run", run}, {"prune", prune}, {"record", record}};

static const struct verb *find_verb(const char *name)
{
    for (size_t i = 0; i < ARRAY_COUNT(verbs); i++)
        if (strcmp(name, verbs[i].name) == 0)
            return &verbs[i];
    return NULL;
}

/* All options of `paxfs backup FILE` begin with --s, and only --strict has no value. */
bool backup_verbs_match(int argc, char **argv)
{
    int next = 2;
    while (next < argc && strncmp(argv[next], "--s", strlen("--s")) == 0)
        next +=
            strchr(argv[next], '=') || strncmp(argv[next], "--str", strlen("--str")) == 0 ? 1 : 2;
    return next < argc && find_verb(argv[1]);
}

int backup_verbs_run(int argc, char **argv)
{
    return find_verb(argv[0])->run(argc, argv);
}
