/* cli/cluster/join.c: `paxfs join`: this host becomes a member of a running cluster.
 */
#include "cli/common/commands.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text/arguments.h"
#include "base/escape.h"
#include "cli/common/asking.h"
#include "cli/common/shared_disk.h"
#include "cli/common/usage.h"
#include "base/text/complain.h"
#include "cli/doctor/doctor.h"
#include "cli/common/host.h"
#include "cli/cluster/joining.h"
#include "cli/cluster/moving.h"
#include "cli/common/naming.h"
#include "base/linux/mountinfo.h"
#include "cli/common/report.h"
#include "cli/common/secret_input.h"
#include "base/text/advice.h"
#include "mount-helper/daemon.h"
#include "mount-helper/holder/displaced.h"
#include "state/config.h"

#define VOTES_MS 5000 /* to fetch what a new cluster has */

static const char usage[] =
    "usage: paxfs join [--listen ADDR[:PORT]] [--advertise ADDR[:PORT]] [--state DIR] TOKEN\n"
    "Add this host to a running cluster and start its daemon. TOKEN is printed by `paxfs init` or\n"
    "`paxfs member add` on a host of that cluster.\n"
    "  --listen ADDR[:PORT]      address or host name at which other hosts reach this host;\n"
    "                            default: the local address that routes to them, and the port in\n"
    "                            the token, or " HOST_PORT
    " if that port is in use\n"
    "                            or if --advertise has a port\n" ENDPOINT_USAGE
    "  --state DIR               create the state directory DIR instead of " HOST_STATE_DIR ",\n"
    "                            and do not start the daemon\n"
    "The token is a secret, and arguments are visible in ps, the shell history and the sudo log.\n"
    "Use - for TOKEN to read it from stdin, or --token-file FILE to read it from a file.\n"
    "After a failure, it is safe to run the same command again.\n";

struct arguments {
    const char *state, *listen, *advertise, *token_file;
    char token[SECRET_INPUT_MAX];
};

/* Takes the token from an argument, a file or stdin. */
static int take_token(struct arguments *a, int count, char **operands)
{
    if (count == 1 && !a->token_file && strcmp(operands[0], "-") != 0)
        return secret_input_take(operands[0], a->token);
    if (count == 1 && !a->token_file)
        a->token_file = "-";
    else if (count != 0 || !a->token_file)
        return -EINVAL;
    return secret_input_read(a->token_file, a->token);
}

static void read_arguments(int argc, char **argv, struct arguments *a)
{
    const struct argument options[] = {
        {"state", .text = &a->state},         {"listen", .text = &a->listen},
        {"advertise", .text = &a->advertise}, {"token-file", .text = &a->token_file},
        {"help", 'h', .print = usage},
    };
    arguments_read(argc, argv, options, EXIT_FAILED);
    int rc = take_token(a, argc - optind, argv + optind);
    if (rc == -EINVAL || rc == -E2BIG)
        usage_refuse(usage, EXIT_FAILED);
    if (rc < 0) /* the file's problem was printed */
        exit(EXIT_FAILED);
}

static void print_done(const struct arguments *a, const struct token *token, const char *address)
{
    char state[PATH_MAX];
    shared_disk_warn(a->state ? a->state : HOST_STATE_DIR);
    host_note_disk(a->state ? a->state : HOST_STATE_DIR, true);
    if (config_is_arbiter(a->state ? a->state : HOST_STATE_DIR)) {
        printf("%s is an arbiter, listening on %s; it stores no files and has no mount\n",
               token->name, address);
        if (a->state)
            printf("next: paxfs start --state %s\n", ESCAPED(SHELL_WORD(a->state)));
        else
            report_joined(HOST_STATE_DIR, VOTES_MS);
        return;
    }
    bool is_light = config_is_light(a->state ? a->state : HOST_STATE_DIR);
    const char *kind = is_light ? "light member" : "member";
    if (!a->state) {
        printf("%s is a %s, listening on %s; its state is in " HOST_STATE_DIR
               ", and its daemon is running\n",
               token->name, kind, address);
        fflush(stdout);
        report_joined(HOST_STATE_DIR, VOTES_MS);
        doctor_tell_newcomer(HOST_STATE_DIR);
        printf("next: paxfs mount /srv/shared --update-fstab\n");
        return;
    }
    if (mountinfo_resolve(a->state, state) < 0)
        snprintf(state, sizeof state, "%s", a->state);
    printf("%s is a %s; its state is in %s\n", token->name, kind, ESCAPED(state));
    host_suggest_mount(state);
    if (daemon_probe(state) == 0)
        report_joined(state, 0);
    else
        advice_print(stdout,
                     "the daemon first copies the %s from the cluster; for progress, run: %s",
                     is_light ? "metadata" : "files", COMMAND("status"));
}

