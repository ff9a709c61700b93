#include "node/inotify/notifier.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/note.h"
#include "base/privileges.h"
#include "base/text/advice.h"

#define NOTE "notify"

uint64_t notifier_init(struct notifier *n, struct host *h)
{
    char text[64];
    n->thread.host = n->host = h;
    n->is_privileged = n->is_on = note_read(h->state_dir, NOTE, text, sizeof text) == 0;
    return n->is_on ? PRIVILEGE(CAP_DAC_OVERRIDE) | PRIVILEGE(CAP_FOWNER) : 0;
}

/* Returns one word, or NULL if the thread may run. */
static const char *obstacle(const struct notifier *n)
{
    const struct host *h = n->thread.host;
    if (!n->is_on)
        return "off";
    if (geteuid() != 0)
        return "user";
    if (!n->is_privileged)
        return "restart";
    return h->mount.frontend && h->stop_phase == STOP_NOT ? NULL : "unmounted";
}

static bool has_started(const struct notifier *n)
{
    return atomic_load(&n->thread.is_running) && n->closes.is_in_audience;
}

/* Returns one word, or "" if events are being raised. Sets *@error to an errno for "failed". */
static const char *why_not(const struct notifier *n, int *error)
{
    int status = atomic_load(&n->thread.status);
    *error = 0;
    if (obstacle(n))
        return obstacle(n);
    if (status == -EAGAIN || status == -ECHILD || atomic_load(&n->thread.is_cancelled))
        return "starting";
    if (status > 0)
        return has_started(n) ? "" : "starting";
    if (status == -ENODEV || status == -EXDEV)
        return "unmounted";
    if (status == -EROFS)
        return "read_only";
    if (status == -ESRCH)
        return "namespace";
    *error = -status;
    return "failed";
}

void notifier_on_mount(struct notifier *n, bool resumes)
{
    if (!resumes)
        notify_thread_forget(n->thread.host->state_dir);
    notifier_tick(n);
}

void notifier_tick(void *notifier)
{
    struct notifier *n = notifier;
    int error;
    close_reports_tick(&n->closes, n->host, n->is_on);
    if (obstacle(n))
        notify_thread_cancel(&n->thread);
    else if (!atomic_load(&n->thread.is_running))
        notify_thread_start(&n->thread);
    const char *why = why_not(n, &error);
    if (strcmp(why, n->why_not ? n->why_not : "off") != 0)
        log_event(LOG_INFO, "event=notify active=%d why=\"%s\" error=%d", !why[0], why, -error);
    n->why_not = why;
    if (!why[0] || !n->is_on || !n->thread.host->mount.frontend || strcmp(why, "unmounted") == 0)
        n->inactive_ns = 0;
    else if (n->inactive_ns == 0)
        n->inactive_ns = clock_now_ns();
}

static int save(struct notifier *n, bool on)
{
    const char *state_dir = n->thread.host->state_dir;
    if (on == n->is_on)
        return 0;
    int rc = on ? note_write(state_dir, NOTE, "on\n") : note_remove(state_dir, NOTE);
    if (rc < 0)
        return rc;
    n->is_on = on;
    notify_thread_forget(state_dir);
    return 0;
}

static void reply(const struct notifier *n, struct admin_request *r)
{
    int error, pid = atomic_load(&n->thread.status);
    const char *why = why_not(n, &error);
    struct buffer b = {0};
    size_t map = pack_begin(&b, NULL);
    pack_key_bool(&b, "on", n->is_on);
    pack_key_bool(&b, "active", !why[0]);
    pack_key_text(&b, "why_not", why);
    pack_key_text(&b, "error", error ? strerror(error) : "");
    pack_key_u64(&b, "pid", atomic_load(&n->thread.is_running) && pid > 0 ? (uint64_t)pid : 0);
    pack_key_u64(&b, "replayed", atomic_load(&n->thread.raised));
    pack_key_u64(&b, "queued", atomic_load(&n->thread.queued));
    pack_key_u64(&b, "in_use", atomic_load(&n->thread.in_use));
    pack_end_map(&b, map);
    admin_reply(r, &b);
    buffer_deinit(&b);
}

void notifier_on_request(void *notifier, struct admin_request *r, const msgpack_object *params)
{
    struct notifier *n = notifier;
    char set[8], error[PATH_MAX + 128] = "";
    admin_get_text(params, "set", set, sizeof set, "");
    bool on = strcmp(set, "on") == 0;
    int rc;
    if (on && geteuid() != 0)
        (void)snprintf(error, sizeof error,
                       "notify: this daemon does not run as root, so it cannot raise inotify "
                       "events; run the daemon as root, or use paxfs watch");
    else if (set[0] && (rc = save(n, on)) < 0)
        (void)snprintf(error, sizeof error, "notify: cannot save the setting in %s: %s",
                       n->thread.host->state_dir, strerror(-rc));
    if (error[0]) {
        admin_reply_error(r, error);
        return;
    }
    notifier_tick(n);
    reply(n, r);
}
