#include "state/config.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/assert.h"
#include "base/level.h"
#include "base/note.h"
#include "base/text/advice.h"
#include "state/config_internal.h"
#include "state/cover.h"
#include "state/wal/wal.h"

/* Sixteen lower-case hexadecimal digits, as written. */
static bool parse_id(const char *text, uint64_t *id)
{
    if (strlen(text) != 16 || strspn(text, "0123456789abcdef") != 16)
        return false;
    *id = strtoull(text, NULL, 16);
    return *id != 0;
}

/* ---- config ---- */

static int parse_text(const struct config_lines *l, char *out, size_t room)
{
    if (out[0] != '\0')
        return config_damaged(l, "duplicate key");
    if (l->value[0] == '\0' || strlen(l->value) >= room)
        return config_damaged(l, "the value is empty or too long");
    memcpy(out, l->value, strlen(l->value) + 1);
    return 0;
}

static int parse_unique_id(const struct config_lines *l, uint64_t *id)
{
    if (*id != 0)
        return config_damaged(l, "duplicate key");
    if (!parse_id(l->value, id))
        return config_damaged(l, "expected an ID of 16 hexadecimal digits");
    return 0;
}

static int parse_listen(const struct config_lines *l, struct config *c)
{
    char canonical[ADDRESS_MAX + 1];
    int rc = parse_text(l, c->listen, sizeof c->listen);
    if (rc < 0)
        return rc;
    if (!config_address(c->listen, canonical))
        return config_damaged(l, "listen is not IPV4:PORT or [IPV6]:PORT");
    memcpy(c->listen, canonical, sizeof c->listen);
    return 0;
}

/* "1", where it is there at all. */
static int parse_flag(const struct config_lines *l, bool *flag)
{
    if (*flag)
        return config_damaged(l, "duplicate key");
    if (strcmp(l->value, "1") != 0)
        return config_damaged(l, "the value is not 1");
    *flag = true;
    return 0;
}

static int parse_founding_level(const struct config_lines *l, struct config *c)
{
    char *end;
    unsigned long level = strtoul(l->value, &end, 10);
    if (c->founding_level != 0)
        return config_damaged(l, "duplicate key");
    if (*end != '\0' || level == 0 || level > c->level)
        return config_damaged(l, "founding_level is not a number between 1 and the version");
    c->founding_level = (uint32_t)level;
    return 0;
}

/* NAME=ID of a member named before. */
static int parse_pin(const struct config_lines *l, struct config *c)
{
    uint64_t id;
    char *equals = strchr(l->value, '=');
    if (!equals || !parse_id(equals + 1, &id))
        return config_damaged(l, "expected pin=NAME=ID");
    *equals = '\0';
    struct config_member *found = NULL;
    for (uint32_t i = 0; i < c->member_count; i++) {
        if (strcmp(c->members[i].name, l->value) == 0)
            found = &c->members[i];
        else if (c->members[i].node_id == id)
            return config_damaged(l, "two members have the same ID");
    }
    if (!found)
        return config_damaged(l, "the pin names no member listed above it");
    if (found->node_id != 0 || id == c->node_id)
        return config_damaged(l, "the member is pinned twice, or to this host's ID");
    found->node_id = id;
    return 0;
}

static int parse_line(const struct config_lines *l, struct config *c)
{
    if (strcmp(l->key, "cluster_id") == 0)
        return parse_unique_id(l, &c->cluster_id);
    if (strcmp(l->key, "node_id") == 0)
        return parse_unique_id(l, &c->node_id);
    if (strcmp(l->key, "name") == 0)
        return parse_text(l, c->name, sizeof c->name);
    if (strcmp(l->key, "listen") == 0)
        return parse_listen(l, c);
    if (strcmp(l->key, "joined") == 0)
        return parse_flag(l, &c->has_joined);
    if (strcmp(l->key, "took_part") == 0)
        return parse_flag(l, &c->has_taken_part);
    if (strcmp(l->key, "arbiter") == 0)
        return parse_flag(l, &c->is_arbiter);
    if (strcmp(l->key, "light") == 0)
        return parse_flag(l, &c->is_light);
    if (strcmp(l->key, "founding_level") == 0)
        return parse_founding_level(l, c);
    if (strcmp(l->key, "begins_with_undo") == 0)
        return parse_flag(l, &c->begins_with_undo);
    if (strcmp(l->key, "pin") == 0)
        return parse_pin(l, c);
    if (strcmp(l->key, "member") != 0)
        return config_damaged(l, "unknown key");
    char why[256];
    struct config_complaint inner = {why, sizeof why};
    return config_add_member(c, l->value, &inner) < 0 ? config_damaged(l, why) : 0;
}

