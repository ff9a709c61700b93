/* backup/read/walk.h: finds a path in a store, and visits the files below it. The store
 * comes from a backup, so names and directory links are checked before they are used. */
#ifndef BACKUP_WALK_H
#define BACKUP_WALK_H

#include "fs/store/store.h"

struct walk_entry {
    struct fs_attr attr;
    const char *name; /* "" for the root */
    const char *path; /* absolute; "" for the root */
    size_t depth;     /* 0: the walk started here */
    int parent_fd;    /* `fd` of the parent directory; -1 at depth 0 */
    int fd;           /* belongs to the visitor; initially -1 */
};

struct walk_visitor {
    void *context;
    /* Returns true to visit the entries of a directory, in the order of their names. */
    bool (*enter)(void *context, struct walk_entry *e);
    /* Follows each `enter` that returned true, also after an error. May be NULL. */
    void (*leave)(void *context, struct walk_entry *e);
};

/* Finds @path, which is relative to the root with or without a leading slash. Symbolic links are
 * not followed. @found receives the absolute path without "." and "..", and needs one byte more
 * than @path. Returns 0; -ENOENT; -ENOTDIR; -ELOOP: @found is a symbolic link; -errno. */
int walk_find(struct store_reader *r, const char *path, struct fs_attr *attr, char *found);

/* Visits the file that walk_find() returned, and the files below it. Returns 0 or -errno. */
int walk_tree(struct store_reader *r, const struct fs_attr *attr, const char *found,
              const struct walk_visitor *visitor);

#endif
