/* fs/fuse/ops/opening.h: what a host asks the others before it opens or truncates a file
 * (fs/exchange/exchange.h). Worker threads. */
#ifndef FS_FUSE_OPS_OPENING_H
#define FS_FUSE_OPS_OPENING_H

#include "fs/fuse/frontend_call.h"

/* Serves the OPEN @op once no other host relies on the file's being closed here. Fails it with
 * ETXTBSY if it writes a program that another host runs. */
void opening_serve(const struct read_op *op);
/* @ino has an execute bit, and is not known to be idle on all other hosts. */
bool opening_may_be_running(struct frontend *f, uint64_t ino);
/* Passes the truncation @c to @resume, whose outcome has ETXTBSY or 0. Any thread. */
void opening_check_truncation(struct call *c, resume_fn *resume);

#endif
