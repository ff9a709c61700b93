/* The methods of the Controller service for volumes. The ID of a volume is its name in paxfs. */
#include "volumes/csi/driver_internal.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/escape.h"
#include "volumes/csi/page.h"

/* A message that describes a volume, and the storage for its parts. */
struct description {
    Csi__VolumeEntry entry; /* first, for struct csi_listing */
    Csi__Volume volume;
    Csi__Source source;
    Csi__Reference reference;
    char source_id[CSI_ID_SIZE];
};

static void describe(struct volume_info *info, void *storage)
{
    struct description *out = storage;
    *out = (struct description){CSI__VOLUME_ENTRY__INIT, CSI__VOLUME__INIT, CSI__SOURCE__INIT,
                                CSI__REFERENCE__INIT, ""};
    out->entry.volume = &out->volume;
    out->volume.volume_id = info->name;
    out->volume.capacity_bytes = (int64_t)info->options.size_bytes;
    if (!*info->options.from)
        return;
    csi_source_id(info->options.from, out->source_id);
    out->reference.id = out->source_id;
    out->volume.content_source = &out->source;
    if (strchr(info->options.from, '@'))
        out->source.snapshot = &out->reference;
    else
        out->source.volume = &out->reference;
}

/* Also counts the capabilities that need writers on several hosts. */
static bool read_capabilities(Csi__Capability *const *capabilities, size_t count,
                              size_t *shared_count, struct grpc_reply *reply)
{
    *shared_count = 0;
    for (size_t i = 0; i < count; i++) {
        struct csi_access access;
        if (!csi_read_capability(capabilities[i], &access, reply))
            return false;
        *shared_count += access.has_many_writers;
    }
    return true;
}

static bool check_capabilities(const struct volume_info *info, Csi__Capability *const *capabilities,
                               size_t count, struct grpc_reply *reply)
{
    size_t shared_count;
    if (!read_capabilities(capabilities, count, &shared_count, reply))
        return false;
    if (shared_count && info->options.is_exclusive)
        return grpc_fail(reply, GRPC_INVALID_ARGUMENT,
                         "the volume is exclusive, so only one node can write to it");
    return true;
}

/* A @size of 0 is unlimited. */
static bool is_in_range(uint64_t size, const Csi__Range *range)
{
    int64_t bytes = size ? (int64_t)size : INT64_MAX;
    return !range ||
           (bytes >= range->required_bytes && (!range->limit_bytes || bytes <= range->limit_bytes));
}

static bool has_parameters(const struct volume_options *actual, const struct volume_options *wanted)
{
    return (!wanted->has_uid || wanted->uid == actual->uid) &&
           (!wanted->has_gid || wanted->gid == actual->gid) &&
           (!wanted->has_mode || wanted->mode == actual->mode);
}

static const char *id_of_source(const Csi__Source *source)
{
    if (!source)
        return "";
    return source->snapshot ? source->snapshot->id : source->volume->id;
}

/* Does not look up the source, which may have been deleted since the first request. */
static bool check_existing(const struct volume_info *info, const Csi__CreateVolumeRequest *request,
                           const struct volume_options *wanted, struct grpc_reply *reply)
{
    char source_id[CSI_ID_SIZE];
    csi_source_id(info->options.from, source_id);
    const char *difference;
    if (!is_in_range(info->options.size_bytes, request->capacity_range))
        difference = "size";
    else if (info->options.is_exclusive != wanted->is_exclusive)
        difference = "access mode";
    else if (!has_parameters(&info->options, wanted))
        difference = "owner or mode";
    else if (strcmp(source_id, id_of_source(request->volume_content_source)) != 0)
        difference = "source";
    else
        return true;
    return grpc_fail(reply, GRPC_ALREADY_EXISTS,
                     "volume %s exists with a different %s; use another name", info->name,
                     difference);
}

