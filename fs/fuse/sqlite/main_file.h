/* fs/fuse/sqlite/main_file.h: recognizes the main file of a database. */
#ifndef FS_FUSE_SQLITE_MAIN_FILE_H
#define FS_FUSE_SQLITE_MAIN_FILE_H

#include "fs/fuse/sqlite/format.h"
#include "fs/store/store.h"

/* Never waits: returns false if this host cannot read the beginning of the file. Also false if the
 * database has smaller pages than the kernel, because its size could end within a page. */
bool sqlite_is_main_file(struct store_reader *reader, const struct fs_attr *attr);
/* Never waits: the mode is unknown if this host cannot read the beginning of the file. */
enum sqlite_journal sqlite_read_journal_mode(struct store_reader *reader, uint64_t ino);

#endif
