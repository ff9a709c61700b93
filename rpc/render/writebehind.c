/* rpc/render/writebehind.c: prints the state of write-behind, and lost changes. */
#include "rpc/render/internal.h"

#include <inttypes.h>
#include <limits.h>
#include <string.h>
#include <time.h>

#include "base/limits.h"
#include "base/text/advice.h"
#include "base/text/units.h"

enum { LINE_SIZE = 2 * TEXT_ROOM };

/* Why write-behind is not in effect on this host although it is on, or NULL. */
static const char *inactive_reason(const msgpack_object *ahead, char out[ADVICE_SIZE])
{
    char why[TEXT_ROOM];
    admin_get_text(ahead, "why_not", why, sizeof why, "");
    if (strcmp(why, "level") == 0)
        return "the cluster is migrating";
    if (strcmp(why, "sync") == 0)
        return "the mount has the option sync";
    if (strcmp(why, "reads") == 0)
        return "write-behind needs read leases, but this host has the setting reads majority";
    if (strcmp(why, "arbiter") == 0)
        return "the arbiter votes in place of a host that stores the files";
    if (strcmp(why, "holder") == 0)
        return advice_format(out,
                             "the daemon has no paxfs-holder, or an outdated one; run %s, then %s",
                             COMMAND("stop"), COMMAND("start"));
    return strcmp(why, "space") == 0
               ? "the cluster or the local disk has too little free space, or the capacity is not "
                 "known yet"
               : NULL;
}

void render_ahead(FILE *out, const msgpack_object *ahead)
{
    bool is_on = admin_get_bool(ahead, "on", false);
    const char *why = is_on ? inactive_reason(ahead, (char[ADVICE_SIZE]){0}) : NULL;
    fputs(is_on ? "on: write-behind is enabled. A returned change survives the failure of a "
                  "minority of\n"
                  "the voters; after fsync it also survives a power cut of all hosts.\n"
                : "off: every change is on the disks of a majority before its call returns\n",
          out);
    if (why)
        advice_print(out, "not in effect on this host, where every change is synchronous: %s", why);
    if (!is_on && !admin_get_bool(ahead, "decided", true))
        advice_print(out, "this is the default after an upgrade; to enable write-behind: %s",
                     COMMAND("ahead on"));
}

static const char *loss_text(const msgpack_object *loss, char out[LINE_SIZE])
{
    char when[32], host[TEXT_ROOM], count[32] = "an unknown number of";
    time_t at = (time_t)(admin_get_u64(loss, "time_ms", 0) / 1000);
    uint64_t changes = admin_get_u64(loss, "changes", 0);
    struct tm utc;
    strftime(when, sizeof when, "%F %T UTC", gmtime_r(&at, &utc));
    if (changes)
        snprintf(count, sizeof count, "%" PRIu64, changes);
    snprintf(out, LINE_SIZE, "%s: %s %s made on %s", when, count,
             changes == 1 ? "change" : "changes",
             admin_get_text(loss, "host", host, sizeof host, "this host"));
    return out;
}

void render_acknowledged(FILE *out, const msgpack_object *result)
{
    char line[LINE_SIZE];
    const msgpack_object_array *losses = array_of(result, "losses");
    uint64_t refused = admin_get_u64(result, "refused_files", 0);
    if (refused)
        fprintf(out, "acknowledged the refused writes of %" PRIu64 " %s\n", refused,
                refused == 1 ? "file" : "files");
    else if (!losses || losses->size == 0)
        fputs("this host knows of no unacknowledged loss\n", out);
    for (uint32_t i = 0; losses && i < losses->size; i++)
        fprintf(out, "acknowledged the loss of %s\n", loss_text(&losses->ptr[i], line));
}

static void render_claims(FILE *out, const msgpack_object *ahead)
{
    char names[MEMBERS_MAX * (MEMBER_NAME_MAX + 2)], line[sizeof names + TEXT_ROOM];
    if (!admin_get_text(ahead, "claimed_by", names, sizeof names, "")[0])
        return;
    snprintf(line, sizeof line, "held by %s; this host recalled %" PRIu64 " and yielded %" PRIu64,
             names, admin_get_u64(ahead, "recalls", 0), admin_get_u64(ahead, "yields", 0));
    render_line(out, "claims", line);
}

static void render_relaxed(FILE *out, const msgpack_object *status)
{
    char name[TEXT_ROOM], line[MEMBERS_MAX * (MEMBER_NAME_MAX + 2) + TEXT_ROOM];
    const msgpack_object_array *members = admin_get_array(status, "members");
    uint64_t unconfirmed = admin_get_u64(admin_get(status, "ahead"), "early_unconfirmed", 0);
    size_t size = 0;
    for (uint32_t i = 0; i < members->size && i < MEMBERS_MAX; i++)
        if (admin_get_bool(&members->ptr[i], "relaxed", false))
            size += (size_t)snprintf(line + size, sizeof line - size, "%s%.*s",
                                     size ? ", " : "used by ", MEMBER_NAME_MAX,
                                     text_of(&members->ptr[i], "name", name));
    if (unconfirmed)
        size += (size_t)snprintf(line + size, sizeof line - size,
                                 "%sreturned changes that no majority has confirmed: %" PRIu64,
                                 size ? "; " : "", unconfirmed);
    if (size)
        render_line(out, "relaxed", line);
}

static void render_refusals(FILE *out, const msgpack_object *status)
{
    char dir[PATH_MAX], path[PATH_MAX], cause[TEXT_ROOM];
    const msgpack_object_array *files = admin_get_array(status, "refused");
    admin_get_text(admin_get(status, "mount"), "dir", dir, sizeof dir, "");
    for (uint32_t i = 0; i < files->size; i++) {
        const msgpack_object *file = &files->ptr[i];
        admin_get_text(file, "path", path, sizeof path, "");
        fprintf(out, "  REFUSED %s%s (inode %" PRIu64 "): %s\n", path[0] ? dir : "a file", path,
                admin_get_u64(file, "inode", 0),
                admin_get_text(file, "cause", cause, sizeof cause, ""));
    }
}

void render_writebehind(FILE *out, const msgpack_object *status)
{
    char line[LINE_SIZE], bytes[TEXT_ROOM];
    const msgpack_object *ahead = admin_get(status, "ahead");
    const msgpack_object_array *losses = is_map(ahead) ? array_of(ahead, "losses") : NULL;
    if (!is_map(ahead))
        return;
    uint64_t changes = admin_get_u64(ahead, "changes", 0);
    const char *why = inactive_reason(ahead, (char[ADVICE_SIZE]){0});
    if (changes)
        snprintf(line, sizeof line, "%" PRIu64 " changes (%s) are in the write-behind buffer",
                 changes, units_bytes(admin_get_u64(ahead, "bytes", 0), bytes));
    else if (why)
        snprintf(line, sizeof line, "not in effect: %s", why);
    else if (admin_get_bool(ahead, "on", false))
        snprintf(line, sizeof line, "on; the write-behind buffer is empty");
    else
        snprintf(line, sizeof line, "off%s",
                 admin_get_bool(ahead, "decided", true)
                     ? ""
                     : FORMATTED(" by default; to enable write-behind: %s", COMMAND("ahead on")));
    render_whole_line(out, "ahead", line);
    render_claims(out, ahead);
    render_relaxed(out, status);
    for (uint32_t i = 0; losses && i < losses->size; i++)
        render_line(out, "LOST", loss_text(&losses->ptr[i], line));
    render_refusals(out, status);
}
