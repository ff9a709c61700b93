#include "fs/store/maintenance/backup.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/cursor.h"
#include "base/level.h"
#include "base/limits.h"

enum {
    PIECE_SIZE = 256 << 10,
    LOOK_MS = 100, /* how often one that waits looks whether it is still to */
};
#define TRAILER_MAGIC UINT64_C(0x31646e65736678f0)

/* ---- header and trailer ---- */

void backup_header_encode(const struct backup_header *h, uint8_t bytes[BACKUP_HEADER_SIZE])
{
    struct writer w = writer_of(bytes, BACKUP_HEADER_SIZE);
    write_u64(&w, BACKUP_MAGIC);
    write_u32(&w, h->level ? h->level : LEVEL_FIRST);
    write_u64(&w, h->cluster_id);
    write_u64(&w, h->slot);
    write_u64(&w, h->time_ns);
    write_u64(&w, XXH3_64bits(bytes, w.size));
    ASSERT(!w.failed);
    ASSERT(w.size == BACKUP_HEADER_SIZE);
}

static void trailer_encode(XXH3_state_t *hash, uint64_t body, uint8_t bytes[BACKUP_TRAILER_SIZE])
{
    struct writer w = writer_of(bytes, BACKUP_TRAILER_SIZE);
    write_u64(&w, TRAILER_MAGIC);
    write_u64(&w, body);
    XXH3_64bits_update(hash, bytes, w.size);
    write_u64(&w, XXH3_64bits_digest(hash));
    ASSERT(!w.failed);
    ASSERT(w.size == BACKUP_TRAILER_SIZE);
}

const char *backup_header_decode(const uint8_t bytes[BACKUP_HEADER_SIZE], struct backup_header *h)
{
    struct cursor c = cursor_of(bytes, BACKUP_HEADER_SIZE);
    if (cursor_u64(&c) != BACKUP_MAGIC)
        return "not a paxfs backup" BACKUP_MAGIC_REMEDY;
    h->level = cursor_u32(&c);
    h->cluster_id = cursor_u64(&c);
    h->slot = cursor_u64(&c);
    h->time_ns = cursor_u64(&c);
    if (cursor_u64(&c) != XXH3_64bits(bytes, BACKUP_HEADER_SIZE - 8))
        return "the backup header is corrupt" BACKUP_REMEDY;
    return NULL;
}

/* ---- writing ---- */

struct output {
    int fd;
    const struct backup_patience *patience;
    XXH3_state_t *hash;
    uint64_t size;
};

/* Wait until the output has room. */
static int await_room(const struct output *o)
{
    const struct backup_patience *p = o->patience;
    uint64_t began_ns = clock_now_ns();
    for (;;) {
        struct pollfd poll_fd = {.fd = o->fd, .events = POLLOUT};
        int ready = poll(&poll_fd, 1, LOOK_MS);
        if (ready < 0 && errno != EINTR)
            return -errno;
        if (atomic_load(p->is_cancelled))
            return -ECANCELED;
        if (ready > 0)
            return 0; /* a hang-up too: the write says so */
        if (clock_now_ns() - began_ns > p->idle_ns)
            return -ETIMEDOUT;
    }
}

static int put(struct output *o, const uint8_t *bytes, size_t size)
{
    if (atomic_load(o->patience->is_cancelled))
        return -ECANCELED;
    while (size > 0) {
        ssize_t written = write(o->fd, bytes, size);
        int rc = written >= 0 ? 0 : -errno;
        if (rc == -EAGAIN)
            rc = await_room(o);
        if (rc < 0 && rc != -EINTR)
            return rc;
        if (written <= 0)
            continue;
        bytes += written;
        size -= (size_t)written;
        o->size += (uint64_t)written;
    }
    return 0;
}

int backup_put(int out, const struct backup_patience *p, const uint8_t *bytes, size_t size)
{
    return put(&(struct output){.fd = out, .patience = p}, bytes, size);
}

static int put_hashed(struct output *o, const uint8_t *bytes, size_t size)
{
    XXH3_64bits_update(o->hash, bytes, size);
    return put(o, bytes, size);
}

/* Bytes; 0: the end; -errno. */
static ssize_t read_some(int fd, uint8_t *bytes, size_t room)
{
    ssize_t got;
    do {
        got = read(fd, bytes, room);
    } while (got < 0 && errno == EINTR);
    return got < 0 ? -errno : got;
}

static int put_body(struct output *o, int in, uint8_t *piece)
{
    for (;;) {
        ssize_t got = read_some(in, piece, PIECE_SIZE);
        if (got <= 0)
            return (int)got;
        int rc = put_hashed(o, piece, (size_t)got);
        if (rc < 0)
            return rc;
    }
}

static int write_parts(struct output *o, int in, uint8_t *piece, const struct backup_header *h,
                       int (*is_whole)(void *context), void *context)
{
    uint8_t header[BACKUP_HEADER_SIZE], trailer[BACKUP_TRAILER_SIZE];
    backup_header_encode(h, header);
    int rc = put_hashed(o, header, sizeof header);
    if (rc == 0)
        rc = put_body(o, in, piece);
    if (rc == 0)
        rc = is_whole(context);
    if (rc < 0)
        return rc;
    trailer_encode(o->hash, o->size - sizeof header, trailer);
    return put(o, trailer, sizeof trailer);
}

