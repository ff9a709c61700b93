#include "node/report/health/lost_report.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/escape.h"
#include "base/text/advice.h"

/* Returns nullptr if no file is known to have a lost chunk. */
static const struct damaged_files *files_of(const struct repair *repair)
{
    const struct damaged_files *files = repair->search.files;
    bool has_lost = !repair->host->is_quarantined && files && files->count > 0 &&
                    lost_set_totals(damage_lost_chunks(repair->host->store)).count > 0;
    return has_lost ? files : nullptr;
}

/* Returns false if @file does not fit. The first one is shortened instead. */
static bool append_name(char *text, size_t room, const struct damaged_file *file, bool is_first)
{
    const char *name = file->path[0] ? ESCAPED(file->path) : FORMATTED("inode %" PRIu64, file->ino);
    size_t used = strlen(text);
    int size = snprintf(text + used, room - used, "%s%s%s%s", is_first ? "" : ", ", name,
                        file->snapshot[0] ? " in the snapshot " : "", file->snapshot);
    bool fits = size >= 0 && (size_t)size < room - used;
    if (!fits && is_first)
        (void)snprintf(text + used, room - used, "inode %" PRIu64, file->ino);
    else if (!fits)
        text[used] = '\0';
    return fits;
}

static void name_files(const struct damaged_files *files, struct reason *r)
{
    static constexpr char more[] = ", and more";
    (void)snprintf(r->text, sizeof r->text, "damaged on this host, and partly unreadable: ");
    bool is_complete = true;
    for (uint32_t i = 0; is_complete && i < files->count; i++)
        is_complete = append_name(r->text, sizeof r->text - sizeof more, &files->list[i], i == 0);
    if (files->has_more || (!is_complete && files->count > 1))
        memcpy(r->text + strlen(r->text), more, sizeof more);
    (void)snprintf(
        r->what_to_do, sizeof r->what_to_do,
        "start any data host that is down, so that it can supply the data. Otherwise "
        "replace each file from a backup, or delete the file or its snapshot. Check this "
        "host's disk and memory");
}

void lost_report_add_reason(const struct repair *repair, struct health *health)
{
    const struct damaged_files *files = repair->search.files;
    const uint64_t count = lost_set_totals(damage_lost_chunks(repair->host->store)).count;
    if (count == 0)
        return;
    if (files && count <= files->unnamed_chunks) {
        struct reason *r = health_add_reason(
            health, IMPACT_NONE, "damaged_deleted",
            "check this host's disk and memory. The data is freed when no host can have these "
            "files open any more");
        (void)snprintf(r->text, sizeof r->text,
                       "file data is damaged on this host, but only in deleted files");
        return;
    }
    struct reason *r = health_add_reason(
        health, IMPACT_DEGRADED, "damaged",
        "start any data host that is down, so that it can supply the data. For root, %s names the "
        "files as soon as this host has found them",
        COMMAND("status"));
    (void)snprintf(r->text, sizeof r->text,
                   "file data is damaged on this host, and partly unreadable");
}

void lost_report_name(const struct repair *repair, struct health *health)
{
    const struct damaged_files *files = files_of(repair);
    for (uint32_t i = 0; files && i < health->reason_count; i++)
        if (strcmp(health->reasons[i].code, "damaged") == 0 &&
            !store_is_unsound(repair->host->store))
            name_files(files, &health->reasons[i]);
}

void lost_report_pack(const struct repair *repair, struct buffer *b)
{
    const struct damaged_files *files = files_of(repair);
    if (!files)
        return;
    pack_text(b, "damaged_files");
    pack_array(b, files->count);
    for (const struct damaged_file *file = files->list; file < files->list + files->count; file++) {
        pack_map(b, 3);
        pack_key_u64(b, "inode", file->ino);
        pack_key_name(b, "path", file->path);
        pack_key_text(b, "snapshot", file->snapshot[0] ? file->snapshot : nullptr);
    }
}
