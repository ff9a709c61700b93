#include "volumes/csi/page.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#define TOKEN_FORMAT "%016" PRIx64 ".page"

static uint64_t position(const struct volume_info *info)
{
    return XXH64(info->snapshot, strlen(info->snapshot), XXH64(info->name, strlen(info->name), 0));
}

static int compare(const void *a, const void *b)
{
    uint64_t first = position(a), second = position(b);
    return (first > second) - (first < second);
}

bool csi_page_select(struct volume_list *list, const char *token, int32_t max_entries,
                     struct csi_page *page, struct grpc_reply *reply)
{
    *page = (struct csi_page){0};
    if (max_entries < 0)
        return grpc_fail(reply, GRPC_INVALID_ARGUMENT, "max_entries is negative");
    uint64_t start = strtoull(token, NULL, 16);
    char canonical[sizeof(page->next_token)];
    snprintf(canonical, sizeof(canonical), TOKEN_FORMAT, start);
    if (*token && strcmp(token, canonical) != 0)
        return grpc_fail(reply, GRPC_ABORTED, "starting_token is invalid; restart the listing");
    if (list->count == 0)
        return true;

    qsort(list->items, list->count, sizeof(*list->items), compare);
    page->items = list->items;
    for (page->count = list->count; page->count && position(page->items) < start; page->count--)
        page->items++;
    if (max_entries && page->count > (size_t)max_entries) {
        page->count = (size_t)max_entries;
        snprintf(page->next_token, sizeof(page->next_token), TOKEN_FORMAT,
                 position(&page->items[page->count]));
    }
    return true;
}

static bool send_page(const struct csi_listing *listing, struct csi_page *page,
                      struct grpc_reply *reply)
{
    void **entries = calloc(page->count + 1, sizeof(*entries) + listing->storage_size);
    if (!entries)
        return grpc_fail(reply, GRPC_RESOURCE_EXHAUSTED, "out of memory");
    char *storage = (char *)(entries + page->count);
    for (size_t i = 0; i < page->count; i++) {
        entries[i] = storage + i * listing->storage_size;
        listing->describe(&page->items[i], entries[i]);
    }
    bool is_sent = listing->send(page, entries, reply);
    free(entries);
    return is_sent;
}

bool csi_page_reply(const struct csi_listing *listing, struct volume_list *list, const char *token,
                    int32_t max_entries, struct grpc_reply *reply)
{
    struct csi_page page;
    bool is_sent =
        csi_page_select(list, token, max_entries, &page, reply) && send_page(listing, &page, reply);
    free(list->items);
    return is_sent;
}
