/* fs/fuse/frontend_pseudo.h: the directory .paxfs at the root of the mount: what this host says of
 * itself, as files like those of /proc.
 *
 * They are no part of the state, can be read alone, and wait for no other host. The directory is in
 * no listing: whoever copies, searches or deletes all that is in the mount does not meet it. The
 * node makes a file's text when it is opened, and that descriptor reads that text.
 *
 * If the store has a real entry of that name, the name stands for that entry, until it is renamed
 * or deleted. */
#ifndef FS_FRONTEND_PSEUDO_H
#define FS_FRONTEND_PSEUDO_H

#include "fs/fuse/frontend_internal.h"

#define PSEUDO_DIR ".paxfs"
/* The last numbers that a node of the kernel can have: the state's are counted from 1. */
#define PSEUDO_DIR_INO (NODE_INO(UINT64_MAX) - 255)

/* True: the request @in is to be diverted. It may rewrite a request that the root answers. */
bool pseudo_intercept(struct fuse_in_header *in);
diverted_fn pseudo_serve;

/* The errno for a change that concerns pseudo files; 0: it does not. */
int pseudo_refuses(const struct fs_command *command);
/* True: the kernel looks at @ino only on its way to a pseudo file, so old attributes will do. */
bool pseudo_is_on_the_way(fuse_req_t fuse, uint64_t ino);
/* Free the texts that are still open, of a mount that has ended. */
void pseudo_free_texts(struct pseudo_files *p);

#endif
