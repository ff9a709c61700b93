/* An empty directory becomes a state directory. */
#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/disk.h"
#include "base/level.h"
#include "base/note.h"
#include "base/text/advice.h"
#include "state/config_internal.h"
#include "state/fitness.h"
#include "state/keyfile.h"
#include "rpc/codec.h"

/* ---- init ---- */

/* Found at the root of a new filesystem, or left by an init that crashed. */
static bool is_harmless(const char *name)
{
    static const char *const names[] = {".",    "..",       "lost+found", "config.new",
                                        "keys", "keys.new", "durable",    "durable.new"};
    for (size_t i = 0; i < ARRAY_COUNT(names); i++)
        if (strcmp(name, names[i]) == 0)
            return true;
    return false;
}

/* 0; -EEXIST: a state directory; -ENOTEMPTY. */
static int check_empty(const char *dir)
{
    DIR *directory = opendir(dir);
    if (!directory)
        return -errno;
    int rc = 0;
    for (struct dirent *entry = readdir(directory); entry; entry = readdir(directory)) {
        if (is_harmless(entry->d_name))
            continue;
        rc = -ENOTEMPTY;
        if (strcmp(entry->d_name, "config") == 0) {
            rc = -EEXIST;
            break;
        }
    }
    closedir(directory);
    return rc;
}

static int make_directory(const char *dir)
{
    char parent[PATH_MAX];
    if (mkdir(dir, 0700) < 0 && errno != EEXIST)
        return -errno;
    int rc = check_empty(dir);
    if (rc < 0)
        return rc;
    if (chmod(dir, 0700) < 0)
        return -errno;
    return snprintf(parent, sizeof parent, "%s/..", dir) < (int)sizeof parent
               ? disk_sync_dir(parent)
               : -ENAMETOOLONG;
}

/* The new directory @dir goes again where its disk is not fit. 0, or -errno with a complaint. */
static int check_disk(const char *dir, const struct config_complaint *to)
{
    char why[512];
    int rc = fitness_check(dir, why, sizeof why);
    if (rc == 0)
        return 0;
    (void)rmdir(dir);
    return config_complain(to, rc, "%s", why);
}

/* Ids are unique for ever: a node that lost its disk is a new one. */
int config_random_id(uint64_t *id)
{
    do {
        if (getrandom(id, sizeof *id, 0) != (ssize_t)sizeof *id)
            return -EIO;
    } while (*id == 0);
    return 0;
}

/* Clusters work ahead of the log unless they are told otherwise. */
static int note_choice(const char *dir, enum choice choice)
{
    return choice_note(dir, choice == CHOICE_NONE ? CHOICE_FSYNC : choice);
}

/* A join that nobody let in has left nothing to keep. */
static bool is_unfinished_join(const char *dir)
{
    struct config c;
    struct config_complaint to = {NULL, 0};
    return config_read(dir, &c, &to) == 0 && c.member_count == 0;
}

int config_init(const char *dir, struct config *c, char *error, size_t error_size)
{
    struct config_complaint to = {error, error_size};
    ASSERT(c->self < c->member_count);
    c->level = c->founding_level = level_known();
    int rc = make_directory(dir);
    bool replaces = rc == -EEXIST && is_unfinished_join(dir);
    if (rc == 0 && (rc = check_disk(dir, &to)) < 0)
        return rc;
    if (rc == 0 || replaces)
        rc = config_random_id(&c->node_id);
    if (rc == 0) {
        c->members[c->self].node_id = c->node_id;
        if (config_is_formed(c))
            c->cluster_id = config_unique_cluster_id(c, NULL);
        rc = keyfile_write(dir, &c->keys); /* first: config is what makes it a member's */
    }
    if (rc == 0)
        rc = note_choice(dir, c->durable);
    if (rc == 0)
        rc = config_write(dir, c, replaces ? note_write : note_make);
    if (rc == -EEXIST)
        return config_complain(&to, rc,
                               "%s is already a state directory and was not changed; if you no "
                               "longer need it, run %s, move it away, then run this command again",
                               dir, COMMAND("stop"));
    if (rc == -ENOTEMPTY)
        return config_complain(&to, rc, "%s is not empty; specify a new or empty directory", dir);
    if (rc < 0)
        return config_complain(&to, rc, "cannot create the state directory %s: %s", dir,
                               strerror(-rc));
    return 0;
}

/* ---- join ---- */

/* Why the state in @dir, of member @there, is not that of the one @wanted. */
static int refuse_join(const char *dir, const struct config *wanted, const struct config *there,
                       const struct config_complaint *to)
{
    if (there->cluster_id == wanted->cluster_id)
        return config_complain(to, -EEXIST,
                               "the token is for %s, but this host is already %s in that cluster; "
                               "run the command on the host that is to become %s. If %s is no "
                               "longer a member, run %s, move %s away, then run this command again",
                               wanted->name, there->name, wanted->name, there->name,
                               COMMAND("stop"), dir);
    return config_complain(to, -EEXIST,
                           "%s is the state directory of %s in another cluster, %016" PRIx64
                           ", and was not changed; if you no longer need it, run %s, move it away, "
                           "then run this command again",
                           dir, there->name, there->cluster_id, COMMAND("stop"));
}

