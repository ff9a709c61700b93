/* backup/salvage/frame_scan.h: finds the intact frames of a damaged backup
 * (backup/format/framing.h). Bytes may have been changed, inserted, removed or copied from
 * elsewhere. */
#ifndef BACKUP_FRAME_SCAN_H
#define BACKUP_FRAME_SCAN_H

#include "backup/format/framing.h"

/* Set the first three fields, and zero the others. */
struct frame_scan {
    const uint8_t *bytes;
    size_t size;
    uint64_t id;
    size_t offset; /* no earlier frame is still needed */
    uint64_t next_number;
    bool follows_gap; /* frames are missing before the latest result, or before the end */
};

/* Finds the first intact label that is at its own offset or ends the file, which excludes those in
 * file data. */
bool frame_scan_label(const uint8_t *bytes, size_t size, struct backup_frame *label);
/* Finds the next frame with records, or its copy. Returns false at the end. */
bool frame_scan_next(struct frame_scan *s, struct backup_frame *f);

#endif
