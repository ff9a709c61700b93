#include "cli/cluster/moving.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/exit_codes.h"
#include "base/text/advice.h"
#include "base/text/complain.h"
#include "cli/common/asking.h"
#include "cli/common/print.h"
#include "cli/common/starting.h"
#include "mount-helper/daemon.h"
#include "rpc/address.h"
#include "state/config.h"

#define START_MS 80000 /* a large store takes long to open */
#define POLL_US  20000

static bool is_text(const msgpack_object *map, const char *key, const char *text)
{
    char found[ADDRESS_MAX + 1];
    return strcmp(admin_get_text(map, key, found, sizeof found, ""), text) == 0;
}

/* Returns 1 if member @name is registered as in @e, 0 if its address may be changed, -EBUSY if
 * other hosts have joined, or -errno. */
static int check_move(const char *state_dir, const char *name, const struct endpoint *e)
{
    const char *address = e->advertised;
    struct admin_response response;
    int rc = asking_call(state_dir, "status", NULL, &response);
    if (rc < 0)
        return rc;
    const msgpack_object_array *members = admin_get_array(&response.result, "members");
    for (uint32_t i = 0; i < members->size; i++)
        if (is_text(&members->ptr[i], "name", name) &&
            is_text(&members->ptr[i], "address", address))
            rc = 1;
    if (rc == 0 && members->size > 1) {
        complain("init: cannot change the address of %s because other hosts have joined; run: %s",
                 name,
                 COMMAND("member set-addr %s %s%s", name,
                         endpoint_is_translated(e) ? "--advertise " : "", address));
        rc = -EBUSY;
    }
    admin_response_deinit(&response);
    return rc;
}

/* Commits the address to the log. Returns 0, or -errno after printing an error. */
static int register_address(const char *state_dir, const char *name, const char *address)
{
    struct buffer params = {0};
    struct admin_response response;
    pack_map(&params, 2);
    pack_key_text(&params, "name", name);
    pack_key_text(&params, "address", address);
    int rc = asking_call(state_dir, "member_set_addr", &params, &response);
    buffer_deinit(&params);
    if (rc == 0)
        admin_response_deinit(&response);
    return rc;
}

struct listening {
    bool was_waiting, is_listening;
};

/* Gives @e to the daemon. One that was waiting for its previous address saves both addresses; any
 * other takes only the local one. Returns 0, or -errno after printing an error. */
static int move_daemon(const char *verb, const char *state_dir, const struct endpoint *e,
                       struct listening *out)
{
    struct buffer params = {0};
    struct admin_response response;
    pack_map(&params, 2);
    pack_key_text(&params, "address", e->advertised);
    pack_key_text(&params, "local", e->local);
    int rc = admin_ask(state_dir, "listen", &params, -1, 0, &response);
    buffer_deinit(&params);
    if (response.code == ADMIN_NO_REPLY) {
        asking_complain(state_dir, &response);
        return -response.cause;
    }
    bool is_older = rc < 0;
    rc = 0;
    *out = (struct listening){.is_listening = true};
    if (!is_older) {
        rc = -(int)admin_get_u64(&response.result, "errno", 0);
        out->was_waiting = admin_get_bool(&response.result, "was_waiting", false);
        out->is_listening = admin_get_bool(&response.result, "is_listening", false);
    }
    admin_response_deinit(&response);
    if (is_older && endpoint_is_translated(e)) {
        complain("%s: the running daemon does not support --advertise; run %s first", verb,
                 COMMAND("restart"));
        return -ENOTSUP;
    }
    if (rc < 0)
        complain("%s: the daemon cannot move to %s: %s; check the address (ip address), the port "
                 "(ss -ltnp) and the disk of %s",
                 verb, e->local, strerror(-rc), state_dir);
    return rc;
}

int moving_first_host(const char *state_dir, const char *name, const struct endpoint *e)
{
    struct config unread = {0};
    struct listening daemon;
    if (daemon_probe(state_dir) == -ENOENT)
        return endpoint_save("init", state_dir, &unread, e);
    int is_registered = check_move(state_dir, name, e);
    int rc = is_registered < 0 ? is_registered : move_daemon("init", state_dir, e, &daemon);
    if (rc < 0 || is_registered)
        return rc;
    if (!daemon.is_listening) {
        complain("init: cannot listen on %s; see %s", e->local, COMMAND("status"));
        return -EADDRNOTAVAIL;
    }
    return register_address(state_dir, name, e->advertised);
}

bool moving_has_run(const char *state_dir)
{
    uint64_t life = 0;
    return daemon_probe(state_dir) == 0 || (config_life(state_dir, &life) == 0 && life != 0);
}

int moving_check_join(const char *state_dir, const struct config *c, const char *listen,
                      const char *advertise, struct endpoint *e)
{
    char text[ENDPOINT_TEXT_SIZE];
    struct endpoint current = endpoint_of(c);
    /* The private address of a stopped host does not concern the cluster. */
    bool is_fixed = advertise ? daemon_probe(state_dir) == 0 : moving_has_run(state_dir);
    bool differs = strcmp(e->advertised, current.advertised) != 0 ||
                   (listen && is_fixed && strcmp(e->local, current.local) != 0);
    if (differs && advertise) {
        complain(
            "join: %s has already joined with the address %s, and nothing was changed; run: %s",
            c->name, endpoint_text(&current, text),
            COMMAND("member set-addr %s %s%s--advertise %s", c->name, listen ? e->local : "",
                    listen ? " " : "", advertise));
        return -EEXIST;
    }
    if (differs && listen && is_fixed && !print_is_discarded())
        complain("warning: --listen is ignored because %s has already joined; run: %s", c->name,
                 COMMAND("member set-addr %s %s", c->name, e->local));
    if (is_fixed || !listen)
        *e = current;
    return 0;
}

