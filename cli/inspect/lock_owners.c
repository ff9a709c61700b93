#include "cli/inspect/lock_owners.h"

#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/text/complain.h"
#include "cli/common/asking.h"
#include "fs/fuse/sqlite/format.h"
#include "mount-helper/daemon.h"

#define POLL_NS (50 * NS_PER_MS)

enum {
    WORD_SIZE = 64,
    EXPIRY_S_MAX = 5, /* after lock-timeout, until the session of a silent host has expired */
};

/* The moment after which an owner's host must have reported. */
struct start {
    uint64_t time_ns, slot;
};

static bool has_text(const msgpack_object *map, const char *key, const char *text)
{
    char own[WORD_SIZE];
    return strcmp(admin_get_text(map, key, own, sizeof own, ""), text) == 0;
}

static bool is_database_lock(const msgpack_object *lock)
{
    uint64_t start = admin_get_u64(lock, "start", 0), end = admin_get_u64(lock, "end", UINT64_MAX);
    return (start >= SQLITE_MAIN_LOCK_FIRST && end <= SQLITE_MAIN_LOCK_LAST) ||
           admin_get_bool(lock, "one_host", false);
}

static bool has_reported(const msgpack_object *status, const char *host, struct start start)
{
    const msgpack_object_array *members = admin_get_array(status, "members");
    const msgpack_object *self = admin_get(status, "node");
    uint64_t waited_ms = (clock_now_ns() - start.time_ns) / NS_PER_MS;
    if (self && has_text(self, "name", host))
        return true;
    for (const msgpack_object *m = members->ptr; m < members->ptr + members->size; m++)
        if (has_text(m, "name", host))
            return admin_get_u64(m, "last_heard_ms", UINT64_MAX) < waited_ms &&
                   admin_get_u64(m, "applied", 0) >= start.slot;
    return true;
}

/* Sets @host to an owner's host that has not reported. Returns false if there is none. */
static bool find_awaited(const char *state_dir, uint64_t ino, struct start start,
                         char host[WORD_SIZE])
{
    struct admin_response list, status;
    bool is_found = false;
    if (admin_ask(state_dir, "locks", NULL, -1, 0, &list) < 0)
        return false;
    if (daemon_status(state_dir, &status) == 0) {
        const msgpack_object_array *locks = admin_get_array(&list.result, "locks");
        for (const msgpack_object *l = locks->ptr; !is_found && l < locks->ptr + locks->size; l++)
            is_found = admin_get_u64(l, "inode", 0) == ino && has_text(l, "state", "held") &&
                       is_database_lock(l) &&
                       !has_reported(&status.result, admin_get_text(l, "host", host, WORD_SIZE, ""),
                                     start);
        admin_response_deinit(&status);
    }
    admin_response_deinit(&list);
    return is_found;
}

void lock_owners_await(const char *state_dir, uint64_t ino)
{
    struct admin_response status;
    char host[WORD_SIZE];
    if (!asking_catch_up(state_dir) || daemon_status(state_dir, &status) < 0)
        return;
    const struct start start = {clock_now_ns(), admin_get_u64(&status.result, "slot_applied", 0)};
    const msgpack_object *fencing = admin_get(&status.result, "fencing");
    uint64_t limit_s = (fencing ? admin_get_u64(fencing, "lock_timeout_s", 0) : 0) + EXPIRY_S_MAX;
    admin_response_deinit(&status);
    while (find_awaited(state_dir, ino, start, host)) {
        if (clock_now_ns() - start.time_ns > limit_s * NS_PER_S) {
            complain(
                "warning: host %s has locked the file as a database, and does not report to "
                "this host, so its pending writes can still take effect; stop the program there",
                host);
            return;
        }
        nanosleep(&(struct timespec){.tv_nsec = POLL_NS}, NULL);
    }
}
