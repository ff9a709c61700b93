/* cli/snapshot/restore/quota_usage.h: predicts how the steps of a restore change the usage of
 * each quota. It follows the order of fs/mirror/execute.c, and makes no system call. */
#ifndef CLI_SNAPSHOT_RESTORE_QUOTA_USAGE_H
#define CLI_SNAPSHOT_RESTORE_QUOTA_USAGE_H

#include "cli/snapshot/restore/quotas.h"
#include "fs/mirror/plan.h"

/* Relative to the usage before the restore. */
struct quota_usage {
    struct quota_amount growth; /* at the end */
    struct quota_amount peak;   /* after any step that adds to the usage, or QUOTA_NO_NEED */
    struct quota_amount gross;  /* the sum of those steps */
    struct quota_amount added;  /* as `peak`, without the steps that replace a file */
};

/* Returns an array that is indexed by the target's entries, or NULL if there is no memory. Only the
 * elements of the root and of directories with a quota are used. The caller frees it. */
struct quota_usage *quota_usage_predict(const struct mirror_plan *p);

#endif
