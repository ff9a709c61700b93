/* The mark of a state directory that is a copy, and the advice for its administrator. */
#include <stdio.h>

#include "base/disk.h"
#include "node/state/config.h"

int config_mark_copy(const char *dir)
{
    return disk_replace(dir, "copied", "", 0); /* an empty file fits on a full disk */
}

const char *config_advise_copy(const char *dir, const struct config *c,
                               char out[CONFIG_ADVICE_SIZE])
{
    char steps[CONFIG_ADVICE_SIZE / 4];
    if (c->is_light)
        (void)snprintf(steps, sizeof steps,
                       "remove %s, then paxfs member add %s --light (for a clone: paxfs member add "
                       "NEW --light)",
                       c->name, c->name);
    else
        (void)snprintf(steps, sizeof steps, "replace %s NEW (for a clone: paxfs member add NEW)",
                       c->name);
    (void)snprintf(out, CONFIG_ADVICE_SIZE,
                   "%.200s is an outdated copy or a clone: the cluster has seen a later state of "
                   "%s. If the current one is on an unmounted disk, mount it and run paxfs start. "
                   "Otherwise move this one aside, and get a join token on a member: paxfs member "
                   "%s",
                   dir, c->name, steps);
    return out;
}

const char *config_advise_role(const struct config *c)
{
    if (c->is_light)
        return " --light";
    return c->is_arbiter ? " --arbiter" : " (with --learner if it is not to vote)";
}

const char *config_advise_clone(const char *dir, const struct config *c,
                                char out[CONFIG_ADVICE_SIZE])
{
    (void)snprintf(out, CONFIG_ADVICE_SIZE,
                   "If this host is a clone of %s, do not change the address: move %.200s aside, "
                   "run paxfs member add NEW%s on a member, and join with its token",
                   c->name, dir, c->is_light ? " --light" : "");
    return out;
}