/* Locks the state directory, or returns -errno if a daemon runs. A service manager keeps starting a
 * daemon that cannot listen, and each attempt holds the lock until it fails. */
static int lock_stopped(const char *state_dir)
{
    uint64_t deadline = clock_now_ns() + START_MS * NS_PER_MS;
    for (;;) {
        int lock = config_lock(state_dir);
        if (lock != -EWOULDBLOCK || daemon_probe(state_dir) != -ENOENT ||
            clock_now_ns() >= deadline)
            return lock;
        usleep(POLL_US);
    }
}

static void suggest_other_member(const char *name, const char *address)
{
    printf("to update the other members, run on one of them: paxfs member set-addr %s %s\n", name,
           address);
}

/* Without a quorum, the address is saved but not registered. That is no failure: if all hosts have
 * moved, the first ones cannot have a quorum. */
static int resume(const char *state_dir, const char *name, const struct endpoint *e)
{
    const char *address = e->advertised;
    char text[ENDPOINT_TEXT_SIZE];
    struct config config;
    char error[CONFIG_ADVICE_SIZE];
    struct listening daemon;
    /* A new daemon behind a translation waits to be dialled until it is given its address. */
    if (starting_daemon("member set-addr", state_dir) < 0 ||
        (endpoint_is_translated(e) && move_daemon("member set-addr", state_dir, e, &daemon) < 0))
        return EXIT_FAILED;
    printf("%s listens on %s\n", name, endpoint_text(e, text));
    fflush(stdout);
    int rc = config_is_arbiter(state_dir) ? -EPERM : register_address(state_dir, name, address);
    if (rc < 0 && config_load(state_dir, &config, error, sizeof error) == -EPERM) {
        complain("member set-addr: %s", error);
        return EXIT_FAILED;
    }
    if (rc < 0)
        suggest_other_member(name, address);
    return starting_mount(state_dir) < 0 ? EXIT_FAILED : EXIT_FINE;
}

/* Reports the new local address of a listening daemon. Returns as moving_this_host(). */
static bool finish_running(const struct config *previous, const struct endpoint *e)
{
    if (!previous->local[0] && !endpoint_is_translated(e))
        return false;
    if (!print_is_discarded()) /* stdout may be JSON */
        (void)fprintf(stderr, "%s listens on %s\n", previous->name, e->local);
    if (previous->is_arbiter)
        suggest_other_member(previous->name, e->advertised);
    return previous->is_arbiter;
}

bool moving_this_host(const char *state_dir, struct config *config, const struct endpoint *e,
                      int *code)
{
    char text[ENDPOINT_TEXT_SIZE];
    struct listening daemon = {0};
    int lock = lock_stopped(state_dir);
    bool has_moved = !address_is_here(config_local(config)) && address_is_here(e->local);
    int rc = lock >= 0 ? endpoint_save("member set-addr", state_dir, config, e)
                       : move_daemon("member set-addr", state_dir, e, &daemon);
    if (lock >= 0)
        close(lock);
    *code = rc < 0 ? EXIT_FAILED : EXIT_FINE;
    if (rc < 0)
        return true;
    if (lock < 0 && !daemon.was_waiting)
        return finish_running(config, e);
    if (lock >= 0 ? has_moved : daemon.is_listening) {
        *code = resume(state_dir, config->name, e);
    } else {
        advice_print(stdout, "%s will listen on %s %s", config->name, endpoint_text(e, text),
                     lock >= 0
                         ? "from its next start"
                         : FORMATTED("as soon as that is possible; see %s", COMMAND("status")));
        suggest_other_member(config->name, e->advertised);
    }
    return true;
}

void moving_failed(const char *state_dir, const struct config *previous, const struct endpoint *e,
                   bool is_undecided)
{
    struct listening daemon;
    struct endpoint before = endpoint_of(previous);
    bool has_moved = strcmp(before.local, e->local) != 0;
    if (is_undecided && !has_moved && endpoint_is_translated(e))
        complain("member set-addr: if the other members cannot reach this host, run on one of "
                 "them: paxfs member set-addr %s %s",
                 previous->name, e->advertised);
    if (previous->local[0] ? !has_moved : !endpoint_is_translated(e))
        return; /* move_daemon() has changed nothing */
    if (!is_undecided && address_is_here(before.local) &&
        move_daemon("member set-addr", state_dir, &before, &daemon) == 0) {
        if (has_moved)
            (void)fprintf(stderr, "%s listens on %s again\n", previous->name, before.local);
    } else if (has_moved) {
        complain("member set-addr: the listener has moved to %s, so the other members may not "
                 "reach %s. If %s does not show %s, correct the cause and run the command again, "
                 "or run on another member: paxfs member set-addr %s %s",
                 e->local, previous->name, COMMAND("member ls"), e->advertised, previous->name,
                 e->advertised);
    }
}
