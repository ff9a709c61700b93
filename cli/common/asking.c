#include "cli/common/asking.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/text/complain.h"
#include "mount-helper/daemon.h"
#include "mount-helper/holder/displaced.h"
#include "mount-helper/holder/holder_lock.h"
#include "base/text/advice.h"
#include "state/config.h"
#include "state/fitness.h"
#include "state/known.h"
#include "state/names.h"
#include "rpc/address.h"

#define CATCH_UP_MS 3000 /* the daemon answers within 2 s */
#define ELECTION_S  4    /* a shorter outage is not worth a message */

static const char *command_name = "request";

void asking_set_command(const char *name)
{
    command_name = name;
}

const char *asking_command(void)
{
    return command_name;
}

bool asking_found_none(int rc)
{
    return rc == -ENOENT || rc == -ECONNREFUSED || rc == -ENOTDIR;
}

static bool was_removed(const char *state_dir, struct config *c)
{
    char error[512];
    struct membership known;
    if (config_load(state_dir, c, error, sizeof error) < 0)
        return false;
    known_read(state_dir, &known);
    return membership_has_retired(&known, c->node_id);
}

bool asking_has_lost_address(const char *state_dir, struct config *c)
{
    char error[512], resolved[ADDRESS_MAX + 1];
    struct membership known;
    struct names names;
    if (config_load(state_dir, c, error, sizeof error) < 0 || address_is_here(config_local(c)))
        return false;
    /* A starting daemon also tries the address in the member list, and its host name. */
    known_read(state_dir, &known);
    uint32_t own = membership_seat(&known, c->node_id);
    if (membership_has_retired(&known, c->node_id))
        return false;
    if (c->local[0]) /* except behind address translation */
        return true;
    if (own < MEMBERS_MAX && address_is_here(known.members[own].address))
        return false;
    names_read(state_dir, &names);
    const char *name = names_find(&names, c->name);
    return !name || resolve_again(name, true, c->listen, resolved) < 0 ||
           !address_is_here(resolved);
}

/* A complete state that was mounted over an older one is no fault. */
static bool is_out_of_reach(const char *state_dir, char cause[COVER_TEXT_SIZE])
{
    struct config c;
    return displaced_explain(state_dir, cause) ||
           (config_load(state_dir, &c, NULL, 0) == -ENOENT && cover_hides_state(state_dir, cause));
}

const char *asking_problem(const char *state_dir, int rc, char out[ASKING_PROBLEM_SIZE])
{
    struct config c;
    char advice[CONFIG_ADVICE_SIZE], label[HOLDER_LABEL_SIZE], move[CONFIG_MOVE_SIZE];
    char full[FITNESS_FULL_SIZE], cause[COVER_TEXT_SIZE];
    pid_t holder = asking_found_none(rc) ? holder_lock_owner(state_dir) : 0;
    if (asking_found_none(rc) && is_out_of_reach(state_dir, cause))
        snprintf(out, ASKING_PROBLEM_SIZE, "no daemon can be reached, because %s", cause);
    else if (asking_found_none(rc) && config_load(state_dir, &c, advice, sizeof advice) == -EPERM)
        snprintf(out, ASKING_PROBLEM_SIZE, "no daemon is running, and none can start: %s", advice);
    else if (asking_found_none(rc) && was_removed(state_dir, &c))
        snprintf(out, ASKING_PROBLEM_SIZE,
                 "no daemon is running on %s: this host was removed from the cluster. To join "
                 "again, move that directory away, and run on another host: paxfs member add %s%s",
                 state_dir, c.name, config_advise_role(&c));
    else if (asking_found_none(rc) && asking_has_lost_address(state_dir, &c))
        snprintf(out, ASKING_PROBLEM_SIZE,
                 "no daemon is running on %s, and none can work, because this host does not have "
                 "its address %s. Assign that address and run %s, or register the new one: %s. %s",
                 state_dir, config_local(&c), COMMAND("start"), config_advise_move(&c, move),
                 config_advise_clone(state_dir, &c, advice));
    else if (holder != 0 && fitness_is_full(state_dir, full, sizeof full))
        snprintf(out, ASKING_PROBLEM_SIZE,
                 "no daemon is running, and %s; free space there, and %s finishes starting one",
                 full, holder_label(holder, label));
    else if (holder != 0)
        snprintf(out, ASKING_PROBLEM_SIZE,
                 "no daemon is running on %s, but %s is starting one; to wait for it: paxfs start "
                 "--state %s",
                 state_dir, holder_label(holder, label), SHELL_WORD(state_dir));
    else if (asking_found_none(rc))
        snprintf(out, ASKING_PROBLEM_SIZE,
                 "no daemon is running on %s; start it: paxfs start --state %s", state_dir,
                 SHELL_WORD(state_dir));
    else if (rc == -EACCES)
        snprintf(out, ASKING_PROBLEM_SIZE,
                 "cannot connect to the daemon of %s: %s; run the command as root", state_dir,
                 strerror(-rc));
    else
        snprintf(out, ASKING_PROBLEM_SIZE, "the daemon of %s did not respond: %s; see its log",
                 state_dir, strerror(-rc));
    return out;
}

