/* fs/mirror/mirror.h: makes a directory, the target, equal to another one, the source, by changing
 * only what differs. It uses ordinary system calls, and needs /proc.
 *
 * Equal means the same names, types, data, holes, hard links within the tree, owners, modes,
 * extended attributes (including ACLs) and mtimes, also for the directory itself. A file that is
 * changed also gets the source's atime.
 *
 * - Each file is replaced atomically (fs/mirror/execute.h), which needs room for both versions.
 * - No state is kept. After an interruption, a second call completes the work.
 * - Other users may change both trees meanwhile. No symbolic link is followed, no mount point is
 *   crossed, and a file that also has a name outside the target is replaced instead of modified.
 *
 * Memory grows with the number of files. There is no global state, and nothing is printed. */
#ifndef FS_MIRROR_MIRROR_H
#define FS_MIRROR_MIRROR_H

enum { MIRROR_MESSAGE_SIZE = 1024 };

/* Reads both trees completely, changes @target, and syncs it. The descriptors may have O_PATH, and
 * neither directory may contain the other. Returns 0, or -errno with a @message such as "cannot
 * write a/b: Disk quota exceeded", in which names are escaped. Only the first error is
 * described. */
int mirror_directory(int source, int target, char message[MIRROR_MESSAGE_SIZE]);
/* Copies the file or tree @name in the directory @from to @new_name in the directory @to, which no
 * other user may change. Returns as above, and may leave a partial copy. The caller syncs.
 * With @omits_lost, the copy of a tree silently lacks the files of fs/mirror/lost_files.h. */
int mirror_copy(int from, const char *name, int to, const char *new_name, bool omits_lost,
                char message[MIRROR_MESSAGE_SIZE]);
/* Removes the temporary files that an interrupted restore of the entry @name has left in @dir.
 * Returns 0 or -errno. */
int mirror_remove_temporaries(int dir, const char *name);

#endif
