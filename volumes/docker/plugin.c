#include "volumes/docker/plugin.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/assert.h"
#include "base/escape.h"
#include "base/log.h"
#include "volumes/docker/name_cache.h"
#include "volumes/docker/unmounts.h"

/* podman counts the users of a volume itself, and always sends this ID. */
#define PODMAN_ID   "2f73349cfc4630255319c6c8dfc1b46a8996ace9d14d8e07563b165915918ec2"
#define USER_PREFIX "docker:"
#define PODMAN_USER USER_PREFIX PODMAN_ID

enum { USER_SIZE = sizeof USER_PREFIX + DOCKER_ID_MAX };
enum { ANONYMOUS_NAME_SIZE = 64 };

/* Without memory, these two abort instead of sending an incomplete reply. They return @value. */
static struct json_object *add(struct json_object *object, const char *key,
                               struct json_object *value)
{
    int rc = json_object_object_add(object, key, value);
    ASSERT(value && rc == 0);
    return value;
}

static struct json_object *append(struct json_object *array, struct json_object *value)
{
    int rc = json_object_array_add(array, value);
    ASSERT(value && rc == 0);
    return value;
}

static void add_text(struct json_object *object, const char *key, const char *text)
{
    add(object, key, json_object_new_string(text));
}

static void describe(const struct volume_info *info, struct json_object *volume)
{
    add_text(volume, "Name", info->name);
    add_text(volume, "Mountpoint", info->path);
    time_t created = (time_t)info->created_s;
    struct tm parts;
    char text[32];
    if (gmtime_r(&created, &parts) && strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", &parts) > 0)
        add_text(volume, "CreatedAt", text);

    struct json_object *status = add(volume, "Status", json_object_new_object());
    if (info->problem[0])
        add_text(status, "error", info->problem);
    if (info->options.size_bytes > 0)
        add(status, "size_bytes", json_object_new_uint64(info->options.size_bytes));
    add(status, "used_bytes", json_object_new_uint64(info->space.used_bytes));
    add(status, "exclusive", json_object_new_boolean(info->options.is_exclusive));
    add_text(status, "access", volume_access_name(&info->options));
    struct json_object *barred = add(status, "barred", json_object_new_array());
    for (uint32_t k = 0; k < info->barred.count; k++)
        append(barred, json_object_new_string(info->barred.names[k]));
    struct json_object *hosts = add(status, "hosts", json_object_new_array());
    for (uint32_t k = 0; k < info->host_count; k++)
        append(hosts, json_object_new_string(info->hosts[k]));
}

static enum volume_code list_and_cache(const struct docker_plugin *plugin, struct volume_list *list,
                                       struct volume_error *error)
{
    time_t began = time(NULL);
    if (volume_list(plugin->volumes, list, error) != VOLUME_OK)
        return error->code;
    name_cache_update(plugin->name_cache, list, began);
    return VOLUME_OK;
}

void docker_plugin_cache_stored(const struct docker_plugin *plugin, struct volumes *volumes,
                                uint64_t *version)
{
    struct volume_list list;
    struct volume_error error;
    if (volume_list_stored(volumes, version, &list, &error) != VOLUME_OK)
        return;
    for (size_t k = 0; k < list.count; k++)
        name_cache_add(plugin->name_cache, list.items[k].name);
    free(list.items);
}

static void log_failure(const struct docker_request *request, const struct volume_error *error)
{
    log_event(LOG_WARN, "event=plugin_call_failed call=%s volume=%s error=\"%s\"",
              docker_call_path(request->call), request->name, ESCAPED_IN_QUOTES(error->message));
}

static void append_name(const char *name, void *volumes)
{
    add_text(append(volumes, json_object_new_object()), "Name", name);
}

/* After an error, `podman volume reload` would forget all volumes. An invalid name in the list
 * makes that command fail without forgetting any. */
static enum volume_code list_cached(const struct docker_plugin *plugin,
                                    const struct docker_request *request,
                                    struct json_object *volumes, const struct volume_error *error)
{
    name_cache_for_each(plugin->name_cache, append_name, volumes);
    if (json_object_array_length(volumes) == 0)
        return error->code;
    if (request->is_from_podman)
        append_name("(paxfs is not available)", volumes);
    log_failure(request, error);
    return VOLUME_OK;
}

static enum volume_code call_list(const struct docker_plugin *plugin,
                                  const struct docker_request *request, struct json_object *reply,
                                  struct volume_error *error)
{
    struct volume_list list;
    struct json_object *volumes = add(reply, "Volumes", json_object_new_array());
    if (list_and_cache(plugin, &list, error) != VOLUME_OK)
        return list_cached(plugin, request, volumes, error);
    for (size_t k = 0; k < list.count; k++)
        describe(&list.items[k], append(volumes, json_object_new_object()));
    free(list.items);
    return VOLUME_OK;
}

static enum volume_code call_create(const struct docker_plugin *plugin,
                                    const struct docker_request *request,
                                    struct volume_error *error)
{
    /* podman gives a local volume to the user of its first container, but not that of a plugin. */
    struct volume_options options = request->options;
    options.is_open = request->is_from_podman;
    if (volume_create(plugin->volumes, request->name, &options, NULL, error) != VOLUME_OK)
        return error->code;
    name_cache_add(plugin->name_cache, request->name);
    return VOLUME_OK;
}

/* Docker also looks up the random name that it has just chosen for an anonymous volume. */
static bool is_anonymous(const char *name)
{
    return strlen(name) == ANONYMOUS_NAME_SIZE &&
           strspn(name, "0123456789abcdef") == ANONYMOUS_NAME_SIZE;
}

static void explain_missing(const struct docker_request *request, struct volume_error *error)
{
    if (request->is_from_podman)
        volume_error_set(error, VOLUME_NOT_FOUND,
                         "volume '%s' does not exist; if it was removed, run podman volume reload",
                         request->name);
}

/* The engines take every error for "no such volume", and would replace the volume with a local one.
 * So Get succeeds for each name that this host knows. For any other name it must fail, because the
 * engines skip Create after a success. */
static enum volume_code call_get(const struct docker_plugin *plugin,
                                 const struct docker_request *request, struct json_object *reply,
                                 struct volume_error *error)
{
    const char *name = request->name;
    bool is_cached = name_cache_has(plugin->name_cache, name);
    struct volumes *volumes = is_cached || is_anonymous(name) ? plugin->lookups : plugin->volumes;
    struct volume_info info;
    enum volume_code code = volume_get(volumes, name, &info, error);
    if (code == VOLUME_NOT_FOUND) {
        name_cache_remove(plugin->name_cache, name);
        explain_missing(request, error);
        return code;
    }
    if (code != VOLUME_OK && !is_cached && !volume_is_stored_here(plugin->lookups, name))
        return code;

    name_cache_add(plugin->name_cache, name);
    struct json_object *volume = add(reply, "Volume", json_object_new_object());
    if (code == VOLUME_OK) {
        describe(&info, volume);
    } else {
        add_text(volume, "Name", name);
        add_text(add(volume, "Status", json_object_new_object()), "error", error->message);
    }
    return VOLUME_OK;
}

static enum volume_code call_path(const struct docker_plugin *plugin, const char *name,
                                  struct json_object *reply, struct volume_error *error)
{
    struct volume_info info;
    if (volume_get(plugin->lookups, name, &info, error) != VOLUME_OK)
        return error->code;
    add_text(reply, "Mountpoint", info.path);
    return VOLUME_OK;
}

/* A volume that stays is an error. After a success, podman would forget it, and its next container
 * would get a local volume. */
static enum volume_code call_remove(const struct docker_plugin *plugin,
                                    const struct docker_request *request,
                                    struct volume_error *error)
{
    enum volume_code code = volume_remove_if_last(plugin->volumes, request->name, error);
    if (code != VOLUME_OK && code != VOLUME_NOT_FOUND)
        return code;
    name_cache_remove(plugin->name_cache, request->name);
    return VOLUME_OK;
}

static const char *user_of(const struct docker_request *request, char user[USER_SIZE])
{
    snprintf(user, USER_SIZE, USER_PREFIX "%s", request->id);
    return user;
}

static enum volume_code finish_unmount(const struct docker_plugin *plugin, const char *name,
                                       struct volume_error *error)
{
    return unmounts_finish(plugin->name_cache, plugin->volumes, name, PODMAN_USER, error);
}

static enum volume_code call_mount(const struct docker_plugin *plugin,
                                   const struct docker_request *request, struct json_object *reply,
                                   struct volume_error *error)
{
    if (finish_unmount(plugin, request->name, error) != VOLUME_OK)
        return error->code;
    /* After a crash, Docker may never send Unmount. podman's user must not expire, because
     * `podman volume mount` uses the directory without a bind mount. */
    unsigned flags = strcmp(request->id, PODMAN_ID) == 0 ? 0 : VOLUME_EXPIRES;
    char user[USER_SIZE];
    struct volume_info info;
    enum volume_code code =
        volume_attach(plugin->volumes, request->name, user_of(request, user), flags, &info, error);
    if (code == VOLUME_NOT_FOUND)
        explain_missing(request, error);
    if (code != VOLUME_OK)
        return code;
    add_text(reply, "Mountpoint", info.path);
    return VOLUME_OK;
}

/* Always succeeds. No engine repeats the call, and after an error podman would regard the volume as
 * mounted, and start the next container without calling Mount. */
static void call_unmount(const struct docker_plugin *plugin, const struct docker_request *request)
{
    char user[USER_SIZE];
    struct volume_error error;
    enum volume_code code;
    if (strcmp(request->id, PODMAN_ID) == 0 && unmounts_add(plugin->name_cache, request->name))
        code = finish_unmount(plugin, request->name, &error);
    else
        code = volume_detach(plugin->volumes, request->name, user_of(request, user), &error);
    if (code != VOLUME_OK)
        log_failure(request, &error);
}

static enum volume_code dispatch(const struct docker_plugin *plugin,
                                 const struct docker_request *request, struct json_object *reply,
                                 struct volume_error *error)
{
    switch (request->call) {
    case DOCKER_ACTIVATE:
        append(add(reply, "Implements", json_object_new_array()),
               json_object_new_string("VolumeDriver"));
        break;
    case DOCKER_CAPABILITIES:
        add_text(add(reply, "Capabilities", json_object_new_object()), "Scope", "global");
        break;
    case DOCKER_LIST:
        return call_list(plugin, request, reply, error);
    case DOCKER_CREATE:
        return call_create(plugin, request, error);
    case DOCKER_GET:
        return call_get(plugin, request, reply, error);
    case DOCKER_PATH:
        return call_path(plugin, request->name, reply, error);
    case DOCKER_REMOVE:
        return call_remove(plugin, request, error);
    case DOCKER_MOUNT:
        return call_mount(plugin, request, reply, error);
    case DOCKER_UNMOUNT:
        call_unmount(plugin, request);
        break;
    }
    return VOLUME_OK;
}

enum volume_code docker_plugin_call(const struct docker_plugin *plugin,
                                    const struct docker_request *request, struct json_object *reply,
                                    struct volume_error *error)
{
    enum volume_code code = dispatch(plugin, request, reply, error);
    /* Docker asks every plugin for every name that it does not know. */
    bool is_routine = request->call == DOCKER_GET && code == VOLUME_NOT_FOUND;
    if (code != VOLUME_OK && !is_routine)
        log_failure(request, error);
    return code;
}

void docker_plugin_refresh(const struct docker_plugin *plugin)
{
    struct volume_list list;
    struct volume_error error;
    if (list_and_cache(plugin, &list, &error) != VOLUME_OK)
        return;
    for (size_t k = 0; k < list.count; k++)
        (void)finish_unmount(plugin, list.items[k].name, &error);
    free(list.items);
}
