#include "cli/common/host_name.h"

#include <string.h>
#include <strings.h>

#include "base/text/advice.h"
#include "base/text/complain.h"
#include "mount-helper/daemon.h"
#include "rpc/codec.h"

static bool has_name(const msgpack_object_array *list, const char *name)
{
    char other[MEMBER_NAME_MAX + 1];
    for (uint32_t i = 0; i < list->size; i++)
        if (strcmp(admin_get_text(&list->ptr[i], "name", other, sizeof other, ""), name) == 0)
            return true;
    return false;
}

/* Either name may lack the domain. */
static bool is_same_host(const char *a, const char *b)
{
    size_t size = strnlen(a, strlen(b));
    return size > 0 && strncasecmp(a, b, size) == 0 &&
           (a[size] == b[size] || a[size] == '.' || b[size] == '.');
}

/* @name may lack the port, and the brackets of IPv6. */
static bool is_same_address(const char *address, const char *name)
{
    const char *port = strrchr(address, ':');
    return port && (strcasecmp(address, name) == 0 ||
                    strcasecmp(address, FORMATTED("%s%s", name, port)) == 0 ||
                    strcasecmp(address, FORMATTED("[%s]%s", name, port)) == 0);
}

/* Several members can run on one host, or on hosts with the same name. They get one line. */
static bool print_members(const msgpack_object *status, const char *name, bool is_error)
{
    const msgpack_object_array *members = admin_get_array(status, "members");
    char names[MEMBERS_MAX * (MEMBER_NAME_MAX + sizeof ", ")] = "";
    const char *relation = NULL;
    uint32_t count = 0;
    if (has_name(members, name) ||
        has_name(admin_get_array(admin_get(status, "membership"), "invited"), name))
        return false;
    for (uint32_t i = 0; i < members->size; i++) {
        char host[HOST_NAME_TEXT_MAX + 1], member[MEMBER_NAME_MAX + 1], address[ADDRESS_MAX + 1];
        admin_get_text(&members->ptr[i], "host_name", host, sizeof host, "");
        admin_get_text(&members->ptr[i], "name", member, sizeof member, "");
        admin_get_text(&members->ptr[i], "address", address, sizeof address, "");
        if (is_same_host(host, name))
            relation = "the host of";
        else if (is_same_address(address, name))
            relation = "the address of";
        else if (strcasecmp(member, name) == 0)
            relation = "differs only in case from";
        else
            continue;
        size_t size = strlen(names);
        snprintf(names + size, sizeof names - size, "%s%s", count++ ? ", " : "", member);
    }
    if (count == 0)
        return false;
    const char *text =
        count == 1
            ? FORMATTED(
                  "%s is not a member, but %s the member %s; if you mean that member, write %s",
                  name, relation, names, names)
            : FORMATTED("%s is not a member, but %s the members %s; write the one that you mean",
                        name, relation, names);
    if (is_error)
        complain("%s", text);
    else
        advice_print(stdout, "%s", text);
    return true;
}

bool host_name_refuse(const msgpack_object *status, const char *name)
{
    return print_members(status, name, true);
}

void host_name_mention(const msgpack_object *status, const char *name)
{
    (void)print_members(status, name, false);
}

void host_name_explain(const char *state_dir, const char *name)
{
    struct admin_response status;
    if (daemon_status(state_dir, &status) < 0)
        return;
    (void)host_name_refuse(&status.result, name);
    admin_response_deinit(&status);
}
