#include "cli/common/commands.h"

#include <errno.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/disk_space.h"
#include "base/text/arguments.h"
#include "base/escape.h"
#include "base/level.h"
#include "cli/common/alerts.h"
#include "cli/common/asking.h"
#include "base/text/complain.h"
#include "cli/common/endpoint.h"
#include "cli/common/host.h"
#include "cli/cluster/moving.h"
#include "cli/common/naming.h"
#include "base/linux/mountinfo.h"
#include "cli/common/starting.h"
#include "fs/tree_snapshot.h"
#include "mount-helper/daemon.h"
#include "mount-helper/holder/displaced.h"
#include "rpc/render/render.h"
#include "cli/common/report.h"
#include "cli/common/secret_input.h"
#include "cli/common/shared_disk.h"
#include "cli/common/usage.h"
#include "base/text/advice.h"
#include "state/config.h"
#include "state/keyfile.h"
#include "state/known.h"
#include "state/shares.h"
#include "rpc/address.h"

enum { SENSIBLE_VOTERS = 3 };

static const char usage[] =
    "usage: paxfs init [--listen ADDR[:PORT]] [--advertise ADDR[:PORT]] [--name n1]\n"
    "       paxfs init --cluster n1=ADDR:PORT,n2=ADDR:PORT,n3=ADDR:PORT --name n1\n"
    "Create a cluster on this host, start its daemon, and print the join commands for two other\n"
    "hosts. With --cluster, all listed hosts create the cluster together, and the first host "
    "prints\n"
    "the commands for the others. After a failure, it is safe to run the same command again.\n"
    "With --cluster and a key, the command changes nothing on a host that is already that member.\n"
    "Until another host has joined, repeating the command with another ADDR changes the address.\n"
    "A repeated command fails if it asks for another --durable than the cluster has.\n"
    "  --listen ADDR[:PORT]      address or host name at which other hosts reach this host;\n"
    "                            default: the address of its default route, port " HOST_PORT
    "\n" ENDPOINT_USAGE
    "                            (with --cluster, it must be this host's address in the list)\n"
    "  --key KEY                 with --cluster: the key that the first host printed. It is "
    "visible\n"
    "                            in ps, the shell history and the sudo log; to avoid that,\n"
    "                            --key-file FILE reads it from a file, or from stdin (-)\n"
    "  --insecure-plain-text     disable encryption and authentication: anyone on the network\n"
    "                            can read and modify all files\n"
    "  --durable fsync|return    when a change is safe from a power cut of all hosts: after fsync\n"
    "                            (the default; enables write-behind), or when its call returns\n"
    "                            (slower). Both survive the failure of a minority of the voters.\n"
    "  --state DIR               create the state directory DIR instead of " HOST_STATE_DIR ",\n"
    "                            and do not start the daemon\n";

struct arguments {
    const char *state, *listen, *advertise, *cluster, *name;
    const char
        *local; /* where it listens, if an option says so; `listen` becomes what others dial */
    bool starts;                              /* its daemon: where no state directory was given */
    const char *given_listen, *given_cluster; /* as a person wrote them, with host names */
    const char *durable;
    bool plain_text, has_key;
    char key[SECRET_INPUT_MAX];
};

static int take_key(char *key, void *into)
{
    struct arguments *a = into;
    a->has_key = true;
    int rc = secret_input_take(key, a->key);
    if (rc < 0)
        complain("init: the value of --key is too long; copy the key again");
    return rc;
}

static int read_key(char *path, void *into)
{
    struct arguments *a = into;
    a->has_key = true;
    return secret_input_read(path, a->key);
}

static void read_arguments(int argc, char **argv, struct arguments *a)
{
    const struct argument options[] = {
        {"state", .text = &a->state},
        {"listen", .text = &a->listen},
        {"advertise", .text = &a->advertise},
        {"cluster", .text = &a->cluster},
        {"name", .text = &a->name},
        {"key", .read = take_key, .into = a},
        {"key-file", .read = read_key, .into = a},
        {"insecure-plain-text", .flag = &a->plain_text},
        {"durable", .text = &a->durable},
        {"help", 'h', .print = usage},
    };
    arguments_read(argc, argv, options, EXIT_FAILED);
    usage_end(argc, argv, EXIT_FAILED);
}

