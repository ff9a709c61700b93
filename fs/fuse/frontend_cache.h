/* fs/fuse/frontend_cache.h: connects fs/fuse/cache/kcache.h to the FUSE session and the store. It
 * computes the timeouts of replies, and sends the notifications that the rules require. */
#ifndef FS_FRONTEND_CACHE_H
#define FS_FRONTEND_CACHE_H

#include "fs/fuse/read_op.h"

/* The timeouts, of @timeout_ns or 0, for a LOOKUP reply or a READDIRPLUS entry of @op. @attr is
 * NULL for a missing name. Call before checking the read against the pending commands. */
struct lifetime frontend_cache_entry(const struct read_op *op, uint64_t timeout_ns,
                                     const char *name, size_t size, const struct fs_attr *attr);
/* The timeout for a GETATTR reply, under the same condition. @reader: the snapshot of @attr, which
 * is needed only if op->is_for_read. */
struct lifetime frontend_cache_attr(const struct read_op *op, uint64_t timeout_ns,
                                    const struct fs_attr *attr, struct store_reader *reader);
/* Call before every reply to @thread that reports @attr. */
void frontend_cache_on_reply(struct frontend *f, pid_t thread, const struct fs_attr *attr);
/* A write-behind change has succeeded after its caller received an error. */
void frontend_cache_on_unawaited(struct frontend *f, const struct request *request);
/* Whether @thread must wait for the attributes of @dir. */
bool frontend_cache_is_blocked(struct frontend *f, uint64_t dir, pid_t thread);
/* Compare the cached dentries of @dir with a snapshot in which no other host claims it. */
void frontend_cache_revalidate(struct frontend *f, uint64_t dir, struct store_reader *reader);
/* Retry the requests that wait for a blocked directory. */
void frontend_cache_wake(struct frontend *f);

#endif
