/* volumes/csi/page.h: divides a list of volumes or snapshots into pages. Pure.
 *
 * The entries are ordered by a hash of their names, and a token is the hash at which a page starts.
 * A token is therefore short, valid on every host, and unaffected by changes between two pages. */
#ifndef VOLUMES_CSI_PAGE_H
#define VOLUMES_CSI_PAGE_H

#include "volumes/csi/reply.h"
#include "volumes/volume.h"

struct csi_page {
    struct volume_info *items; /* points into the list */
    size_t count;
    char next_token[32]; /* "" on the last page */
};

/* Sorts @list. A @max_entries of 0 means no limit. Returns false with an error in @reply. */
bool csi_page_select(struct volume_list *list, const char *token, int32_t max_entries,
                     struct csi_page *page, struct grpc_reply *reply);

/* Builds the message for @info at the start of @storage. */
typedef void csi_describe_fn(struct volume_info *info, void *storage);

/* Returns an array of pointers to the messages for @page, each with @storage_size bytes of storage.
 * One free() releases everything. Returns NULL with an error in @reply. */
void *csi_page_describe(const struct csi_page *page, csi_describe_fn *describe, size_t storage_size,
                        struct grpc_reply *reply);

#endif