/* A join that is not finished has no members yet. */
static int check_parsed(const struct config_lines *l, struct config *c)
{
    char why[256];
    struct config_complaint inner = {why, sizeof why};
    if (c->cluster_id == 0 || c->node_id == 0 || c->name[0] == '\0' || c->listen[0] == '\0' ||
        (c->member_count == 0 && !c->has_joined))
        return config_damaged(l, "required lines are missing");
    if (!config_name_is_valid(c->name))
        return config_damaged(l, "invalid member name");
    if (c->member_count == 0)
        return 0;
    if (config_settle_members(c, c->name, &inner) < 0)
        return config_damaged(l, why);
    if (c->members[c->self].node_id != 0)
        return config_damaged(l, "this host is pinned as if it were another member");
    c->members[c->self].node_id = c->node_id;
    if (!c->has_joined && c->cluster_id != config_cluster_id(c) &&
        c->cluster_id != config_unique_cluster_id(c, NULL))
        return config_damaged(l, "cluster_id does not match the members: a line was changed");
    return 0;
}

static int read_failed(const struct config_complaint *to, const char *dir, int rc)
{
    char cover[COVER_TEXT_SIZE];
    if (rc == -ENOENT && to->text && cover_hides_state(dir, cover))
        return config_complain(to, rc, "%s", cover);
    if (rc == -ENOENT)
        return config_complain(to, rc,
                               "%s is not a state directory (it has no file `config`); if it is on "
                               "another disk, mount that. Otherwise create one with `paxfs init "
                               "--state %s ...`",
                               dir, SHELL_WORD(dir));
    if (rc == -EBADMSG)
        return config_complain(
            to, rc,
            "%s/config: damaged or edited by hand, so this host's identity is unknown; restore the "
            "file from a backup, or run on another host: paxfs member "
            "replace OLD NEW",
            dir);
    return config_complain(to, rc, "%s/config: cannot be read: %s", dir, strerror(-rc));
}

int config_read(const char *dir, struct config *c, const struct config_complaint *to)
{
    memset(c, 0, sizeof *c);
    char text[CONFIG_SIZE_MAX];
    int rc = note_read(dir, "config", text, sizeof text);
    if (rc < 0)
        return read_failed(to, dir, rc);
    struct config_lines l = {.dir = dir, .name = "config", .to = to, .at = text};
    rc = config_lines_begin(&l);
    c->level = l.level;
    while (rc == 0 && (rc = config_lines_next(&l)) > 0)
        rc = parse_line(&l, c);
    return rc < 0 ? rc : check_parsed(&l, c);
}

/* ---- loading ---- */

static bool is_there(const char *dir, const char *name)
{
    char path[PATH_MAX];
    return snprintf(path, sizeof path, "%s/%s", dir, name) < (int)sizeof path &&
           access(ANCHORED(path), F_OK) == 0;
}

/* A state half of which is another cluster's must not be used. */
static int refuse_unfinished(const char *dir, const struct config_complaint *to)
{
    if (is_there(dir, "recovering"))
        return config_complain(to, -EINPROGRESS,
                               "%s: a recovery was interrupted; finish it with paxfs recover "
                               "--force-new-cluster --state %s",
                               dir, dir);
    if (is_there(dir, "restoring") && !is_there(dir, "config"))
        return config_complain(to, -EINPROGRESS,
                               "%s: a restore was interrupted; run paxfs restore again", dir);
    return 0;
}

#define READS_NOTE     "reads"
#define READS_MAJORITY "majority"

/* Where the choice cannot be read, the one that is right on any host counts. */
static bool read_asks_majority(const char *dir)
{
    char text[64];
    int rc = note_read(dir, READS_NOTE, text, sizeof text);
    return rc != -ENOENT && (rc < 0 || strcmp(text, READS_MAJORITY "\n") == 0);
}

int config_choose_reads(const char *dir, struct config *c, const char *choice)
{
    bool is_majority = strcmp(choice, READS_MAJORITY) == 0;
    if (!is_majority && strcmp(choice, "leases") != 0)
        return -EINVAL;
    int rc = is_majority ? note_write(dir, READS_NOTE, READS_MAJORITY "\n")
                         : note_remove(dir, READS_NOTE);
    if (rc == 0)
        c->asks_majority = is_majority;
    return rc;
}

int config_load_any_copy(const char *dir, struct config *c, char *error, size_t error_size)
{
    struct config_complaint to = {error, error_size};
    int rc = refuse_unfinished(dir, &to);
    if (rc == 0)
        rc = config_read(dir, c, &to);
    if (rc < 0)
        return rc;
    config_read_local(dir, c);
    if (c->member_count == 0)
        return config_complain(&to, -EINPROGRESS,
                               "this host has not joined yet; run paxfs join --state %s --listen "
                               "%s%s%s TOKEN, with a token from paxfs "
                               "member add %s on a member",
                               dir, config_local(c), c->local[0] ? " --advertise " : "",
                               c->local[0] ? c->listen : "", c->name);
    c->asks_majority = read_asks_majority(dir);
    return 0;
}

int config_load(const char *dir, struct config *c, char *error, size_t error_size)
{
    char advice[CONFIG_ADVICE_SIZE];
    struct config_complaint to = {error, error_size};
    int rc = config_load_any_copy(dir, c, error, error_size);
    if (rc == 0 && is_there(dir, "copied"))
        return config_complain(&to, -EPERM, "%s", config_advise_copy(dir, c, advice));
    return rc;
}

