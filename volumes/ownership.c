#include "volumes/ownership.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/limits.h"
#include "base/text/advice.h"
#include "rpc/admin.h"

enum { RETRY_US = 50000 };
#define RETRY_NS_MAX (10 * NS_PER_S)

struct change {
    const char *action; /* NULL: a query */
    uint64_t generation;
    bool is_forced;
};

static int fail(struct ownership *o, int rc, const char *text)
{
    snprintf(o->error, sizeof o->error, "%.*s", (int)sizeof o->error - 1, text);
    return rc;
}

static int read_reply(const msgpack_object *reply, struct ownership *o)
{
    const struct {
        const char *result;
        int rc;
        const char *text;
    } results[] = {
        {"done", 0, ""},
        {"again", -EAGAIN, "its files are still being counted; try again later"},
        {"changed", -ESTALE, "its owner keeps changing; try again later"},
        {"missing", -ENOENT, "it has no quota of its own; create one with paxfs quota set"},
        {"fenced", -EIO,
         FORMATTED("this host is fenced or has been removed; see %s", COMMAND("status"))},
    };
    char result[16];
    o->is_exclusive = admin_get_bool(reply, "exclusive", false);
    o->is_local = admin_get_bool(reply, "local", false);
    o->has_restarted = admin_get_bool(reply, "restarted", false);
    o->generation = admin_get_u64(reply, "generation", 0);
    admin_get_text(reply, "owner", o->owner, sizeof o->owner, "");
    admin_get_text(reply, "result", result, sizeof result, "");
    for (size_t i = 0; i < sizeof results / sizeof *results; i++)
        if (strcmp(result, results[i].result) == 0)
            return fail(o, results[i].rc, results[i].text);
    if (strcmp(result, "busy") != 0)
        return fail(o, -EIO,
                    FORMATTED("the daemon's reply is not valid; run %s", COMMAND("restart")));
    snprintf(o->error, sizeof o->error,
             "it is in exclusive use on host %s; end its use there, or wait until that host has "
             "been unreachable for lock-timeout",
             o->owner);
    return -EBUSY;
}

static int call(const char *state_dir, uint64_t ino, struct change change, struct ownership *o)
{
    struct admin_response response;
    struct buffer params = {0};
    *o = (struct ownership){.generation = 0};
    pack_map(&params, 4);
    pack_key_u64(&params, "inode", ino);
    pack_key_text(&params, "action", change.action ? change.action : "query");
    pack_key_u64(&params, "generation", change.generation);
    pack_key_bool(&params, "force", change.is_forced);
    /* The daemon gives up first, and then releases a quota that it takes too late. */
    int rc = admin_ask(state_dir, "quota_owner", &params, -1, 0, &response);
    buffer_deinit(&params);
    if (response.code == ADMIN_NO_REPLY)
        return fail(o, -EIO,
                    response.cause == EACCES
                        ? FORMATTED("%s; run the command as root", response.error)
                        : FORMATTED("%s; see %s", response.error, COMMAND("status")));
    rc = rc < 0 ? fail(o, -EIO, response.error) : read_reply(&response.result, o);
    admin_response_deinit(&response);
    return rc;
}

static bool pause_for_retry(uint64_t began_ns)
{
    usleep(RETRY_US);
    return clock_now_ns() - began_ns < RETRY_NS_MAX;
}

/* The request names the generation that it replaces, so it has no effect if it is delayed beyond a
 * later call. */
static int replace(const char *state_dir, uint64_t ino, const char *action, uint64_t evicts,
                   struct ownership *o)
{
    uint64_t began_ns = clock_now_ns();
    int rc = ownership_query(state_dir, ino, o);
    if (rc)
        return rc;
    do {
        bool is_forced = evicts == OWNERSHIP_FORCE || evicts == o->generation;
        rc = call(state_dir, ino, (struct change){action, o->generation, is_forced}, o);
        if (rc != -EAGAIN && rc != -ESTALE)
            return rc;
    } while (pause_for_retry(began_ns));
    return -EIO;
}

int ownership_query(const char *state_dir, uint64_t ino, struct ownership *o)
{
    return call(state_dir, ino, (struct change){.action = NULL}, o);
}

int ownership_take(const char *state_dir, uint64_t ino, uint64_t evicts, struct ownership *o)
{
    return replace(state_dir, ino, "take", evicts, o);
}

int ownership_clear(const char *state_dir, uint64_t ino, uint64_t evicts, struct ownership *o)
{
    return replace(state_dir, ino, "clear", evicts, o);
}

int ownership_confirm(const char *state_dir, uint64_t ino, uint64_t generation, struct ownership *o)
{
    int rc = ownership_query(state_dir, ino, o);
    if (rc == 0 && o->is_local && o->has_restarted)
        return fail(o, -ESTALE,
                    "paxfs was stopped while a container on this host was using it; stop that "
                    "container first");
    if (rc || (o->is_local && o->generation == generation))
        return rc;
    return fail(o, -ESTALE,
                "it has moved away while a container on this host was using it; stop that "
                "container first");
}

int ownership_release(const char *state_dir, uint64_t ino, uint64_t generation, struct ownership *o)
{
    uint64_t began_ns = clock_now_ns();
    do {
        int rc = call(state_dir, ino, (struct change){"release", generation, false}, o);
        if (rc != -EAGAIN)
            return rc == -ESTALE ? 0 : rc;
    } while (pause_for_retry(began_ns));
    return -EIO;
}
