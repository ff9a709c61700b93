/* A name in parentheses, as in (fuse_reply_err)(...), is the function of libfuse. */
#include "fs/fuse/frontend_requests.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <linux/fuse.h>

#include "base/assert.h"
#include "base/log.h"
#include "fs/fuse/frontend_device.h"
#include "fs/fuse/frontend_internal.h"

struct served_request {
    struct served_request *next;
    fuse_req_t fuse;
    uint64_t unique;
};

/* A reply that is about to be written. */
struct reply {
    struct frontend *frontend;
    struct fuse_out_header header;
    struct iovec body; /* only where open_files_on_reply() or in_flight_end() reads it */
};

static thread_local uint64_t unserved; /* the ID of this thread's request, until a handler has it */
static thread_local bool has_replied;
static thread_local uint32_t added_open_flags;

static struct served_request **bucket_of(struct served_requests *t, fuse_req_t fuse)
{
    return &t->buckets[(uintptr_t)fuse % ARRAY_COUNT(t->buckets)];
}

/* libfuse reuses the address @fuse as soon as the reply is written, so call this before. */
static uint64_t take_id(struct served_requests *t, fuse_req_t fuse)
{
    LOCK_UNTIL_RETURN(t);
    struct served_request **link = bucket_of(t, fuse);
    while (*link && (*link)->fuse != fuse)
        link = &(*link)->next;
    struct served_request *served = *link;
    ASSERT(served);
    uint64_t unique = served->unique;
    *link = served->next;
    free(served);
    return unique;
}

static struct reply begin_reply_to(struct frontend *f, uint64_t unique, int error, const void *body,
                                   size_t size)
{
    struct reply r = {
        .frontend = f,
        .header = {.len = (uint32_t)(sizeof r.header + size), .error = -error, .unique = unique},
        .body = {(void *)body, size}};
    open_files_on_reply(f->open_files, (struct iovec[]){{&r.header, sizeof r.header}, r.body},
                        body ? 2 : 1);
    return r;
}

static struct reply begin_reply(fuse_req_t fuse, int error, const void *body, size_t size)
{
    struct frontend *f = fuse_req_userdata(fuse);
    return begin_reply_to(f, take_id(&f->served, fuse), error, body, size);
}

/* Returns @rc, the result of the write. ENOENT means that the caller or the mount is gone. */
static int end_reply(struct reply *r, int rc)
{
    struct frontend *f = r->frontend;
    atomic_fetch_sub(&f->open_requests, 1);
    has_replied = true;
    in_flight_end(&f->in_flight, f->config.operations,
                  (struct iovec[]){{&r->header, sizeof r->header}, r->body},
                  r->body.iov_base ? 2 : 1);
    if (rc < 0 && rc != -ENOENT && !atomic_load(&f->stopping))
        log_event(LOG_WARN, "event=libfuse text=\"writing a reply: %s\"", strerror(-rc));
    return rc;
}

/* ---- requests ---- */

void requests_on_read(struct frontend *f, const struct fuse_in_header *in)
{
    has_replied = false;
    unserved = device_expects_reply(in->opcode) ? in->unique : 0;
    if (unserved)
        atomic_fetch_add(&f->open_requests, 1);
    in_flight_begin(&f->in_flight, in);
    open_files_on_request(f->open_files, in, store_applied(f->config.store));
}

bool requests_on_handler(fuse_req_t fuse)
{
    struct frontend *f = fuse_req_userdata(fuse);
    if (!unserved) /* a FORGET of a snapshot's file, which dispatch_next() has diverted */
        return true;
    struct served_request *served = malloc(sizeof *served);
    if (!served) {
        (void)(fuse_reply_err)(fuse, ENOMEM);
        requests_on_processed(f, ENOMEM);
        return false;
    }
    LOCK_UNTIL_RETURN(&f->served);
    struct served_request **bucket = bucket_of(&f->served, fuse);
    *served = (struct served_request){.next = *bucket, .fuse = fuse, .unique = unserved};
    *bucket = served;
    unserved = 0;
    return true;
}

void requests_on_processed(struct frontend *f, int error)
{
    if (!unserved)
        return;
    struct reply r = begin_reply_to(f, unserved, error, nullptr, 0);
    unserved = 0;
    (void)end_reply(&r, 0);
}

bool requests_have_replied(void)
{
    return has_replied;
}

/* ---- replies that libfuse encodes ---- */

int requests_reply_attr(fuse_req_t fuse, const struct stat *attr, double timeout)
{
    struct reply r = begin_reply(fuse, 0, nullptr, 0);
    return end_reply(&r, (fuse_reply_attr)(fuse, attr, timeout));
}

