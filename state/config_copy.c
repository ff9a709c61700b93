/* The mark of a state directory that is a copy, and the advice for its administrator. */
#include <stdio.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/disk.h"
#include "base/note.h"
#include "base/text/advice.h"
#include "state/config_internal.h"
#include "state/cover.h"
#include "state/known.h"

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

int config_open_covered(const char *dir, const struct config *c, char mount_point[PATH_MAX])
{
    struct config other;
    struct config_complaint silently = {nullptr, 0};
    int hidden = cover_open_hidden(dir, mount_point);
    if (hidden < 0)
        return -1;
    if (disk_check_place(hidden, ANCHORED(dir)) < 0 && faccessat(hidden, "copied", F_OK, 0) < 0 &&
        config_read(FORMATTED("/proc/self/fd/%d", hidden), &other, &silently) == 0 &&
        other.node_id == c->node_id)
        return hidden;
    close(hidden);
    return -1;
}

/* A state that was moved to a new disk can also cover its predecessor, which is no remedy. */
static bool covers_later_state(const char *dir, const struct config *c, char mount_point[PATH_MAX])
{
    uint64_t own = 0, other = 0;
    int hidden = config_open_covered(dir, c, mount_point);
    if (hidden < 0)
        return false;
    bool is_later = config_life(FORMATTED("/proc/self/fd/%d", hidden), &other) == 0 &&
                    config_life(dir, &own) == 0 && other >= own;
    close(hidden);
    return is_later;
}

static bool is_alone(const char *dir, const struct config *c)
{
    struct membership known;
    known_read(dir, &known);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        if (known.members[i].node != 0 && known.members[i].node != c->node_id)
            return false;
    return c->member_count == 1;
}

/* Returns what to do if the current state is lost. */
static const char *advise_loss(const char *dir, const struct config *c, char out[ADVICE_SIZE])
{
    if (is_alone(dir, c))
        return advice_format(out, "continue without the later changes: %s",
                             COMMAND("recover --force-new-cluster"));
    return advice_format(
        out, "move this one aside, and get a join token on a member: paxfs member %s",
        c->is_light ? FORMATTED("remove %s, then paxfs member add %s --light (for a clone: paxfs "
                                "member add NEW --light)",
                                c->name, c->name)
                    : FORMATTED("replace %s NEW (for a clone: paxfs member add NEW)", c->name));
}

const char *config_advise_copy(const char *dir, const struct config *c,
                               char out[CONFIG_ADVICE_SIZE])
{
    char mount_point[PATH_MAX], loss[ADVICE_SIZE];
    if (advise_superseded(dir, c, out))
        return out;
    if (covers_later_state(dir, c, mount_point)) {
        (void)snprintf(
            out, CONFIG_ADVICE_SIZE,
            "%.200s is an outdated copy, which is mounted over the current state of %s. "
            "Remove that mount from /etc/fstab if it is there, and run: umount -l %.200s; "
            "then run %.300s",
            dir, c->name, SHELL_WORD(mount_point), COMMAND("start"));
        return out;
    }
    (void)snprintf(out, CONFIG_ADVICE_SIZE, "%.1000s",
                   FORMATTED("%.200s is an outdated copy or a clone: the cluster has seen a later "
                             "state of %s. If the current one %s, and run %s. Otherwise %s",
                             dir, c->name,
                             cover_is_stacked(dir, mount_point)
                                 ? FORMATTED("is on the covered disk, run: umount -l %s; then "
                                             "correct /etc/fstab",
                                             SHELL_WORD(mount_point))
                                 : "is on an unmounted disk or at another path, mount it or move "
                                   "it back",
                             COMMAND("start"), advise_loss(dir, c, loss)));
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
