/* bench/stub_bench.c: the size of a light store, for large files and for many small ones. */
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "migrate/old_levels.h"
#include "tests/support/store_copy.h"
#include "tests/support/store_ops.h"

enum { WRITES_PER_COMMIT = 100 };

/* Writes to all files in turn. Returns the bytes of the store's file, without its free pages. */
static double store_size(uint64_t files, uint64_t writes_each, size_t write_size)
{
    static uint8_t data[MIB];
    struct store_fixture f;
    store_fixture_init_with(&f, STORE_LIGHT);
    store_fixture_begin_members(&f, 1);
    store_fixture_session(&f, 1, 1);
    store_fixture_raise(&f, LEVEL_FOURTEENTH);
    for (uint64_t i = 0; i < files * writes_each; i++) {
        char name[32];
        snprintf(name, sizeof name, "file-%07llu.txt", (unsigned long long)(i % files));
        if (!f.in_batch)
            store_fixture_begin(&f);
        uint64_t ino = made(op_create(&f, FS_ROOT_INO, name, 0644, 0));
        made(op_write(&f, ino, i / files * write_size, data, write_size, 0));
        if ((i + 1) % WRITES_PER_COMMIT == 0 || i + 1 == files * writes_each)
            store_fixture_commit(&f);
    }
    ASSERT(store_fixture_is_sound(&f));
    struct store_copy copy = store_copy_of(f.store);
    double size = (double)copy.size;
    store_copy_free(&copy);
    store_fixture_deinit(&f);
    return size;
}

int main(void)
{
    printf("20 GiB in one file:  %.1f MiB\n", store_size(1, 20480, MIB) / MIB);
    printf("20 GiB in 20 files:  %.1f MiB\n", store_size(20, 1024, MIB) / MIB);
    printf("each file of 8 KiB:  %.0f bytes\n", store_size(100000, 1, 8192) / 100000);
    return 0;
}