/* Resumes a former try with its identity, since the cluster may know it already. A try with another
 * token that let nobody in has left nothing to keep. */
static int resume_join(const char *dir, const struct config *wanted, struct config *c,
                       const struct config_complaint *to)
{
    int rc = config_read(dir, c, to);
    if (rc < 0)
        return rc;
    bool is_same =
        c->has_joined && c->cluster_id == wanted->cluster_id && strcmp(c->name, wanted->name) == 0;
    if (!is_same && c->member_count > 0)
        return refuse_join(dir, wanted, c, to);
    if (is_same && strcmp(c->listen, wanted->listen) == 0)
        return 0;
    if (!is_same)
        *c = *wanted;
    memcpy(c->listen, wanted->listen, sizeof c->listen);
    rc = config_write(dir, c, note_write);
    return rc < 0 ? config_complain(to, rc, "%s/config: cannot be written: %s", dir, strerror(-rc))
                  : 0;
}

int config_begin_join(const char *dir, const char *name, const char *listen, uint64_t cluster_id,
                      struct config *c, char *error, size_t error_size)
{
    struct config_complaint to = {error, error_size};
    struct config wanted = {.cluster_id = cluster_id, .has_joined = true};
    if (!config_name_is_valid(name))
        return config_complain(
            &to, -EINVAL, "the token has no valid member name, so it was altered; copy it again");
    if (!config_address(listen, wanted.listen))
        return config_complain(&to, -EINVAL,
                               "\"%.80s\" is not a valid listen address; use an IPV4:PORT or "
                               "[IPV6]:PORT that the other hosts can reach",
                               listen);
    memcpy(wanted.name, name, strlen(name) + 1);
    int rc = config_random_id(&wanted.node_id);
    if (rc == 0)
        rc = make_directory(dir);
    if (rc == 0 && (rc = check_disk(dir, &to)) < 0)
        return rc;
    if (rc == 0)
        rc = config_write(dir, &wanted, note_make);
    if (rc == -EEXIST)
        return resume_join(dir, &wanted, c, &to);
    if (rc == -ENOTEMPTY)
        return config_complain(&to, rc, "%s is not empty; specify a new or empty directory", dir);
    if (rc < 0)
        return config_complain(&to, rc, "cannot create the state directory %s: %s", dir,
                               strerror(-rc));
    *c = wanted;
    return 0;
}

void config_note_members(struct config *c, const struct peer_joined *joined)
{
    c->member_count = 0;
    c->keys.shared = joined->keys;
    if (joined->member_keys.count > 0)
        c->keys.members = joined->member_keys;
    c->is_arbiter = joined->is_arbiter;
    c->is_light = joined->is_light;
    c->level = MAX(c->level, joined->member_keys.count > 0 ? LEVEL_HOST_KEYS : LEVEL_FLOOR);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        if (joined->members[i].node_id == 0)
            continue;
        if (joined->members[i].node_id == c->node_id)
            c->self = c->member_count;
        struct config_member *m = &c->members[c->member_count++];
        *m = (struct config_member){.node_id = joined->members[i].node_id};
        memcpy(m->name, joined->members[i].name, sizeof m->name);
        memcpy(m->address, joined->members[i].address, sizeof m->address);
    }
}

int config_finish_join(const char *dir, const struct config *c)
{
    ASSERT(c->has_joined);
    ASSERT(c->member_count > 0);
    int rc = keyfile_write(dir, &c->keys);
    return rc < 0 ? rc : config_write(dir, c, note_write);
}

int config_renew(struct config *c, const char *name, const char *listen, char *error,
                 size_t error_size)
{
    struct config_complaint to = {error, error_size};
    struct config renewed = {.has_joined = true, .member_count = 1};
    if (!config_name_is_valid(name))
        return config_complain(
            &to, -EINVAL,
            "\"%.64s\" is not a valid member name; use 1 to %d characters from a-z, 0-9, _ and -",
            name, MEMBER_NAME_MAX);
    if (!config_address(listen, renewed.listen))
        return config_complain(&to, -EINVAL,
                               "\"%.80s\" is not a valid listen address; use an IPV4:PORT or "
                               "[IPV6]:PORT that the other hosts can reach",
                               listen);
    int rc = config_random_id(&renewed.cluster_id);
    if (rc == 0)
        rc = config_random_id(&renewed.node_id);
    if (rc == 0)
        rc = keyring_renew(&renewed.keys.shared);
    if (rc < 0)
        return config_complain(&to, rc, "cannot get random bytes from the kernel: %s",
                               strerror(-rc));
    memcpy(renewed.name, name, strlen(name) + 1);
    struct config_member *alone = &renewed.members[0];
    alone->node_id = renewed.node_id;
    memcpy(alone->name, renewed.name, sizeof alone->name);
    memcpy(alone->address, renewed.listen, sizeof alone->address);
    *c = renewed;
    return 0;
}