int backup_write(int in, int out, const struct backup_header *h, const struct backup_patience *p,
                 int (*is_whole)(void *context), void *context, uint64_t *size)
{
    struct output o = {.fd = out, .patience = p, .hash = XXH3_createState()};
    uint8_t *piece = malloc(PIECE_SIZE);
    int rc = -ENOMEM;
    if (o.hash && piece) {
        XXH3_64bits_reset(o.hash);
        rc = write_parts(&o, in, piece, h, is_whole, context);
    }
    *size = o.size;
    XXH3_freeState(o.hash);
    free(piece);
    return rc;
}

/* ---- reading ---- */

struct input {
    int fd;
    const uint8_t *start;
    size_t start_size;
    XXH3_state_t *hash;
    uint8_t *piece;
    char *error;
    size_t error_size;
};

static int damaged(const struct input *i, const char *why)
{
    if (i->error_size)
        snprintf(i->error, i->error_size, "%s", why);
    return -EBADMSG;
}

static const char cut_text[] = "the backup is truncated (cut short)" BACKUP_REMEDY;

/* Fills @bytes. Returns the size read, which is less than @size only at the end, or -errno. */
static ssize_t read_full(int fd, uint8_t *bytes, size_t size)
{
    size_t done = 0;
    while (done < size) {
        ssize_t got = read_some(fd, bytes + done, size - done);
        if (got < 0)
            return got;
        if (got == 0)
            break;
        done += (size_t)got;
    }
    return (ssize_t)done;
}

static int read_header(const struct input *i, struct backup_header *h)
{
    uint8_t bytes[BACKUP_HEADER_SIZE];
    bool is_rewound = lseek(i->fd, 0, SEEK_SET) == 0;
    if (!is_rewound && errno != ESPIPE)
        return -errno;
    size_t known = is_rewound ? 0 : i->start_size;
    if (known)
        memcpy(bytes, i->start, known);
    ssize_t got = read_full(i->fd, bytes + known, sizeof bytes - known);
    if (got == -EISDIR)
        return damaged(i, "not a paxfs backup: it is a directory");
    if (got < 0)
        return (int)got;
    if (known + (size_t)got < sizeof bytes)
        return damaged(i, "not a paxfs backup: the file is too short");
    const char *why = backup_header_decode(bytes, h);
    if (!why && h->level > level_known())
        why = LEVEL_UNKNOWN;
    if (why)
        return damaged(i, why);
    XXH3_64bits_update(i->hash, bytes, sizeof bytes);
    return 0;
}

/* The size of a pipe is unknown, so the last BACKUP_TRAILER_SIZE bytes that were read are always
 * held back at the start of the buffer. At the end, they are the trailer. */
static int read_body(const struct input *i, uint64_t *body,
                     int (*take)(void *context, const void *bytes, size_t size), void *context)
{
    ssize_t got = read_full(i->fd, i->piece, BACKUP_TRAILER_SIZE);
    if (got != BACKUP_TRAILER_SIZE)
        return got < 0 ? (int)got : damaged(i, cut_text);
    while ((got = read_full(i->fd, i->piece + BACKUP_TRAILER_SIZE, PIECE_SIZE)) > 0) {
        XXH3_64bits_update(i->hash, i->piece, (size_t)got);
        int rc = take ? take(context, i->piece, (size_t)got) : 0;
        if (rc)
            return rc;
        *body += (uint64_t)got;
        memmove(i->piece, i->piece + got, BACKUP_TRAILER_SIZE);
    }
    return (int)got;
}

static int check_trailer(const struct input *i, uint64_t body)
{
    uint8_t right[BACKUP_TRAILER_SIZE];
    trailer_encode(i->hash, body, right);
    if (memcmp(i->piece, right, 16) != 0)
        return damaged(i, cut_text);
    return memcmp(i->piece, right, sizeof right) == 0
               ? 0
               : damaged(i, "the backup has a wrong checksum" BACKUP_REMEDY);
}

int backup_read_rest(int fd, const uint8_t *start, size_t start_size, struct backup_header *h,
                     int (*take)(void *context, const void *bytes, size_t size), void *context,
                     char *error, size_t error_size)
{
    ASSERT(start_size <= BACKUP_HEADER_SIZE);
    struct input i = {.fd = fd,
                      .start = start,
                      .start_size = start_size,
                      .hash = XXH3_createState(),
                      .piece = malloc(BACKUP_TRAILER_SIZE + PIECE_SIZE),
                      .error = error,
                      .error_size = error_size};
    uint64_t body = 0;
    int rc = -ENOMEM;
    if (i.hash && i.piece) {
        XXH3_64bits_reset(i.hash);
        rc = read_header(&i, h);
    }
    if (rc == 0)
        rc = read_body(&i, &body, take, context);
    if (rc == 0)
        rc = check_trailer(&i, body);
    XXH3_freeState(i.hash);
    free(i.piece);
    return rc;
}