static int check_arguments(struct arguments *a)
{
    if (a->cluster && !a->name) {
        complain("init: --cluster requires --name; give the name of this host in the list");
        return -EINVAL;
    }
    if (a->has_key && a->plain_text) {
        complain("init: --insecure-plain-text cannot be combined with a key; omit one of the two");
        return -EINVAL;
    }
    if (a->durable && choice_parse(a->durable) == CHOICE_NONE) {
        complain("init: --durable %s is invalid; choose when a change is on the disks of a "
                 "majority. return: when its call returns; fsync: at the latest when fsync returns",
                 a->durable);
        return -EINVAL;
    }
    a->starts = !a->state;
    a->given_listen = a->advertise ? a->advertise : a->listen;
    a->given_cluster = a->cluster;
    if (a->starts)
        a->state = HOST_STATE_DIR;
    return 0;
}

/* What the options lead to. */
struct addresses {
    struct endpoint own;
    char cluster[NAMING_LIST_SIZE];
};

/* Chooses this host's addresses. A port that is not translated is the one in --cluster. */
static int choose_endpoint(const struct arguments *a, const struct config *former,
                           struct endpoint *e)
{
    struct config listed;
    char listen[NAMING_TEXT_SIZE], advertise[NAMING_TEXT_SIZE];
    const char *previous = former ? config_local(former) : NULL;
    if (!a->cluster || !a->advertise || naming_has_port(a->advertise) ||
        config_parse_cluster(&listed, a->cluster, a->name, NULL, 0) < 0)
        return endpoint_choose("init", a->listen,
                               endpoint_keep_port(a->advertise, former, advertise), previous, e);
    return endpoint_choose("init",
                           a->listen ? naming_with_port(a->listen, listed.listen, listen) : NULL,
                           naming_with_port(a->advertise, listed.listen, advertise),
                           previous ? previous : listed.listen, e);
}

/* Options that were not given are as a former run had them, else as this host is. */
static int fill_in(struct arguments *a, struct config *former, struct addresses *addresses)
{
    char error[ADVICE_SIZE];
    bool has_former = config_load(a->state, former, error, sizeof(error)) == 0;
    if (!has_former)
        *former = (struct config){0}; /* the part that could be read */
    if (!a->name)
        a->name = has_former ? former->name : "n1";
    if (a->cluster && naming_resolve_list("init", a->cluster, a->name, addresses->cluster) == 0)
        a->cluster = addresses->cluster;
    if (a->cluster && !a->given_listen)
        return 0;
    if (!a->given_listen && has_former) {
        a->listen = former->members[former->self].address; /* as it began: it may have moved */
        return 0;
    }
    int rc = choose_endpoint(a, has_former ? former : NULL, &addresses->own);
    a->listen = addresses->own.advertised;
    a->local = addresses->own.local;
    return rc;
}

/* A cluster of this host alone. */
static int parse_alone(const struct arguments *a, struct config *c, char *error, size_t error_size)
{
    char one[MEMBER_NAME_MAX + ADDRESS_MAX + 64];
    int size = snprintf(one, sizeof(one), "%s=%s", a->name, a->listen);
    if (size < 0 || (size_t)size >= sizeof(one)) {
        snprintf(error, error_size, "--name or --listen is too long; shorten it");
        return -EINVAL;
    }
    return config_parse_cluster(c, one, a->name, error, error_size);
}