bool asking_report_exclusion(const char *state_dir)
{
    struct config c;
    char problem[ASKING_PROBLEM_SIZE];
    if (config_load(state_dir, &c, problem, sizeof problem) != -EPERM &&
        !was_removed(state_dir, &c))
        return false;
    fflush(stdout);
    complain("%s: %s", command_name, asking_problem(state_dir, -ENOENT, problem));
    return true;
}

void asking_complain(const char *state_dir, const struct admin_response *response)
{
    char problem[ASKING_PROBLEM_SIZE];
    int cause = response->cause;
    bool was_sent = cause == ETIMEDOUT || cause == ECONNRESET || response->is_repeated;
    if (response->code == ADMIN_UNKNOWN)
        complain("%s: unknown method, because the daemon is older than this command; to start the "
                 "installed version, run %s",
                 command_name, COMMAND("restart"));
    else if (response->code != ADMIN_NO_REPLY)
        complain("%s", response->error);
    else if (cause == ETIMEDOUT && asking_lacks_quorum(state_dir))
        asking_complain_of_quorum(", and a requested change may still take effect");
    else
        complain("%s: %s%s", command_name, asking_problem(state_dir, -cause, problem),
                 was_sent ? ". If you requested a change, it may still take effect" : "");
    if (response->code == ADMIN_REFUSED && asking_lacks_quorum(state_dir))
        asking_complain_of_quorum("");
}

static int ask(const char *state_dir, const char *method, const struct buffer *params, int fd,
               unsigned flags, struct admin_response *response)
{
    if (admin_ask(state_dir, method, params, fd, flags, response) == 0)
        return 0;
    asking_complain(state_dir, response);
    return response->code == ADMIN_NO_REPLY ? -response->cause : -EIO;
}

int asking_call(const char *state_dir, const char *method, const struct buffer *params,
                struct admin_response *response)
{
    return ask(state_dir, method, params, -1, 0, response);
}

int asking_call_unlimited(const char *state_dir, const char *method, const struct buffer *params,
                          int fd, struct admin_response *response)
{
    return ask(state_dir, method, params, fd, ADMIN_UNLIMITED, response);
}

int asking_print(const char *state_dir, const char *method, const struct buffer *params,
                 print_value *print)
{
    struct admin_response response;
    if (asking_call(state_dir, method, params, &response) < 0)
        return EXIT_FAILED;
    print(stdout, &response.result);
    admin_response_deinit(&response);
    return EXIT_FINE;
}

enum asking_progress asking_progress(const char *state_dir)
{
    struct admin_response response;
    int rc = admin_call(state_dir, "catch_up", NULL, -1, CATCH_UP_MS, &response);
    if (rc < 0)
        return rc == -ETIMEDOUT ? ASKING_BEHIND : ASKING_CURRENT;
    bool is_current = admin_get_bool(&response.result, "is_current", true);
    bool is_first = admin_get_bool(&response.result, "awaits_first_quorum", false);
    admin_response_deinit(&response);
    return is_current ? ASKING_CURRENT : is_first ? ASKING_BEFORE_FIRST_QUORUM : ASKING_BEHIND;
}

bool asking_catch_up(const char *state_dir)
{
    return asking_progress(state_dir) == ASKING_CURRENT;
}

void asking_catch_up_or_warn(const char *state_dir)
{
    if (!asking_catch_up(state_dir) && isatty(STDERR_FILENO))
        complain("warning: this host has no quorum or is behind, so the answer may be out of date; "
                 "run the command on another host");
}

bool asking_has_reason(const msgpack_object *status, const char *code)
{
    const msgpack_object_array *reasons = admin_get_array(status, "reasons");
    char own[32];
    for (uint32_t i = 0; i < reasons->size; i++)
        if (strcmp(admin_get_text(&reasons->ptr[i], "code", own, sizeof own, ""), code) == 0)
            return true;
    return false;
}

bool asking_lacks_quorum(const char *state_dir)
{
    struct admin_response status;
    if (daemon_status(state_dir, &status) < 0)
        return false;
    bool lacks = asking_has_reason(&status.result, "no_leader") ||
                 asking_has_reason(&status.result, "no_majority");
    admin_response_deinit(&status);
    return lacks;
}

void asking_complain_of_quorum(const char *consequence)
{
    complain("%s: this host has no quorum%s; see %s", command_name, consequence, COMMAND("status"));
}

static void *watch_quorum(void *state_dir)
{
    for (unsigned missing_s = 0;; sleep(1)) {
        missing_s = asking_lacks_quorum(state_dir) ? missing_s + 1 : 0;
        if (missing_s == ELECTION_S)
            asking_complain_of_quorum(", so the command is waiting");
    }
    return NULL;
}

void asking_watch_quorum(const char *state_dir)
{
    static char watched[PATH_MAX];
    sigset_t all, previous;
    pthread_t thread;
    if (watched[0])
        return;
    snprintf(watched, sizeof watched, "%s", state_dir);
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &previous);
    if (pthread_create(&thread, NULL, watch_quorum, watched) == 0)
        pthread_detach(thread);
    pthread_sigmask(SIG_SETMASK, &previous, NULL);
}

void asking_warn_of_one_copy(const char *state_dir)
{
    struct admin_response status;
    if (daemon_status(state_dir, &status) < 0)
        return;
    if (admin_get_bool(&status.result, "one_copy", false))
        complain("warning: only one host has a current copy of the files, and calls wait while "
                 "that host or the arbiter is down; see %s",
                 COMMAND("status"));
    admin_response_deinit(&status);
}
