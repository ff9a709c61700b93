#include "mount-helper/cli/cluster/moving.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/exit_codes.h"
#include "mount-helper/cli/common/asking.h"
#include "mount-helper/cli/common/starting.h"
#include "mount-helper/complain.h"
#include "mount-helper/daemon.h"
#include "node/state/config.h"
#include "rpc/address.h"

#define REPLY_MS 15000 /* the daemon replies within 10 s */
#define START_MS 80000 /* a large store takes long to open */
#define POLL_US  20000

static bool is_text(const msgpack_object *map, const char *key, const char *text)
{
    char found[ADDRESS_MAX + 1];
    return strcmp(admin_get_text(map, key, found, sizeof found, ""), text) == 0;
}

/* Returns 1 if member @name already has @address, 0 if its address may be changed, -EBUSY if other
 * hosts have joined, or -errno. */
static int check_move(const char *state_dir, const char *name, const char *address)
{
    struct admin_response response;
    int rc = asking_call(state_dir, "status", NULL, REPLY_MS, &response);
    if (rc < 0)
        return rc;
    const msgpack_object_array *members = admin_get_array(&response.result, "members");
    for (uint32_t i = 0; i < members->size; i++)
        if (is_text(&members->ptr[i], "name", name) &&
            is_text(&members->ptr[i], "address", address))
            rc = 1;
    if (rc == 0 && members->size > 1) {
        complain("init: cannot change the address of %s because other hosts have joined; run: "
                 "paxfs member set-addr %s %s",
                 name, name, address);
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
    int rc = asking_call(state_dir, "member_set_addr", &params, REPLY_MS, &response);
    buffer_deinit(&params);
    if (rc == 0)
        admin_response_deinit(&response);
    return rc;
}

/* Gives @address to a daemon that waits for its previous one. Returns false if there is no such
 * daemon. Otherwise sets @rc to 0 or -errno, and @has_moved if the daemon now listens. */
static bool move_waiting_daemon(const char *state_dir, const char *address, int *rc,
                                bool *has_moved)
{
    struct buffer params = {0};
    struct admin_response response;
    pack_map(&params, 1);
    pack_key_text(&params, "address", address);
    int called = admin_call(state_dir, "listen", &params, -1, REPLY_MS, &response);
    buffer_deinit(&params);
    if (called < 0)
        return false;
    bool was_waiting = !response.error[0] && admin_get_bool(&response.result, "was_waiting", false);
    if (was_waiting) {
        *rc = -(int)admin_get_u64(&response.result, "errno", 0);
        *has_moved = admin_get_bool(&response.result, "is_listening", false);
    }
    admin_response_deinit(&response);
    return was_waiting;
}

int moving_first_host(const char *state_dir, const char *name, const char *address)
{
    int rc = daemon_probe(state_dir);
    if (rc == -ENOENT) {
        rc = config_set_listen(state_dir, address);
        if (rc < 0)
            complain("init: cannot write %s/config: %s", state_dir, strerror(-rc));
        return rc;
    }
    rc = check_move(state_dir, name, address);
    if (rc != 0)
        return rc < 0 ? rc : 0;
    bool has_moved = false;
    if (move_waiting_daemon(state_dir, address, &rc, &has_moved) && !has_moved) {
        complain("init: cannot listen on %s; see paxfs status", address);
        return rc < 0 ? rc : -EADDRNOTAVAIL;
    }
    return register_address(state_dir, name, address);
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
static int resume(const char *state_dir, const char *name, const char *address)
{
    struct config config;
    char error[CONFIG_ADVICE_SIZE];
    if (starting_daemon("member set-addr", state_dir) < 0)
        return EXIT_FAILED;
    printf("%s listens on %s\n", name, address);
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

bool moving_stopped_host(const char *state_dir, const char *name, const char *address, int *code)
{
    struct config config;
    char error[512];
    if (config_load(state_dir, &config, error, sizeof error) < 0 || strcmp(config.name, name) != 0)
        return false;
    int rc = 0, lock = lock_stopped(state_dir);
    bool has_moved = !address_is_here(config.listen) && address_is_here(address);
    if (lock >= 0) {
        rc = config_set_listen(state_dir, address);
        close(lock);
    } else if (!move_waiting_daemon(state_dir, address, &rc, &has_moved)) {
        return false;
    }
    *code = rc < 0 ? EXIT_FAILED : EXIT_FINE;
    if (rc == -EINVAL) {
        complain("member set-addr: \"%s\" is not a valid address; use IPV4:PORT or [IPV6]:PORT",
                 address);
    } else if (rc < 0) {
        complain("member set-addr: cannot write %s/config: %s", state_dir, strerror(-rc));
    } else if (has_moved) {
        *code = resume(state_dir, name, address);
    } else {
        printf("%s will listen on %s %s\n", name, address,
               lock >= 0 ? "from its next start" : "as soon as that is possible; see paxfs status");
        suggest_other_member(name, address);
    }
    return true;
}
