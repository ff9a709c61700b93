#include "migrate/old_rules.h"

/* The first feature level without the rule. */
static const uint32_t ends[OLD_RULE_COUNT] = {
    [OLD_NO_WHITEOUT] = 2,
    [OLD_SETGID_NEEDS_EXECUTE] = 2,
    [OLD_NO_FILE_PARENT] = 3,
    [OLD_COPIED_WRITE_OFFSET] = 3,
    [OLD_SPARSE_NUMBERS] = 4,
    [OLD_LOCK_LIMITS] = 4,
    [OLD_EXPIRY_KEEPS_CLAIMS] = 4,
    [OLD_NO_FENCES] = 7,
    [OLD_UNSHARED_SPACE] = 8,
    [OLD_REFUSED_CLAIM_RECALLS] = 9,
    [OLD_NO_ADDRESS_EXCHANGE] = 10,
    [OLD_NO_LOCK_RELEASE] = 11,
    [OLD_NO_RESTORE_GROUP] = 12,
    [OLD_NO_MARKS] = 15,
    [OLD_NO_SETTING_VERDICT] = 15,
    [OLD_FLOCK_GETS_NEW_TIME] = 15,
    [OLD_WRITE_BEHIND_UNDOES_CLOCKS] = 15,
    [OLD_TRUNCATED_PATHS_DIFFER] = 15,
    [OLD_NO_MAPPING_RESERVE] = 16,
    [OLD_NO_OVERTAKING] = 16,
};

bool old_rule_applies(uint32_t level, enum old_rule rule)
{
    return level < ends[rule];
}
