#include "node/report/health/remedies.h"

#include "base/level.h"

const char *remedy_mount(const struct host *h, const char *dir, char out[ADVICE_SIZE])
{
    snprintf(out, ADVICE_SIZE, "paxfs mount %s %s", SHELL_WORD(h->state_dir), SHELL_WORD(dir));
    return out;
}

const char *remedy_new_mount(const struct host *h, char out[ADVICE_SIZE])
{
    char mount[ADVICE_SIZE];
    snprintf(out, ADVICE_SIZE,
             "stop the programs that use the mount, run paxfs umount %s, then %.2000s",
             SHELL_WORD(h->mount.dir), remedy_mount(h, h->mount.dir, mount));
    return out;
}

const char *remedy_fence(const struct host *h, uint32_t index, char out[ADVICE_SIZE])
{
    const struct member *m = &h->membership.members[index];
    char steps[ADVICE_SIZE] = "";
    if (index == h->self && h->mount.frontend)
        (void)remedy_new_mount(h, steps);
    else if (index != h->self && !m->is_arbiter)
        snprintf(steps, sizeof steps,
                 "on %s, unmount and mount again; paxfs status there shows the commands", m->name);
    if (m->fences.is_host_fenced)
        snprintf(out, ADVICE_SIZE, "stop the old services of %s, and run paxfs unfence %s%s%.3000s",
                 m->name, m->name, steps[0] ? "; then " : "", steps);
    else
        snprintf(out, ADVICE_SIZE, "%s", steps);
    return out;
}

const char *remedy_replace(const struct member *m, char out[ADVICE_SIZE])
{
    if (m->role == MEMBER_LEARNER && !m->wants_vote)
        snprintf(out, ADVICE_SIZE, "paxfs member remove %s, then paxfs member add %s --learner",
                 m->name, m->name);
    else
        snprintf(out, ADVICE_SIZE, "paxfs member replace %s NEW%s", m->name,
                 m->is_arbiter ? " --arbiter" : "");
    return out;
}

void remedy_suggest_stale_access(const struct host *h, struct health *health)
{
    if (h->config.is_arbiter || h->membership.level < LEVEL_TWELFTH ||
        h->membership.stale_access != STALE_ACCESS_UNDECIDED)
        return;
    struct reason *r = health_add_reason(
        health, IMPACT_NONE, "stale_open",
        "run paxfs config set stale-access root, or set it to all if other users need that view");
    snprintf(r->text, sizeof r->text,
             "all users can enter .paxfs/stale, a second path to every file, which bypasses rules "
             "for paths such as those of a web server");
}
