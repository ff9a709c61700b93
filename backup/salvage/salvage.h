/* backup/salvage/salvage.h: builds a consistent store from damaged backups of any format, and
 * lists the losses. It uses no byte that a checksum has not confirmed.
 *
 *   snapshot backups:  frame_scan or block_scan ---------------------> rebuild -> prune
 *   the whole store:   frame_scan or page_scan -> loader -> live_files -> rebuild -> prune
 *
 * block_scan and page_scan, in migrate/backup/, read the layouts without frames.
 * A backup of the whole store that has lost no record is installed as it is. */
#ifndef BACKUP_SALVAGE_H
#define BACKUP_SALVAGE_H

#include "backup/format/tree_format.h"
#include "backup/salvage/losses.h"

struct outline;

struct salvage_source {
    const uint8_t *bytes;
    size_t size;
    int fd; /* the file with those bytes; only an outline needs it */

    /* Set by salvage_identify(). */
    bool is_whole_store, is_framed, has_header;
    uint64_t id;               /* of the frames */
    struct tree_header header; /* for the whole store, `snapshot` has only a slot and a time */
};

typedef void salvage_progress(const char *step, uint64_t bytes, uint64_t total);

/* Finds the format and the header. Unrecognized bytes count as a snapshot backup without one. */
void salvage_identify(struct salvage_source *source);
/* Fills the new store @s from one backup of the whole store, or from a chain of snapshot backups
 * whose known headers fit together. @outline is nullptr, or the outline of @s
 * (backup/format/outline.h). @progress may be NULL. Returns 0; -EBADMSG if nothing can be
 * recovered; or another -errno. */
int salvage_unpack(const struct salvage_source *sources, size_t count, struct store *s,
                   struct outline *outline, salvage_progress *progress,
                   struct salvage_losses *losses);

#endif
