#include "node/settings.h"

#include <string.h>

#include "node/node.h"
#include "node/report/http.h"
#include "node/report/routes.h"
#include "node/state/distant_reads.h"
#include "node/state/lock_fence.h"
#include "node/state/log_level.h"

void settings_reopen_http(struct node *n)
{
    http_close(n->sources.http);
    n->sources.http = http_open(&n->host, route_find, &n->sources);
}

void settings_on_request(void *node, struct admin_request *r, const msgpack_object *params)
{
    struct node *n = node;
    char name[32];
    bool is_applied = false;
    int http_errno = 0;
    admin_get_text(params, "name", name, sizeof name, "");
    if (strcmp(name, "log-level") == 0) {
        log_set_level(log_level_load(n->host.state_dir));
        is_applied = true;
    } else if (strcmp(name, "distant-reads") == 0) {
        n->host.reads.distant_reads = distant_reads_load(n->host.state_dir);
        is_applied = true;
    } else if (strcmp(name, "lock-fence") == 0 || strcmp(name, "lock-servers") == 0) {
        lock_fence_apply(n->host.state_dir, &n->host.mount.lock_policy);
        is_applied = true;
    } else if (strcmp(name, "http") == 0 && n->host.stop_phase == STOP_NOT) {
        settings_reopen_http(n);
        http_errno = -http_error(n->sources.http);
        is_applied = true;
    }
    struct buffer result = {0};
    pack_map(&result, 2);
    pack_key_bool(&result, "is_applied", is_applied);
    pack_key_u64(&result, "errno", (uint64_t)http_errno);
    admin_reply(r, &result);
    buffer_deinit(&result);
}
