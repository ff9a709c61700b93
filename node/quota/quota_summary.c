#include "node/quota/quota_summary.h"

#include <inttypes.h>
#include <stdio.h>

#include "fs/store/read/quota_query.h"

#define NEARLY_FULL 0.9

struct summary {
    uint32_t count, nearly_full;
    uint32_t barring;     /* the quotas from which this host's mount is barred */
    uint64_t barring_dir; /* of the first of them */
    /* Of the limit that is used most: */
    double ratio;
    uint64_t dir;
    int which;
};

static void add(struct summary *s, const struct quota *q)
{
    bool is_nearly_full = false;
    for (int i = 0; i < QUOTA_LIMITS; i++) {
        double ratio = q->limit[i] ? (double)quota_usage(q, i) / (double)q->limit[i] : 0;
        is_nearly_full |= ratio >= NEARLY_FULL;
        if (ratio > s->ratio) {
            s->ratio = ratio;
            s->dir = q->root;
            s->which = i;
        }
    }
    s->count++;
    s->nearly_full += is_nearly_full;
}

/* An unreadable store has its own status codes, and gives an empty summary. */
static struct summary summarize(const struct host *h)
{
    struct summary s = {.count = 0};
    struct store_reader *reader;
    if (!h->store || store_look(h->store, &reader) < 0)
        return s;
    for (struct quota q = {.id = 0}; store_quota_next(reader, q.id, &q) == 0;) {
        add(&s, &q);
        if (h->mount.frontend && quota_is_barred(&q, h->config.node_id) && s.barring++ == 0)
            s.barring_dir = q.root;
    }
    store_look_end(reader);
    return s;
}

void quota_summary_pack(struct buffer *b, const struct host *h)
{
    const struct summary s = summarize(h);
    size_t map = pack_begin(b, "quotas");
    pack_key_u64(b, "count", s.count);
    pack_key_u64(b, "nearly_full", s.nearly_full);
    pack_key_u64(b, "barred", s.barring);
    pack_text(b, "fullest_ratio");
    pack_double(b, s.ratio);
    pack_end_map(b, map);
}

uint64_t quota_summary_fullest(const struct host *h)
{
    return summarize(h).dir;
}

bool quota_summary_warn(const struct host *h, const char *path, char *text, size_t room)
{
    const struct summary s = summarize(h);
    char others[48] = "";
    if (s.nearly_full == 0)
        return false;
    if (s.nearly_full > 1)
        snprintf(others, sizeof others, "; %" PRIu32 " quotas are nearly full", s.nearly_full);
    char inode[32];
    snprintf(inode, sizeof inode, "inode %" PRIu64, s.dir);
    snprintf(text, room, "the quota of %.400s has used %.0f %% of its %s limit%s",
             path ? path : inode, 100 * s.ratio, s.which == QUOTA_BYTES ? "byte" : "inode", others);
    return true;
}

bool quota_summary_bars(const struct host *h, char *text, size_t room)
{
    const struct summary s = summarize(h);
    char others[48] = "";
    if (s.barring == 0)
        return false;
    if (s.barring > 1)
        snprintf(others, sizeof others, " (one of %" PRIu32 " such volumes)", s.barring);
    snprintf(text, room,
             "this host was barred from the volume in directory inode %" PRIu64
             " during an outage, so its changes there fail with EROFS%s",
             s.barring_dir, others);
    return true;
}
