/* node/host/incidents.h: counts the failures from which this host has recovered by itself, until an
 * administrator acknowledges them. Loop thread.
 *
 * The record is the file STATE/incidents, because an incident can cost the host its store or its
 * log, and an arbiter has no store. libuv's thread pool writes it, so that a hung disk does not
 * block the loop. The members receive the record twice a second.
 *
 * A daemon creates the empty file STATE/running, and removes it before a planned exit. The next
 * daemon therefore detects a crash, a kill and a power cut alike. */
#ifndef NODE_HOST_INCIDENTS_H
#define NODE_HOST_INCIDENTS_H

#include <uv.h>

#include "rpc/admin.h"
#include "rpc/codec.h"

enum { INCIDENTS_TEXT_SIZE = 512 };

struct incidents {
    uv_loop_t *loop; /* NULL until incidents_open() */
    const char *state_dir;
    struct incident_record record;
    uint64_t lost_node; /* the node ID whose lost log was counted last */

    struct admin_request *request; /* an acknowledgement that is not saved yet */
    uint64_t acknowledged_count;   /* for its reply */

    bool is_unsaved, is_writing, has_failed;
    uv_work_t work;
    char text[INCIDENTS_TEXT_SIZE]; /* this and `error` belong to the pool while is_writing */
    int error;
};

/* Reads the record, and adds the incidents that this start reveals. @lost_node is the previous node
 * ID of a host that is rejoining after the loss of its log, or 0. */
void incidents_open(struct incidents *in, uv_loop_t *loop, const char *state_dir,
                    uint64_t lost_node);
void incidents_add(struct incidents *in, enum incident_kind kind);
/* Repeats a failed write. @incidents: a struct incidents. */
void incidents_tick(void *incidents);
/* Call this before a planned exit. Blocks if the disk hangs. */
void incidents_plan_exit(const struct incidents *in);
/* `paxfs incidents acknowledge`: replies with the key `count` once the record is saved. */
void incidents_on_acknowledge(void *incidents, struct admin_request *r,
                              const msgpack_object *params);

uint64_t incidents_unacknowledged(const struct incident_record *record);

#endif
