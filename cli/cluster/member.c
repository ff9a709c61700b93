/* cli/cluster/member.c: `paxfs member`: who belongs to the cluster. */
#include "cli/common/commands.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/text/arguments.h"
#include "base/limits.h"
#include "cli/cluster/same_name.h"
#include "cli/common/asking.h"
#include "cli/common/host_name.h"
#include "cli/common/usage.h"
#include "base/text/complain.h"
#include "cli/cluster/joining.h"
#include "cli/cluster/moving.h"
#include "cli/common/host.h"
#include "cli/common/locate.h"
#include "cli/common/naming.h"
#include "rpc/render/render.h"
#include "base/text/advice.h"
#include "state/config.h"
#include "state/known.h"
#include "rpc/address.h"
#include "rpc/admin.h"

static const char usage[] =
    "usage: paxfs member ls [--json]                       list the members and their roles\n"
    "       paxfs member add NAME [--learner]              invite a host and print its join token\n"
    "       paxfs member replace OLD NEW [--shrink]        replace OLD with the learner NEW; if "
    "NEW\n"
    "                                                      is not a member, invite it first\n"
    "       paxfs member replace NAME NAME                 remove an unreachable member, and "
    "invite\n"
    "                                                      a host with the same name and role\n"
    "       paxfs member promote NAME [--shrink]           make a learner a voter\n"
    "       paxfs member remove NAME [--force]             remove a member permanently, or cancel\n"
    "                                                      its invitation\n"
    "       paxfs member set-addr NAME ADDR:PORT [--force] change a member's address; if it is\n"
    "                                                      stopped, run this on that host\n"
    "       paxfs member set-addr NAME [ADDR:PORT] --advertise ADDR[:PORT]\n"
    "                                                      on a host behind address translation:\n"
    "                                                      set the address that others dial, and\n"
    "                                                      optionally the one on which it listens\n"
    "add: the host becomes a voter when it has caught up, unless there are already seven voters.\n"
    "Repeating the command prints another token for the same invitation.\n"
    "replace: if NAME NAME is interrupted after the removal, finish it with add and the option\n"
    "for the role.\n"
    "remove: also revokes the member's key. The host can return only with a new state directory.\n"
    "set-addr: if the member has booted with a new address, run it on that member; it also\n"
    "starts the daemon and mounts. If the member is stopped for another reason, or there is no\n"
    "quorum, run it on another member too. A member that is registered at the new address\n"
    "receives the previous one. With --advertise, ADDR:PORT defaults to the current listening\n"
    "address, or to the host's own address if it has lost that one. Without --advertise, an\n"
    "address of the host ends the translation. Do not run set-addr on a clone of a member; join\n"
    "as a new member.\n"
    "--learner, with add, invites a host that stores a full copy, but does not vote.\n"
    "--light, with add, invites a host that mounts without storing the file data.\n"
    "--arbiter, with add or replace, invites a third voter that stores no files.\n"
    "--force lets set-addr exchange addresses with a member that is running, and lets remove\n"
    "proceed although too few of the remaining voters are up.\n"
    "--shrink confirms a new voter whose disk would cut the capacity by more than half, or\n"
    "cut it so that 90% is used.\n"
    "All subcommands accept --state DIR|MNT, and can be repeated. An arbiter can run only ls.\n";

struct arguments {
    const char *state, *verb, *advertise;
    const char *operands[2];
    int operand_count;
    bool json, learner, force, shrink, arbiter, light;
    uint64_t absent; /* see struct invited_role */
};

/* A change of the members: its verb, the daemon's method, and its operands. */
struct change {
    const char *verb, *method;
    int operands;
    const char *keys[2]; /* of the operands */
};

static const struct change changes[] = {
    {"add", "member_add", 1, {"name", NULL}},
    {"promote", "member_promote", 1, {"name", NULL}},
    {"remove", "member_remove", 1, {"name", NULL}},
    {"replace", "member_replace", 2, {"old", "new"}},
    {"set-addr", "member_set_addr", 2, {"name", "address"}},
};

