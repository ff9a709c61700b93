/* fs/apply/apply_setting.h: reports whether a command has changed a setting. A client cannot find
 * that out by reading first, because another host's command may come in between. */
#ifndef FS_APPLY_APPLY_SETTING_H
#define FS_APPLY_APPLY_SETTING_H

#include "fs/apply/apply.h"
#include "migrate/old_rules.h"

static inline void apply_setting_verdict(struct apply *a, bool is_changed)
{
    if (!old_rule_applies(a->s->membership.level, OLD_NO_SETTING_VERDICT))
        a->outcome->verdict = is_changed ? FS_VALUE_CHANGED : FS_VALUE_SAME;
}

#endif
