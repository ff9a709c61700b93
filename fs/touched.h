/* fs/touched.h: the inodes and names that a command may change.
 *
 * Reads and the kernel's caches must account for a command before it is applied, when its effect is
 * not yet known. The result may include more than apply() changes, but never less. Pure. */
#ifndef FS_TOUCHED_H
#define FS_TOUCHED_H

#include "fs/command.h"

enum {
    TOUCHED_NAMES_MAX = 2,
    TOUCHED_INOS_MAX = 3, /* of a LINK or RENAME */
};

/* Stands for the list of snapshots and its permissions. No file gets this inode number. */
#define TOUCHED_SNAPSHOTS ((UINT64_C(1) << 48) - 1)

/* A directory entry that is added or removed. Its directory changes too, and is listed in
 * `inos`. */
struct touched_name {
    uint64_t parent;
    const char *name; /* points into the command; not NUL-terminated */
    uint32_t size;    /* 0: unused */
    bool is_hidden;   /* the inode that the entry refers to changes too */
};

struct touched {
    uint64_t inos[TOUCHED_INOS_MAX]; /* inode numbers; 0: unused */
    struct touched_name names[TOUCHED_NAMES_MAX];
    bool makes;       /* creates an inode, whose number is not known yet */
    uint64_t claimed; /* a file, or a directory whose entries and files may change; 0: none */
    uint64_t given;   /* an inode whose owner, group or ACL may change; 0: none */
    uint64_t masked;  /* an inode whose mode, and therefore ACL, may change; 0: none */
    uint32_t mode;    /* the new mode of `masked` */
    bool drops_setuid; /* inos[0] may lose its setuid and setgid bits */
    uint64_t ended;   /* a claim generation that may end; 0: none */
    uint64_t expired; /* a node whose session and claim generation may end; 0: none */
    uint64_t recalled; /* a claim generation that a host waits for; 0: none */
    uint64_t wanted;   /* the directory or file for which that host waits */
    bool is_barrier;   /* a no-op, after which its author may take a snapshot or a backup */
};

struct touched touched_by(const struct fs_command *c);

#endif
