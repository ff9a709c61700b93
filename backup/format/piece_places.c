#include "backup/format/piece_places.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "backup/format/places.h"

struct piece_run {
    uint64_t body, place;
    uint32_t distance;
    uint16_t first, count;
};

static bool extend(struct piece_run *run, struct piece piece, uint64_t place)
{
    if (run->body != piece.body || run->first + run->count != piece.index)
        return false;
    if (run->count == 1)
        run->distance = (uint32_t)(place - run->place);
    if (place != run->place + (uint64_t)run->count * run->distance)
        return false;
    run->count++;
    return true;
}

int piece_places_add(struct piece_places *p, struct piece piece, uint64_t place)
{
    if (p->count > 0 && extend(&p->runs[p->count - 1], piece, place))
        return 0;
    if (p->count == p->room) {
        struct piece_run *larger = reallocarray(p->runs, 2 * p->room + 16, sizeof *larger);
        if (!larger)
            return -ENOMEM;
        p->runs = larger;
        p->room = 2 * p->room + 16;
    }
    p->runs[p->count++] =
        (struct piece_run){.body = piece.body, .place = place, .first = piece.index, .count = 1};
    return 0;
}

static int by_first_piece(const void *left, const void *right)
{
    const struct piece_run *a = left, *b = right;
    return a->body == b->body ? a->first - b->first : (a->body > b->body) - (a->body < b->body);
}

void piece_places_sort(struct piece_places *p)
{
    if (p->count > 0)
        qsort(p->runs, p->count, sizeof *p->runs, by_first_piece);
}

int piece_places_read(const struct piece_places *p, struct body body, uint8_t *to)
{
    const struct piece_run *run = nullptr;
    for (size_t index = 0; index < body_piece_count(body.size); index++) {
        const struct piece_run next = {.body = body.number, .first = (uint16_t)index};
        if (p->count > 0 && (!run || index == (size_t)run->first + run->count))
            run = bsearch(&next, p->runs, p->count, sizeof next, by_first_piece);
        const size_t at = index * BODY_PIECE_SIZE;
        if (!run || places_read(run->place + (index - run->first) * run->distance, to + at,
                                MIN(BODY_PIECE_SIZE, body.size - at)))
            return -EBADMSG;
    }
    return 0;
}

void piece_places_deinit(struct piece_places *p)
{
    free(p->runs);
    *p = (struct piece_places){};
}