static int read_members(const struct arguments *a, struct config *c, char *error, size_t error_size)
{
    struct config alone = {0};
    int rc = a->listen ? parse_alone(a, &alone, error, error_size) : 0;
    if (rc < 0)
        return rc;
    if (!a->cluster) {
        *c = alone;
        return 0;
    }
    rc = config_parse_cluster(c, a->cluster, a->name, error, error_size);
    if (rc < 0)
        return rc;
    const char *address = c->members[c->self].address;
    if (a->listen && strcmp(alone.members[0].address, address) != 0) {
        snprintf(error, error_size,
                 "%s %s is not %s, the address of %s in --cluster; use the same address%s",
                 a->advertise ? "--advertise" : "--listen", a->listen, address, a->name,
                 a->advertise ? ""
                              : ", or omit --listen. Behind address translation, add --advertise");
        return -EINVAL;
    }
    return 0;
}

static int find_key(const struct arguments *a, struct keyring *keys, char *error, size_t error_size)
{
    if (a->plain_text)
        return 0;
    int rc = a->has_key ? keyfile_parse(a->key, keys) : keyring_renew(keys);
    if (rc < 0)
        snprintf(error, error_size,
                 a->has_key
                     ? "invalid key: expected 64 hexadecimal digits; copy the complete key again"
                     : "cannot get random bytes for the key from the kernel; try again");
    return rc;
}

/* Did a former run make the same? Then this one goes on with it, and its keys. */
static bool is_begun(const struct arguments *a, const struct config *former, struct config *c)
{
    char error[ADVICE_SIZE];
    struct keyring given = {0};
    struct credentials keys;
    if (former->has_joined || config_cluster_id(former) != c->cluster_id ||
        strcmp(former->name, c->name) != 0 ||
        keyfile_read(a->state, &keys, error, sizeof(error)) < 0 ||
        credentials_are_encrypted(&keys) == a->plain_text)
        return false;
    bool has_formed = keys.shared.count == 0; /* and has erased the founders' key */
    if (a->has_key && (keyfile_parse(a->key, &given) < 0 ||
                       !(has_formed || keyring_has(&keys.shared, &given.keys[0]))))
        return false;
    c->keys = keys;
    memcpy(c->members[c->self].address, former->listen, sizeof(former->listen));
    return true;
}

/* Did a former run begin a cluster of this host alone, at another address than now? This one goes
 * on with it, at @c's address. */
static bool is_begun_elsewhere(const struct arguments *a, const struct config *former,
                               struct config *c)
{
    struct config there = {.cluster_id = config_cluster_id(former)};
    const char *address = c->members[c->self].address;
    if (!a->given_listen || a->cluster || former->member_count != 1 ||
        strcmp(former->listen, address) == 0)
        return false;
    memcpy(there.name, c->name, sizeof(there.name));
    if (!is_begun(a, former, &there))
        return false;
    c->cluster_id = there.cluster_id;
    c->keys = there.keys;
    return true;
}

/* ---- what is next ---- */

/* If this host is behind address translation, the others probably are too. The option has no effect
 * on a host that has the address. */
static void print_advertise(const struct config *c, const char *address)
{
    if (c->local[0])
        printf("--advertise %.*s ", (int)(strrchr(address, ':') - address), address);
}

/* The lines for the other hosts, whole. */
static void print_others(const struct arguments *a, const struct config *c)
{
    char key[KEY_TEXT_SIZE];
    if (!a->plain_text)
        keyring_print_key(&c->keys.shared.keys[c->keys.shared.count - 1], key);
    printf("on the other hosts run:\n\n");
    for (uint32_t i = 0; i < c->member_count; i++) {
        if (i == c->self)
            continue;
        printf("  paxfs init %s%s%s--name %s ", a->starts ? "" : "--state ",
               a->starts ? "" : ESCAPED(SHELL_WORD(a->state)), a->starts ? "" : " ",
               c->members[i].name);
        print_advertise(c, c->members[i].address);
        printf("--cluster %s %s%s%s%s%s\n", a->cluster, a->durable ? "--durable " : "",
               a->durable ? a->durable : "", a->durable ? " " : "",
               a->plain_text ? "--insecure-plain-text" : "--key ", a->plain_text ? "" : key);
    }
    if (!a->plain_text)
        printf("\nKeep the key secret: it gives read and write access to all files%s.\n",
               level_known() >= LEVEL_HOST_KEYS ? " until the cluster has formed" : "");
    printf("\n");
}

