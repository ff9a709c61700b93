/* backup/format/tree_framing.h: writes a snapshot backup in frames. */
#ifndef BACKUP_TREE_FRAMING_H
#define BACKUP_TREE_FRAMING_H

#include "backup/format/framing_writer.h"
#include "backup/format/tree_export.h"

/* Passes on the @size bytes that tree_export_next() has produced. Returns 0 or -errno. */
int tree_framing_write(struct framing_writer *w, const struct tree_export *e, size_t size);

#endif
