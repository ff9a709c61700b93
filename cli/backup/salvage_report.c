#include "cli/backup/salvage_report.h"

#include <stdio.h>
#include <string.h>

#include "base/escape.h"
#include "base/exit_codes.h"
#include "base/limits.h"
#include "base/text/complain.h"

static const struct {
    const char *word; /* NULL: the loss has no path */
    const char *meaning;
} kinds[] = {
    [SALVAGE_LOST_SNAPSHOTS] = {NULL, "snapshots, their settings and quotas were not recovered; "
                                      "set the schedule and the quotas again"},
    [SALVAGE_LOST_ENTRIES] = {NULL, "names may be missing from any directory; compare the result "
                                    "with another backup"},
    [SALVAGE_LOST_HISTORY] = {NULL, "the backup lacks file data that only snapshots have; to get "
                                    "those versions, use an earlier backup"},
    [SALVAGE_UNPROVEN] = {NULL, "the format of this backup cannot prove that its intact parts "
                                "belong together; check the result if another backup may have "
                                "overwritten a part of the file"},
    [SALVAGE_LOST_FILE] = {"lost", "damaged, and left out; use another backup"},
    [SALVAGE_LOST_VERSION] = {"uncertain", "left out, because the damaged part may have changed or "
                                           "removed them; a shorter chain has earlier versions"},
    [SALVAGE_LOST_NAME] = {"unnamed", "the name is lost or may be outdated; the contents are in "
                                      "lost+found, or under another name"},
    [SALVAGE_LOST_XATTRS] = {"attributes", "extended attributes or ACLs are missing, so only the "
                                           "owner has access; set the permissions again"},
    [SALVAGE_LOST_DIRECTORY] = {"incomplete", "directories that may lack entries or have wrong "
                                              "attributes; only the owner has access, so set the "
                                              "owner and the permissions again"},
    [SALVAGE_LOST_DATA] = {"unreadable", "the backup lacks data of these files, because no host "
                                         "had a good copy; take them from an earlier backup"},
};

static bool is_within(const char *path, const char *dir)
{
    size_t size = strcmp(dir, "/") == 0 ? 0 : strlen(dir);
    return size == 0 || (strncmp(path, dir, size) == 0 && (!path[size] || path[size] == '/'));
}

static bool concerns(const struct salvage_loss *loss, const char *path, bool was_found)
{
    if (!kinds[loss->kind].word)
        return loss->kind != SALVAGE_LOST_SNAPSHOTS && loss->kind != SALVAGE_LOST_HISTORY;
    /* A loss whose path is unknown may be anywhere in lost+found. */
    if (loss->path[0] == '#' && strncmp(path, "/lost+found", strlen("/lost+found")) == 0)
        return true;
    return is_within(loss->path, path) || (loss->found_at && is_within(loss->found_at, path)) ||
           (!was_found && is_within(path, loss->path));
}

static void print_loss(const struct salvage_loss *loss)
{
    fprintf(stderr, "%-10s ", kinds[loss->kind].word);
    escape_print(stderr, loss->path, ESCAPE_ARROW);
    if (loss->found_at)
        fprintf(stderr, " -> %s", loss->found_at);
    fputc('\n', stderr);
}

int salvage_report_path(const struct salvage_losses *losses, const char *path, bool was_found)
{
    size_t counts[ARRAY_COUNT(kinds)] = {0};
    int code = SALVAGE_COMPLETE;
    for (size_t i = 0; i < losses->count; i++) {
        const struct salvage_loss *loss = &losses->of[i];
        if (path && !concerns(loss, path, was_found))
            continue;
        code = SALVAGE_PARTIAL;
        counts[loss->kind]++;
        if (kinds[loss->kind].word)
            print_loss(loss);
    }
    for (size_t kind = 0; kind < ARRAY_COUNT(kinds); kind++) {
        const bool is_incomplete = kind == SALVAGE_LOST_DATA || kind == SALVAGE_LOST_HISTORY;
        const char *subject = is_incomplete ? "backup" : "salvage";
        if (counts[kind] && kinds[kind].word)
            complain("%s: %s (%zu): %s", subject, kinds[kind].word, counts[kind],
                     kinds[kind].meaning);
        else if (counts[kind])
            complain("%s: %s", subject, kinds[kind].meaning);
    }
    return code;
}

int salvage_report_all(const struct salvage_losses *losses)
{
    return salvage_report_path(losses, NULL, true);
}