/* A line by which a host joins as @name. 0 or -errno. */
static int invite(const char *name)
{
    struct buffer params = {0};
    struct admin_response response;
    char token[4096];
    pack_map(&params, 1);
    pack_key_text(&params, "name", name);
    int rc = asking_call(HOST_STATE_DIR, "member_add", &params, &response);
    buffer_deinit(&params);
    if (rc < 0)
        return rc;
    printf("  paxfs join %s\n",
           admin_get_text(&response.result, "token", token, sizeof(token), ""));
    admin_response_deinit(&response);
    return 0;
}

/* Invites as many hosts as make three with this one: then one may be lost. Run again, it prints
 * lines for the hosts that have not joined. */
static int invite_others(void)
{
    struct admin_response response;
    char name[MEMBER_NAME_MAX + 1];
    int rc = asking_call(HOST_STATE_DIR, "status", NULL, &response);
    if (rc < 0)
        return rc;
    uint32_t count = admin_get_array(&response.result, "members")->size;
    if (count < SENSIBLE_VOTERS)
        printf("\non each of %u other hosts, run one of these commands (each token is a secret, "
               "valid for one host for 24 h):\n\n",
               SENSIBLE_VOTERS - count);
    for (uint32_t k = 1; rc == 0 && count < SENSIBLE_VOTERS; k++) {
        snprintf(name, sizeof(name), "n%u", k);
        if (render_has_member(&response.result, name))
            continue;
        rc = invite(name);
        count++;
    }
    admin_response_deinit(&response);
    return rc;
}

static void suggest_snapshots(const char *state, const struct config *c, bool is_new)
{
    struct admin_response status;
    bool lacks_undo = is_new;
    if (is_new && c->begins_with_undo) {
        advice_print(stdout,
                     "automatic snapshots can undo a deletion: deleted data stays for up to a "
                     "week, unless its space is needed. Root can read it, as can the users that "
                     "paxfs snapshot access admits. To turn this off, run on one host: %s",
                     COMMAND("snapshot schedule off"));
        return;
    }
    if (!is_new && daemon_status(state, &status) == 0) {
        lacks_undo = render_lacks_undo(&status.result);
        admin_response_deinit(&status);
    }
    if (lacks_undo)
        advice_print(stdout, ADVICE_NO_UNDO "; when the cluster runs, run on one host: %s",
                     ADVICE_SCHEDULE);
}

static int start(const struct arguments *a, const struct config *c, bool is_new)
{
    struct endpoint e = endpoint_of(c);
    int rc = host_start_daemon();
    if (rc == 0 && a->given_listen && !a->cluster) /* if it was stopped it has to hear of it now */
        rc = moving_first_host(a->state, c->name, &e);
    if (rc == 0 && !a->cluster)
        rc = invite_others();
    if (rc < 0)
        return rc;
    if (c->local[0] && !a->cluster)
        printf("\non a host that is also behind address translation, add: --advertise ADDR\n");
    printf("\nnext, on every host, including this one:\n\n"
           "  paxfs mount /srv/shared --update-fstab\n\n");
    suggest_snapshots(a->state, c, is_new);
    fflush(stdout);
    report_quorum(HOST_STATE_DIR, is_new ? 0 : CONNECTS_MS);
    return asking_report_exclusion(HOST_STATE_DIR) ? -EPERM : 0;
}

/* States the durability guarantee of the new cluster, and how to change it. */
static void print_durable(const struct config *c)
{
    if (c->durable == CHOICE_RETURN)
        advice_print(stdout,
                     "every change is on the disks of a majority before its call returns; to "
                     "enable write-behind, which is faster: %s",
                     COMMAND("ahead on"));
    else
        printf("write-behind is on: a returned change survives the failure of a minority of the "
               "voters, and after fsync a power cut of all hosts; see: paxfs ahead --help\n");
}

