/* The status for an administrator, which unlike the public reports may contain file names. */
#include "node/report/status.h"

#include <limits.h>
#include <string.h>

#include "base/text/advice.h"
#include "node/quota/quota_summary.h"
#include "node/report/health/lost_report.h"
#include "node/report/health/remedies.h"
#include "node/writebehind/writebehind.h"

enum { ENTRIES_SEARCHED_MAX = 100000 }; /* the loop must not pause for long */

static int find_path(const struct host *h, uint64_t ino, uint32_t *entries, char path[PATH_MAX])
{
    struct store_reader *reader;
    int rc = store_look(h->store, &reader);
    if (rc == 0) {
        rc = store_path(reader, ino, entries, path, PATH_MAX);
        store_look_end(reader);
    }
    return rc;
}

static void name_quota(const struct host *h, struct reason *r)
{
    char path[PATH_MAX];
    uint32_t entries = ENTRIES_SEARCHED_MAX;
    if (find_path(h, quota_summary_fullest(h), &entries, path) == 0)
        (void)quota_summary_warn(
            h, FORMATTED("%s%s", h->mount.frontend ? h->mount.dir : "", path[0] ? path : "/"),
            r->text, sizeof r->text);
}

static void pack_refusal(struct buffer *b, const struct host *h, const struct refused_file *r,
                         uint32_t *entries)
{
    char path[PATH_MAX];
    int rc = find_path(h, r->ino, entries, path);
    size_t map = pack_begin(b, NULL);
    pack_key_u64(b, "inode", r->ino);
    pack_key_name(b, "path", rc == 0 ? path : "");
    pack_key_text(b, "cause", remedy_refusal_cause(r->error));
    pack_end_map(b, map);
}

static void pack_refusals(struct buffer *b, const struct host *h)
{
    struct refused_file list[REFUSALS_MAX];
    uint32_t count = refusals_list(writebehind_refusals(h->writebehind), list);
    uint32_t entries = ENTRIES_SEARCHED_MAX;
    if (count == 0)
        return;
    size_t array = pack_begin(b, "refused");
    for (uint32_t i = 0; i < count; i++)
        pack_refusal(b, h, &list[i], &entries);
    pack_end_array(b, array);
}

void status_on_request(void *sources, struct admin_request *r, const msgpack_object *params)
{
    (void)params;
    const struct sources *s = sources;
    struct buffer b = {0};
    struct health health;
    health_judge(s, &health);
    for (uint32_t i = 0; i < health.reason_count; i++)
        if (strcmp(health.reasons[i].code, "quota_low") == 0)
            name_quota(s->host, &health.reasons[i]);
    lost_report_name(s->quarantine->repair, &health);
    size_t map = pack_begin(&b, NULL);
    status_pack_keys(s, &health, &b, false);
    pack_refusals(&b, s->host);
    lost_report_pack(s->quarantine->repair, &b);
    pack_end_map(&b, map);
    admin_reply(r, &b);
    buffer_deinit(&b);
}
