/* The mark of a state directory that is a copy, and the advice for its administrator. */
#include <stdio.h>

#include "base/disk.h"
#include "base/note.h"
#include "base/text/advice.h"
#include "state/config.h"

int config_mark_copy(const char *dir)
{
    return disk_replace(dir, "copied", "", 0); /* an empty file fits on a full disk */
}

int config_mark_superseded(const char *dir, const char *name)
{
    char text[MEMBER_NAME_MAX + 16];
    (void)snprintf(text, sizeof text, "recovered=%s\n", name);
    return note_write(dir, "copied", text) == 0 ? 0 : config_mark_copy(dir);
}

static bool advise_superseded(const char *dir, const struct config *c, char out[CONFIG_ADVICE_SIZE])
{
    char text[MEMBER_NAME_MAX + 16 + NOTE_CHECK_SIZE], *rest = text;
    const char *name =
        note_read(dir, "copied", text, sizeof text) == 0 ? note_next(&rest, "recovered=") : NULL;
    if (!name)
        return false;
    (void)snprintf(out, CONFIG_ADVICE_SIZE,
                   "%.160s is outdated: %.31s was recovered as a new cluster. Move this directory "
                   "aside, and keep it, because it may have changes that the recovery lost. Then "
                   "get a join token on %.31s: paxfs member add %s%s. If the recovery was a "
                   "mistake, run paxfs stop on %.31s, remove the file copied in this directory, "
                   "start this host, and replace the member %.31s",
                   dir, name, name, c->name, config_advise_role(c), name, name);
    return true;
}

const char *config_advise_copy(const char *dir, const struct config *c,
                               char out[CONFIG_ADVICE_SIZE])
{
    char steps[CONFIG_ADVICE_SIZE / 4];
    if (advise_superseded(dir, c, out))
        return out;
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
                   "%s. If the current one is on an unmounted disk, mount it and run %s. Otherwise "
                   "move this one aside, and get a join token on a member: paxfs member "
                   "%s",
                   dir, c->name, COMMAND("start"), steps);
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
