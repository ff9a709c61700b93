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

/* The messages of one kind of listing. */
struct csi_listing {
    size_t storage_size;
    /* Builds the entry for @info at the start of @storage. */
    void (*describe)(struct volume_info *info, void *storage);
    /* Replies with @entries, an array of pointers to the entries for @page. */
    bool (*send)(struct csi_page *page, void *entries, struct grpc_reply *reply);
};

/* Replies with the page of csi_page_select(), or with an error. Frees the items of @list. */
bool csi_page_reply(const struct csi_listing *listing, struct volume_list *list, const char *token,
                    int32_t max_entries, struct grpc_reply *reply);

#endif
