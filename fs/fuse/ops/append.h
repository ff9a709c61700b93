/* fs/fuse/ops/append.h: finds out whether a write appends.
 *
 * A WRITE request has the descriptor's O_APPEND, but neither RWF_APPEND nor RWF_NOAPPEND. With
 * RWF_APPEND, its offset is the kernel's cached size, where another host may have written since.
 * Only /proc shows the flag, and that query is too slow for every write.
 *
 * Unless another host has changed the file, the kernel has the size of this host's copy. The query
 * is then needless in two cases:
 *
 * - The write uses write-behind. No other host's change can precede it, so its offset is right.
 * - Its offset differs from that size, so it is no append.
 *
 * RWF_NOAPPEND is always queried: even at the end of its file, it decides where a late change goes.
 *
 * Only the node knows which path a write takes, so it calls back (struct request_append). */
#ifndef FS_FUSE_OPS_APPEND_H
#define FS_FUSE_OPS_APPEND_H

#include "fs/fuse/frontend_call.h"

/* Sets FS_WRITE_APPEND in @write, or lets the node have it set later. Call it before @write is
 * encoded for @c. Worker threads. */
void append_prepare(struct call *c, struct fs_command *write);
/* Doubts the sizes of all existing files, but not those of later ones. Any thread. */
void append_on_installed(struct frontend *f);

#endif
