#include "node/transfer/stub_pin.h"

#include <inttypes.h>

#include "base/log.h"
#include "fs/store/reader.h"
#include "fs/store/records/damage.h"
#include "node/host/roster.h"

static bool has_stubs(struct store *s)
{
    struct store_reader *reader;
    struct meta meta;
    if (lost_set_totals(damage_lost_chunks(s)).count == 0 || store_look(s, &reader))
        return false;
    const int rc = store_meta_read(reader->s, reader->txn, &meta);
    store_look_end(reader);
    return rc == 0 && meta.stubs > 0;
}

/* Nothing is known about a member that has been absent since this daemon started. */
static bool may_replay(const struct peer *member, const struct wal_view *log)
{
    return member->told_ns == 0 || member->status.applied + 1 >= log->slot_first;
}

static void drop(struct stub_pin *p, const struct host *h, uint32_t seat)
{
    p->dropped |= UINT32_C(1) << seat;
    log_event(LOG_WARN,
              "event=log_dropped for_node=%" PRIx64 " slot=%" PRIu64
              " why=\"too little disk space to keep the log until that host returns; it can then "
              "no longer repair the corrupt file data that has changed meanwhile\"",
              h->membership.members[seat].node, h->peers[seat].status.checkpointed + 1);
}

void stub_pin_update(struct stub_pin *p, const struct host *h, const struct wal_view *log,
                     bool has_room)
{
    if (!has_stubs(h->store)) {
        *p = (struct stub_pin){};
        return;
    }
    p->slot = 0;
    EACH_DATA_SEAT (h, seat) {
        if (seat == h->self)
            continue;
        const struct peer *member = &h->peers[seat];
        const bool is_up = roster_is_up(h, seat);
        if (is_up)
            p->dropped &= ~(UINT32_C(1) << seat);
        if ((p->dropped >> seat & 1) || !may_replay(member, log))
            continue;
        if (!has_room && !is_up)
            drop(p, h, seat);
        if (has_room && (p->slot == 0 || member->status.checkpointed < p->slot))
            p->slot = member->status.checkpointed + 1;
    }
}
