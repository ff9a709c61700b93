/* cli/backup/full_disk.h: writes the small files of a backup directory on a disk
 * that may have no free block or inode. */
#ifndef CLI_BACKUP_FULL_DISK_H
#define CLI_BACKUP_FULL_DISK_H

/* Like note_write() in the current directory. If there is no room for a second file, it overwrites
 * the existing one, which is atomic only within a sector. Readers must ignore empty lines at the
 * end of @text. Returns 0 or -errno. */
int full_disk_write_note(const char *name, const char *text);

#endif
