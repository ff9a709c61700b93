/* tests/support/model/tree_image.h: a full copy of a directory tree, as the queries of store.h show
 * it. The reader may be that of a store or of a snapshot. */
#ifndef SUPPORT_TREE_IMAGE_H
#define SUPPORT_TREE_IMAGE_H

#include "fs/store/store.h"

enum image_part {
    IMAGE_ATTR,
    IMAGE_LISTING,
    IMAGE_LOOKUPS,
    IMAGE_HOLES,
    IMAGE_XATTRS,
    IMAGE_PARTS
};

struct image_file {
    struct fs_attr attr;
    uint64_t data_id;
    uint64_t hashes[IMAGE_PARTS]; /* of the results of the queries, including errors */
    uint8_t *bytes;               /* of a regular file or a symlink */
};

struct tree_image {
    struct image_file *files; /* each inode that has a name */
    size_t count;
    int error; /* of the first query that failed unexpectedly */
};

struct tree_image tree_image_take(struct store_reader *r);
void tree_image_free(struct tree_image *image);
const struct image_file *tree_image_find(const struct tree_image *image, uint64_t ino);
/* Returns NULL if @r shows the same tree, or else the first difference, in a static buffer. */
const char *tree_image_compare(const struct tree_image *image, struct store_reader *r);
/* The same for the snapshot at @slot; begins and ends a read of @r. */
const char *tree_image_compare_snapshot(const struct tree_image *image, struct store_reader *r,
                                        uint64_t slot);
/* Reads the first @size bytes of a file into @bytes. Returns 0 or -errno. */
int tree_image_read(struct store_reader *r, uint64_t ino, uint8_t *bytes, uint64_t size);

#endif
