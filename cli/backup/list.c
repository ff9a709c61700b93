#include "cli/backup/list.h"

#include <string.h>
#include <sys/stat.h>

#include "base/exit_codes.h"
#include "base/text/units.h"
#include "cli/backup/advice.h"
#include "cli/common/print.h"
#include "rpc/admin.h"

#define ROW "%-*s %-4s %10s  %s\n"

enum { ATTEMPTS = 3 };

static const char *state_of(const struct backup_entry *e)
{
    if (e->is_missing)
        return "missing";
    if (e->is_damaged)
        return "damaged";
    if (!e->is_restorable)
        return "no-base";
    return e->lost.count > 0 ? "incomplete" : "good";
}

static int exit_code_of(const struct catalog *c)
{
    if (catalog_count_lost(c) > 0)
        return RESTORABLE_NO;
    return catalog_keeps_incomplete(c) ? RESTORABLE_PARTLY : RESTORABLE_YES;
}

static bool is_shown(const struct backup_entry *e)
{
    return e->is_kept || !e->is_missing;
}

static int print_as_json(const struct catalog *c)
{
    struct buffer b = {0};
    pack_map(&b, 2);
    pack_key_bool(&b, "restorable", exit_code_of(c) == RESTORABLE_YES);
    size_t backups = pack_begin(&b, "backups");
    for (const struct backup_entry *e = c->entries; e < c->entries + c->count; e++) {
        if (!is_shown(e))
            continue;
        pack_map(&b, 7);
        pack_key_text(&b, "name", e->name);
        pack_key_u64(&b, "chain", e->chain);
        pack_key_u64(&b, "index", e->index);
        pack_key_u64(&b, "time_s", e->header.snapshot.time_ns / NS_PER_S);
        pack_key_u64(&b, "bytes", e->bytes);
        pack_key_text(&b, "state", state_of(e));
        pack_key_bool(&b, "kept", e->is_kept);
    }
    pack_end_array(&b, backups);
    return print_packed(stdout, &b, print_json);
}

static void print_as_table(const struct catalog *c)
{
    char size[UNITS_TEXT_SIZE];
    int width = 8;
    for (const struct backup_entry *e = c->entries; e < c->entries + c->count; e++)
        if (is_shown(e) && (int)strlen(state_of(e)) > width)
            width = (int)strlen(state_of(e));
    printf(ROW, width, "STATE", "KEPT", "SIZE", "FILE");
    for (const struct backup_entry *e = c->entries; e < c->entries + c->count; e++)
        if (is_shown(e))
            printf(ROW, width, state_of(e), e->is_kept ? "yes" : "no",
                   e->is_missing ? "-" : units_bytes(e->bytes, size), e->name);
    advice_on_losses(c);
}

static uint64_t last_change_ns(void)
{
    struct stat dir;
    if (stat(".", &dir) < 0)
        return 0;
    return (uint64_t)dir.st_mtim.tv_sec * NS_PER_S + (uint64_t)dir.st_mtim.tv_nsec;
}

/* A file that a concurrent run has pruned looks like a loss, so the check is then repeated. */
static int load_and_check(struct catalog *c, const struct backup_dir *d)
{
    for (int attempt = 1;; attempt++) {
        uint64_t before_ns = last_change_ns();
        if (catalog_load(c, d) < 0 || catalog_scrub(c) < 0)
            return -1;
        if (catalog_count_lost(c) == 0 || last_change_ns() == before_ns || attempt == ATTEMPTS)
            return 0;
        catalog_free(c);
    }
}

int backup_list(const char *path, bool as_json)
{
    struct backup_dir d;
    struct catalog c = {.count = 0};
    int rc = backup_dir_open_unlocked(&d, path) < 0 ? -1 : load_and_check(&c, &d);
    if (rc == 0 && as_json)
        rc = print_as_json(&c);
    else if (rc == 0)
        print_as_table(&c);
    int code = exit_code_of(&c);
    catalog_free(&c);
    return rc < 0 ? RESTORABLE_UNKNOWN : code;
}
