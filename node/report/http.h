/* node/report/http.h: answers Prometheus, load balancers and browsers over HTTP: GET and HEAD
 * alone, and nothing that changes anything. Loop thread.
 *
 * By default it listens on loopback, at the port after the member's: all who may log in to this
 * host may ask. There it refuses requests for a host name other than localhost. Else a page from
 * elsewhere could make its own name resolve to 127.0.0.1, let the browser ask for that, and read
 * the answer.
 *
 * Connections, their memory and their time are bounded. The log and `paxfs status` tell of a port
 * that is taken, which stops nothing else. */
#ifndef NODE_REPORT_HTTP_H
#define NODE_REPORT_HTTP_H

#include <stdio.h>

#include "node/host/host.h"

enum {
    HTTP_CONNECTIONS_MAX = 64,
    HTTP_CONNECTION_BYTES = 16 * 1024, /* of each: its request, and pieces of the answer */
};

struct route {
    const char *path, *type;
    /* Writes the answer to @out; returns its HTTP status. */
    unsigned (*answer)(void *context, FILE *out);
};

struct http;

/* @find: the route of a path, or NULL: there is nothing. @context is for its answer(). */
struct http *http_open(struct host *host, const struct route *(*find)(const char *path),
                       void *context);
void http_close(struct http *h);
/* The address to listen on, as ADDR:PORT; NULL: it is off. @h may be NULL. */
const char *http_address(const struct http *h);
/* Why it does not listen, as -errno; 0: it does, or is off. */
int http_error(const struct http *h);

#endif
