#include "node/settings.h"

#include "base/log.h"
#include "node/node.h"
#include "node/report/http.h"
#include "node/report/routes.h"
#include "state/lock_fence.h"
#include "state/setting_table.h"

void settings_reopen_http(struct node *n)
{
    http_close(n->sources.http);
    n->sources.http = http_open(&n->host, route_find, &n->sources);
}

/* Returns false if the setting needs a restart. */
static bool apply(struct node *n, enum setting_id id)
{
    struct host *h = &n->host;
    if (id == SETTING_LOG_LEVEL)
        log_set_level(setting_load_word(h->state_dir, id));
    else if (id == SETTING_DISTANT_READS)
        h->reads.distant_reads = setting_load_word(h->state_dir, id);
    else if (id == SETTING_LOCK_FENCE || id == SETTING_LOCK_SERVERS)
        lock_fence_apply(h->state_dir, &h->mount.lock_policy);
    else if (id == SETTING_HTTP && h->stop_phase == STOP_NOT)
        settings_reopen_http(n);
    else
        return false;
    return true;
}

void settings_on_request(void *node, struct admin_request *r, const msgpack_object *params)
{
    struct node *n = node;
    char name[32];
    enum setting_id id = setting_find(admin_get_text(params, "name", name, sizeof name, ""));
    bool is_applied = apply(n, id);
    int http_errno = is_applied && id == SETTING_HTTP ? -http_error(n->sources.http) : 0;
    struct buffer result = {0};
    pack_map(&result, 2);
    pack_key_bool(&result, "is_applied", is_applied);
    pack_key_u64(&result, "errno", (uint64_t)http_errno);
    admin_reply(r, &result);
    buffer_deinit(&result);
}
