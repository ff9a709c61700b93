#include "fs/tree_snapshot.h"

#include <string.h>

unsigned tree_snapshot_automatic_count(enum tree_snapshot_rule rule)
{
    static const unsigned counts[TREE_SNAPSHOT_RULES] = {[TREE_SNAPSHOT_HOURLY] = 24,
                                                         [TREE_SNAPSHOT_DAILY] = 7};
    return counts[rule];
}

const char *tree_snapshot_rule_name(enum tree_snapshot_rule rule)
{
    static const char *const names[] = {"manual", "hourly", "daily", "weekly", "monthly"};
    return rule < TREE_SNAPSHOT_RULES ? names[rule] : "unknown";
}

const char *tree_snapshot_access_name(enum tree_snapshot_access access)
{
    static const char *const names[] = {"root", "group", "all"};
    return access <= TREE_SNAPSHOT_ALL ? names[access] : "unknown";
}

/* Unlike isalnum(), this does not depend on the locale. */
static bool is_alphanumeric(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
}

bool tree_snapshot_is_name(const char *name, size_t size)
{
    if (size == 0 || size > TREE_SNAPSHOT_NAME_MAX || !is_alphanumeric(name[0]))
        return false;
    for (size_t i = 1; i < size; i++)
        if (!is_alphanumeric(name[i]) && !(name[i] && strchr(TREE_SNAPSHOT_PUNCTUATION, name[i])))
            return false;
    return true;
}
