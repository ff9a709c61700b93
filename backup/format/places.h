/* backup/format/places.h: remembers where bytes of a backup are, so that they can be read later.
 *
 * A place consists of a descriptor and an offset in its file. A pipe cannot be read again, so the
 * bytes that may be needed are copied to a temporary file, the spool, and their place is there.
 * Nothing here is verified: the reader compares the bytes with their hash. */
#ifndef BACKUP_PLACES_H
#define BACKUP_PLACES_H

#include <stddef.h>
#include <stdint.h>

constexpr uint64_t PLACE_NONE = 0; /* the bytes were not kept */
/* No place has this bit. */
constexpr uint64_t PLACE_FREE_BIT = UINT64_C(1) << 63;
constexpr int PLACES_PIPE = -1;

/* A part of a backup that is in memory. */
struct places_window {
    int fd; /* or PLACES_PIPE */
    uint64_t offset;
    const uint8_t *bytes;
};

struct places {
    struct places_window window; /* set by the reader of the backup */
    int spool;                   /* an empty file, which the owner opens and closes */
    uint64_t spool_size;
};

static inline bool places_reads_pipe(const struct places *p)
{
    return p->window.fd == PLACES_PIPE;
}

/* Finds the place of @bytes, which are in the window. Returns 0 or -errno. */
[[nodiscard]] int places_keep(struct places *p, const uint8_t *bytes, size_t size, uint64_t *place);
/* Returns 0, or -EBADMSG if the bytes cannot be read. */
[[nodiscard]] int places_read(uint64_t place, uint8_t *to, size_t size);

#endif
