/* fs/store/inode.h: one object of the filesystem: what stat shows and a little more.
 *
 * Inside a batch inodes are changed in a small cache and written when they are pushed out of it or
 * the batch ends: a hundred files made in one directory write the directory's inode once. */
#ifndef FS_INODE_H
#define FS_INODE_H

#include <sys/stat.h>

#include "fs/attr.h"
#include "fs/store/records/state.h"

/* A change that a late change of another host must not undo (fs/apply/apply_overtaking.h). */
struct inode_change {
    uint64_t slot;   /* 0: none is recorded */
    uint64_t author; /* 0: several hosts */
};

/* An amount of file data, in both units. */
struct cost {
    uint64_t blocks; /* as st_blocks and the quotas count it */
    uint64_t space;  /* as the capacity does (fs/store/space.h) */
};

/* See fs/store/preallocation/preallocation.h. */
struct preallocated {
    uint64_t ranges;
    struct cost cost; /* `attr.blocks` includes its blocks */
};

struct inode {
    struct fs_attr attr;
    uint64_t parent; /* of a directory; the root is its own, and so is what O_TMPFILE made.
                        Also the one directory that has all names of a file; 0:
                        there are several, or one does not know */
    uint64_t data;   /* the chunks' key; the inode number until a large file is emptied */
    uint32_t xattr_count; /* 0 saves the look-up of security.capability at each write */
    uint32_t xattr_bytes; /* of names and values */
    uint64_t slot;        /* of the last change */
    uint64_t author;      /* node id whose command that was */
    uint64_t claim;       /* number of the term that claimed the inode (fs/store/claims.h); 0:
                             none */
    uint64_t quota;       /* ID of the innermost quota (fs/store/records/quota.h); 0: none */
    struct inode_change data_change, attr_change;
    struct preallocated preallocated;
};

/* The blocks of the stored chunks, including stale ones. */
static inline uint64_t inode_data_blocks(const struct inode *i)
{
    return i->attr.blocks - i->preallocated.cost.blocks;
}

static inline bool inode_is_dir(const struct inode *i)
{
    return S_ISDIR(i->attr.mode);
}

static inline bool inode_is_file(const struct inode *i)
{
    return S_ISREG(i->attr.mode);
}

/* Made by O_TMPFILE, and has had no name yet: it alone may get one from nothing. */
static inline bool inode_is_tmpfile(const struct inode *i)
{
    return inode_is_file(i) && i->parent == i->attr.ino;
}

/* See fs/store/claims.h. */
static inline bool inode_is_stray(const struct inode *i)
{
    return !inode_is_dir(i) && i->attr.nlink == 1 && i->parent == 0;
}

/* A file for which the claim of its directory does not count, even if its own has ended. */
static inline bool inode_has_own_claim(const struct inode *i)
{
    return inode_is_file(i) && i->claim != 0 && i->attr.nlink > 0;
}

/* The directory whose claim is the inode's, too, unless inode_has_own_claim(); 0: none. */
static inline uint64_t inode_claimed_with(const struct inode *i)
{
    if (i->attr.nlink == 0)
        return 0;
    return inode_is_dir(i) ? i->attr.ino : i->parent;
}

/* From a reader's snapshot. In the view of a user's snapshot, nothing is preallocated.
 * 0, -ENOENT, -EBADMSG, -errno. */
int inode_read(const struct store *s, MDB_txn *txn, uint64_t ino, struct inode *inode);
/* In the batch. 0, -ENOENT, -EBADMSG, -errno. */
int inode_get(struct store *s, uint64_t ino, struct inode *inode);
int inode_put(struct store *s, const struct inode *inode);
/* Give @inode the next number and put it. */
int inode_add(struct store *s, struct inode *inode);
int inode_remove(struct store *s, uint64_t ino);
/* Write what has changed. */
int inode_flush(struct store *s);

struct inode_cache *inode_cache_new(void);
/* Learn from the open batch what is stored. 0 or -errno. */
int inode_cache_load(struct store *s);
void inode_cache_free(struct inode_cache *cache);
/* Forget all, changed or not: the batch was aborted. */
void inode_cache_clear(struct inode_cache *cache);

#endif
