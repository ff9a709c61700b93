/* Copies the real table into and out of a state, which needs its private types. */
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "fs/fuse/cache/pages_internal.h"
#include "tests/model/page_cache/model_internal.h"

#define TABLE_FROM offsetof(struct page_table, polled_count)
#define FILE_FROM  offsetof(struct file, ino)

struct image {
    uint8_t table[offsetof(struct page_table, changed) - TABLE_FROM];
    uint8_t file[sizeof(struct file) - FILE_FROM];
    uint64_t has_file, changed, truncated_ino, old_size;
};
static_assert(sizeof(struct image) <= sizeof((struct world *)0)->table, "enlarge world.table");

static struct page_table *table;
static struct pages_truncations truncations;
static bool is_loaded;

struct page_table *table_of(const struct world *w)
{
    struct image image;
    if (is_loaded)
        return table;
    is_loaded = true;
    memcpy(&image, w->table, sizeof image);
    struct file *f = table->files ? table->files : pages_find_or_add(table, INO);
    memcpy((char *)f + FILE_FROM, image.file, sizeof image.file);
    if (!image.has_file) {
        HASH_DEL(table->files, f);
        free(f);
    }
    memcpy((char *)table + TABLE_FROM, image.table, sizeof image.table);
    table->changed[INO] = image.changed;
    atomic_init(&truncations.at[INO].ino, image.truncated_ino);
    truncations.at[INO].old_size = image.old_size;
    return table;
}

void table_save(struct world *w)
{
    if (!is_loaded)
        return;
    is_loaded = false;
    struct image image = {.changed = table->changed[INO], .truncated_ino = truncations.at[INO].ino};
    image.old_size = image.truncated_ino ? truncations.at[INO].old_size : 0;
    memcpy(image.table, (char *)table + TABLE_FROM, sizeof image.table);
    const struct file *f = table->files;
    image.has_file = f != NULL;
    if (f)
        memcpy(image.file, (const char *)f + FILE_FROM, sizeof image.file);
    memcpy(w->table, &image, sizeof image);
}

bool table_lose_record(const struct world *w)
{
    (void)table_of(w);
    return atomic_exchange(&truncations.at[INO].ino, 0) != 0;
}

void table_replace(const struct world *w, bool is_takeover)
{
    pages_free(is_takeover ? table_of(w) : table);
    table = pages_new(is_takeover);
    ASSERT(table);
    pages_share_truncations(table, &truncations);
    is_loaded = true;
}
