/* cli/setting.h: reads and changes the settings of state/setting_table.h.
 *
 * A setting of the cluster is read from the status of the local daemon, which needs no quorum, and
 * is changed through the log. A value is printed as one word, which setting_set() accepts. */
#ifndef CLI_SETTING_H
#define CLI_SETTING_H

#include "cli/common/changed.h"
#include "rpc/admin.h"
#include "state/setting_table.h"

enum { SETTING_VALUE_SIZE = 512 };

/* When a new value takes effect. */
enum setting_effect { SETTING_NOW, SETTING_AT_START, SETTING_AFTER_RESTART };

/* For a setting of the host. Returns 0 or -errno. */
int setting_get_saved(const struct setting *s, const char *state_dir,
                      char value[SETTING_VALUE_SIZE]);
/* For a setting of the cluster. Returns false if @status does not have the value. */
bool setting_get_replicated(const struct setting *s, const msgpack_object *status,
                            char value[SETTING_VALUE_SIZE]);
/* Reads any setting without a message. @value is "" if it is unknown. */
void setting_peek(const struct setting *s, const char *state_dir, char value[SETTING_VALUE_SIZE]);
/* Returns an enum setting_effect; -EINVAL if @value is invalid; or -EIO after printing an error.
 * Only a setting of the cluster can have a @verdict. */
int setting_set(const struct setting *s, const char *state_dir, const char *value,
                enum fs_set_verdict *verdict);
/* The number of entries that apply to a host. Only a light member has the last one. */
size_t setting_count(const char *state_dir);

#endif
