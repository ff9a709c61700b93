/* fs/apply/apply_preallocation.h: the commands' side of fs/store/preallocation/preallocation.h.
 *
 * A slot counts only a bounded number of chunks. If a command needs more, it keeps its progress and
 * fails with ERESTART, after which its host submits it again. In a write buffer, ERESTART means
 * that the change must be synchronous. Results are as in fs/apply/apply.h. */
#ifndef FS_APPLY_PREALLOCATION_H
#define FS_APPLY_PREALLOCATION_H

#include "fs/apply/apply.h"
#include "fs/store/preallocation/preallocation.h"

/* Preallocates @e, if there is room for it. @replaces_shared: the command then replaces the chunks
 * of @e, whose space snapshots or copies may keep. The caller puts @inode. */
int apply_preallocate(struct apply *a, struct inode *inode, struct extent e, bool replaces_shared);
/* Ends the preallocation of @e. The caller puts @inode, and must not refuse the command later. */
int apply_release_preallocation(struct apply *a, struct inode *inode, struct extent e);
/* Lowers *@growth, which a write of @e causes, by the space that is preallocated for it. */
int apply_subtract_preallocated(struct apply *a, const struct inode *inode, struct extent e,
                                uint64_t *growth);
/* Sets *@is_preallocated if a chunk of @e has preallocated bytes. */
int apply_note_preallocated(struct apply *a, const struct inode *inode, struct extent e,
                            bool *is_preallocated);

#endif
