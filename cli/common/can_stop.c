#include "cli/common/can_stop.h"

#include <poll.h>
#include <string.h>

#include "base/exit_codes.h"
#include "base/limits.h"
#include "base/text/advice.h"
#include "base/text/complain.h"
#include "mount-helper/daemon.h"
#include "rpc/render/render.h"

enum { TRANSIT_MS = 1500, BARRIER_MS = 1000 };
enum { EARLY_AGE_MS = 100 }; /* a host with a quorum sends its early changes sooner */

/* Without a reply, the status shows the cause. */
static void send_request(const char *state_dir, const char *method)
{
    struct admin_response response;
    if (admin_call(state_dir, method, NULL, -1, BARRIER_MS, &response) == 0)
        admin_response_deinit(&response);
}

void can_stop_begin_tests(const char *state_dir)
{
    send_request(state_dir, "port_test");
    send_request(state_dir, "fence_list"); /* this query commits a no-op */
}

void can_stop_await_evidence(void)
{
    poll(NULL, 0, PEER_IDLE_NS / NS_PER_MS + TRANSIT_MS);
}

int can_stop_exit(const msgpack_object *status)
{
    return admin_get_bool(admin_get(status, "membership"), "can_stop", false) ? EXIT_FINE
                                                                              : EXIT_FAILED;
}

void can_stop_print(FILE *out, const msgpack_object *status)
{
    char name[MEMBER_NAME_MAX + 1];
    admin_get_text(admin_get(status, "node"), "name", name, sizeof name, "this host");
    if (can_stop_exit(status) == EXIT_FINE) {
        advice_print(out, "%s can stop: the other hosts have a proved quorum and a current copy",
                     name);
    } else if (admin_get_bool(admin_get(status, "membership"), "port_unproved", false)) {
        advice_print(out,
                     "%s cannot stop: no member can connect to its advertised address, so it could "
                     "not rejoin; open that port, or see %s",
                     name, COMMAND("doctor"));
        render_reasons(out, status);
    } else {
        advice_print(out, "%s cannot stop: without it, no proved quorum of hosts has caught up",
                     name);
        render_reasons(out, status);
        render_membership(out, status);
    }
}

static void warn_of_refusals(const msgpack_object *status)
{
    char code[32], text[512];
    const msgpack_object_array *reasons = admin_get_array(status, "reasons");
    if (admin_get_u64(admin_get(status, "ahead"), "refused_files", 0) == 0)
        return;
    for (uint32_t i = 0; i < reasons->size; i++) {
        admin_get_text(&reasons->ptr[i], "code", code, sizeof code, "");
        if (strcmp(code, "write_refused") == 0)
            complain("warning: %s. Check the files of the events write_refused in the daemon's log",
                     admin_get_text(&reasons->ptr[i], "text", text, sizeof text, ""));
    }
}

static bool has_unconfirmed_early_changes(const msgpack_object *status)
{
    return admin_get_u64(admin_get(status, "ahead"), "early_unconfirmed", 0) > 0;
}

void can_stop_warn_of_unmount(const char *state_dir, bool is_synced)
{
    struct admin_response status;
    if (daemon_status(state_dir, &status) < 0)
        return;
    warn_of_refusals(&status.result);
    if (!is_synced && has_unconfirmed_early_changes(&status.result))
        complain("warning: with the option relaxed or buffered, writes have returned that no "
                 "majority has "
                 "confirmed; do not stop or restart the daemon until it has sent them");
    admin_response_deinit(&status);
}

/* The status cannot tell a recent change that is stranded from one that is about to be sent. */
static bool are_early_changes_stranded(const char *state_dir)
{
    struct admin_response status;
    poll(NULL, 0, EARLY_AGE_MS);
    if (daemon_status(state_dir, &status) < 0)
        return true;
    bool are_stranded =
        has_unconfirmed_early_changes(&status.result) &&
        admin_get_u64(admin_get(&status.result, "ahead"), "buffered_oldest_ms", 0) >= EARLY_AGE_MS;
    admin_response_deinit(&status);
    return are_stranded;
}

void can_stop_warn_of_early_changes(const char *state_dir, const msgpack_object *status)
{
    warn_of_refusals(status);
    if (has_unconfirmed_early_changes(status) && are_early_changes_stranded(state_dir))
        complain("warning: with the option relaxed or buffered, writes have returned that no "
                 "majority has "
                 "confirmed, and they can be lost; after the next start, look for refused files in "
                 "%s, and for the events write_refused in the daemon's log",
                 COMMAND("status"));
}
