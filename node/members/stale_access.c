#include "node/members/stale_access.h"

#include "node/host/operator.h"

static void on_applied(void *request, int error, const struct fs_outcome *outcome)
{
    if (error || outcome->error) {
        operator_reply_error(request, error ? error : -outcome->error);
        return;
    }
    struct buffer b = {0};
    size_t map = pack_begin(&b, NULL);
    operator_pack_changed(&b, outcome->verdict);
    pack_end_map(&b, map);
    admin_reply(request, &b);
    buffer_deinit(&b);
}

void stale_access_on_request(void *host, struct admin_request *r, const msgpack_object *params)
{
    const struct fs_command command = {
        .op = FS_SET_STALE_ACCESS,
        .number = admin_get_bool(params, "all", false) ? STALE_ACCESS_ALL : STALE_ACCESS_ROOT};
    operator_submit(host, r, &command, on_applied, r);
}
