/* node/light/chunk_server.h: answers the `chunk_get` requests of light members.
 *
 * A request waits until the store has applied its slot, and is then read in one transaction. It
 * needs no lease. The server has its own threads, which start with the first request, so that the
 * disk reads of other hosts do not occupy this host's readers. Loop thread, unless stated. */
#ifndef NODE_LIGHT_CHUNK_SERVER_H
#define NODE_LIGHT_CHUNK_SERVER_H

#include "node/host/host.h"

enum { CHUNK_SERVER_THREADS = 4 };

struct chunk_server {
    struct host *host;
    struct chunk_job *early;   /* the requests whose slots are not applied yet */
    _Atomic bool awaits_store; /* each commit must wake the loop; any thread */
    struct queue to_read, to_send;
    uint64_t chunks[MEMBERS_MAX]; /* in the unanswered requests of each member */
    pthread_t threads[CHUNK_SERVER_THREADS];
    uint32_t thread_count;
};

void chunk_server_init(struct chunk_server *s, struct host *h);
void chunk_server_stop(struct chunk_server *s);
/* @server: a struct chunk_server. */
void chunk_server_on_message(void *server, uint32_t seat, const struct peer_message *m);
/* After every wake-up and tick of the loop. */
void chunk_server_drain(struct chunk_server *s);

#endif
