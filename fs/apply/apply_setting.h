/* fs/apply/apply_setting.h: reports whether a command has changed a setting. A client cannot find
 * that out by reading first, because another host's command may come in between. */
#ifndef FS_APPLY_APPLY_SETTING_H
#define FS_APPLY_APPLY_SETTING_H

#include "base/level.h"
#include "fs/apply/apply.h"

/* Sessions store the outcome, so the verdict depends on the feature level. */
static inline void apply_setting_verdict(struct apply *a, bool is_changed)
{
    if (a->s->membership.level >= LEVEL_CONDITIONS)
        a->outcome->verdict = is_changed ? FS_VALUE_CHANGED : FS_VALUE_SAME;
}

#endif
