/* cli/common/changed.h: whether a request has changed a setting. */
#ifndef CLI_COMMON_CHANGED_H
#define CLI_COMMON_CHANGED_H

#include "fs/command.h"
#include "rpc/admin.h"

/* A repeated request may have found the value of its own first attempt. */
static inline enum fs_set_verdict changed_verdict(const struct admin_response *response)
{
    if (admin_get_bool(&response->result, "changed", false))
        return FS_VALUE_CHANGED;
    bool is_known = admin_get(&response->result, "changed") && !response->is_repeated;
    return is_known ? FS_VALUE_SAME : FS_VALUE_UNKNOWN;
}

/* Without a verdict, returns @reads_differ: the comparison with a value that was read earlier. */
static inline bool changed_or(enum fs_set_verdict verdict, bool reads_differ)
{
    return verdict == FS_VALUE_UNKNOWN ? reads_differ : verdict == FS_VALUE_CHANGED;
}

#endif
