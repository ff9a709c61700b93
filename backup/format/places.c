#include "backup/format/places.h"

#include <errno.h>
#include <unistd.h>

constexpr unsigned OFFSET_BITS = 48;
constexpr uint64_t OFFSET_MAX = (UINT64_C(1) << OFFSET_BITS) - 1;

/* The descriptor is stored plus one, so that no place is PLACE_NONE. */
static int encode(int fd, uint64_t offset, uint64_t *place)
{
    if (offset > OFFSET_MAX)
        return -EFBIG;
    if (fd >= INT16_MAX)
        return -EMFILE;
    *place = (uint64_t)(fd + 1) << OFFSET_BITS | offset;
    return 0;
}

static int add_to_spool(struct places *p, const uint8_t *bytes, size_t size)
{
    while (size > 0) {
        const ssize_t written = pwrite(p->spool, bytes, size, (off_t)p->spool_size);
        if (written <= 0)
            return written < 0 ? -errno : -ENOSPC;
        p->spool_size += (uint64_t)written;
        bytes += written;
        size -= (size_t)written;
    }
    return 0;
}

int places_keep(struct places *p, const uint8_t *bytes, size_t size, uint64_t *place)
{
    const struct places_window *w = &p->window;
    if (!places_reads_pipe(p))
        return encode(w->fd, w->offset + (uint64_t)(bytes - w->bytes), place);
    const int rc = encode(p->spool, p->spool_size, place);
    return rc ? rc : add_to_spool(p, bytes, size);
}

int places_read(uint64_t place, uint8_t *to, size_t size)
{
    const int fd = (int)(place >> OFFSET_BITS) - 1;
    for (size_t done = 0; done < size;) {
        const ssize_t got = pread(fd, to + done, size - done, (off_t)((place & OFFSET_MAX) + done));
        if (got <= 0)
            return -EBADMSG;
        done += (size_t)got;
    }
    return 0;
}
