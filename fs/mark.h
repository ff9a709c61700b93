/* fs/mark.h: the mark of a file that is likely to shrink.
 *
 * Reads during a truncation are exact only on a direct descriptor, which must be chosen at open
 * (fs/fuse/descriptor.h). A truncation or an append therefore marks the inode,
 * where a host finds it even after a reboot or a state transfer.
 *
 * A mark is twice the last hour in which it is valid, counted from 1970, plus 1 for a truncation.
 * 0 is no mark. The periods are part of how commands apply. Pure. */
#ifndef FS_MARK_H
#define FS_MARK_H

#include <stdint.h>

enum {
    MARK_SHRUNK_HOURS = 8 * 24, /* outlasts the interval of a weekly job */
    MARK_LOG_HOURS = 1,         /* after the hour of the last append */
};

enum mark_kind { MARK_NONE, MARK_LOG, MARK_SHRUNK };

/* Returns the mark after a change of @kind. An append keeps a truncation's mark that outlasts its
 * own. */
uint32_t mark_renew(uint32_t mark, enum mark_kind kind, uint64_t time_ns);
enum mark_kind mark_kind_at(uint32_t mark, uint64_t time_ns);

#endif