/* Returns the setting of an existing cluster. */
static enum choice read_durable(const char *state)
{
    struct admin_response response;
    struct membership known;
    enum choice uncommitted = choice_read(state);
    if (uncommitted != CHOICE_NONE)
        return uncommitted;
    known_read(state, &known);
    bool is_on = known.ahead == AHEAD_ON;
    if (admin_ask(state, "ahead", NULL, -1, 0, &response) == 0) {
        is_on = admin_get_bool(&response.result, "on", false);
        admin_response_deinit(&response);
    }
    return is_on ? CHOICE_FSYNC : CHOICE_RETURN;
}

/* The option does not change an existing cluster, which must therefore have that setting. */
static int check_durable(const struct arguments *a)
{
    if (!a->durable || choice_parse(a->durable) == read_durable(a->state))
        return 0;
    fflush(stdout);
    complain("init: --durable %s was not applied, because the cluster already exists with the "
             "other setting; omit the option, or run: %s",
             a->durable,
             COMMAND("ahead %s", choice_parse(a->durable) == CHOICE_RETURN ? "off" : "on"));
    return -EEXIST;
}

/* Only a running daemon can register another address, and with --state this command starts none. */
static void warn_of_loopback(const struct arguments *a, const char *name)
{
    printf("WARNING: this is a loopback address, so other machines cannot connect or join; to "
           "change it, run: ");
    if (a->starts)
        printf("paxfs init --listen ADDR%s\n", a->plain_text ? " --insecure-plain-text" : "");
    else
        advice_print(stdout, "%s, then %s", COMMAND("start"),
                     COMMAND("member set-addr %s ADDR:PORT", name));
}

static void warn_of_no_capacity(const char *state)
{
    struct disk_space disk;
    if (disk_space_at(state, &disk) < 0)
        return;
    struct shares shares = shares_of(disk.total);
    uint64_t reserve = disk.total - shares_for_files(&shares, disk.total);
    if (disk.available <= reserve)
        printf("WARNING: the reserve exceeds the free disk space (paxfs reserves %llu MiB, and "
               "%llu MiB are free), so writes will fail with ENOSPC; free space on this disk, or "
               "enlarge it\n",
               (unsigned long long)((reserve + MIB - 1) / MIB),
               (unsigned long long)(disk.available / MIB));
}

static void print_made(const struct arguments *a, const struct config *c, bool is_begun)
{
    char state[PATH_MAX], text[ENDPOINT_TEXT_SIZE];
    struct endpoint e = endpoint_of(c);
    const struct config_member *self = &c->members[c->self];
    if (mountinfo_resolve(a->state, state) < 0)
        snprintf(state, sizeof(state), "%s", a->state);
    printf("%s %s a cluster%s, listening on %s; its state is in %s\n", self->name,
           is_begun ? "has already created" : "created",
           c->member_count > 1 ? " with the other listed hosts" : "", endpoint_text(&e, text),
           ESCAPED(state));
    if (a->plain_text)
        printf("WARNING: traffic between the hosts is in plain text: anyone on their network can "
               "read and modify all files\n");
    if (c->member_count == 1 && address_is_loopback(self->address) && !a->advertise)
        warn_of_loopback(a, self->name);
    shared_disk_warn(a->state);
    host_note_disk(a->state, !is_begun);
    if (!is_begun) /* an existing store and log would count as free space */
        warn_of_no_capacity(a->state);
    if (!is_begun)
        print_durable(c);
    puts(alerts_describe(state).text);
    if (c->member_count > 1 && !a->has_key && (a->plain_text || c->keys.shared.count > 0))
        print_others(a, c);
    if (a->starts)
        return;
    advice_set_state(state);
    suggest_snapshots(state, c, !is_begun);
    host_suggest_mount(state);
}

/* Sets the addresses in @c, whose own member entry is final. Options that name an address which
 * this host has left since have no effect. */
static struct endpoint settle_endpoint(const struct arguments *a, const struct config *former,
                                       struct config *c)
{
    const char *address = c->members[c->self].address;
    bool is_given = a->local && strcmp(a->listen, address) == 0;
    memcpy(c->listen, address, sizeof c->listen);
    snprintf(c->local, sizeof c->local, "%s", is_given ? a->local : former->local);
    if (strcmp(c->local, c->listen) == 0)
        c->local[0] = '\0';
    return endpoint_of(c);
}

