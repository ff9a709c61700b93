#include "node/host/deferred.h"

#include <stdio.h>
#include <utlist.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/limits.h"
#include "node/host/operator.h"

void deferred_open(struct deferred *d, struct deferred **list, struct admin_request *request,
                   const char *command, const char *on_timeout)
{
    ASSERT(!deferred_is_open(d));
    *d = (struct deferred){.request = request,
                           .command = command,
                           .on_timeout = on_timeout,
                           .deadline_ns = clock_now_ns() + ADMIN_DEADLINE_MS * NS_PER_MS,
                           .list = list};
    LL_PREPEND(*list, d);
}

static struct admin_request *take(struct deferred *d)
{
    struct admin_request *request = d->request;
    LL_DELETE(*d->list, d);
    d->request = NULL;
    return request;
}

void deferred_reply(struct deferred *d, const struct buffer *result)
{
    if (deferred_is_open(d))
        admin_reply(take(d), result);
}

static void fail(struct deferred *d, enum admin_code code, const char *why)
{
    char text[512];
    if (!deferred_is_open(d))
        return;
    snprintf(text, sizeof text, "%s: %s", d->command, why);
    admin_reply_failure(take(d), code, text);
}

void deferred_fail(struct deferred *d, const char *why)
{
    fail(d, ADMIN_REFUSED, why);
}

static void time_out(struct deferred *d)
{
    enum admin_code code;
    const char *usual = operator_explain_timeout(d->request, &code);
    fail(d, code, d->on_timeout ? d->on_timeout : usual);
}

void deferred_expire(struct deferred **list, bool is_stopping)
{
    struct deferred *d, *next;
    LL_FOREACH_SAFE(*list, d, next)
    {
        if (is_stopping)
            deferred_fail(d, "this host is stopping; run the command on another host");
        else if (clock_now_ns() >= d->deadline_ns)
            time_out(d);
    }
}