static void print_token(const struct arguments *a, const msgpack_object *result, const char *token)
{
    printf("the invitation is valid for %" PRIu64 " h and for one host. On that host, run:\n\n"
           "  paxfs join %s\n\n",
           (admin_get_u64(result, "expires_s", 0) + 1800) / 3600, token);
    struct token parsed;
    if (token_parse(token, &parsed) == 0 && joining_is_local(&parsed))
        advice_print(stdout,
                     "WARNING: the token works only on this machine, because the members use "
                     "loopback addresses (%s); to change them, run: %s",
                     parsed.addresses[0], COMMAND("member set-addr NAME ADDR:PORT"));
    if (a->learner)
        advice_print(stdout, "it joins as a learner, and does not vote until you run: %s",
                     COMMAND("member promote %s", a->operands[0]));
    else if (a->light)
        puts("it joins as a light member, which stores no file data and never votes");
    else if (a->arbiter)
        puts("it becomes the arbiter automatically, once both hosts that store the files are up");
    else if (strcmp(a->verb, "replace") == 0)
        puts("when it has caught up, it replaces the old member automatically");
    else
        puts("when it has caught up, it becomes a voter automatically");
}

static void print_done(const msgpack_object *result)
{
    char did[ADVICE_SIZE], missing[ADVICE_SIZE];
    advice_print(stdout, "%s", admin_get_text(result, "did", did, sizeof did, "done"));
    admin_get_text(result, "missing", missing, sizeof missing, "");
    if (missing[0])
        advice_print(stdout, "%s", missing);
}

static int pack_request(const struct arguments *a, const struct change *c, struct buffer *params)
{
    uint32_t pairs =
        (uint32_t)a->operand_count + a->learner + a->force + a->shrink + a->arbiter + a->light;
    pack_map(params, pairs + (a->absent != 0));
    if (a->absent)
        pack_key_u64(params, "absent", a->absent);
    for (int i = 0; i < a->operand_count; i++)
        pack_key_text(params, c->keys[i], a->operands[i]);
    if (a->learner)
        pack_key_bool(params, "learner", true);
    if (a->force)
        pack_key_bool(params, "force", true);
    if (a->shrink)
        pack_key_bool(params, "shrink", true);
    if (a->arbiter)
        pack_key_bool(params, "arbiter", true);
    if (a->light)
        pack_key_bool(params, "light", true);
    return params->bytes ? 0 : -ENOMEM;
}

/* A removed member may have been named after the host on which its successor runs. */
static bool may_repeat_removal(const struct change *c, const char *state_dir, const char *name)
{
    struct membership known;
    if (strcmp(c->method, "member_remove") != 0 && strcmp(c->method, "member_replace") != 0)
        return false;
    known_read(state_dir, &known);
    return membership_may_have_retired(&known, name);
}

/* Refuses a host name in place of a member. Turns `replace` into an invitation if the new host is no
 * member yet. 0 or -errno. */
static int resolve(const struct arguments *a, const char *state_dir, struct change *c)
{
    struct admin_response response;
    if (strcmp(c->verb, "add") == 0)
        return 0;
    int rc = asking_call(state_dir, "status", NULL, &response);
    if (rc < 0)
        return rc;
    if (strcmp(c->verb, "replace") == 0 && !render_has_member(&response.result, a->operands[1]))
        *c = (struct change){"replace", "member_add", 2, {"replaces", "name"}};
    bool is_host = false;
    if (!may_repeat_removal(c, state_dir, a->operands[0]))
        is_host = host_name_refuse(&response.result, a->operands[0]);
    if (!is_host && !a->json)
        host_name_mention(&response.result, a->operands[0]);
    admin_response_deinit(&response);
    if (is_host)
        return -EINVAL;
    if (!a->shrink || strcmp(c->method, "member_add") != 0)
        return 0;
    complain("member replace: --shrink applies only after %s has joined; omit it for now",
             a->operands[1]);
    return -EINVAL;
}

