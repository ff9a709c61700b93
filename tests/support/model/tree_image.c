#include "tests/support/model/tree_image.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/assert.h"
#include "fs/store/acl.h"
#include "fs/store/inode.h"
#include "fs/store/read/tree_snapshot_query.h"
#include "tests/support/tree_snapshot_history.h"

static void mix(uint64_t *hash, const void *bytes, size_t size)
{
    *hash = XXH3_64bits_withSeed(bytes, size, *hash);
}

static void mix_number(uint64_t *hash, uint64_t number)
{
    mix(hash, &number, sizeof number);
}

static void mix_attr(uint64_t *hash, const struct fs_attr *a)
{
    const uint64_t fields[] = {a->ino,      a->mode,     a->nlink,    a->uid,
                               a->gid,      a->rdev,     a->size,     a->blocks,
                               a->atime_ns, a->mtime_ns, a->ctime_ns, a->btime_ns};
    mix(hash, fields, sizeof fields);
}

static void note_error(struct tree_image *image, int64_t rc)
{
    if (rc < 0 && image->error == 0)
        image->error = (int)rc;
}

const struct image_file *tree_image_find(const struct tree_image *image, uint64_t ino)
{
    for (size_t i = 0; i < image->count; i++)
        if (image->files[i].attr.ino == ino)
            return &image->files[i];
    return NULL;
}

static void add_file(struct tree_image *image, uint64_t ino)
{
    if (tree_image_find(image, ino))
        return;
    struct image_file *files = realloc(image->files, (image->count + 1) * sizeof *files);
    ASSERT(files);
    files[image->count++] = (struct image_file){.attr.ino = ino};
    image->files = files;
}

struct listing {
    struct tree_image *image;
    struct store_reader *reader;
    struct image_file *dir;
    uint64_t cookie;
    uint32_t count;
};

static void look_up(struct listing *l, const char *name)
{
    struct fs_attr attr;
    int rc = store_lookup(l->reader, l->dir->attr.ino, name, strlen(name), &attr);
    mix_number(&l->dir->hashes[IMAGE_LOOKUPS], rc ? (uint64_t)rc : attr.ino);
    note_error(l->image, rc == -ENOENT ? 0 : rc);
}

/* Stops after every third entry, so that listings also continue from cookies. */
static int list_entry(void *context, const struct store_dirent *e)
{
    struct listing *l = context;
    const uint64_t fields[] = {e->ino, e->cookie, e->mode};
    mix(&l->dir->hashes[IMAGE_LISTING], fields, sizeof fields);
    mix(&l->dir->hashes[IMAGE_LISTING], e->name, e->name_size);
    look_up(l, e->name);
    add_file(l->image, e->ino);
    l->cookie = e->cookie;
    return ++l->count == 3;
}

static void take_dir(struct tree_image *image, struct store_reader *r, struct image_file *dir)
{
    struct listing l = {.image = image, .reader = r, .dir = dir};
    do {
        l.count = 0;
        note_error(image, store_readdir(r, dir->attr.ino, l.cookie, list_entry, &l));
    } while (l.count > 0);
    for (const char *const *name = history_names; *name; name++)
        look_up(&l, *name);
}

int tree_image_read(struct store_reader *r, uint64_t ino, uint8_t *bytes, uint64_t size)
{
    for (uint64_t done = 0; done < size;) {
        struct iovec parts[STORE_IOV_MAX];
        int count = STORE_IOV_MAX;
        uint64_t wanted = size - done < WRITE_SIZE_MAX ? size - done : WRITE_SIZE_MAX;
        int64_t rc = store_read(r, ino, done, wanted, parts, &count, NULL);
        if (rc <= 0)
            return rc ? (int)rc : -EIO;
        for (int i = 0; i < count; done += parts[i++].iov_len)
            memcpy(bytes + done, parts[i].iov_base, parts[i].iov_len);
    }
    return 0;
}

static void take_data(struct tree_image *image, struct store_reader *r, struct image_file *f)
{
    f->bytes = malloc(f->attr.size + 1);
    ASSERT(f->bytes);
    if (S_ISLNK(f->attr.mode)) {
        const char *target;
        size_t size;
        int rc = store_readlink(r, f->attr.ino, &target, &size);
        note_error(image, rc);
        if (rc == 0)
            memcpy(f->bytes, target, size);
        return;
    }
    note_error(image, tree_image_read(r, f->attr.ino, f->bytes, f->attr.size));
    int64_t at = 0;
    for (int i = 0; at >= 0; i++) {
        at = store_seek(r, f->attr.ino, (uint64_t)at, i % 2 ? SEEK_HOLE : SEEK_DATA);
        mix_number(&f->hashes[IMAGE_HOLES], (uint64_t)at);
    }
    note_error(image, at == -ENXIO ? 0 : at);
}

