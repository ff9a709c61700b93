#include "cli/snapshot/restore/lock_list.h"

#include <ctype.h>
#include <errno.h>
#include <json-c/json.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>

#include "cli/snapshot/restore/wrappers.h"
#include "rpc/admin.h"

enum { LINE_SIZE = 1024 };

static int fail(struct lock_list *list, const char *cause)
{
    snprintf(list->error, sizeof list->error, "%s", cause);
    return -1;
}

static int add(struct lock_list *list, const struct listed_lock *lock)
{
    if (strcmp(lock->state, "held") != 0 && strcmp(lock->state, "silent") != 0)
        return 0;
    if (list->count == list->room) {
        struct listed_lock *items = reallocarray(list->items, 2 * list->room + 1, sizeof *items);
        if (!items)
            return fail(list, strerror(ENOMEM));
        list->items = items;
        list->room = 2 * list->room + 1;
    }
    list->items[list->count++] = *lock;
    return 0;
}

/* ---- from the admin socket ---- */

static int add_reply(struct lock_list *list, const msgpack_object *result)
{
    const msgpack_object_array *locks = admin_get_array(result, "locks");
    int rc = admin_get(result, "locks") ? 0 : fail(list, "the daemon's reply has no list");
    for (uint32_t i = 0; rc == 0 && i < locks->size; i++) {
        const msgpack_object *entry = &locks->ptr[i];
        struct listed_lock lock = {.ino = admin_get_u64(entry, "inode", 0),
                                   .pid = (pid_t)admin_get_u64(entry, "pid", 0),
                                   .is_exclusive = admin_get_bool(entry, "exclusive", false)};
        admin_get_text(entry, "state", lock.state, sizeof lock.state, "held");
        admin_get_text(entry, "kind", lock.kind, sizeof lock.kind, "?");
        admin_get_text(entry, "host", lock.host, sizeof lock.host, "?");
        rc = add(list, &lock);
    }
    return rc;
}

/* Returns 0, -1, or 1 if the daemon does not serve the request. */
static int ask_daemon(const char *state_dir, uint64_t ino, struct lock_list *list)
{
    struct admin_response response;
    struct buffer params = {0};
    pack_map(&params, 2);
    pack_key_bool(&params, "has_deadline", true); /* only the last release's daemon reads it */
    pack_key_u64(&params, "inode", ino);
    int rc = admin_ask(state_dir, "locks_below", &params, -1, 0, &response);
    buffer_deinit(&params);
    if (rc < 0)
        return response.code == ADMIN_NO_QUORUM || response.cause == ETIMEDOUT
                   ? fail(list, "no quorum has replied")
                   : 1;
    rc = add_reply(list, &response.result);
    admin_response_deinit(&response);
    return rc;
}

/* ---- from the mount ---- */

static FILE *open_report(const char *mount, const char *name)
{
    char path[PATH_MAX + 32];
    snprintf(path, sizeof path, "%s/.paxfs/%s", mount, name);
    return fopen(path, "re");
}

/* @line is a row of render_locks(). That public table is all that the daemon offers to an
 * ordinary user. */
static int add_line(struct lock_list *list, const char *line)
{
    char ino[LOCK_WORD_SIZE], mode[LOCK_WORD_SIZE], pid[LOCK_WORD_SIZE];
    struct listed_lock lock;
    if (sscanf(line, "%63s %63s %63s %63s %*s %*s %63s %63s", ino, lock.state, lock.kind, mode,
               lock.host, pid) != 6)
        return fail(list, ".paxfs/locks has a malformed line");
    lock.ino = strtoull(ino, NULL, 10);
    lock.pid = (pid_t)strtol(pid, NULL, 10);
    lock.is_exclusive = strcmp(mode, "write") == 0;
    return add(list, &lock);
}

static bool can_read_attribute(const char *mount, const char *name)
{
    return getxattr(mount, name, NULL, 0) >= 0 || errno == ENODATA;
}

static int read_mount(const char *mount, struct lock_list *list)
{
    char line[LINE_SIZE];
    /* The first read waits until this host's changes are applied, and the second for a quorum. */
    bool is_current =
        can_read_attribute(mount, "paxfs.usage") && can_read_attribute(mount, "paxfs.lock_slot");
    FILE *file = is_current ? open_report(mount, "locks") : NULL;
    if (!file)
        return fail(list, strerror(errno));
    bool is_list =
        fgets(line, sizeof line, file) && (strstr(line, "INODE") || strstr(line, "no locks"));
    int rc = 0;
    while (is_list && rc == 0 && fgets(line, sizeof line, file))
        if (isdigit((unsigned char)line[strspn(line, " ")]))
            rc = add_line(list, line);
    if (!is_list || ferror(file))
        rc = fail(list, "cannot read the list in .paxfs/locks");
    fclose(file);
    return rc;
}

/* Leaves @name unchanged after an error. */
static void read_host_name(const char *mount, char name[LOCK_WORD_SIZE])
{
    FILE *file = open_report(mount, "status.json");
    if (!file)
        return;
    json_object *status = json_object_from_fd(fileno(file)), *value = NULL;
    if (json_pointer_get(status, "/node/name", &value) == 0 && value)
        snprintf(name, LOCK_WORD_SIZE, "%s", json_object_get_string(value));
    json_object_put(status);
    fclose(file);
}

static void omit_wrappers(const char *mount, dev_t device, struct lock_list *list)
{
    char host[LOCK_WORD_SIZE] = "";
    struct wrappers wrappers;
    size_t kept = 0;
    read_host_name(mount, host);
    wrappers_find(&wrappers, device);
    for (size_t i = 0; i < list->count; i++) {
        const struct listed_lock *l = &list->items[i];
        if (strcmp(l->kind, "flock") != 0 || strcmp(l->host, host) != 0 ||
            !wrappers_own_flock(&wrappers, l->ino, l->pid))
            list->items[kept++] = *l;
    }
    list->count = kept;
}

int lock_list_fetch(const struct place *target, const struct stat *top, struct lock_list *list)
{
    char mount[PATH_MAX], state_dir[PATH_MAX];
    *list = (struct lock_list){.count = 0};
    snprintf(mount, sizeof mount, "%.*s", (int)target->mount_size, target->path);
    if (place_state_dir(target, state_dir) < 0)
        return fail(list, "the daemon of the mount was not found");
    int rc = ask_daemon(state_dir, top->st_ino, list);
    if (rc == 1)
        rc = read_mount(mount, list);
    if (rc == 0 && list->count > 0)
        omit_wrappers(mount, top->st_dev, list);
    return rc;
}
