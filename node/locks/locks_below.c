#include "node/locks/locks_below.h"

#include <stdlib.h>

#include "base/assert.h"
#include "fs/store/read/name_query.h"
#include "node/host/operator.h"
#include "node/locks/locks.h"

enum { LOOKUPS_MAX = 1 << 17 }; /* bounds the delay of the loop; the remaining files are listed */

struct query {
    struct host *host;
    struct admin_request *request;
    uint64_t top;
    uint32_t lookups;
};

static bool may_be_below(void *query, struct store_reader *reader, uint64_t ino)
{
    struct query *q = query;
    for (struct name_location at; ino != 0 && ino != q->top; ino = at.directory) {
        if (q->lookups++ >= LOOKUPS_MAX || store_locate_names(reader, ino, &at) < 0)
            return true;
        if (at.count == 0) /* the root, or a deleted file */
            return false;
    }
    return true;
}

static void on_applied(void *query, int error, const struct fs_outcome *outcome)
{
    (void)outcome;
    struct query *q = query;
    struct buffer b = {0};
    if (error)
        operator_reply_error(q->request, error);
    else if (locks_pack_some(q->host, may_be_below, q, &b) < 0)
        admin_reply_error(q->request, "the daemon cannot read the lock table");
    else
        admin_reply(q->request, &b);
    buffer_deinit(&b);
    free(q);
}

void locks_below_on_request(void *host, struct admin_request *r, const msgpack_object *params)
{
    struct query *q = malloc(sizeof *q);
    ASSERT(q);
    *q = (struct query){host, r, .top = admin_get_u64(params, "inode", FS_ROOT_INO)};
    operator_submit(host, r, &FS_BARRIER, on_applied, q);
}
