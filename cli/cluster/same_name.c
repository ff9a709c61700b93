#include "cli/cluster/same_name.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/text/advice.h"
#include "base/text/complain.h"
#include "cli/common/asking.h"
#include "cli/common/host_name.h"

/* A daemon that has just started connects to a running member within this time. */
enum { ABSENT_S = 3 };

enum presence { PRESENCE_ERROR = -1, PRESENCE_INVITED, PRESENCE_ABSENT };

static bool has_text(const msgpack_object *map, const char *key, const char *value)
{
    char text[MEMBER_NAME_MAX + 1];
    return strcmp(admin_get_text(map, key, text, sizeof text, ""), value) == 0;
}

static const msgpack_object *find(const msgpack_object *map, const char *key, const char *name)
{
    const msgpack_object_array *list = admin_get_array(map, key);
    for (uint32_t i = 0; i < list->size; i++)
        if (has_text(&list->ptr[i], "name", name))
            return &list->ptr[i];
    return NULL;
}

/* @entry is a member or an invitation. */
static struct invited_role role_of(const msgpack_object *entry)
{
    bool is_light = admin_get_bool(entry, "light", false);
    bool votes = has_text(entry, "role", "voter") || admin_get_bool(entry, "wants_vote", true);
    return (struct invited_role){.is_learner = !votes && !is_light,
                                 .is_arbiter = admin_get_bool(entry, "arbiter", false),
                                 .is_light = is_light};
}

static const char *option_of(const struct invited_role *role)
{
    if (role->is_arbiter)
        return " --arbiter";
    return role->is_light ? " --light" : role->is_learner ? " --learner" : "";
}

static enum presence examine(const msgpack_object *status, const char *name,
                             struct invited_role *role)
{
    char own[MEMBER_NAME_MAX + 1], node[32];
    admin_get_text(admin_get(status, "node"), "name", own, sizeof own, "");
    const msgpack_object *member = find(status, "members", name);
    const msgpack_object *invitation = find(admin_get(status, "membership"), "invited", name);
    *role = role_of(member ? member : invitation);
    if (member)
        role->absent = strtoull(admin_get_text(member, "node_id", node, sizeof node, ""), NULL, 16);
    if (!member && invitation)
        return PRESENCE_INVITED;
    if (host_name_refuse(status, name))
        return PRESENCE_ERROR;
    if (!member)
        complain("member replace: there is no member named \"%s\"; see %s, or invite it with %s, "
                 "adding --arbiter, --learner or --light for that role",
                 name, COMMAND("member ls"), COMMAND("member add %s", name));
    else if (admin_get_bool(member, "connected", true) || !has_text(member, "relayed_by", ""))
        complain("member replace: %s is running, so its replacement needs a new name. To keep the "
                 "name, stop that host first, or run %s, then %s",
                 name, COMMAND("member remove %s", name),
                 COMMAND("member add %s%s", name, option_of(role)));
    else if (!has_text(find(status, "members", own), "role", "voter"))
        complain("member replace: only a voter knows whether %s is unreachable; run the command on "
                 "a voter that stores the files",
                 name);
    else
        return PRESENCE_ABSENT;
    return PRESENCE_ERROR;
}

static enum presence ask_presence(const char *state_dir, const char *name,
                                  struct invited_role *role)
{
    struct admin_response status;
    asking_catch_up(state_dir);
    if (asking_call(state_dir, "status", NULL, &status) < 0)
        return PRESENCE_ERROR;
    enum presence presence = examine(&status.result, name, role);
    admin_response_deinit(&status);
    return presence;
}

int same_name_prepare(const char *state_dir, const char *name, struct invited_role *role)
{
    enum presence presence = ask_presence(state_dir, name, role);
    for (int waited_s = 0; presence == PRESENCE_ABSENT && waited_s < ABSENT_S; waited_s++) {
        sleep(1);
        presence = ask_presence(state_dir, name, role);
    }
    return presence == PRESENCE_ERROR ? -1 : 0;
}
