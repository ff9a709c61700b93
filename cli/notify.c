/* cli/notify.c: `paxfs notify`: inotify events for the changes of other hosts. */
#include <inttypes.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/escape.h"
#include "base/limits.h"
#include "base/text/advice.h"
#include "base/text/arguments.h"
#include "cli/common/asking.h"
#include "cli/common/commands.h"
#include "cli/common/locate.h"
#include "cli/common/usage.h"
#include "mount-helper/mount_fault.h"

enum { SETTLE_MS = 30000, POLL_MS = 20, WORD_SIZE = 32 };

static const char usage[] =
    "usage: paxfs notify [--state DIR|MNT] [--json]          show the setting and its state\n"
    "       paxfs notify on|off [--state DIR|MNT] [--json]   change it for this host\n"
    "on: programs on this host receive inotify events for the changes of other hosts: CREATE,\n"
    "MODIFY, ATTRIB, MOVED_FROM, MOVED_TO and DELETE_SELF. A removal raises MOVED_FROM. A rename\n"
    "raises MOVED_FROM and, for the new name, CREATE and MOVED_TO. DELETE is not raised.\n"
    "CLOSE_WRITE follows once a written or renamed file has no writer.\n"
    "The daemon must run as root. It may be restarted, without unmounting, to obtain the\n"
    "necessary capabilities.\n"
    "off (default): inotify reports only this host's changes, and the deletion of a watched file.\n"
    "Exit code: 0, or 1 if the setting is on but cannot take effect.\n";

static const struct {
    const char *word, *text;
    const char *command; /* follows the text */
} reasons[] = {
    {"starting", .text = "the replaying process is starting"},
    {"unmounted", .text = "the filesystem is not mounted; events start with the next mount"},
    {"restart", .text = "the daemon lacks the necessary capabilities; run ", .command = "restart"},
    {"user", .text = "the daemon does not run as root; use paxfs watch instead"},
    {"read_only", .text =
                      "the mount is read-only; mount it read-write, and give programs a read-only "
                      "bind mount"},
    {"namespace", .text = "the daemon and the mount are in different PID namespaces; mount in the "
                          "daemon's namespace"},
    {"failed", .text = "the replaying process cannot start; the daemon needs CAP_SYS_ADMIN, "
                       "CAP_DAC_READ_SEARCH, CAP_DAC_OVERRIDE and CAP_FOWNER, and the system calls "
                       "open_tree and open_by_handle_at"},
};

static bool has_reason(const msgpack_object *state, const char *word)
{
    char why[WORD_SIZE];
    return strcmp(admin_get_text(state, "why_not", why, sizeof why, ""), word) == 0;
}

static void render(FILE *out, const msgpack_object *state)
{
    char error[128];
    if (!admin_get_bool(state, "on", false))
        (void)fputs("off: this host raises no inotify events for the changes of other hosts", out);
    else if (admin_get_bool(state, "active", false))
        (void)fputs("on: this host raises inotify events for the changes of other hosts", out);
    for (size_t i = 0; i < ARRAY_COUNT(reasons); i++)
        if (has_reason(state, reasons[i].word))
            (void)fprintf(out, "on, but no events are raised: %s%s", reasons[i].text,
                          reasons[i].command ? ESCAPED(COMMAND("%s", reasons[i].command)) : "");
    if (admin_get_text(state, "error", error, sizeof error, "")[0])
        (void)fprintf(out, " (%s)", error);
    (void)fputc('\n', out);
    uint64_t in_use = admin_get_u64(state, "in_use", 0);
    if (in_use > 0)
        (void)fprintf(out,
                      "changes that wait until this host stops using their new name: %" PRIu64 "\n",
                      in_use);
}

static int ask(const char *state_dir, const char *set, struct admin_response *response)
{
    struct buffer params = {0};
    pack_map(&params, 1);
    pack_key_text(&params, "set", set);
    int rc = asking_call(state_dir, "notify", &params, response);
    buffer_deinit(&params);
    return rc;
}

static bool is_settled(const msgpack_object *state)
{
    return !has_reason(state, "starting") &&
           !(has_reason(state, "off") && admin_get_u64(state, "pid", 0) != 0);
}

/* Changes the setting, and waits until it has taken effect. */
static int change(const char *state_dir, const char *set, struct admin_response *response)
{
    int rc = ask(state_dir, set, response);
    if (rc == 0 && has_reason(&response->result, "restart")) {
        admin_response_deinit(response);
        rc = restart_daemon(state_dir) > 0 ? ask(state_dir, "", response) : -1;
    }
    uint64_t deadline_ns = clock_now_ns() + SETTLE_MS * NS_PER_MS;
    while (rc == 0 && !is_settled(&response->result) && clock_now_ns() < deadline_ns) {
        if (mount_fault_exists(state_dir))
            break;
        admin_response_deinit(response);
        usleep(POLL_MS * 1000);
        rc = ask(state_dir, "", response);
    }
    return rc;
}

static bool is_fine(const msgpack_object *state)
{
    return has_reason(state, "") || has_reason(state, "off") || has_reason(state, "unmounted");
}

int notify_change(const char *state_dir, const char *value)
{
    struct admin_response response;
    if (change(state_dir, value, &response) < 0)
        return -1;
    int rc = is_fine(&response.result) ? 0 : -1;
    if (rc < 0 && !mount_fault_report("notify", state_dir)) {
        (void)fputs("paxfs: notify is ", stderr);
        render(stderr, &response.result);
    }
    admin_response_deinit(&response);
    return rc;
}

int command_notify(int argc, char **argv)
{
    const char *given = NULL;
    bool as_json = false;
    char state_dir[PATH_MAX];
    const struct argument options[] = {
        {"state", .text = &given}, {"json", .flag = &as_json}, {"help", 'h', .print = usage}};
    arguments_read(argc, argv, options, EXIT_FAILED);
    const char *set = optind < argc ? argv[optind++] : NULL;
    if (optind < argc || (set && !arguments_switch(set)))
        usage_refuse(usage, EXIT_FAILED);
    struct admin_response response;
    if (locate_state_dir(given, state_dir) < 0)
        return EXIT_FAILED;
    if (ask(state_dir, "", &response) < 0)
        return EXIT_FAILED;
    bool was_on = admin_get_bool(&response.result, "on", false);
    if (set)
        admin_response_deinit(&response);
    if (set && change(state_dir, arguments_switch(set), &response) < 0)
        return EXIT_FAILED;
    const msgpack_object *state = &response.result;
    bool has_fault = admin_get_bool(state, "on", false) &&
                     mount_fault_report("notify is on, but no events are raised", state_dir);
    if (set && (as_json || !has_fault))
        print_setting(as_json ? print_json : render, state,
                      was_on != admin_get_bool(state, "on", false));
    else if (as_json || !has_fault)
        (as_json ? print_json : render)(stdout, state);
    bool succeeds = !has_fault && (is_fine(state) || (!set && has_reason(state, "starting")));
    if (!succeeds && asking_lacks_quorum(state_dir))
        asking_complain_of_quorum("");
    admin_response_deinit(&response);
    int code = succeeds ? EXIT_FINE : EXIT_FAILED;
    return set ? code : print_report("notify", code);
}
