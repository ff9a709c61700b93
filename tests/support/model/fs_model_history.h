/* tests/support/model/fs_model_history.h: random commands that need the state of the model to be
 * sensible: locks, the ends of fences, and copies. They extend tests/support/fs_history.h.
 *
 * A command can point into the model or into static memory, until the next call. */
#ifndef TESTS_SUPPORT_MODEL_FS_MODEL_HISTORY_H
#define TESTS_SUPPORT_MODEL_FS_MODEL_HISTORY_H

#include "base/prng.h"
#include "tests/support/model/fs_model.h"

/* Returns a regular file that has a name, preferably with data, or 0. */
uint64_t model_choose_file(const struct model *m, struct prng *prng);
/* Requests a lock, preferably one that conflicts with a silent lock. False: there is no file. */
bool model_choose_lock(const struct model *m, struct prng *prng, struct fs_command *c);
/* Releases a lock of @node, preferably a revoked one, or ends a fence whose locks are released.
 * False: there is nothing to release. */
bool model_choose_release(const struct model *m, struct prng *prng, uint64_t node,
                          struct fs_command *c);
/* Copies between two files, mostly whole chunks. False: no two files were found. */
bool model_choose_copy(const struct model *m, struct prng *prng, struct fs_command *c);
/* Gives the change @c the optional fields of the current feature level. If @node has lost a lock,
 * it may also direct @c at that file. */
void model_vary_change(const struct model *m, struct prng *prng, uint64_t node,
                       struct fs_command *c);
/* Returns true if a service of @node is fenced. */
bool model_has_fenced_service(const struct model *m, uint64_t node);

#endif
