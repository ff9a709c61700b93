#include "cli/common/old_locks.h"

#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/level.h"
#include "base/limits.h"
#include "base/text/advice.h"
#include "base/text/complain.h"
#include "cli/common/report.h"

constexpr useconds_t POLL_US = 50'000;
constexpr int LIST_MS = 2000;
constexpr uint64_t SEARCH_NS_MAX = 10 * NS_PER_S;
/* The daemon searches once a second, so it can still name a process that has just exited. */
constexpr uint64_t CONFIRM_NS = 2 * NS_PER_S;

static bool has_text(const msgpack_object *map, const char *key, const char *wanted)
{
    char text[MEMBER_NAME_MAX + 1];
    admin_get_text(map, key, text, sizeof text, "");
    return strcmp(text, wanted) == 0;
}

void old_locks_warn_before_stop(const char *state_dir, const msgpack_object *status)
{
    char own[MEMBER_NAME_MAX + 1];
    struct admin_response response;
    admin_get_text(admin_get(status, "node"), "name", own, sizeof own, "");
    if (admin_get_u64(admin_get(status, "membership"), "level", 0) < LEVEL_LOST_LOCKS ||
        admin_call(state_dir, "locks", nullptr, -1, LIST_MS, &response) < 0)
        return;
    const msgpack_object_array *locks = admin_get_array(&response.result, "locks");
    uint64_t pid = 0, ino = 0;
    bool has_others = false;
    for (const msgpack_object *l = locks->ptr; l < locks->ptr + locks->size; l++) {
        if (!has_text(l, "host", own) || has_text(l, "state", "waiting"))
            continue;
        if (ino == 0) {
            pid = admin_get_u64(l, "pid", 0);
            ino = admin_get_u64(l, "inode", 0);
        }
        has_others |= admin_get_u64(l, "pid", 0) != pid;
    }
    admin_response_deinit(&response);
    if (ino)
        complain("warning: process %" PRIu64 " loses its lock on inode %" PRIu64
                 "%s. Stop %s before you mount again, or the changes of %s will fail with EIO",
                 pid, ino, has_others ? ", and other processes lose theirs" : "",
                 has_others ? "them" : "it", has_others ? "their services" : "its service");
}

static bool is_fenced(const msgpack_object *status)
{
    return admin_get_u64(admin_get(status, "fencing"), "old_process", 0) != 0;
}

static bool is_all_fenced(const msgpack_object *status)
{
    return is_fenced(status) &&
           admin_get_bool(admin_get(status, "fencing"), "all_services_fenced", false);
}

static bool is_undecided(const msgpack_object *status, uint64_t waited_ns)
{
    if (is_fenced(status))
        return is_all_fenced(status) && waited_ns < CONFIRM_NS;
    return admin_get_bool(admin_get(status, "fencing"), "has_old_locks", false) &&
           report_is_participating(status) && waited_ns < SEARCH_NS_MAX;
}

static void print_reason(const char *prefix, const msgpack_object *status)
{
    char text[ADVICE_SIZE], remedy[ADVICE_SIZE];
    const msgpack_object_array *reasons = admin_get_array(status, "reasons");
    for (uint32_t i = 0; i < reasons->size; i++) {
        if (!has_text(&reasons->ptr[i], "code", "service_fenced"))
            continue;
        admin_get_text(&reasons->ptr[i], "text", text, sizeof text, "");
        admin_get_text(&reasons->ptr[i], "what_to_do", remedy, sizeof remedy, "");
        complain("%s: %s; %s", prefix, text, remedy);
    }
}

bool old_locks_report(const char *verb, const char *state_dir)
{
    const uint64_t began_ns = clock_now_ns();
    struct admin_response status;
    while (daemon_status(state_dir, &status) == 0) {
        const bool waits = is_undecided(&status.result, clock_now_ns() - began_ns);
        const bool fails = is_all_fenced(&status.result);
        if (!waits && is_fenced(&status.result))
            print_reason(fails ? verb : "warning", &status.result);
        admin_response_deinit(&status);
        if (!waits)
            return fails;
        usleep(POLL_US);
    }
    return false;
}
