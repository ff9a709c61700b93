/* fs/fuse/system/uring_queue.h: finds the io_uring reads from which a FUSE request may come.
 *
 * A READ shows neither whether its offset is explicit, nor how many bytes the program has asked
 * for. The submission entry shows both, and stays in the memory of the process until its place in
 * the queue is used again. So the result can include reads that have ended, and can lack one that
 * was submitted long before it runs. It is empty if the memory cannot be read, or if the program
 * has allocated the queue itself. Any thread. */
#ifndef FS_FUSE_SYSTEM_URING_QUEUE_H
#define FS_FUSE_SYSTEM_URING_QUEUE_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

constexpr size_t URING_READS_MAX = 64;

struct uring_read {
    int fd;              /* -1: a registered file, which may be a different one */
    uint32_t size;       /* 0: the entry does not state it */
    bool is_at_position; /* otherwise its offset is explicit */
};

struct uring_reads {
    size_t count;
    struct uring_read at[URING_READS_MAX]; /* those of one instance from the newest to the oldest */
};

/* Finds the reads of the inode @ino that begin at @offset, in the process of @thread. */
void uring_queue_find(pid_t thread, uint64_t ino, uint64_t offset, struct uring_reads *reads);

#endif
