/* cli/backup/verify.h: checks that backups would restore, by unpacking them into a
 * temporary store with the code of a restore. Prints nothing. */
#ifndef CLI_BACKUP_VERIFY_H
#define CLI_BACKUP_VERIFY_H

#include "backup/read/chain.h"

enum { VERIFY_ERROR_SIZE = 1024 };

struct verification {
    size_t culprit;                /* after -EBADMSG: the index of the file at fault */
    char error[VERIFY_ERROR_SIZE]; /* the cause and the remedy */
    struct chain chain;            /* after a success, it tells what the backups lack */
};

/* @names: at least one file, in the order that a restore takes. The temporary store is created in
 * the directory @scratch_parent, or in scratch_default_parent() if that is NULL. @progress may be
 * NULL. Returns 0; -EBADMSG if the chain would not restore; or another -errno if it could not be
 * checked. In any case, call chain_close() for `out->chain` afterwards. */
int verify_chain(const char *const *names, size_t count, const char *scratch_parent,
                 chain_progress *progress, struct verification *out);

#endif
