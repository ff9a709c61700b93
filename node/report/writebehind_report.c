#include "node/report/writebehind_report.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/level.h"
#include "base/text/advice.h"
#include "fs/store/read/claim_query.h"
#include "node/host/roster.h"
#include "node/report/health/remedies.h"
#include "node/writebehind/writebehind.h"
#include "rpc/admin.h"

bool writebehind_report_is_stopped(const struct host *h)
{
    return h->mount.frontend && writebehind_is_stopped(h->writebehind);
}

/* The file may have another host's newer data, so the remedy begins with a check. */
static void add_refused_change(struct health *health, const struct refused_file *first,
                               uint32_t count)
{
    struct reason *r = health_add_reason(
        health, IMPACT_DEGRADED, "write_refused",
        "check the files that root's status lists as REFUSED, and remove or rewrite the incomplete "
        "ones; to keep the files as they are, run %s",
        COMMAND("ahead acknowledge"));
    snprintf(r->text, sizeof r->text,
             "the file with inode %" PRIu64 " lacks changes that had returned on this host, and "
             "were then refused (%s); affected files: %" PRIu32,
             first->ino, remedy_refusal_cause(first->error), count);
}

void writebehind_report_add_reason(const struct host *h, struct health *health)
{
    struct refused_file list[REFUSALS_MAX];
    uint32_t count = refusals_list(writebehind_refusals(h->writebehind), list);
    if (count > 0)
        add_refused_change(health, list, count);
}

static void pack_refusals(struct buffer *b, const struct host *h)
{
    struct refused_file list[REFUSALS_MAX];
    uint32_t count = refusals_list(writebehind_refusals(h->writebehind), list);
    pack_key_u64(b, "refused_files", count);
    pack_key_u64(b, "refused_late_files", count);
}

static void pack_losses(struct buffer *b, const struct sources *s)
{
    struct losses_view view;
    losses_view(s->losses, &view);
    pack_key_bool(b, "mount_stopped", writebehind_report_is_stopped(s->host));
    pack_key_u64(b, "lost_changes", view.own_changes_total);
    pack_key_u64(b, "unacknowledged_losses", view.count);
    losses_pack(b, &view);
}

/* The hosts that have claimed directories now. */
static void pack_claimers(struct buffer *b, const struct host *h)
{
    struct claims claims = {.count = 0};
    struct store_reader *reader;
    uint32_t seats = 0;
    char names[ROSTER_NAMES_SIZE];
    if (store_look(h->store, &reader) == 0) {
        if (store_claims(reader, &claims) < 0)
            claims.count = 0;
        store_look_end(reader);
    }
    for (uint32_t i = 0; i < claims.count; i++) {
        uint32_t seat = membership_seat(&h->membership, claims.terms[i].node);
        if (!claims.terms[i].is_over && seat < MEMBERS_MAX)
            seats |= UINT32_C(1) << seat;
    }
    pack_key_text(b, "claimed_by", roster_names(h, seats, names));
}

void writebehind_report_pack(struct buffer *b, const struct sources *s)
{
    const struct host *h = s->host;
    struct writebehind_view v;
    uint64_t now_ns = clock_now_ns();
    if (h->membership.version == 0)
        return;
    writebehind_view(h->writebehind, &v);
    size_t map = pack_begin(b, "ahead");
    permit_pack(b, s->permit);
    pack_claimers(b, h);
    pack_key_u64(b, "changes", v.queued);
    pack_key_u64(b, "bytes", v.queued_bytes);
    pack_key_u64(b, "oldest_ms",
                 v.oldest_ns && v.oldest_ns < now_ns ? (now_ns - v.oldest_ns) / NS_PER_MS : 0);
    pack_key_u64(b, "changes_made", v.changes_total);
    pack_key_u64(b, "bytes_made", v.bytes_total);
    pack_key_u64(b, "yields", v.yields_total);
    pack_key_u64(b, "recalls", s->recalls->total);
    pack_key_u64(b, "terms_ended", s->recalls->ended);
    pack_key_u64(b, "buffered_writes", v.buffered_total);
    pack_key_u64(b, "buffered_bytes", v.buffered_bytes);
    pack_key_u64(b, "early_changes", v.early_total);
    pack_key_u64(b, "early_unconfirmed", v.returned);
    pack_key_u64(b, "late_changes", v.late_total);
    /* Rounded up, because other hosts rely on it (node/writebehind/buffer_inquiry.h). */
    pack_key_u64(b, "buffered_oldest_ms",
                 v.oldest_buffer_ns ? (clock_now_ns() - v.oldest_buffer_ns) / NS_PER_MS + 1 : 0);
    if (v.last_returned.generation && h->membership.level >= LEVEL_SETTLING) {
        pack_key_u64(b, "early_last_term", v.last_returned.generation);
        pack_key_u64(b, "early_last_number", v.last_returned.number);
    }
    pack_refusals(b, s->host);
    pack_losses(b, s);
    pack_end_map(b, map);
}