int requests_reply_entry(fuse_req_t fuse, const struct fuse_entry_param *entry)
{
    struct reply r = begin_reply(fuse, 0, nullptr, 0);
    return end_reply(&r, (fuse_reply_entry)(fuse, entry));
}

int requests_reply_err(fuse_req_t fuse, int error)
{
    struct reply r = begin_reply(fuse, error, nullptr, 0);
    return end_reply(&r, (fuse_reply_err)(fuse, error));
}

int requests_reply_lock(fuse_req_t fuse, const struct flock *lock)
{
    struct reply r = begin_reply(fuse, 0, nullptr, 0);
    return end_reply(&r, (fuse_reply_lock)(fuse, lock));
}

int requests_reply_lseek(fuse_req_t fuse, off_t offset)
{
    struct reply r = begin_reply(fuse, 0, nullptr, 0);
    return end_reply(&r, (fuse_reply_lseek)(fuse, offset));
}

int requests_reply_statfs(fuse_req_t fuse, const struct statvfs *usage)
{
    struct reply r = begin_reply(fuse, 0, nullptr, 0);
    return end_reply(&r, (fuse_reply_statfs)(fuse, usage));
}

int requests_reply_xattr(fuse_req_t fuse, size_t size)
{
    struct reply r = begin_reply(fuse, 0, nullptr, 0);
    return end_reply(&r, (fuse_reply_xattr)(fuse, size));
}

/* ---- replies whose content is counted ---- */

int requests_reply_buf(fuse_req_t fuse, const char *bytes, size_t size)
{
    struct reply r = begin_reply(fuse, 0, bytes, size);
    return end_reply(&r, (fuse_reply_buf)(fuse, bytes, size));
}

int requests_reply_iov(fuse_req_t fuse, const struct iovec *pieces, int count)
{
    size_t size = 0;
    for (int i = 0; i < count; i++)
        size += pieces[i].iov_len;
    struct reply r = begin_reply(fuse, 0, nullptr, size);
    return end_reply(&r, (fuse_reply_iov)(fuse, pieces, count));
}

int requests_reply_write(fuse_req_t fuse, size_t size)
{
    struct fuse_write_out out = {.size = (uint32_t)size};
    return requests_reply_buf(fuse, (const char *)&out, sizeof out);
}

void requests_add_open_flags(uint32_t flags)
{
    added_open_flags = flags;
}

static struct fuse_open_out open_out_of(const struct fuse_file_info *file)
{
    struct fuse_open_out out = {.fh = file->fh, .open_flags = added_open_flags};
    added_open_flags = 0;
    out.open_flags |=
        (file->direct_io ? FOPEN_DIRECT_IO : 0) | (file->keep_cache ? FOPEN_KEEP_CACHE : 0) |
        (file->cache_readdir ? FOPEN_CACHE_DIR : 0) | (file->nonseekable ? FOPEN_NONSEEKABLE : 0) |
        (file->noflush ? FOPEN_NOFLUSH : 0);
    return out;
}

int requests_reply_open(fuse_req_t fuse, const struct fuse_file_info *file)
{
    struct fuse_open_out out = open_out_of(file);
    return requests_reply_buf(fuse, (const char *)&out, sizeof out);
}

static struct fuse_attr attr_out_of(const struct stat *st)
{
    return (struct fuse_attr){
        .ino = st->st_ino,
        .size = (uint64_t)st->st_size,
        .blocks = (uint64_t)st->st_blocks,
        .atime = (uint64_t)st->st_atim.tv_sec,
        .mtime = (uint64_t)st->st_mtim.tv_sec,
        .ctime = (uint64_t)st->st_ctim.tv_sec,
        .atimensec = (uint32_t)st->st_atim.tv_nsec,
        .mtimensec = (uint32_t)st->st_mtim.tv_nsec,
        .ctimensec = (uint32_t)st->st_ctim.tv_nsec,
        .mode = st->st_mode,
        .nlink = (uint32_t)st->st_nlink,
        .uid = st->st_uid,
        .gid = st->st_gid,
        .rdev = (uint32_t)st->st_rdev,
        .blksize = (uint32_t)st->st_blksize,
    };
}

int requests_reply_create(fuse_req_t fuse, const struct fuse_entry_param *entry,
                          const struct fuse_file_info *file)
{
    ASSERT(entry->entry_timeout <= 0 && entry->attr_timeout <= 0);
    struct {
        struct fuse_entry_out entry;
        struct fuse_open_out open;
    } out = {
        .entry = {.nodeid = entry->ino,
                  .generation = entry->generation,
                  .attr = attr_out_of(&entry->attr)},
        .open = open_out_of(file),
    };
    return requests_reply_buf(fuse, (const char *)&out, sizeof out);
}
