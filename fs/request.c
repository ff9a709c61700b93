#include "fs/request.h"

#include <stdlib.h>

#include "base/assert.h"
#include "fs/write_mask.h"

/* The size of an encoded command without its names and data is no larger. */
#define COMMAND_FIXED_MAX 256

int request_encode(struct request *r, const struct fs_command *command)
{
    size_t room = COMMAND_FIXED_MAX + command->name_size + command->new_name_size +
                  command->data_size + 4 * command->group_count + 8 * command->ino_count;
    room += command->op == FS_WRITE ? write_mask_size(command->data_size) : 0;
    r->bytes = malloc(room);
    if (!r->bytes)
        return -ENOMEM;
    size_t size = fs_command_encode(command, r->bytes, room);
    ASSERT(size > 0);
    r->size = (uint32_t)size;
    return 0;
}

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
