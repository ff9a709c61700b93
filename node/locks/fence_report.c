#include "node/locks/fence_report.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/escape.h"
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
    pack_key_bool(b, "all_services_fenced", h->mount.frontend && fences_cover(&own, SERVICE_ANY));
    pack_key_u64(b, "old_process", own.count ? (uint64_t)view.old_holder : 0);
    pack_key_bool(b, "has_old_locks",
                  h->mount.frontend && frontend_has_old_locks(h->mount.frontend));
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

/* The unit can also be a login session or a container, which need not end with the process. */
static void advise(const struct lock *l, bool is_ended, char remedy[FENCE_TEXT_SIZE])
{
    const char *suffix = strrchr(l->unit, '.');
    const bool can_restart = suffix && strcmp(suffix, ".service") == 0;
    snprintf(remedy, FENCE_TEXT_SIZE, "stop process %" PRIu32 "%s%s; the fence ends when %s",
             l->as.pid, can_restart ? ", or restart " : "", can_restart ? l->unit : "",
             is_ended ? "the locked files of that mount are closed"
                      : "the revoked locks are unlocked or closed");
}

/* The fence for a lock of an ended mount is reported only once its holder is found. After a reboot,
 * it ends without any effect. */
bool fence_report_services(const struct host *h, char text[FENCE_TEXT_SIZE],
                           char remedy[FENCE_TEXT_SIZE])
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
    const bool fences_all = fences_cover(&own, SERVICE_ANY);
    snprintf(text, FENCE_TEXT_SIZE,
             "process %" PRIu32 " lost its lock on inode %" PRIu64
             " %s, so changes by %s%s fail with EIO%s",
             first.lock.as.pid, first.ino,
             view.old_holder ? "when an earlier mount ended" : "to another host",
             fences_all ? "all programs on this host" : service,
             fences_all ? "" : " and by processes without a known service", others);
    advise(&first.lock, view.old_holder != 0, remedy);
    return true;
}

bool fence_report_bars(const struct host *h, char text[FENCE_TEXT_SIZE], char remedy[ADVICE_SIZE])
{
    uint64_t ino = 0;
    char others[48] = "";
    const uint32_t count = h->mount.frontend ? frontend_find_barred(h->mount.frontend, &ino) : 0;
    if (count == 0)
        return false;
    if (count > 1)
        snprintf(others, sizeof others, " (one of %" PRIu32 " barred files)", count);
    snprintf(text, FENCE_TEXT_SIZE,
             "this host has lost an exclusive lock on inode %" PRIu64
             ", so changes to that file fail with EIO here%s",
             ino, others);
    advice_format(remedy,
                  "to see the file's name, run find %s -inum %" PRIu64
                  ". Stop the programs that wrote to it under the lost lock. The bar ends when a "
                  "program on this host gets that lock. If no other host uses the file, you can "
                  "instead run %s",
                  SHELL_WORD(h->mount.dir), ino, COMMAND("locks --break %" PRIu64, ino));
    return true;
}