/* The address at which others reach this host: the one that it has towards the first of them that
 * there is a way to. */
static int choose_address(const struct arguments *a, const struct token *token,
                          char address[ADDRESS_MAX + 1])
{
    if (a->listen)
        return naming_resolve("join", a->listen, true, address);
    int rc = -EADDRNOTAVAIL;
    for (uint32_t i = 0; rc < 0 && i < token->address_count; i++)
        rc = host_address(token->addresses[i], address);
    if (rc < 0)
        complain("join: this host has no route to %s; check the network, or specify its address: "
                 "--listen ADDR",
                 token->addresses[0]);
    return rc;
}

/* A member that has run keeps its address. The one that @c joined with is no error, because a
 * script may repeat its command after the member has moved. */
static int check_listen(const struct arguments *a, const char *state_dir, const struct config *c,
                        const struct endpoint *e)
{
    char clone[CONFIG_ADVICE_SIZE];
    if (!a->listen || a->advertise || strcmp(e->local, config_local(c)) == 0 ||
        strcmp(e->local, c->members[c->self].address) == 0 || !moving_has_run(state_dir))
        return 0;
    complain("join: %s has already joined and listens on %s, so nothing was changed. %s. "
             "Otherwise, to move the member, run: %s",
             c->name, config_local(c), config_advise_clone(state_dir, c, clone),
             COMMAND("member set-addr %s %s", c->name, e->local));
    return -EEXIST;
}

static int choose_endpoint(const struct arguments *a, const char *state_dir,
                           const struct token *token, struct endpoint *e)
{
    struct config earlier;
    bool has_earlier = config_load(state_dir, &earlier, NULL, 0) == 0;
    bool is_member = has_earlier && earlier.has_joined && earlier.member_count > 0 &&
                     earlier.cluster_id == token->cluster_id &&
                     strcmp(earlier.name, token->name) == 0;
    if (!a->listen && !a->advertise && is_member) {
        *e = endpoint_of(&earlier);
        return 0;
    }
    int rc = choose_address(a, token, e->local);
    if (rc < 0)
        return rc;
    /* If ports are translated, the one in the token is not where that member listens. */
    bool translates_port = a->advertise && naming_has_port(a->advertise);
    if (!a->listen || !naming_has_port(a->listen))
        host_choose_port(state_dir, translates_port ? e->local : token->addresses[0], e->local);
    rc = endpoint_advertise("join", a->advertise, !a->listen, e);
    if (rc == 0 && is_member)
        rc = check_listen(a, state_dir, &earlier, e);
    if (rc == 0 && is_member)
        rc = moving_check_join(state_dir, &earlier, a->listen, a->advertise, e);
    return rc;
}

int command_join(int argc, char **argv)
{
    struct arguments a = {0};
    struct token token;
    struct endpoint e;
    char text[NAMING_TEXT_SIZE];
    read_arguments(argc, argv, &a);
    if (!a.state && !host_is_for_user("join"))
        return EXIT_FAILED;
    int rc = token_parse(a.token, &token);
    if (rc < 0) {
        complain(rc == -EBADMSG
                     ? "join: the token is truncated or mistyped; copy the complete token again"
                     : "join: invalid token: a token begins with paxfs-join-1; copy the complete "
                       "line that paxfs init or paxfs member add printed");
        return EXIT_FAILED;
    }
    const char *state_dir = a.state ? a.state : HOST_STATE_DIR;
    advice_set_state(state_dir);
    if (displaced_refuses("join", state_dir) || asking_report_exclusion(state_dir) ||
        choose_endpoint(&a, state_dir, &token, &e) < 0 ||
        !host_can_listen("join", a.state, e.local) || joining_join(state_dir, &e, &token) < 0)
        return EXIT_FAILED;
    const char *given = a.advertise ? a.advertise : a.listen;
    if (given)
        naming_note(state_dir, token.name, naming_with_port(given, e.advertised, text));
    if (!a.state && host_start_daemon() < 0)
        return EXIT_FAILED;
    print_done(&a, &token, endpoint_text(&e, text));
    return asking_report_exclusion(state_dir) ? EXIT_FAILED : EXIT_FINE;
}
