#include "fs/fuse/locks/refused_handles.h"

#include <stdlib.h>

#include "base/assert.h"
#include "fs/store/read/lock_query.h"

/* Returns SERVICE_ANY if @handle is not listed. */
static uint16_t find_locked(const struct refused_handles *r, uint64_t handle)
{
    for (size_t i = 0; i < r->count; i++) {
        if (r->list[i].handle == handle)
            return r->list[i].service;
    }
    return SERVICE_ANY;
}

static uint16_t find(struct refused_handles *r, uint64_t handle)
{
    if (r->count == 0)
        return SERVICE_ANY;
    LOCK_UNTIL_RETURN(r);
    return find_locked(r, handle);
}

void refused_handles_add(struct refused_handles *r, uint64_t handle, uint16_t service)
{
    LOCK_UNTIL_RETURN(r);
    if (find_locked(r, handle) != SERVICE_ANY)
        return;
    struct refused_handle *list = reallocarray(r->list, r->count + 1, sizeof *list);
    ASSERT(list);
    list[r->count] = (struct refused_handle){handle, service};
    r->list = list;
    r->count++;
}

void refused_handles_remove(struct refused_handles *r, uint64_t handle, uint16_t service)
{
    if (r->count == 0)
        return;
    LOCK_UNTIL_RETURN(r);
    for (size_t i = r->count; i-- > 0;) {
        if (r->list[i].handle == handle || r->list[i].service == service)
            r->list[i] = r->list[--r->count];
    }
}

bool refused_handles_fail(struct frontend *f, uint64_t handle)
{
    struct refused_handles *r = &f->fencing.refused_handles;
    struct store_reader *reader = NULL;
    uint16_t service = find(r, handle);
    if (service == SERVICE_ANY)
        return false;
    int has_successor = store_look(f->config.store, &reader);
    if (has_successor == 0) {
        has_successor = store_lock_has_successor(reader, f->config.node_id, service);
        store_look_end(reader);
    }
    if (has_successor == 0)
        refused_handles_remove(r, 0, service);
    return has_successor != 0;
}