/* Returns an exit code. Sets @is_undecided if a change that has failed may still take effect. */
static int change(const struct arguments *a, const char *state_dir, const struct change *named,
                  bool *is_undecided)
{
    struct change c = *named;
    struct buffer params = {0};
    struct admin_response response = {0};
    char token[4096];
    asking_catch_up(state_dir);
    int rc = resolve(a, state_dir, &c);
    if (rc == 0)
        rc = pack_request(a, &c, &params);
    if (rc == 0)
        rc = asking_call(state_dir, c.method, &params, &response);
    buffer_deinit(&params);
    *is_undecided = rc < 0 && (response.code == ADMIN_NO_REPLY ||
                               response.code == ADMIN_UNDECIDED || response.code == ADMIN_STOPPING);
    if (rc < 0)
        return EXIT_FAILED;
    admin_get_text(&response.result, "token", token, sizeof token, "");
    if (a->json)
        print_json(stdout, &response.result);
    else if (token[0])
        print_token(a, &response.result, token);
    else
        print_done(&response.result);
    admin_response_deinit(&response);
    return token[0] ? print_report("member", EXIT_FINE) : EXIT_FINE;
}

static int replace_in_name(const struct arguments *a, const char *state_dir)
{
    struct invited_role role;
    bool is_undecided;
    if (a->arbiter || a->shrink) {
        complain("member replace: with the same name, the role stays the same; omit --%s",
                 a->arbiter ? "arbiter" : "shrink");
        return EXIT_FAILED;
    }
    if (same_name_prepare(state_dir, a->operands[0], &role) < 0)
        return EXIT_FAILED;
    const struct arguments add = {.verb = "add",
                                  .operands = {a->operands[0]},
                                  .operand_count = 1,
                                  .json = a->json,
                                  .learner = role.is_learner,
                                  .arbiter = role.is_arbiter,
                                  .light = role.is_light,
                                  .absent = role.absent};
    return change(&add, state_dir, &changes[0], &is_undecided);
}

/* Chooses the addresses of this host, of @own. 0, or -errno after printing an error. */
static int choose_own(const struct arguments *a, const struct config *own, struct endpoint *e)
{
    char canonical[ADDRESS_MAX + 1], text[NAMING_TEXT_SIZE];
    if (a->advertise)
        return endpoint_choose("member set-addr", a->operands[1],
                               endpoint_keep_port(a->advertise, own, text), config_local(own), e);
    int rc = naming_resolve("member set-addr", a->operands[1], false, e->advertised);
    if (rc == 0 && !config_address(e->advertised, canonical)) {
        complain("member set-addr: \"%s\" is not a valid address; use IPV4:PORT or [IPV6]:PORT",
                 e->advertised);
        rc = -EINVAL;
    }
    if (rc < 0)
        return rc;
    /* An address that this host lacks keeps the translation, as if it were set on another host. */
    bool stays = own->local[0] &&
                 (!address_is_here(e->advertised) || strcmp(e->advertised, own->listen) == 0);
    memcpy(e->local, stays ? own->local : e->advertised, sizeof e->local);
    return 0;
}

/* Chooses the address of another member. 0, or -errno after printing an error. */
static int choose_other(const struct arguments *a, const char *state_dir,
                        char address[ADDRESS_MAX + 1])
{
    struct membership known;
    const char *previous = ":" HOST_PORT;
    if (!a->advertise)
        return naming_resolve("member set-addr", a->operands[1], false, address);
    asking_catch_up(state_dir);
    known_read(state_dir, &known);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        if (known.members[i].node && strcmp(known.members[i].name, a->operands[0]) == 0)
            previous = known.members[i].address;
    return endpoint_resolve("member set-addr", a->advertise, previous, address);
}

/* What the log gets is an address; a host name is kept on this host. */
static int set_address(struct arguments *a, const char *state_dir, const struct change *named)
{
    struct config own;
    struct endpoint e;
    char text[NAMING_TEXT_SIZE];
    const char *name = a->operands[0], *given = a->advertise ? a->advertise : a->operands[1];
    bool is_own = config_load(state_dir, &own, NULL, 0) == 0 && strcmp(own.name, name) == 0;
    if (!is_own && a->advertise && a->operands[1]) {
        complain("member set-addr: only %s can set the address on which it listens; run the "
                 "command on that host",
                 name);
        return EXIT_FAILED;
    }
    if ((is_own ? choose_own(a, &own, &e) : choose_other(a, state_dir, e.advertised)) < 0)
        return EXIT_FAILED;
    a->operands[1] = e.advertised;
    a->operand_count = 2;
    int code;
    bool is_undecided;
    if (!is_own || !moving_this_host(state_dir, &own, &e, &code)) {
        code = change(a, state_dir, named, &is_undecided);
        if (is_own && code != EXIT_FINE)
            moving_failed(state_dir, &own, &e, is_undecided);
    }
    if (code == EXIT_FINE)
        naming_note(state_dir, name, naming_with_port(given, e.advertised, text));
    return code;
}

