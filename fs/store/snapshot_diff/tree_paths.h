/* fs/store/snapshot_diff/tree_paths.h: finds the paths of many inodes in one state of the tree.
 *
 * An inode records at most its directory, not its name. The caller therefore first lists the inodes
 * that it wants and the names that it already knows, and each directory is then searched once for
 * all of them. Only a file that has had names in several directories, or has never recorded
 * its directory, needs a search of the whole tree; that too happens once.
 *
 * Functions return 0 or -errno. Everything happens in one read transaction. */
#ifndef FS_TREE_PATHS_H
#define FS_TREE_PATHS_H

#include <uthash.h>

#include "fs/store/snapshot_diff/tree_changes.h"

struct tree_name {
    struct tree_name *next;
    uint64_t dir;
    bool is_changed; /* the other state does not have this name for this inode */
    char text[];
};

struct tree_node {
    uint64_t ino, parent;
    uint32_t mode;
    uint32_t missing; /* the number of its names that are not in `names` yet */
    bool is_wanted;   /* all names are needed */
    bool is_modified; /* for the caller */
    struct tree_name *names;
    struct tree_node *wanted_children, *next_wanted;
    UT_hash_handle hh;
};

struct tree_paths {
    struct tree_changes *changes;
    enum tree_side side;
    const _Atomic bool *is_cancelled; /* makes functions return -ECANCELED */
    struct tree_node *nodes;
    struct tree_node *strays; /* wanted files that do not record a directory */
    char *text;
    size_t text_room;
};

/* Returns NULL if nothing was added for @ino. */
struct tree_node *tree_paths_find(const struct tree_paths *p, uint64_t ino);
/* Adds a changed name, which is in @key, and asks for the path of its directory. */
int tree_paths_add(struct tree_paths *p, uint64_t ino, const struct history_key *key);
/* Asks for all paths of @ino. */
int tree_paths_want(struct tree_paths *p, uint64_t ino);
/* Finds the missing names. Afterwards, more can be wanted but none added. */
int tree_paths_resolve(struct tree_paths *p);
/* Sets *@path to the absolute path of @name, or to "/" for NULL. It lasts until the next call. */
int tree_paths_text(struct tree_paths *p, const struct tree_name *name, const char **path);
void tree_paths_deinit(struct tree_paths *p);

#endif
