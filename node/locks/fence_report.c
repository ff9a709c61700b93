#include "node/locks/fence_report.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "fs/store/read/lock_query.h"
#include "state/setting_table.h"

static struct fences own_fences(const struct host *h)
{
    uint32_t seat = membership_seat(&h->membership, h->config.node_id);
    return seat < MEMBERS_MAX ? h->membership.members[seat].fences : (struct fences){0};
}

static struct frontend_view view_of(const struct host *h)
{
    struct frontend_view view = {0};
    if (h->mount.frontend)
        frontend_view(h->mount.frontend, &view);
    return view;
}

bool fence_report_is_stopped(const struct host *h)
{
    return view_of(h).is_fenced;
}

void fence_report_pack(struct buffer *b, const struct host *h)
{
    const struct fences own = own_fences(h);
    const struct frontend_view view = view_of(h);
    size_t map = pack_begin(b, "fencing");
    pack_key_u64(b, "lock_timeout_s", membership_lock_timeout_s(&h->membership));
    pack_key_text(b, "lock_fence",
                  setting_table[SETTING_LOCK_FENCE].words[h->mount.lock_policy.settings.scope]);
    pack_key_bool(b, "host_fenced", own.is_host_fenced || view.is_fenced);
    pack_key_u64(b, "fenced_services", h->mount.frontend ? own.count : 0);
    pack_key_u64(b, "refused_calls", view.fence_refusals);
    pack_key_u64(b, "refused_calls_total", h->mount.earlier_fence_refusals + view.fence_refusals);
    pack_end_map(b, map);
}

struct search {
    uint64_t node, ino;
    struct lock lock;
};

static void find_first(void *context, uint64_t ino, const struct lock *l, bool is_held)
{
    struct search *search = context;
    if (search->ino == 0 && is_held && l->node == search->node && lock_is_fencing(l) &&
        !(l->as.flags & FS_LOCK_ENDED))
        *search = (struct search){l->node, ino, *l};
}

/* The fence for a lock of an ended mount is reported only once its holder is found. After a reboot,
 * it ends without any effect. */
bool fence_report_services(const struct host *h, char *text, size_t size)
{
    const struct fences own = own_fences(h);
    struct search first = {.node = h->config.node_id};
    struct store_reader *reader;
    char others[48] = "";
    if (own.count == 0 || !h->mount.frontend)
        return false;
    const struct frontend_view view = view_of(h);
    if (view.old_holder) {
        const struct service holder = service_of_thread(view.old_holder);
        first.ino = view.old_ino;
        first.lock.as.pid = (uint32_t)view.old_holder;
        memcpy(first.lock.unit, holder.unit, sizeof holder.unit);
    } else if (store_look(h->store, &reader) == 0) {
        int rc = store_locks(reader, find_first, &first);
        store_look_end(reader);
        if (rc == 0 && first.ino == 0)
            return false;
    }
    if (own.count > 1)
        snprintf(others, sizeof others, " (one of %u fenced services)", own.count);
    const char *service = first.lock.unit[0] ? first.lock.unit : "its service";
    snprintf(text, size,
             "process %" PRIu32 " lost its lock on inode %" PRIu64
             " %s, so changes by %s fail with EIO%s",
             first.lock.as.pid, first.ino,
             view.old_holder ? "when an earlier mount ended" : "to another host",
             own.services[0] == SERVICE_ANY ? "all programs on this host" : service, others);
    return true;
}