static void print_members_json(FILE *out, const msgpack_object *status)
{
    const msgpack_object *members = admin_get(status, "members");
    if (members)
        print_json(out, members);
}

static int list(const struct arguments *a, const char *state_dir)
{
    asking_catch_up(state_dir);
    advice_set_arbiter(config_is_arbiter(state_dir));
    return print_report("member ls", asking_print(state_dir, "status", NULL,
                                                  a->json ? print_members_json : render_membership));
}

static void read_arguments(int argc, char **argv, struct arguments *a)
{
    const struct argument options[] = {
        {"state", .text = &a->state},     {"json", .flag = &a->json},
        {"learner", .flag = &a->learner}, {"force", .flag = &a->force},
        {"shrink", .flag = &a->shrink},   {"arbiter", .flag = &a->arbiter},
        {"light", .flag = &a->light},     {"advertise", .text = &a->advertise},
        {"help", 'h', .print = usage},
    };
    arguments_read(argc, argv, options, EXIT_FAILED);
    if (optind < argc)
        a->verb = arguments_verb(argv[optind++]);
    while (optind < argc && a->operand_count < 2)
        a->operands[a->operand_count++] = argv[optind++];
    if (!a->verb || optind < argc)
        usage_refuse(usage, EXIT_FAILED);
}

static bool options_fit(const struct arguments *a)
{
    if (a->learner && strcmp(a->verb, "add") != 0)
        complain("member %s: --learner applies only to add; omit it", a->verb);
    else if (a->arbiter && (a->learner || (strcmp(a->verb, "add") && strcmp(a->verb, "replace"))))
        complain("member %s: --arbiter applies only to add and replace, without --learner", a->verb);
    else if (a->light && (a->learner || a->arbiter || strcmp(a->verb, "add") != 0))
        complain("member %s: --light applies only to add, and cannot be combined with --learner or "
                 "--arbiter",
                 a->verb);
    else if (a->force && strcmp(a->verb, "remove") != 0 && strcmp(a->verb, "set-addr") != 0)
        complain("member %s: --force applies only to remove and set-addr; omit it", a->verb);
    else if (a->advertise && strcmp(a->verb, "set-addr") != 0)
        complain("member %s: --advertise applies only to set-addr; a new host gives it to paxfs "
                 "join",
                 a->verb);
    else if (a->shrink && strcmp(a->verb, "promote") != 0 && strcmp(a->verb, "replace") != 0)
        complain("member %s: --shrink applies only to promote and replace; omit it", a->verb);
    else
        return true;
    return false;
}

int command_member(int argc, char **argv)
{
    struct arguments a = {0};
    char state_dir[PATH_MAX];
    bool is_undecided;
    read_arguments(argc, argv, &a);
    if (!options_fit(&a))
        return EXIT_FAILED;
    if (strcmp(a.verb, "list") == 0 && a.operand_count == 0)
        return locate_state_dir(a.state, state_dir) < 0 ? EXIT_FAILED : list(&a, state_dir);
    for (size_t i = 0; i < ARRAY_COUNT(changes); i++) {
        const struct change *c = &changes[i];
        if (strcmp(a.verb, c->verb) != 0)
            continue;
        if (a.operand_count != c->operands && !(a.advertise && a.operand_count == 1)) {
            complain("member %s: expected %d argument%s; see paxfs member --help", a.verb,
                     c->operands, c->operands == 1 ? "" : "s");
            return EXIT_FAILED;
        }
        if (locate_state_dir(a.state, state_dir) < 0)
            return EXIT_FAILED;
        if (strcmp(a.verb, "replace") == 0 && strcmp(a.operands[0], a.operands[1]) == 0)
            return replace_in_name(&a, state_dir);
        return strcmp(a.verb, "set-addr") == 0 ? set_address(&a, state_dir, c)
                                               : change(&a, state_dir, c, &is_undecided);
    }
    complain("member: unknown subcommand or unexpected argument: '%s'; see paxfs member --help",
             a.verb);
    return EXIT_FAILED;
}
