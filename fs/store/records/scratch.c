#include "fs/store/records/scratch.h"

#include <stdlib.h>

#include "base/assert.h"

struct buffer {
    uint8_t *bytes;
    size_t size;
};

static thread_local struct buffer buffers[DB_COUNT];
static pthread_key_t owner; /* its destructor frees a thread's buffers */

static void free_buffers(void *of_thread)
{
    struct buffer *b = of_thread;
    for (int db = 0; db < DB_COUNT; db++) {
        free(b[db].bytes);
        b[db] = (struct buffer){.size = 0};
    }
}

static void create_key(void)
{
    int rc = pthread_key_create(&owner, free_buffers);
    ASSERT(rc == 0);
}

uint8_t *scratch_for(enum db db, size_t size)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    struct buffer *b = &buffers[db];
    if (size <= b->size)
        return b->bytes;
    pthread_once(&once, create_key);
    (void)pthread_setspecific(owner, buffers);
    free(b->bytes);
    b->bytes = malloc(size);
    b->size = b->bytes ? size : 0;
    return b->bytes;
}
