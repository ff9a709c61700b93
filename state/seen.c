#include "state/seen.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/disk.h"
#include "base/note.h"

#define NOTE "seen"

enum { TEXT_SIZE = MEMBERS_MAX * 3 * 17 + 32 }; /* three numbers in a line, and the checksum */

void seen_read(const char *state_dir, struct seen *s)
{
    char text[TEXT_SIZE], *at = text;
    *s = (struct seen){0};
    if (note_read(state_dir, NOTE, text, sizeof text) < 0)
        return;
    for (struct seen_node *n = s->nodes; n < s->nodes + MEMBERS_MAX; n++) {
        n->node_id = strtoull(at, &at, 16);
        n->progress.life = strtoull(at, &at, 16);
        n->progress.batch = strtoull(at, &at, 16);
    }
}

int seen_write(const char *state_dir, const struct seen *s)
{
    char text[TEXT_SIZE];
    size_t size = 0;
    for (const struct seen_node *n = s->nodes; n < s->nodes + MEMBERS_MAX; n++)
        size += (size_t)snprintf(text + size, sizeof text - size,
                                 "%016" PRIx64 " %016" PRIx64 " %016" PRIx64 "\n", n->node_id,
                                 n->progress.life, n->progress.batch);
    return note_put(state_dir, NOTE, text, disk_exchange_unsynced);
}

static uint32_t index_of(const struct seen *s, uint64_t node_id)
{
    uint32_t i = 0;
    while (i < MEMBERS_MAX && s->nodes[i].node_id != node_id)
        i++;
    return i;
}

struct progress seen_find(const struct seen *s, uint64_t node_id)
{
    uint32_t i = index_of(s, node_id);
    return i < MEMBERS_MAX ? s->nodes[i].progress : (struct progress){0, 0};
}

bool seen_update(struct seen *s, const struct membership *members, uint64_t node_id,
                 struct progress progress)
{
    struct progress known = seen_find(s, node_id);
    if (progress.life < known.life ||
        (progress.life == known.life && progress.batch <= known.batch))
        return false;
    uint32_t i = index_of(s, node_id);
    if (i == MEMBERS_MAX)
        i = index_of(s, 0);
    for (uint32_t k = 0; i == MEMBERS_MAX && k < MEMBERS_MAX; k++)
        if (membership_seat(members, s->nodes[k].node_id) == MEMBERS_MAX)
            i = k;
    if (i == MEMBERS_MAX)
        return false;
    s->nodes[i] = (struct seen_node){node_id, progress};
    return true;
}
