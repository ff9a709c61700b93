/* fs/fuse/frontend_requests.h: follows each request from the device to its reply.
 *
 * A pause waits for the open requests, the metrics time them, and fs/fuse/tables/open_files.h takes
 * the handles from their replies. All three know a request by the kernel's ID. But libfuse shows
 * neither the ID of a fuse_req_t nor the replies that it writes. So the ID is recorded when a
 * handler receives the request (fs/fuse/session/library.h), and each reply passes through a
 * function of this file. The macros at the end ensure that: a reply that went directly to libfuse
 * would leave its request open for ever. */
#ifndef FS_FUSE_FRONTEND_REQUESTS_H
#define FS_FUSE_FRONTEND_REQUESTS_H

#define FUSE_USE_VERSION 314
#include <fuse_lowlevel.h>

#include <pthread.h>

struct frontend;
struct fuse_in_header;

/* The requests that a handler has received, and that have no reply yet. */
struct served_requests {
    pthread_mutex_t lock;
    struct served_request *buckets[1021];
};

/* This thread has read @in from the device. */
void requests_on_read(struct frontend *f, const struct fuse_in_header *in);
/* libfuse passes that request to a handler as @fuse. False: there is no memory, and it has failed.
 */
[[nodiscard]] bool requests_on_handler(fuse_req_t fuse);
/* This thread has finished with that request. If no handler has received it, counts @error as the
 * reply, which libfuse has written. */
void requests_on_processed(struct frontend *f, int error);
/* This thread has replied since it last read a request. */
bool requests_have_replied(void);
/* Adds FOPEN_ flags that libfuse 3.14.0 lacks to this thread's next reply, which must be a
 * successful one to an OPEN or CREATE. */
void requests_add_open_flags(uint32_t flags);

/* Like the functions of libfuse whose names they take below. Any thread. */
int requests_reply_attr(fuse_req_t fuse, const struct stat *attr, double timeout);
int requests_reply_buf(fuse_req_t fuse, const char *bytes, size_t size);
int requests_reply_create(fuse_req_t fuse, const struct fuse_entry_param *entry,
                          const struct fuse_file_info *file); /* the entry has no timeouts */
int requests_reply_entry(fuse_req_t fuse, const struct fuse_entry_param *entry);
int requests_reply_err(fuse_req_t fuse, int error);
int requests_reply_iov(fuse_req_t fuse, const struct iovec *pieces, int count);
int requests_reply_lock(fuse_req_t fuse, const struct flock *lock);
int requests_reply_lseek(fuse_req_t fuse, off_t offset);
int requests_reply_open(fuse_req_t fuse, const struct fuse_file_info *file);
int requests_reply_statfs(fuse_req_t fuse, const struct statvfs *usage);
int requests_reply_write(fuse_req_t fuse, size_t size);
int requests_reply_xattr(fuse_req_t fuse, size_t size);

#define fuse_reply_attr(...)   requests_reply_attr(__VA_ARGS__)
#define fuse_reply_buf(...)    requests_reply_buf(__VA_ARGS__)
#define fuse_reply_create(...) requests_reply_create(__VA_ARGS__)
#define fuse_reply_entry(...)  requests_reply_entry(__VA_ARGS__)
#define fuse_reply_err(...)    requests_reply_err(__VA_ARGS__)
#define fuse_reply_iov(...)    requests_reply_iov(__VA_ARGS__)
#define fuse_reply_lock(...)   requests_reply_lock(__VA_ARGS__)
#define fuse_reply_lseek(...)  requests_reply_lseek(__VA_ARGS__)
#define fuse_reply_open(...)   requests_reply_open(__VA_ARGS__)
#define fuse_reply_statfs(...) requests_reply_statfs(__VA_ARGS__)
#define fuse_reply_write(...)  requests_reply_write(__VA_ARGS__)
#define fuse_reply_xattr(...)  requests_reply_xattr(__VA_ARGS__)
#pragma GCC poison fuse_reply_bmap fuse_reply_data fuse_reply_ioctl fuse_reply_ioctl_iov
#pragma GCC poison fuse_reply_ioctl_retry fuse_reply_poll fuse_reply_readlink fuse_reply_statx

#endif