static void take_xattr(struct tree_image *image, struct store_reader *r, struct image_file *f,
                       const char *name)
{
    const void *value;
    size_t size;
    int rc = store_getxattr(r, f->attr.ino, name, &value, &size);
    mix_number(&f->hashes[IMAGE_XATTRS], (uint64_t)rc);
    if (rc == 0)
        mix(&f->hashes[IMAGE_XATTRS], value, size);
    note_error(image, rc == -ENODATA ? 0 : rc);
}

static void take_xattrs(struct tree_image *image, struct store_reader *r, struct image_file *f)
{
    char list[4096];
    int64_t size = store_listxattr(r, f->attr.ino, list, sizeof list);
    note_error(image, size);
    if (size <= 0)
        return;
    mix(&f->hashes[IMAGE_XATTRS], list, (size_t)size);
    for (const char *name = list; name < list + size; name += strlen(name) + 1)
        take_xattr(image, r, f, name);
    for (const char *const *name = history_xattr_names; *name; name++)
        take_xattr(image, r, f, *name);
    take_xattr(image, r, f, ACL_ACCESS_NAME);
}

struct tree_image tree_image_take(struct store_reader *r)
{
    struct tree_image image = {.count = 0};
    add_file(&image, FS_ROOT_INO);
    for (size_t i = 0; i < image.count && image.error == 0; i++) {
        struct image_file f = image.files[i]; /* a listing moves the array */
        struct inode inode = {.data = 0};
        note_error(&image, store_getattr(r, f.attr.ino, &f.attr));
        note_error(&image, inode_read(r->s, r->txn, f.attr.ino, &inode));
        f.data_id = inode.data;
        f.attr.blocks -= inode.preallocated.cost.blocks; /* snapshots and backups omit them */
        mix_attr(&f.hashes[IMAGE_ATTR], &f.attr);
        if (S_ISDIR(f.attr.mode))
            take_dir(&image, r, &f);
        else if (S_ISREG(f.attr.mode) || S_ISLNK(f.attr.mode))
            take_data(&image, r, &f);
        take_xattrs(&image, r, &f);
        image.files[i] = f;
    }
    return image;
}

void tree_image_free(struct tree_image *image)
{
    for (size_t i = 0; i < image->count; i++)
        free(image->files[i].bytes);
    free(image->files);
    *image = (struct tree_image){.count = 0};
}

static const char *compare_files(const struct image_file *a, const struct image_file *b)
{
    static const char *const names[IMAGE_PARTS] = {"attributes", "listing", "lookups", "holes",
                                                   "extended attributes"};
    for (size_t part = 0; part < IMAGE_PARTS; part++)
        if (a->hashes[part] != b->hashes[part])
            return names[part];
    return a->bytes && memcmp(a->bytes, b->bytes, a->attr.size) != 0 ? "contents" : NULL;
}

const char *tree_image_compare(const struct tree_image *image, struct store_reader *r)
{
    static char text[128];
    struct tree_image other = tree_image_take(r);
    text[0] = '\0';
    if (other.error)
        snprintf(text, sizeof text, "a query failed: %s", strerror(-other.error));
    /* Equal listings give the same files in the same order. */
    for (size_t i = 0; i < image->count && !text[0]; i++) {
        const char *part = compare_files(&image->files[i], &other.files[i]);
        if (part)
            snprintf(text, sizeof text, "inode %" PRIu64 " differs in its %s",
                     image->files[i].attr.ino, part);
    }
    tree_image_free(&other);
    return text[0] ? text : NULL;
}

const char *tree_image_compare_snapshot(const struct tree_image *image, struct store_reader *r,
                                        uint64_t slot)
{
    struct tree_snapshot t;
    struct tree_snapshot_view view;
    const char *difference = "the snapshot cannot be found";
    int rc = store_read_begin(r);
    ASSERT(rc == 0);
    if (store_snapshot_by_slot(r, slot, &t) == 0)
        difference = tree_image_compare(image, store_snapshot_view(r, &t, &view));
    store_read_end(r);
    return difference;
}
