#include "migrate/backup/old_whole.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/cursor.h"

constexpr size_t PIECE_SIZE = 256 << 10;

static const char truncated[] = "the backup is truncated (cut short)" BACKUP_REMEDY;

struct input {
    int fd;
    XXH3_state_t *hash;
    uint8_t *buffer;
    uint64_t body_size;
    const char *problem;
};

static int refuse(struct input *i, const char *problem)
{
    i->problem = problem;
    return -EBADMSG;
}

/* Returns the size that was read, which is less than @size only at the end, or -errno. */
static ssize_t read_full(int fd, uint8_t *bytes, size_t size)
{
    size_t done = 0;
    for (ssize_t got; done < size && (got = read(fd, bytes + done, size - done)) != 0;) {
        if (got < 0 && errno != EINTR)
            return -errno;
        done += got < 0 ? 0 : (size_t)got;
    }
    return (ssize_t)done;
}

/* The size of a pipe is unknown, so the last bytes that were read are always held back at the start
 * of the buffer. At the end, they are the trailer. */
static int read_body(struct input *i, old_whole_take *take, void *context)
{
    ssize_t got = read_full(i->fd, i->buffer, OLD_WHOLE_TRAILER_SIZE);
    if (got != OLD_WHOLE_TRAILER_SIZE)
        return got < 0 ? (int)got : refuse(i, truncated);
    while ((got = read_full(i->fd, i->buffer + OLD_WHOLE_TRAILER_SIZE, PIECE_SIZE)) > 0) {
        XXH3_64bits_update(i->hash, i->buffer, (size_t)got);
        int rc = take(context, i->buffer, (size_t)got);
        if (rc)
            return rc;
        i->body_size += (uint64_t)got;
        memmove(i->buffer, i->buffer + got, OLD_WHOLE_TRAILER_SIZE);
    }
    return (int)got;
}

static int check_trailer(struct input *i)
{
    struct cursor c = cursor_of(i->buffer, OLD_WHOLE_TRAILER_SIZE);
    if (cursor_u64(&c) != OLD_WHOLE_TRAILER_MAGIC || cursor_u64(&c) != i->body_size)
        return refuse(i, truncated);
    XXH3_64bits_update(i->hash, i->buffer, OLD_WHOLE_TRAILER_SIZE - c.left);
    if (cursor_u64(&c) != XXH3_64bits_digest(i->hash))
        return refuse(i, "the backup has a wrong checksum" BACKUP_REMEDY);
    return 0;
}

int old_whole_read(int fd, const uint8_t header[BACKUP_HEADER_SIZE], old_whole_take *take,
                   void *context, char *error, size_t error_size)
{
    struct input i = {.fd = fd,
                      .hash = XXH3_createState(),
                      .buffer = malloc(OLD_WHOLE_TRAILER_SIZE + PIECE_SIZE)};
    int rc = -ENOMEM;
    if (i.hash && i.buffer) {
        XXH3_64bits_reset(i.hash);
        XXH3_64bits_update(i.hash, header, BACKUP_HEADER_SIZE);
        rc = read_body(&i, take, context);
    }
    if (rc == 0)
        rc = check_trailer(&i);
    if (i.problem)
        (void)snprintf(error, error_size, "%s", i.problem);
    XXH3_freeState(i.hash);
    free(i.buffer);
    return rc;
}

bool old_whole_is_intact(const uint8_t *bytes, size_t size)
{
    if (size < BACKUP_HEADER_SIZE + OLD_WHOLE_TRAILER_SIZE)
        return false;
    struct cursor stored = cursor_of(bytes + size - 8, 8);
    return cursor_u64(&stored) == XXH3_64bits(bytes, size - 8);
}
