/* fs/mirror/tree.h: a directory tree in memory, and safe access to its files.
 *
 * A file is opened one path component at a time, and each component must have the inode number
 * that the tree records. Whatever another user puts in its place is therefore never used.
 *
 * Functions return 0 or a descriptor, or -errno. -EAGAIN means that the name refers to another file
 * by now, and -EBUSY that it is a mount point. */
#ifndef FS_MIRROR_TREE_H
#define FS_MIRROR_TREE_H

#include <stdint.h>
#include <sys/stat.h>
#include <uthash.h>

#include "fs/mirror/contents.h"

enum { MIRROR_DIGEST_SIZE = 16 };

struct mirror_file {
    uint64_t ino, size;
    uint64_t bytes; /* as counted by a quota */
    uint32_t mode, uid, nlink;
    uint32_t name_count; /* in this tree */
    struct mirror_entry *names;
    /* The directory of the innermost quota that counts the file, or 0. The caller may set it in the
     * target, and the plan derives it for the source. */
    uint64_t quota;

    /* Only in a listing; see fs/mirror/plan.h. */
    bool is_common, has_data_digest;
    uint8_t attribute_digest[MIRROR_DIGEST_SIZE], data_digest[MIRROR_DIGEST_SIZE];

    struct mirror_file *partner; /* the file in the other tree; NULL: create or remove this one */
    struct mirror_entry *spare;  /* target: where the search for a name to move continues */
    struct mirror_ranges ranges; /* source: where the partner's data differs */
    bool has_other_data, has_other_attributes;                    /* source: than the partner */
    enum { MIRROR_UNCHECKED, MIRROR_READABLE, MIRROR_LOST } data; /* source */
    bool must_stay; /* target: it could not be restored under the name that it has in the source */
    UT_hash_handle hh;
};

struct mirror_entry {
    struct mirror_entry *parent; /* NULL for the root */
    const char *name;
    struct mirror_file *file;
    struct mirror_entry *next_name;
    size_t index;

    struct mirror_entry *partner;  /* the name in the other tree; NULL: create or remove this one */
    struct mirror_entry *occupant; /* source: the target's entry that had this place at the start */
    struct mirror_entry *successor; /* target: the entry whose occupant this is */
    bool is_moved;                  /* source: the partner has yet to be renamed */
    bool is_linked;     /* source: the partner cannot be renamed, so its file gets a new name */
    bool is_incomplete; /* source: an entry below this one has failed */
    bool is_covered;    /* target: another directory replaces this entry or one above it */
    bool is_kept;       /* target: must not be removed before the source's entries are in place */
    bool has_left;      /* target: no longer has its original place */
    bool is_gone;       /* target: the name was removed or overwritten */
    _Atomic bool is_touched; /* target: a directory whose attributes must be set at the end */
    _Atomic bool has_failed;
    char text[];
};

struct mirror_tree {
    int root;                      /* belongs to the caller */
    uint64_t ino_offset;           /* st_ino is `ino` plus this */
    struct mirror_entry **entries; /* the root is first; a parent precedes its original entries */
    size_t count, room;
    struct mirror_file *files;
};

/* One thread's position in a tree. It saves most lookups from the root. */
struct mirror_cursor {
    const struct mirror_tree *tree;
    const struct mirror_entry *current; /* the directory that `fd` refers to; NULL: none */
    int fd;
};

void mirror_tree_deinit(struct mirror_tree *t);
struct mirror_file *mirror_tree_find(const struct mirror_tree *t, uint64_t ino);
/* Adds a name, and the file unless it is known. Returns NULL if there is no memory. */
struct mirror_entry *mirror_tree_add(struct mirror_tree *t, struct mirror_entry *parent,
                                     const char *name, const struct stat *st);
/* Adds all files below `root`. After an error, *@failed is the directory concerned, or NULL. */
int mirror_tree_scan(struct mirror_tree *t, const struct mirror_entry **failed);

/* Returns an O_PATH descriptor of @dir, which is valid until the next call on @c. */
int mirror_cursor_enter(struct mirror_cursor *c, const struct mirror_entry *dir);
/* Opens @e with @flags, which may be O_PATH. The caller closes the descriptor. */
int mirror_cursor_open(struct mirror_cursor *c, const struct mirror_entry *e, int flags);
void mirror_cursor_close(struct mirror_cursor *c);

/* Returns @top followed by the path of @e, or NULL. The caller frees it. */
char *mirror_entry_path(const struct mirror_entry *e, const char *top);

static inline bool mirror_entry_is_dir(const struct mirror_entry *e)
{
    return S_ISDIR(e->file->mode);
}

#endif
