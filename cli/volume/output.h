/* cli/volume/output.h: prints volumes and their snapshots. */
#ifndef CLI_VOLUME_OUTPUT_H
#define CLI_VOLUME_OUTPUT_H

#include "rpc/admin.h"
#include "volumes/volume.h"

enum volume_listing { LISTING_VOLUMES, LISTING_REMOVED, LISTING_SNAPSHOTS };

/* Adds the keys of @info to the map that is open in @b. */
void volume_output_pack(struct buffer *b, const struct volume_info *info, enum volume_listing kind);
void volume_output_table(const struct volume_list *list, enum volume_listing kind);

#endif
