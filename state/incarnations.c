#include "state/incarnations.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/note.h"
#include "state/wal/fsck.h"

#define NOTE "incarnations"

enum {
    LINE_SIZE = 2 * 17, /* two numbers of 16 hexadecimal digits, each with a separator */
    /* The first line has the node ID and the count. Unused lines are zero: the size is constant. */
    TEXT_SIZE = (1 + INCARNATIONS_MAX) * LINE_SIZE,
    CHECK_ROOM = 32,
    STEP_MAX = 1 << 24,
};

static struct progress parse_line(const char *text, size_t index)
{
    char *rest = NULL;
    uint64_t first = strtoull(text + index * LINE_SIZE, &rest, 16);
    return (struct progress){first, strtoull(rest, NULL, 16)};
}

static void print_line(char *text, size_t index, struct progress line)
{
    (void)snprintf(text + index * LINE_SIZE, LINE_SIZE + 1, "%016" PRIx64 " %016" PRIx64 "\n",
                   line.life, line.batch);
}

/* A missing or corrupt list is empty, which refuses nothing that the directory can have been. */
static int read_list(const char *dir, uint64_t node_id, struct incarnations *all)
{
    char text[TEXT_SIZE + CHECK_ROOM];
    int rc = note_read(dir, NOTE, text, sizeof text);
    all->count = 0;
    if (rc < 0 || strlen(text) != TEXT_SIZE)
        return rc == -ENOENT || rc == -EBADMSG ? 0 : rc;
    struct progress head = parse_line(text, 0);
    if (head.life == node_id && head.batch <= INCARNATIONS_MAX)
        all->count = (uint32_t)head.batch;
    for (uint32_t i = 0; i < all->count; i++)
        all->ended[i] = parse_line(text, i + 1);
    return 0;
}

static int write_list(const char *dir, uint64_t node_id, const struct incarnations *all)
{
    char text[TEXT_SIZE + 1];
    print_line(text, 0, (struct progress){node_id, all->count});
    for (uint32_t i = 0; i < INCARNATIONS_MAX; i++)
        print_line(text, i + 1, i < all->count ? all->ended[i] : (struct progress){0, 0});
    return note_exchange(dir, NOTE, text);
}

static void append(struct incarnations *all, struct progress last)
{
    uint64_t newest = all->count ? all->ended[all->count - 1].life : 0;
    if (newest > last.life) /* the file `life` was reset with the log, during a rejoin */
        all->count = 0;
    if (newest == last.life || last.life == 0) /* the former: an interrupted start has added it */
        return;
    if (all->count == INCARNATIONS_MAX)
        memmove(all->ended, all->ended + 1, --all->count * sizeof all->ended[0]);
    all->ended[all->count++] = last;
}

int incarnations_begin(const char *dir, const struct config *c, struct progress last,
                       struct incarnations *all, uint64_t *life)
{
    uint64_t random = 0;
    int rc = read_list(dir, c->node_id, all);
    append(all, last);
    if (rc == 0)
        rc = config_random_id(&random);
    if (rc == 0)
        rc = write_list(dir, c->node_id, all);
    if (rc < 0)
        return rc;
    *life = last.life + 1 + random % STEP_MAX;
    return config_begin_life(dir, *life);
}

bool incarnations_contain(const struct incarnations *all, struct progress current,
                          struct progress seen)
{
    if (seen.life >= current.life)
        return seen.life == current.life && seen.batch <= current.batch;
    for (uint32_t i = 0; i < all->count; i++)
        if (all->ended[i].life == seen.life)
            return seen.batch <= all->ended[i].batch;
    return all->count == 0 || seen.life < all->ended[0].life;
}

enum kinship incarnations_compare(const char *dir, const char *other, uint64_t node_id)
{
    struct incarnations all;
    struct progress own = {0}, theirs = {0};
    if (config_life(dir, &own.life) < 0 || config_life(other, &theirs.life) < 0)
        return KINSHIP_SEPARATE;
    own.batch = node_fsck_last_batch(dir);
    theirs.batch = node_fsck_last_batch(other);
    if (own.life == theirs.life)
        return own.batch < theirs.batch ? KINSHIP_BEHIND : KINSHIP_CONTAINS;
    if (own.life < theirs.life)
        return read_list(other, node_id, &all) == 0 && incarnations_contain(&all, theirs, own)
                   ? KINSHIP_BEHIND
                   : KINSHIP_SEPARATE;
    return read_list(dir, node_id, &all) == 0 && incarnations_contain(&all, own, theirs)
               ? KINSHIP_CONTAINS
               : KINSHIP_SEPARATE;
}
