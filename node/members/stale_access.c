#include "node/members/stale_access.h"

#include <stdio.h>

#include "base/level.h"
#include "node/host/operator.h"

#define COMMAND "config: stale-access"

static void on_applied(void *request, int error, const struct fs_outcome *outcome)
{
    if (error || outcome->error)
        operator_reply_error(request, COMMAND, error ? error : -outcome->error);
    else
        admin_reply(request, NULL);
}

void stale_access_on_request(void *host, struct admin_request *r, const msgpack_object *params)
{
    struct host *h = host;
    char text[256];
    const struct fs_command command = {
        .op = FS_SET_STALE_ACCESS,
        .number = admin_get_bool(params, "all", false) ? STALE_ACCESS_ALL : STALE_ACCESS_ROOT};
    if (!h->driver || h->membership.version == 0 || h->stop_phase != STOP_NOT) {
        admin_reply_error(r, COMMAND ": this host is starting or stopping; use another host");
    } else if (h->membership.level < LEVEL_TWELFTH) {
        snprintf(text, sizeof text,
                 COMMAND
                 " needs feature level %d; upgrade all hosts, then run paxfs upgrade finish",
                 LEVEL_TWELFTH);
        admin_reply_error(r, text);
    } else {
        operator_submit(h, r, &command, on_applied, r);
    }
}
