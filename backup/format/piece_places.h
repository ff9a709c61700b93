/* backup/format/piece_places.h: the places (backup/format/places.h) of the pieces of bodies
 * (fs/store/records/body.h). The pieces of a body are normally at equal distances, and then share
 * one entry of 24 bytes. */
#ifndef BACKUP_PIECE_PLACES_H
#define BACKUP_PIECE_PLACES_H

#include "fs/store/records/body.h"

struct piece {
    uint64_t body;
    uint16_t index;
};

/* Start with zeroes. */
struct piece_places {
    struct piece_run *runs;
    size_t count, room;
};

/* Returns 0 or -ENOMEM. */
[[nodiscard]] int piece_places_add(struct piece_places *p, struct piece piece, uint64_t place);
/* Call after the last addition. */
void piece_places_sort(struct piece_places *p);
/* Reads all pieces of @body, unverified. Returns 0 or -EBADMSG. */
[[nodiscard]] int piece_places_read(const struct piece_places *p, struct body body, uint8_t *to);
void piece_places_deinit(struct piece_places *p);

#endif
