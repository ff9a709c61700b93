/* volumes/docker/request.h: parses a request of Docker's volume plugin protocol, which podman also
 * uses. The path of an HTTP POST names the call, and its body is a JSON object. Pure. */
#ifndef VOLUMES_DOCKER_REQUEST_H
#define VOLUMES_DOCKER_REQUEST_H

#include "volumes/volume.h"

enum {
    DOCKER_BODY_MAX = 16384, /* bytes */
    DOCKER_ID_MAX = 256,
};

enum docker_call {
    DOCKER_ACTIVATE,
    DOCKER_CAPABILITIES,
    DOCKER_LIST,
    DOCKER_CREATE,
    DOCKER_GET,
    DOCKER_PATH,
    DOCKER_REMOVE,
    DOCKER_MOUNT,
    DOCKER_UNMOUNT,
};
enum { DOCKER_CALL_COUNT = DOCKER_UNMOUNT + 1 };

struct docker_request {
    enum docker_call call;
    char name[VOLUME_NAME_MAX + 1]; /* a valid name; "" for Activate, Capabilities and List */
    char id[DOCKER_ID_MAX + 1];     /* pairs a Mount with its Unmount */
    struct volume_options options;  /* for Create */
    bool is_from_podman;            /* set by the server */
};

const char *docker_call_path(enum docker_call call);
/* Returns false if no call has this path. */
bool docker_call_find(const char *path, enum docker_call *call);

/* @size is at most DOCKER_BODY_MAX. Unknown fields are ignored, but unknown options are errors. */
enum volume_code docker_request_parse(enum docker_call call, const char *body, size_t size,
                                      struct docker_request *request, struct volume_error *error);

#endif
