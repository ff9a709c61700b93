/* tests/differential/aio_transfer.h: one read or write through the kernel's AIO interface. */
#ifndef TESTS_DIFFERENTIAL_AIO_TRANSFER_H
#define TESTS_DIFFERENTIAL_AIO_TRANSFER_H

#include <errno.h>
#include <linux/aio_abi.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

/* Returns the number of bytes or -errno. Exits with 2 if AIO is unavailable. Not thread-safe. */
static inline int64_t aio_transfer(int fd, bool writes, void *bytes, size_t size, int64_t offset)
{
    static aio_context_t context;
    struct iocb block = {.aio_lio_opcode = writes ? IOCB_CMD_PWRITE : IOCB_CMD_PREAD,
                         .aio_fildes = (uint32_t)fd,
                         .aio_buf = (uintptr_t)bytes,
                         .aio_nbytes = size,
                         .aio_offset = offset};
    struct iocb *list = &block;
    struct io_event event;
    if (!context && syscall(SYS_io_setup, 1, &context) < 0) {
        perror("cannot set up AIO");
        exit(2);
    }
    if (syscall(SYS_io_submit, context, 1, &list) < 0)
        return -errno;
    while (syscall(SYS_io_getevents, context, 1, 1, &event, NULL) != 1) {
        if (errno != EINTR) {
            perror("cannot wait for AIO");
            exit(2);
        }
    }
    return event.res;
}

#endif
