/* Bytes as STATE/checkpoint: read and refused, or read as what is written again byte for byte.
 * Where the first byte of the input, which is no part of the file, is odd, the checksum is put
 * right. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/assert.h"
#include "base/cursor.h"
#include "fs/store/checkpoint.h"
#include "base/disk.h"
#include "tests/support/mutate.h"

enum { FILE_MAX = 1 << 20, PAGE = 512 };

static char dir[80], path[100];

static void open_directory(void)
{
    fuzz_directory(dir, sizeof dir);
    snprintf(path, sizeof path, "%s/checkpoint", dir);
}

static void write_file(const uint8_t *bytes, size_t size)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC, 0600);
    ASSERT(fd >= 0);
    ssize_t put = size ? write(fd, bytes, size) : 0;
    ASSERT(put == (ssize_t)size);
    close(fd);
}

/* What was read, saved again, is the same file. */
static void save_again(const struct checkpoint *c, const uint8_t *bytes, size_t size)
{
    static uint8_t again[FILE_MAX];
    size_t size_again;
    int rc = checkpoint_save(dir, c);
    ASSERT(rc == 0);
    rc = disk_read_all(path, again, sizeof again, &size_again);
    ASSERT(rc == 0 && size_again == size);
    ASSERT(memcmp(again, bytes, size) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size)
{
    static uint8_t file[FILE_MAX];
    if (!path[0])
        open_directory();
    if (size == 0 || size > sizeof file)
        return 0;
    memcpy(file, bytes + 1, --size);
    if (size >= 8 && bytes[0] % 2) {
        struct writer w = writer_of(file + size - 8, 8);
        write_u64(&w, XXH3_64bits(file, size - 8));
    }
    write_file(file, size);
    struct checkpoint c;
    int rc = checkpoint_load(dir, &c);
    ASSERT(rc == 0 || rc == -EBADMSG);
    fuzz_count_input(rc == 0);
    if (rc == 0) {
        ASSERT(strlen(c.name) < sizeof c.name && !strchr(c.name, '/'));
        save_again(&c, file, size);
        checkpoint_free(&c);
    }
    return 0;
}

#ifndef PAXFS_LIBFUZZER
static void seed_input(uint32_t index, struct buffer *out)
{
    static uint8_t metas[2 * PAGE], file[4 * PAGE];
    struct checkpoint c = {.applied = index, .page_size = PAGE, .metas = metas};
    size_t size;
    snprintf(c.name, sizeof c.name, "store.%u", index + 1);
    memset(metas, (int)index, sizeof metas);
    if (!path[0])
        open_directory();
    int rc = checkpoint_save(dir, &c);
    if (rc == 0)
        rc = disk_read_all(path, file, sizeof file, &size);
    ASSERT(rc == 0);
    uint8_t is_sealed = (uint8_t)index;
    buffer_append(out, &is_sealed, 1);
    buffer_append(out, file, size);
}

static void state_minimums(void)
{
    fuzz_expect_inputs(300, 5000);
}

int main(int argc, char **argv)
{
    int rc = fuzz_main(argc, argv, 4, 20000, seed_input, state_minimums);
    unlink(path);
    rmdir(dir);
    return rc;
}
#endif
