/* volumes/docker/server.h: the plugin's HTTP server. Each connection has its own thread and carries
 * one request. Only root and the plugin's own user are served. */
#ifndef VOLUMES_DOCKER_SERVER_H
#define VOLUMES_DOCKER_SERVER_H

#include "volumes/docker/plugin.h"

struct MHD_Daemon;

/* Serves the listening Unix socket @listener. Returns NULL on failure. */
struct MHD_Daemon *docker_server_start(struct docker_plugin *plugin, int listener);
/* Waits up to @wait_ms for the accepted requests. The socket stays open, so that new connections
 * wait for the next process. */
void docker_server_stop(struct MHD_Daemon *server, uint32_t wait_ms);

#endif
