/* fs/apply/apply_overtaking.h: the changes that a late change must not undo.
 *
 * Other hosts may use a file between the end of a claim generation and its late changes. A late
 * change is *overtaken* if it would undo their change, and is then refused. Inodes record the
 * necessary changes only while another host may have late changes, so most of them never grow by
 * these fields. */
#ifndef FS_APPLY_APPLY_OVERTAKING_H
#define FS_APPLY_APPLY_OVERTAKING_H

#include "fs/apply/apply.h"

/* The command changes the data, or sets attributes, of @inode. The caller puts @inode. */
void apply_note_data(const struct apply *a, struct inode *inode);
void apply_note_attributes(const struct apply *a, struct inode *inode);

/* The command, a late change of @inode, is overtaken. */
bool apply_is_overtaken(const struct apply *a, const struct inode *inode);

#endif
