#include "fs/mirror/mirror.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/escape.h"
#include "fs/mirror/attributes.h"
#include "fs/mirror/execute.h"
#include "fs/mirror/steps.h"

static void describe_first(void *context, const char *verb, const struct mirror_entry *e, int error)
{
    char *message = context, escaped[MIRROR_MESSAGE_SIZE / 2];
    if (message[0])
        return;
    char *path = e && e->parent ? mirror_entry_path(e, "") : NULL;
    snprintf(message, MIRROR_MESSAGE_SIZE, "cannot %s %s: %s", verb,
             escape(path ? path + 1 : "the directory", "", escaped, sizeof escaped),
             mirror_strerror(error));
    free(path);
}

static void describe_unless_lost(void *context, const char *verb, const struct mirror_entry *e,
                                 int error)
{
    if (error != EBADMSG)
        describe_first(context, verb, e, error);
}

static int mirror(int source, int target, bool omits_lost, char message[MIRROR_MESSAGE_SIZE])
{
    struct mirror_plan p = {.source.root = source,
                            .target.root = target,
                            .checks_data = omits_lost,
                            .context = message,
                            .on_error = omits_lost ? describe_unless_lost : describe_first};
    message[0] = '\0';
    int rc = mirror_plan_scan(&p);
    if (rc == 0)
        rc = mirror_plan_make(&p);
    if (rc == 0)
        rc = mirror_execute(&p);
    mirror_plan_deinit(&p);
    return rc == -EBADMSG && omits_lost ? 0 : rc;
}

int mirror_directory(int source, int target, char message[MIRROR_MESSAGE_SIZE])
{
    return mirror(source, target, false, message);
}

/* Builds a plan in which *@e, the source's entry @name, is missing from the target. */
static int plan_copy(struct mirror_plan *p, const char *name, struct mirror_entry **e)
{
    const struct stat dir = {.st_mode = S_IFDIR};
    struct stat st;
    if (fstatat(p->source.root, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
        return -errno;
    struct mirror_entry *root = mirror_tree_add(&p->source, NULL, "", &dir);
    if (root && (root->partner = mirror_tree_add(&p->target, NULL, "", &dir)))
        *e = mirror_tree_add(&p->source, root, name, &st);
    return *e ? 0 : -ENOMEM;
}

static int fill_directory(struct mirror_worker *w, const struct mirror_entry *e, bool omits_lost,
                          char message[MIRROR_MESSAGE_SIZE])
{
    int source = mirror_cursor_enter(&w->source, e);
    int target = source < 0 ? source : mirror_cursor_enter(&w->target, e->partner);
    return target < 0 ? target : mirror(source, target, omits_lost, message);
}

int mirror_copy(int from, const char *name, int to, const char *new_name, bool omits_lost,
                char message[MIRROR_MESSAGE_SIZE])
{
    struct mirror_plan p = {.source.root = from,
                            .target.root = to,
                            .skips_root = true,
                            .lock = PTHREAD_MUTEX_INITIALIZER};
    struct mirror_worker w = mirror_worker_of(&p);
    struct mirror_entry *e = NULL;
    message[0] = '\0';
    int rc = plan_copy(&p, name, &e);
    if (rc == 0)
        rc = mirror_step_create_copy(&w, e, new_name);
    if (rc == 0 && mirror_entry_is_dir(e))
        rc = fill_directory(&w, e, omits_lost, message);
    if (rc < 0)
        describe_first(message, "copy", e, -rc);
    mirror_worker_close(&w);
    mirror_plan_deinit(&p);
    return rc;
}

static int remove_tree(int dir, const char *name)
{
    if (unlinkat(dir, name, 0) == 0 || errno == ENOENT)
        return 0;
    if (errno != EISDIR)
        return -errno;
    struct mirror_plan p = {.target.root = openat(dir, name, O_PATH | O_NOFOLLOW | O_CLOEXEC),
                            .lock = PTHREAD_MUTEX_INITIALIZER};
    if (p.target.root < 0)
        return -errno;
    struct mirror_worker w = mirror_worker_of(&p);
    const struct mirror_entry *failed;
    int rc = mirror_tree_scan(&p.target, &failed);
    for (size_t i = p.target.count; rc == 0 && i-- > 1;)
        rc = mirror_step_remove(&w, p.target.entries[i]);
    mirror_worker_close(&w);
    mirror_plan_deinit(&p);
    close(p.target.root);
    return rc == 0 && unlinkat(dir, name, AT_REMOVEDIR) < 0 ? -errno : rc;
}

int mirror_remove_temporaries(int dir, const char *name)
{
    const struct mirror_temporary temporary = mirror_temporary_of(name, 0);
    DIR *stream = opendir(mirror_link_of(dir).path);
    int rc = 0;
    if (!stream)
        return -errno;
    for (bool is_done = false; rc == 0 && !is_done;) {
        errno = 0;
        const struct dirent *d = readdir(stream);
        is_done = !d;
        if (!d)
            rc = -errno;
        else if (strncmp(d->d_name, temporary.name, MIRROR_PREFIX_SIZE) == 0)
            rc = remove_tree(dir, d->d_name);
    }
    closedir(stream);
    return rc;
}
