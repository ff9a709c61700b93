/* mount-helper/cli/setting.h: the settings of `paxfs config`.
 *
 * A setting of the host is a file in the state directory, so it can be read and changed while the
 * daemon is stopped. A setting of the cluster is replicated state: it is read from the status of
 * the local daemon, which needs no quorum, and is changed through the log.
 *
 * A value is one word, and set() accepts every value that get() returns. */
#ifndef MOUNT_HELPER_SETTING_H
#define MOUNT_HELPER_SETTING_H

#include "rpc/admin.h"

enum { SETTING_VALUE_SIZE = 512, SETTINGS_COUNT = 13 };

/* When a new value takes effect. */
enum setting_effect { SETTING_NOW, SETTING_AT_START, SETTING_AFTER_RESTART };

struct setting {
    const char *name;
    const char *default_value;
    const char *values; /* the valid values, for an error message */
    /* Only for a setting of the host. Returns 0 or -errno. */
    int (*get_saved)(const char *state_dir, char value[SETTING_VALUE_SIZE]);
    /* Only for a setting of the cluster. Returns false if @status does not have the value. */
    bool (*get_replicated)(const msgpack_object *status, char value[SETTING_VALUE_SIZE]);
    /* Returns an enum setting_effect; -EINVAL if @value is invalid; or -EIO after printing an
     * error. */
    int (*set)(const char *state_dir, const char *value);
};

extern const struct setting setting_table[SETTINGS_COUNT];
/* The number of entries that apply to a host. Only a light member has the last one. */
size_t setting_count(const char *state_dir);

#endif
