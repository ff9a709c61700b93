/* The methods of the Controller service for snapshots. */
#include "volumes/csi/driver_internal.h"

#include <stdlib.h>
#include <string.h>

#include "base/escape.h"
#include "volumes/csi/page.h"

/* A message that describes a snapshot, and the storage for its parts. */
struct description {
    Csi__SnapshotEntry entry; /* first, for struct csi_listing */
    Csi__Snapshot snapshot;
    Csi__Time time;
    char id[CSI_ID_SIZE];
};

static const char *id_of(const struct volume_info *info, char id[CSI_ID_SIZE])
{
    char source[VOLUME_SOURCE_MAX + 1];
    snprintf(source, sizeof(source), "%s@%s", info->name, info->snapshot);
    csi_source_id(source, id);
    return id;
}

static void describe(struct volume_info *info, void *storage)
{
    struct description *out = storage;
    *out =
        (struct description){CSI__SNAPSHOT_ENTRY__INIT, CSI__SNAPSHOT__INIT, CSI__TIME__INIT, ""};
    id_of(info, out->id);
    out->entry.snapshot = &out->snapshot;
    out->time.seconds = (int64_t)info->created_s;
    out->snapshot.creation_time = &out->time;
    out->snapshot.snapshot_id = out->id;
    out->snapshot.source_volume_id = info->name;
    out->snapshot.size_bytes =
        (int64_t)(info->options.size_bytes ? info->options.size_bytes : info->space.used_bytes);
    out->snapshot.ready_to_use = !info->problem[0];
}

/* Lists the snapshots of @volume that have this @id. An empty filter matches every snapshot. */
static bool list_matches(const struct csi_driver *driver, const char *volume, const char *id,
                         struct volume_list *list, struct grpc_reply *reply)
{
    const char *at = strchr(id, '@'), *snapshot = at ? at + 1 : NULL;
    *list = (struct volume_list){0};
    char source[CSI_ID_SIZE];
    if (at && !*volume) {
        snprintf(source, sizeof(source), "%.*s", (int)(at - id), id);
        volume = source;
    }
    if ((*volume && !volume_is_name(volume)) || (snapshot && !volume_is_snapshot_name(snapshot)))
        return true;
    struct volume_error error;
    if (volume_snapshot_list(driver->volumes, *volume ? volume : NULL, snapshot, list, &error) !=
        VOLUME_OK)
        return csi_fail(reply, &error);
    size_t count = 0;
    for (size_t i = 0; i < list->count; i++) {
        char other[CSI_ID_SIZE];
        if (!*id || strcmp(id, id_of(&list->items[i], other)) == 0)
            memmove(&list->items[count++], &list->items[i], sizeof(*list->items));
    }
    list->count = count;
    return true;
}

bool csi_find_snapshot(const struct csi_driver *driver, const char *id, struct volume_info *info,
                       struct grpc_reply *reply)
{
    struct volume_list list;
    if (!csi_require(id, "snapshot_id", reply) || !list_matches(driver, "", id, &list, reply))
        return false;
    if (list.count)
        *info = list.items[0];
    else
        grpc_fail(reply, GRPC_NOT_FOUND, "snapshot %s does not exist", ESCAPED(id));
    free(list.items);
    return list.count > 0;
}

/* CSI has one namespace for the snapshots of all volumes. Fails with GRPC_NOT_FOUND if @name is
 * unused, and with GRPC_ALREADY_EXISTS if only other volumes use it. */
static bool find_by_name(const struct csi_driver *driver, const char *volume, const char *name,
                         struct volume_info *info, struct grpc_reply *reply)
{
    struct volume_list list;
    struct volume_error error;
    if (volume_snapshot_list(driver->volumes, NULL, name, &list, &error) != VOLUME_OK)
        return csi_fail(reply, &error);
    size_t i = 0;
    while (i < list.count && strcmp(list.items[i].name, volume) != 0)
        i++;
    if (i < list.count)
        *info = list.items[i];
    else if (list.count)
        grpc_fail(reply, GRPC_ALREADY_EXISTS, "snapshot %s exists for volume %s; use another name",
                  name, list.items[0].name);
    else
        grpc_fail(reply, GRPC_NOT_FOUND, "snapshot %s does not exist", name);
    free(list.items);
    return i < list.count;
}

static bool find_or_create(const struct csi_driver *driver, const char *volume, const char *name,
                           struct volume_info *info, struct grpc_reply *reply)
{
    if (find_by_name(driver, volume, name, info, reply))
        return true;
    if (reply->status != GRPC_NOT_FOUND || !csi_find_volume(driver, volume, info, reply))
        return false;
    struct volume_error error;
    enum volume_code code =
        volume_snapshot_create_unique(driver->volumes, volume, name, info, &error);
    if (code == VOLUME_EXISTS) /* the copy of another request has just finished */
        return find_by_name(driver, volume, name, info, reply);
    return code == VOLUME_OK || csi_fail(reply, &error);
}

bool csi_create_snapshot(const struct csi_driver *driver, const void *message,
                         struct grpc_reply *reply)
{
    const Csi__CreateSnapshotRequest *request = message;
    char name[CSI_ID_SIZE];
    struct volume_info info = {0};
    if (!csi_read_name(request->name, volume_is_snapshot_name, name, reply) ||
        !csi_require(request->source_volume_id, "source_volume_id", reply) ||
        !csi_read_parameters(request->parameters, request->n_parameters, NULL, reply) ||
        !find_or_create(driver, request->source_volume_id, name, &info, reply))
        return false;
    struct description description;
    describe(&info, &description);
    return grpc_succeed(reply, &description.entry.base);
}

bool csi_delete_snapshot(const struct csi_driver *driver, const void *message,
                         struct grpc_reply *reply)
{
    const Csi__DeleteSnapshotRequest *request = message;
    struct volume_info info;
    if (!csi_find_snapshot(driver, request->snapshot_id, &info, reply))
        return reply->status == GRPC_NOT_FOUND;
    struct volume_error error;
    enum volume_code code =
        volume_snapshot_delete(driver->volumes, info.name, info.snapshot, &error);
    return code == VOLUME_OK || code == VOLUME_NOT_FOUND || csi_fail(reply, &error);
}

static bool send_page(struct csi_page *page, void *entries, struct grpc_reply *reply)
{
    Csi__SnapshotPage result = CSI__SNAPSHOT_PAGE__INIT;
    result.entries = entries;
    result.n_entries = page->count;
    result.next_token = page->next_token;
    return grpc_succeed(reply, &result.base);
}

bool csi_list_snapshots(const struct csi_driver *driver, const void *message,
                        struct grpc_reply *reply)
{
    const Csi__ListSnapshotsRequest *request = message;
    struct volume_list list;
    if (!list_matches(driver, request->source_volume_id, request->snapshot_id, &list, reply))
        return false;
    const struct csi_listing listing = {sizeof(struct description), describe, send_page};
    return csi_page_reply(&listing, &list, request->starting_token, request->max_entries, reply);
}
