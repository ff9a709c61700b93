/* cli/backup/chain_at.h: finds the chain with which a backup directory has saved a given time. It
 * reads only the headers, and takes no lock. */
#ifndef CLI_BACKUP_CHAIN_AT_H
#define CLI_BACKUP_CHAIN_AT_H

#include <stddef.h>

struct chain_names {
    char **of; /* absolute paths, beginning with the full backup */
    size_t count;
};

/* Selects the last backup in @dir that is not later than @at, which is a time
 * (base/text/moment.h), the name of a backup file, or nullptr for the newest backup. A backup that
 * is lost is an error, and never replaced with an earlier one. Prints the selection or the error to
 * stderr. Returns 0 or -1; call chain_names_free() in both cases. */
[[nodiscard]] int chain_at(const char *dir, const char *at, struct chain_names *out);
void chain_names_free(struct chain_names *names);

#endif