bool config_is_arbiter(const char *dir)
{
    struct config c;
    struct config_complaint to = {NULL, 0};
    return config_read(dir, &c, &to) == 0 && c.is_arbiter;
}

bool config_is_light(const char *dir)
{
    struct config c;
    struct config_complaint to = {NULL, 0};
    return config_read(dir, &c, &to) == 0 && c.is_light;
}

int config_write(const char *dir, const struct config *c,
                 int (*put)(const char *dir, const char *name, const char *text))
{
    char text[CONFIG_SIZE_MAX];
    size_t size = (size_t)snprintf(
        text, sizeof text,
        "version=%u\ncluster_id=%016" PRIx64 "\nnode_id=%016" PRIx64 "\nname=%s\nlisten=%s\n%s%s%s",
        c->level ? c->level : LEVEL_FLOOR, c->cluster_id, c->node_id, c->name, c->listen,
        c->has_joined ? "joined=1\n" : "", c->has_taken_part ? "took_part=1\n" : "",
        c->is_arbiter ? "arbiter=1\n" : c->is_light ? "light=1\n" : "");
    if (c->founding_level)
        size += (size_t)snprintf(text + size, sizeof text - size, "founding_level=%u\n",
                                 c->founding_level);
    if (c->begins_with_undo)
        size += (size_t)snprintf(text + size, sizeof text - size, "begins_with_undo=1\n");
    for (uint32_t i = 0; i < c->member_count; i++)
        size += (size_t)snprintf(text + size, sizeof text - size, "member=%s=%s\n",
                                 c->members[i].name, c->members[i].address);
    for (uint32_t i = 0; i < c->member_count; i++)
        if (c->members[i].node_id != 0 && c->members[i].node_id != c->node_id)
            size += (size_t)snprintf(text + size, sizeof text - size, "pin=%s=%016" PRIx64 "\n",
                                     c->members[i].name, c->members[i].node_id);
    ASSERT(size < sizeof text);
    return put(dir, "config", text);
}

int config_pin_members(const char *dir, const struct config *c)
{
    return config_write(dir, c, note_write);
}

int config_take_part(const char *dir, struct config *c)
{
    if (c->has_taken_part)
        return 0;
    c->has_taken_part = true;
    return config_write(dir, c, note_write);
}

/* Orders config_raise_level() with the other changes that a running member makes to the file. */
static pthread_mutex_t file_lock = PTHREAD_MUTEX_INITIALIZER;

/* Each file alone makes a program refuse the directory; `config` is what says that all is done. */
static int write_level(const char *dir, struct config *c, uint32_t level)
{
    char log_dir[PATH_MAX];
    bool is_raised = level > c->level;
    if (snprintf(log_dir, sizeof log_dir, "%s/wal", dir) >= (int)sizeof log_dir)
        return -ENAMETOOLONG;
    int rc = is_raised ? 0 : wal_set_level(log_dir, level);
    if (rc == 0 && level != c->level) {
        uint32_t former = c->level;
        c->level = level;
        rc = config_write(dir, c, note_write);
        if (rc < 0)
            c->level = former;
    }
    return rc == 0 && is_raised ? wal_set_level(log_dir, level) : rc;
}

int config_set_level(const char *dir, struct config *c, uint32_t level)
{
    pthread_mutex_lock(&file_lock);
    int rc = write_level(dir, c, level);
    pthread_mutex_unlock(&file_lock);
    return rc;
}

int config_raise_level(const char *dir, uint32_t level)
{
    struct config c;
    struct config_complaint to = {NULL, 0};
    pthread_mutex_lock(&file_lock);
    int rc = config_read(dir, &c, &to);
    if (rc == 0)
        rc = write_level(dir, &c, level > c.level ? level : c.level);
    pthread_mutex_unlock(&file_lock);
    return rc;
}

void config_begin_membership(const struct config *c, struct membership *m)
{
    struct member members[MEMBERS_MAX];
    memset(members, 0, sizeof members);
    for (uint32_t i = 0; i < c->member_count; i++) {
        members[i].node = c->members[i].node_id;
        memcpy(members[i].name, c->members[i].name, sizeof members[i].name);
        memcpy(members[i].address, c->members[i].address, sizeof members[i].address);
    }
    membership_begin(m, members, c->member_count);
    if (c->founding_level) {
        m->level = c->founding_level;
        m->stale_access = STALE_ACCESS_ROOT;
    }
}

bool config_is_formed(const struct config *c)
{
    for (uint32_t i = 0; i < c->member_count; i++)
        if (c->members[i].node_id == 0)
            return false;
    return true;
}

int config_set_listen(const char *dir, const char *listen)
{
    struct config c;
    struct config_complaint to = {NULL, 0};
    char canonical[ADDRESS_MAX + 1];
    if (!config_address(listen, canonical))
        return -EINVAL;
    pthread_mutex_lock(&file_lock);
    int rc = config_read(dir, &c, &to);
    if (rc == 0) {
        memcpy(c.listen, canonical, sizeof c.listen);
        rc = config_write(dir, &c, note_write);
    }
    pthread_mutex_unlock(&file_lock);
    return rc;
}
