/* base/linux/mount_table.h: reads /etc/fstab. For the present mounts, see mountinfo.h. Any
 * thread.
 *
 * The functions of <mntent.h> differ between C libraries. In musl, getmntent_r() ignores a last
 * line without a newline and fails at a long line, and hasmntopt() finds "sync" in "async". */
#ifndef BASE_LINUX_MOUNT_TABLE_H
#define BASE_LINUX_MOUNT_TABLE_H

#include <mntent.h>
#include <stdio.h>

/* Reads the next entry, whose strings are stored in @room. Missing fields are empty, the two
 * numbers are 0, and a line that does not fit is truncated. Returns false at the end of @file. */
bool mount_table_next(FILE *file, struct mntent *entry, char *room, int room_size);
/* Returns true if the list @options has the option @name, with or without a value. */
bool mount_table_has_option(const char *options, const char *name);

/* Like mount_table_next(), but removes redundant slashes, "." components and carriage returns. */
bool fstab_next(FILE *file, struct mntent *entry, char *room, int room_size);
bool fstab_is_paxfs(const struct mntent *entry);
/* The source of @entry is @state_dir, or a symbolic link to it. */
bool fstab_has_source(const struct mntent *entry, const char *state_dir);

/* ---- the paxfs entries of the file @path; each resulting path needs PATH_MAX bytes ---- */

/* Sets @dir to where @state_dir is mounted at each boot. Returns 0 or -ENOENT. */
int fstab_find(const char *path, const char *state_dir, char *dir);
/* Sets @dir to the mount point of entry number @index of @state_dir, from 0, even if that entry has
 * `noauto`. Returns 0 or -ENOENT. */
int fstab_mount_point(const char *path, const char *state_dir, unsigned index, char *dir);
/* Like fstab_find(), but prefers an entry at which @state_dir has a mount, even a dead one. It
 * follows links, so the daemon must not call it. */
int fstab_find_in_use(const char *path, const char *state_dir, char *dir);
/* Copies the options of the entry for both @state_dir and @dir, or else for one of them. Without
 * one, returns false and sets @options to "". */
bool fstab_options(const char *path, const char *state_dir, const char *dir, char *options,
                   size_t size);
/* Whether the entry of @state_dir, preferably that for @dir, has the option cache=pages. The last
 * release does not record that option, so nothing else shows whether one of its mounts names it.
 * Does not access @dir. */
bool fstab_names_cache_pages(const char *path, const char *state_dir, const char *dir);
/* Sets @state_dir to the source of entry number @index, from 0. Returns 0 or -ENOENT. */
int fstab_source(const char *path, unsigned index, char *state_dir);
/* Sets @state_dir to the source of the entry whose mount point resolves to @dir. As above. */
int fstab_source_at(const char *path, const char *dir, char *state_dir);

#endif