/* Write it down, unless a former run did. */
static int make(const struct arguments *a, const struct config *former, struct config *c,
                bool *goes_on)
{
    char error[ADVICE_SIZE];
    int rc = read_members(a, c, error, sizeof(error));
    bool moves = rc == 0 && is_begun_elsewhere(a, former, c);
    *goes_on = moves || (rc == 0 && is_begun(a, former, c));
    struct endpoint e = settle_endpoint(a, former, c);
    bool is_other = a->cluster && former->member_count > 0 && strcmp(former->name, c->name) != 0 &&
                    daemon_probe(a->state) == 0;
    if (rc == 0 && is_other) {
        complain("init: this host is already member %s of a cluster, not %s, and its daemon is "
                 "running; nothing was changed. Run this command on the host that is to become %s, "
                 "or correct --name. See %s",
                 former->name, c->name, c->name, COMMAND("status"));
        return -EEXIST;
    }
    if (rc == 0 && !former->has_joined &&
        !host_can_listen("init", a->starts ? NULL : a->state, e.local))
        return -EADDRNOTAVAIL;
    if (moves && !a->starts && daemon_probe(a->state) == -ENOENT) {
        if (moving_first_host(a->state, c->name, &e) == 0)
            complain("init: the address of %s is saved, but only a daemon can register it; run %s, "
                     "then %s",
                     c->name, COMMAND("start"),
                     COMMAND("member set-addr %s %s%s", c->name, c->local[0] ? "--advertise " : "",
                             e.advertised));
        return -ENOTCONN;
    }
    if (moves || (*goes_on && strcmp(e.local, config_local(former)) != 0))
        return moving_first_host(a->state, c->name, &e);
    if (rc == 0 && former->has_joined) {
        snprintf(error, sizeof(error),
                 "this host is already member %s of a cluster, with its state in %s; nothing was "
                 "changed. See %s",
                 former->name, a->state, COMMAND("status"));
        rc = -EEXIST;
    }
    if (rc == 0 && !*goes_on)
        rc = find_key(a, &c->keys.shared, error, sizeof(error));
    if (rc == 0 && a->durable)
        c->durable = choice_parse(a->durable);
    c->begins_with_undo =
        *goes_on ? former->begins_with_undo : level_known() >= LEVEL_AUTOMATIC_SNAPSHOTS;
    if (rc == 0 && !*goes_on)
        rc = config_init(a->state, c, error, sizeof(error));
    if (rc < 0)
        complain("init: %s", error);
    return rc == 0 && !*goes_on ? endpoint_save("init", a->state, c, &e) : rc;
}

/* ---- a repetition on a member ---- */

/* Returns true if the list names this host, alone or with a present or founding member. */
static bool lists_own_cluster(const char *list, const struct config *c,
                              const struct membership *known)
{
    char name[NAMING_TEXT_SIZE];
    bool has_self = false, has_others = false, has_known = false;
    while (arguments_next_item(&list, name, sizeof name) > 0) {
        char *address = strchr(name, '=');
        if (!address)
            return false;
        *address = '\0';
        if (strcmp(name, c->name) == 0) {
            has_self = true;
            continue;
        }
        has_others = true;
        has_known |= membership_seat_by_name(known, name) < MEMBERS_MAX;
        for (uint32_t i = 0; i < c->member_count; i++)
            has_known |= strcmp(name, c->members[i].name) == 0;
    }
    return has_self && (has_known || !has_others);
}

/* The list and the key only found a cluster, which may have changed both since. A different
 * --listen still moves the listener, and a run without a key prints the key again. */