/* Adds the source of @request to @options. A copy is never smaller than its source. */
static bool add_source(const struct csi_driver *driver, const Csi__CreateVolumeRequest *request,
                       struct volume_options *options, struct grpc_reply *reply)
{
    const Csi__Source *source = request->volume_content_source;
    struct volume_info info;
    if (source->snapshot ? !csi_find_snapshot(driver, source->snapshot->id, &info, reply)
                         : !csi_find_volume(driver, source->volume->id, &info, reply))
        return false;
    snprintf(options->from, sizeof(options->from), "%s%s%s", info.name, source->snapshot ? "@" : "",
             info.snapshot);
    if (options->size_bytes == 0 || options->size_bytes >= info.options.size_bytes)
        return true;
    options->size_bytes = info.options.size_bytes;
    if (options->size_bytes > (uint64_t)request->capacity_range->limit_bytes)
        return grpc_fail(reply, GRPC_OUT_OF_RANGE,
                         "the source %s has a size of %" PRIu64
                         " bytes; request at least that size",
                         options->from, options->size_bytes);
    return true;
}

static bool find_or_create(const struct csi_driver *driver, const Csi__CreateVolumeRequest *request,
                           const char *name, struct volume_options *options,
                           struct volume_info *info, struct grpc_reply *reply)
{
    if (csi_find_volume(driver, name, info, reply)) {
        if (!check_existing(info, request, options, reply))
            return false;
        /* The first request may have been interrupted before its result was durable. */
        *options = info->options;
    } else if (reply->status != GRPC_NOT_FOUND ||
               (request->volume_content_source && !add_source(driver, request, options, reply))) {
        return false;
    }
    options->is_open = true; /* the user of the pods is unknown */
    struct volume_error error;
    return volume_create(driver->volumes, name, options, info, &error) == VOLUME_OK ||
           csi_fail(reply, &error);
}

bool csi_create_volume(const struct csi_driver *driver, const void *message,
                       struct grpc_reply *reply)
{
    const Csi__CreateVolumeRequest *request = message;
    const Csi__Source *source = request->volume_content_source;
    char name[CSI_ID_SIZE];
    struct volume_options options = {.has_exclusive = true};
    size_t count = request->n_volume_capabilities, shared_count;
    if (!csi_read_name(request->name, volume_is_name, name, reply) ||
        !read_capabilities(request->volume_capabilities, count, &shared_count, reply) ||
        !csi_read_range(request->capacity_range, &options.size_bytes, reply) ||
        !csi_read_parameters(request->parameters, request->n_parameters, &options, reply))
        return false;
    if (count == 0)
        return grpc_fail(reply, GRPC_INVALID_ARGUMENT, "volume_capabilities is missing");
    if (request->n_mutable_parameters)
        return grpc_fail(reply, GRPC_INVALID_ARGUMENT, "mutable_parameters is not supported");
    if (source && (!source->snapshot == !source->volume || !*id_of_source(source)))
        return grpc_fail(reply, GRPC_INVALID_ARGUMENT,
                         "volume_content_source must name one snapshot or one volume");
    options.is_exclusive = shared_count == 0;
    options.has_shared = options.is_shared = shared_count > 0;
    struct volume_info info;
    if (!find_or_create(driver, request, name, &options, &info, reply))
        return false;

    struct description description;
    describe(&info, &description);
    Csi__Pair shared = CSI__PAIR__INIT;
    shared.key = CSI_CONTEXT_SHARED;
    shared.value = "true";
    description.volume.volume_context = (Csi__Pair *[]){&shared};
    description.volume.n_volume_context = shared_count > 0 && shared_count < count ? 1 : 0;
    return grpc_succeed(reply, &description.entry.base);
}

bool csi_delete_volume(const struct csi_driver *driver, const void *message,
                       struct grpc_reply *reply)
{
    const Csi__DeleteVolumeRequest *request = message;
    if (!csi_require(request->volume_id, "volume_id", reply))
        return false;
    if (!volume_is_name(request->volume_id))
        return true;
    struct volume_error error;
    enum volume_code code = volume_remove(driver->volumes, request->volume_id, &error);
    return code == VOLUME_OK || code == VOLUME_NOT_FOUND || csi_fail(reply, &error);
}

