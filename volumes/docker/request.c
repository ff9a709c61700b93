#include "volumes/docker/request.h"

#include <json-c/json.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/escape.h"

enum { QUOTED_SIZE = 160 };

static const struct {
    const char *path;
    bool has_name, has_id;
} calls[DOCKER_CALL_COUNT] = {
    [DOCKER_ACTIVATE] = {.path = "/Plugin.Activate"},
    [DOCKER_CAPABILITIES] = {.path = "/VolumeDriver.Capabilities"},
    [DOCKER_LIST] = {.path = "/VolumeDriver.List"},
    [DOCKER_CREATE] = {.path = "/VolumeDriver.Create", .has_name = true},
    [DOCKER_GET] = {.path = "/VolumeDriver.Get", .has_name = true},
    [DOCKER_PATH] = {.path = "/VolumeDriver.Path", .has_name = true},
    [DOCKER_REMOVE] = {.path = "/VolumeDriver.Remove", .has_name = true},
    [DOCKER_MOUNT] = {.path = "/VolumeDriver.Mount", .has_name = true, .has_id = true},
    [DOCKER_UNMOUNT] = {.path = "/VolumeDriver.Unmount", .has_name = true, .has_id = true},
};

const char *docker_call_path(enum docker_call call)
{
    return calls[call].path;
}

bool docker_call_find(const char *path, enum docker_call *call)
{
    for (unsigned k = 0; k < DOCKER_CALL_COUNT; k++) {
        if (strcmp(path, calls[k].path) == 0) {
            *call = (enum docker_call)k;
            return true;
        }
    }
    return false;
}

/* Returns NULL unless @value is a string without NUL characters. */
static const char *text_of(struct json_object *value)
{
    if (!json_object_is_type(value, json_type_string))
        return NULL;
    const char *text = json_object_get_string(value);
    return strlen(text) == (size_t)json_object_get_string_len(value) ? text : NULL;
}

static enum volume_code read_options(struct json_object *map, struct volume_options *options,
                                     struct volume_error *error)
{
    if (!map)
        return VOLUME_OK;
    if (!json_object_is_type(map, json_type_object))
        return volume_error_set(error, VOLUME_INVALID, "the field Opts must be an object");
    struct json_object_iterator at = json_object_iter_begin(map), end = json_object_iter_end(map);
    for (; !json_object_iter_equal(&at, &end); json_object_iter_next(&at)) {
        const char *key = json_object_iter_peek_name(&at);
        const char *value = text_of(json_object_iter_peek_value(&at));
        char quoted[QUOTED_SIZE];
        if (!value)
            return volume_error_set(error, VOLUME_INVALID,
                                    "the value of the option '%s' must be a string",
                                    escape(key, "", quoted, sizeof quoted));
        if (volume_options_set(options, key, value, error) != VOLUME_OK)
            return error->code;
    }
    return VOLUME_OK;
}

static enum volume_code read_fields(struct json_object *fields, struct docker_request *request,
                                    struct volume_error *error)
{
    if (!calls[request->call].has_name)
        return VOLUME_OK;
    const char *name = text_of(json_object_object_get(fields, "Name"));
    char quoted[QUOTED_SIZE];
    if (!name)
        return volume_error_set(error, VOLUME_INVALID,
                                "the field Name must be a string with the name of a volume");
    if (!volume_is_name(name))
        return volume_error_set(
            error, VOLUME_INVALID,
            "'%s' is not a valid volume name; use up to %d letters, digits, '_', '.' "
            "and '-', and begin with a letter or digit",
            escape(name, "", quoted, sizeof quoted), VOLUME_NAME_MAX);
    snprintf(request->name, sizeof request->name, "%s", name);

    if (calls[request->call].has_id) {
        const char *id = text_of(json_object_object_get(fields, "ID"));
        if (!id || strlen(id) > DOCKER_ID_MAX)
            return volume_error_set(error, VOLUME_INVALID,
                                    "the field ID must be a string of up to %d bytes",
                                    DOCKER_ID_MAX);
        snprintf(request->id, sizeof request->id, "%s", id);
    }
    if (request->call == DOCKER_CREATE)
        return read_options(json_object_object_get(fields, "Opts"), &request->options, error);
    return VOLUME_OK;
}

enum volume_code docker_request_parse(enum docker_call call, const char *body, size_t size,
                                      struct docker_request *request, struct volume_error *error)
{
    ASSERT(size <= DOCKER_BODY_MAX);
    *request = (struct docker_request){.call = call};
    if (size == 0)
        return read_fields(NULL, request, error);

    struct json_tokener *tokener = json_tokener_new();
    if (!tokener)
        return volume_error_set(error, VOLUME_FAILED,
                                "the request cannot be parsed: out of memory");
    json_tokener_set_flags(tokener, JSON_TOKENER_STRICT | JSON_TOKENER_VALIDATE_UTF8);
    struct json_object *fields = json_tokener_parse_ex(tokener, body, (int)size);
    bool is_valid = json_tokener_get_error(tokener) == json_tokener_success &&
                    json_tokener_get_parse_end(tokener) == size &&
                    (!fields || json_object_is_type(fields, json_type_object));
    enum volume_code code = is_valid ? read_fields(fields, request, error)
                                     : volume_error_set(error, VOLUME_INVALID,
                                                        "the request is not a valid JSON object");
    json_object_put(fields);
    json_tokener_free(tokener);
    return code;
}
