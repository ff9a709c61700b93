#include "fs/fuse/tables/core_dump.h"

#include <elf.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

enum {
    DUMPS_MAX = KEPT_CORES_MAX, /* further dumps are not buffered */
    GAP_MAX = CHUNK_SIZE,       /* a hole up to this size saves little space, and is filled */
};

struct dump {
    struct fs_command write; /* of the data in `buffer` */
    uint8_t *buffer;         /* NULL: a previous daemon lost its buffered data */
    uint8_t *spare;          /* has the data of the preceding write */
};

/* The kernel sends the requests of a dump one at a time, so an entry needs no lock. */
struct core_dumps {
    struct takeover_mount *kept;
    _Atomic uint64_t handles[DUMPS_MAX];  /* 0: the entry is free */
    _Atomic uint64_t in_doubt[DUMPS_MAX]; /* the inode, until the preceding write has succeeded */
    struct dump dumps[DUMPS_MAX];
};

struct core_dumps *core_dumps_new(struct takeover_mount *kept, bool resumes)
{
    struct core_dumps *d = calloc(1, sizeof *d);
    if (!d)
        return NULL;
    d->kept = kept;
    for (int i = 0; kept && i < DUMPS_MAX; i++) {
        if (resumes)
            d->handles[i] = atomic_load(&kept->cores[i]);
        else
            kept->cores[i] = 0;
    }
    return d;
}

bool core_dumps_is_any(const struct core_dumps *d)
{
    bool is_any = false;
    for (int i = 0; i < DUMPS_MAX; i++)
        is_any |= d->handles[i] != 0;
    return is_any;
}

void core_dumps_free(struct core_dumps *d)
{
    for (int i = 0; d && i < DUMPS_MAX; i++) {
        free(d->dumps[i].buffer);
        free(d->dumps[i].spare);
    }
    free(d);
}

/* Returns the index of the dump of @handle, or -1. */
static int find(const struct core_dumps *d, uint64_t handle)
{
    for (int i = 0; handle && i < DUMPS_MAX; i++)
        if (d->handles[i] == handle)
            return i;
    return -1;
}

bool core_dumps_is_cut(struct core_dumps *d, uint64_t handle)
{
    int i = find(d, handle);
    return i >= 0 && !d->dumps[i].buffer;
}

/* The kernel opens a core file with O_NOFOLLOW, and writes the ELF header first. */
bool core_may_begin(const struct fs_command *write, int flags)
{
    return write->offset == 0 && (flags & O_NOFOLLOW) && write->data_size >= EI_NIDENT &&
           memcmp(write->data, ELFMAG, SELFMAG) == 0;
}

void core_dumps_begin(struct core_dumps *d, const struct fs_command *write)
{
    struct dump dump = {*write, malloc(WRITE_SIZE_MAX), malloc(WRITE_SIZE_MAX)};
    bool may_begin = dump.buffer && dump.spare && find(d, write->through) < 0;
    dump.write.data = dump.buffer;
    dump.write.data_size = 0;
    for (int i = 0; may_begin && i < DUMPS_MAX; i++) {
        if (!atomic_compare_exchange_strong(&d->handles[i], &(uint64_t){0}, write->through))
            continue;
        d->dumps[i] = dump;
        if (d->kept)
            d->kept->cores[i] = write->through;
        return;
    }
    free(dump.buffer);
    free(dump.spare);
}

/* Appends @write to the buffer. Returns false if it is not contiguous or does not fit. */
static bool append(struct dump *dump, const struct fs_command *write)
{
    uint64_t end = dump->write.offset + dump->write.data_size;
    if (write->offset < end || write->offset - end > GAP_MAX)
        return false;
    size_t gap = write->offset - end, held = dump->write.data_size;
    if (held + gap + write->data_size > WRITE_SIZE_MAX)
        return false;
    memset(dump->buffer + held, 0, gap);
    memcpy(dump->buffer + held + gap, write->data, write->data_size);
    dump->write.data_size += (uint32_t)(gap + write->data_size);
    return true;
}

bool core_dumps_hold(struct core_dumps *d, struct fs_command *write)
{
    int i = find(d, write->through);
    if (i < 0 || append(&d->dumps[i], write))
        return i >= 0;
    struct dump full = d->dumps[i];
    d->dumps[i] = (struct dump){*write, .buffer = full.spare, .spare = full.buffer};
    d->dumps[i].write.data = memcpy(full.spare, write->data, write->data_size);
    d->in_doubt[i] = write->ino;
    full.write.size = write->size;
    *write = full.write;
    return false;
}

void core_dumps_written(struct core_dumps *d, uint64_t ino)
{
    for (int i = 0; i < DUMPS_MAX; i++)
        if (d->in_doubt[i] == ino) /* a compare-and-swap alone would slow every write */
            atomic_compare_exchange_strong(&d->in_doubt[i], &(uint64_t){ino}, 0);
}

bool core_dumps_end(struct core_dumps *d, uint64_t handle, struct fs_command *write)
{
    int i = find(d, handle);
    if (i < 0)
        return false;
    *write = d->dumps[i].write;
    if (atomic_exchange(&d->in_doubt[i], 0))
        write->data_size = 0;
    free(d->dumps[i].spare);
    d->dumps[i] = (struct dump){.buffer = NULL};
    if (d->kept)
        d->kept->cores[i] = 0;
    d->handles[i] = 0;
    return write->data != NULL;
}