static bool is_member_already(const struct arguments *a, struct config *c)
{
    struct membership known;
    struct credentials keys;
    struct keyring given = {0};
    char text[ADVICE_SIZE], listen[ADDRESS_MAX + 1];
    if (!a->cluster || !(a->has_key ? keyfile_parse(a->key, &given) == 0 : a->plain_text) ||
        config_load(a->state, c, text, sizeof text) < 0 || strcmp(c->name, a->name) != 0 ||
        keyfile_read(a->state, &keys, text, sizeof text) < 0 || credentials_are_encrypted(&keys) == a->plain_text)
        return false;
    known_read(a->state, &known);
    if (membership_seat(&known, c->node_id) == MEMBERS_MAX ||
        !lists_own_cluster(a->cluster, c, &known))
        return false;
    return !a->listen || (naming_resolve("init", naming_with_port(a->listen, config_local(c), text),
                                         true, listen) == 0 &&
                          strcmp(listen, config_local(c)) == 0);
}

/* The member may have moved since the list was written, so a difference is not an error. */
static void warn_of_other_address(const char *list, const struct config *c)
{
    char item[NAMING_TEXT_SIZE], listed[ADDRESS_MAX + 1];
    size_t size = strlen(c->name);
    while (arguments_next_item(&list, item, sizeof item) > 0)
        if (strncmp(item, c->name, size) == 0 && item[size] == '=' &&
            naming_resolve("warning", item + size + 1, true, listed) == 0 &&
            strcmp(listed, c->listen) != 0)
            complain("warning: --cluster lists %s at %s, but it keeps its address %s; correct the "
                     "list, or move the member: %s",
                     c->name, listed, c->listen,
                     COMMAND("member set-addr %s %s%s", c->name, c->local[0] ? "--advertise " : "",
                             listed));
}

static int confirm_member(const struct arguments *a, const struct config *c)
{
    char state_dir[PATH_MAX];
    if (displaced_resolve(a->state, state_dir) == 0)
        displaced_warn(state_dir);
    bool is_stopped = a->starts && daemon_probe(a->state) < 0;
    if (a->starts && host_start_daemon() < 0)
        return EXIT_FAILED;
    if (is_stopped) /* it may have been removed while it was down */
        report_quorum(a->state, CONNECTS_MS);
    if (asking_report_exclusion(a->state))
        return EXIT_FAILED;
    advice_print(stdout, "%s has already %s a cluster, with the address %s; its state is in %s; %s",
                 c->name, c->has_joined ? "joined" : "created", c->listen, a->state,
                 is_stopped ? "its daemon was started" : "nothing was changed");
    warn_of_other_address(a->cluster, c);
    suggest_snapshots(a->state, c, false);
    return check_durable(a) < 0 ? EXIT_FAILED : EXIT_FINE;
}

int command_init(int argc, char **argv)
{
    struct arguments a = {0};
    struct config c = {0}, former = {0};
    struct addresses addresses;
    char given[NAMING_TEXT_SIZE], resolved[PATH_MAX];
    bool goes_on;
    read_arguments(argc, argv, &a);
    advice_set_state(a.state ? a.state : HOST_STATE_DIR);
    if (check_arguments(&a) < 0 || (a.starts && !host_is_for_user("init")))
        return EXIT_FAILED;
    if (displaced_resolve(a.state, resolved) == 0 && displaced_follow(resolved))
        a.state = resolved; /* a copy at that path says nothing about this host */
    if (asking_report_exclusion(a.state))
        return EXIT_FAILED;
    if (is_member_already(&a, &former))
        return confirm_member(&a, &former);
    if (displaced_refuses("init", a.state) || fill_in(&a, &former, &addresses) < 0 ||
        make(&a, &former, &c, &goes_on) < 0)
        return EXIT_FAILED;
    if (a.given_listen)
        naming_note(a.state, c.name, naming_with_port(a.given_listen, a.listen, given));
    if (a.given_cluster)
        naming_note_list(a.state, a.given_cluster);
    print_made(&a, &c, goes_on);
    if (a.starts && start(&a, &c, !goes_on) < 0)
        return EXIT_FAILED;
    return goes_on && check_durable(&a) < 0 ? EXIT_FAILED : EXIT_FINE;
}
