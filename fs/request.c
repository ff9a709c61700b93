#include "fs/request.h"

uint8_t *request_bytes_take(struct request *r)
{
    uint8_t *bytes = r->bytes;
    r->bytes = NULL;
    return bytes;
}

void request_set_wait(struct request *r, enum wait_reason reason)
{
    if (reason == WAIT_CLAIM)
        atomic_store(&r->wait.generation, r->claimed.term);
    atomic_store(&r->wait.reason, reason);
}
