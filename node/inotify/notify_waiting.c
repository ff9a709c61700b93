#include "node/inotify/notify_waiting.h"

#include <assert.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/anchor.h"
#include "fs/attr.h"

#define CHANGES (REPLAY_MODIFY | REPLAY_ATTRIB | REPLAY_CLOSE)

struct record {
    uint64_t ino, parent;
    uint32_t type;
    uint32_t actions; /* within REPLAY_NAME_CHANGES or CHANGES */
    char name[FILE_NAME_MAX + 1];
};

static_assert(REPLAY_MOVE_OUT == 16 && REPLAY_MOVE_IN == 32 && REPLAY_CREATE == 64,
              "they are stored");
static_assert(REPLAY_MODIFY == 512 && REPLAY_ATTRIB == 1024 && REPLAY_CLOSE == 2048,
              "they are stored");

static const char *waiting_path(const char *state_dir, const char *suffix, char path[PATH_MAX])
{
    (void)snprintf(path, PATH_MAX, "%s/notify.waiting%s", state_dir, suffix);
    return path;
}

static void append(void *file, const struct replay_item *item)
{
    struct record r = {
        .ino = item->ino, .parent = item->parent, .type = item->type, .actions = item->actions};
    memcpy(r.name, item->name, sizeof r.name);
    (void)fwrite(&r, sizeof r, 1, file); /* the caller checks ferror() */
}

void notify_waiting_save(struct notify_queue *q, const char *state_dir)
{
    char path[PATH_MAX], temporary[PATH_MAX];
    if (!q->has_unsaved)
        return;
    int fd = open(ANCHORED(waiting_path(state_dir, ".new", temporary)),
                  O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0)
        return;
    FILE *file = fdopen(fd, "w");
    if (!file) {
        close(fd);
        return;
    }
    notify_queue_list_waiting(q, append, file);
    bool is_complete = !ferror(file);
    if (fclose(file) == 0 && is_complete &&
        rename(ANCHORED(temporary), ANCHORED(waiting_path(state_dir, "", path))) == 0)
        notify_queue_on_saved(q);
    else
        (void)unlink(ANCHORED(temporary));
}

void notify_waiting_load(struct notify_queue *q, const char *state_dir)
{
    char path[PATH_MAX];
    struct record r;
    FILE *file = fopen(ANCHORED(waiting_path(state_dir, "", path)), "re");
    if (!file)
        return;
    q->position = NOTIFY_SAVED;
    while (fread(&r, sizeof r, 1, file) == 1) {
        const struct fs_event_name name = {r.parent, r.name,
                                           (uint32_t)strnlen(r.name, FILE_NAME_MAX)};
        if (r.actions ==
            REPLAY_MOVE_OUT) /* as a rename, which keeps a name in a removed directory */
            notify_queue_add_removal(q, r.ino, r.type, name, FS_ROOT_INO);
        else if (r.actions & REPLAY_NAME_CHANGES)
            notify_queue_add(q, r.ino, r.type, name, r.actions & REPLAY_NAME_CHANGES);
        else if (r.actions & CHANGES)
            notify_queue_add(q, r.ino, r.type, name, r.actions & CHANGES);
    }
    (void)fclose(file);
}

void notify_waiting_forget(const char *state_dir)
{
    char path[PATH_MAX];
    (void)unlink(ANCHORED(waiting_path(state_dir, "", path)));
}
