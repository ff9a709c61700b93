/* fs/fuse/sqlite/main_file.h: recognizes the main file of a database. */
#ifndef FS_FUSE_SQLITE_MAIN_FILE_H
#define FS_FUSE_SQLITE_MAIN_FILE_H

#include "fs/store/store.h"

/* Never waits: returns false if this host cannot read the beginning of the file. Also false if the
 * database has smaller pages than the kernel, because its size could end within a page. */
bool sqlite_is_main_file(struct store_reader *reader, const struct fs_attr *attr);

#endif