bool csi_validate(const struct csi_driver *driver, const void *message, struct grpc_reply *reply)
{
    const Csi__ValidateRequest *request = message;
    size_t count = request->n_volume_capabilities;
    if (count == 0)
        return grpc_fail(reply, GRPC_INVALID_ARGUMENT, "volume_capabilities is missing");
    for (size_t i = 0; i < count; i++) {
        if (!csi_require_capability(request->volume_capabilities[i], reply))
            return false;
    }
    struct volume_info info;
    if (!csi_find_volume(driver, request->volume_id, &info, reply))
        return false;

    Csi__Confirmed confirmed = CSI__CONFIRMED__INIT;
    confirmed.volume_capabilities = request->volume_capabilities;
    confirmed.n_volume_capabilities = count;
    confirmed.parameters = request->parameters;
    confirmed.n_parameters = request->n_parameters;
    Csi__Validation validation = CSI__VALIDATION__INIT;
    struct volume_options options = {0};
    char reason[CSI_ID_SIZE];
    if (!check_capabilities(&info, request->volume_capabilities, count, reply) ||
        !csi_read_parameters(request->parameters, request->n_parameters, &options, reply))
        validation.message = (char *)escape_line(reply->error, reason, sizeof(reason));
    else if (!has_parameters(&info.options, &options))
        validation.message = "the volume has a different owner or mode";
    else
        validation.confirmed = &confirmed;
    return grpc_succeed(reply, &validation.base);
}

static bool send_page(struct csi_page *page, void *entries, struct grpc_reply *reply)
{
    Csi__VolumePage result = CSI__VOLUME_PAGE__INIT;
    result.entries = entries;
    result.n_entries = page->count;
    result.next_token = page->next_token;
    return grpc_succeed(reply, &result.base);
}

bool csi_list_volumes(const struct csi_driver *driver, const void *message,
                      struct grpc_reply *reply)
{
    const Csi__ListVolumesRequest *request = message;
    struct volume_list list;
    struct volume_error error;
    if (volume_list(driver->volumes, &list, &error) != VOLUME_OK)
        return csi_fail(reply, &error);
    const struct csi_listing listing = {sizeof(struct description), describe, send_page};
    return csi_page_reply(&listing, &list, request->starting_token, request->max_entries, reply);
}

bool csi_capacity(const struct csi_driver *driver, const void *message, struct grpc_reply *reply)
{
    const Csi__GetCapacityRequest *request = message;
    struct volume_space space;
    struct volume_error error;
    if (volumes_capacity(driver->volumes, &space, &error) != VOLUME_OK)
        return csi_fail(reply, &error);
    Csi__Capacity capacity = CSI__CAPACITY__INIT;
    capacity.available_capacity = (int64_t)space.available_bytes;
    for (size_t i = 0; i < request->n_volume_capabilities; i++) {
        if (request->volume_capabilities[i]->block)
            capacity.available_capacity = 0;
    }
    return grpc_succeed(reply, &capacity.base);
}

bool csi_expand(const struct csi_driver *driver, const void *message, struct grpc_reply *reply)
{
    const Csi__ExpandRequest *request = message;
    uint64_t size;
    if (!csi_read_range(request->capacity_range, &size, reply))
        return false;
    if (size == 0)
        return grpc_fail(reply, GRPC_INVALID_ARGUMENT, "capacity_range is missing");
    struct volume_info info;
    if (!csi_find_volume(driver, request->volume_id, &info, reply) ||
        (request->volume_capability &&
         !check_capabilities(&info, &request->volume_capability, 1, reply)))
        return false;
    struct volume_error error;
    if (volume_resize(driver->volumes, request->volume_id, size, true, &info, &error) != VOLUME_OK)
        return csi_fail(reply, &error);
    Csi__Expansion expansion = CSI__EXPANSION__INIT;
    /* The field is required, also for a volume without a limit. */
    expansion.capacity_bytes = (int64_t)(info.options.size_bytes ? info.options.size_bytes : size);
    return grpc_succeed(reply, &expansion.base);
}
