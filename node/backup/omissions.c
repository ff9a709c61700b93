#include "node/backup/omissions.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/anchor.h"
#include "base/note.h"
#include "base/scoped_lock.h"
#include "fs/store/read/tree_snapshot_query.h"

#define NAME "omissions"
#define KEY  "chunk="

static struct {
    pthread_mutex_t lock;
} writers = {PTHREAD_MUTEX_INITIALIZER};

struct omission {
    uint64_t slot;
    struct lost_chunk chunk;
};

/* A corrupt file counts as empty, because it must not stop the backups. Free *@text in any case. */
static int read_text(const char *state_dir, char **text)
{
    char path[PATH_MAX];
    struct stat file;
    snprintf(path, sizeof path, "%s/" NAME, state_dir);
    if (stat(ANCHORED(path), &file) < 0)
        return errno == ENOENT ? 0 : -errno;
    const size_t room = (size_t)file.st_size + 1;
    *text = malloc(room);
    int rc = *text ? note_read(state_dir, NAME, *text, room) : -ENOMEM;
    if (rc == -EBADMSG)
        **text = '\0';
    return rc == -EBADMSG ? 0 : rc;
}

static bool take_line(char **rest, struct omission *o)
{
    const char *line = *rest ? note_next(rest, KEY) : nullptr;
    if (!line)
        return false;
    char *end;
    o->slot = strtoull(line, &end, 10);
    o->chunk.file = strtoull(end, &end, 10);
    o->chunk.index = strtoull(end, &end, 10);
    return true;
}

static void put_line(FILE *out, struct omission o)
{
    fprintf(out, KEY "%" PRIu64 " %" PRIu64 " %" PRIu64 "\n", o.slot, o.chunk.file, o.chunk.index);
}

int omissions_read(const char *state_dir, uint64_t slot, struct lost_chunks *lost)
{
    LOCK_UNTIL_RETURN(&writers);
    char *text = nullptr;
    struct omission o;
    int rc = read_text(state_dir, &text);
    for (char *rest = text; rc == 0 && take_line(&rest, &o);)
        rc = o.slot == slot ? lost_chunks_add(lost, o.chunk) : 0;
    free(text);
    return rc;
}

static int put_lines(FILE *out, char *old, struct store_reader *r, uint64_t slot,
                     const struct lost_chunks *lost)
{
    struct tree_snapshot snapshot;
    struct omission o;
    while (take_line(&old, &o))
        if (store_snapshot_by_slot(r, o.slot, &snapshot) != -ENOENT &&
            !(o.slot == slot && lost_chunks_has(lost, o.chunk)))
            put_line(out, o);
    for (size_t i = 0; i < lost->count; i++)
        put_line(out, (struct omission){slot, lost->of[i]});
    return ferror(out) ? -ENOMEM : 0;
}

static int rewrite(const char *state_dir, char *old, struct store_reader *r, uint64_t slot,
                   const struct lost_chunks *lost)
{
    char *text;
    size_t size;
    FILE *out = open_memstream(&text, &size);
    if (!out)
        return -ENOMEM;
    int rc = put_lines(out, old, r, slot, lost);
    if (fclose(out) != 0)
        rc = -ENOMEM;
    if (rc == 0)
        rc = size > 0 ? note_write(state_dir, NAME, text) : note_remove(state_dir, NAME);
    free(text);
    return rc;
}

int omissions_add(const char *state_dir, struct store_reader *r, uint64_t slot,
                  const struct lost_chunks *lost)
{
    LOCK_UNTIL_RETURN(&writers);
    char *old = nullptr;
    int rc = read_text(state_dir, &old);
    if (rc == 0 && (old || lost->count > 0))
        rc = rewrite(state_dir, old, r, slot, lost);
    free(old);
    return rc;
}
