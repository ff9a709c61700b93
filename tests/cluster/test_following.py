"""A file is read through a descriptor that stays open while it is written, and others look at it too."""
import mmap
import os
import time

from harness import check, note, now, test, wait_until

RECORD = 10 # bytes; no divisor of a page
WRITTEN, SEEN, IS_JUDGED, IS_OVER, ZEROS, OLD = range(6) # what the processes share


def record(number):
    return b"%09d\n" % number


def append(fd, number):
    os.pwrite(fd, record(number), number * RECORD)


def overwrite(fd, number):
    os.pwrite(fd, record(number), 0)


def overwrite_and_put_the_mtime_back(fd, number):
    overwrite(fd, number)
    os.utime(fd, (5, 5))


def follow(path, shared, step):
    """Reads the last record, which is at @step times its number, and what may follow."""
    fd = os.open(path, os.O_RDONLY)
    while not shared[IS_OVER]:
        is_judged, number = shared[IS_JUDGED], shared[WRITTEN]
        found = os.pread(fd, 4 * RECORD, number * step)
        if b"\0" in found:
            shared[ZEROS] += is_judged
        elif found[:RECORD] < record(number):
            shared[OLD] += is_judged
        shared[SEEN] = number


def stat_open(path, shared, _):
    fd = os.open(path, os.O_RDONLY)
    while not shared[IS_OVER]:
        os.fstat(fd)


def stat_by_name(path, shared, _):
    while not shared[IS_OVER]:
        os.stat(path)


def list_beside(path, shared, _):
    while not shared[IS_OVER]:
        os.listdir(os.path.dirname(path))


def start(look, *arguments):
    pid = os.fork()
    if pid == 0:
        status = 1
        try:
            look(*arguments)
            status = 0
        finally:
            os._exit(status)
    return pid


def each_read_is_right(c, name, write, others, writer=2, count=1000):
    """One follower and @others on n1. The first writes are not judged: docs/POSIX.md."""
    os.mkdir(c.mnt(writer, name))
    fd = os.open(c.mnt(writer, name, "file"), os.O_CREAT | os.O_WRONLY)
    shared = memoryview(mmap.mmap(-1, 64)).cast("Q")
    write(fd, 0)
    step = RECORD if write is append else 0
    pids = [start(look, c.mnt(1, name, "file"), shared, step) for look in (follow, *others)]
    try:
        for number in range(1, 6):
            write(fd, number)
            shared[WRITTEN] = number
            wait_until(lambda: shared[SEEN] == shared[WRITTEN], 30, "a read")
            time.sleep(0.03)
        shared[IS_JUDGED], began = 1, now()
        for number in range(6, count):
            write(fd, number)
            shared[WRITTEN] = number
    finally:
        shared[IS_OVER] = 1
        statuses = [os.waitpid(pid, 0)[1] for pid in pids]
        os.close(fd)
    note("%.0f writes/s" % (count / (now() - began)))
    check(not any(statuses), "a call failed")
    check(shared[ZEROS] == shared[OLD] == 0, "%d reads had zeros, %d were old" % (shared[ZEROS], shared[OLD]))


@test(shared=True)
def appends_of_another_host_are_read_as_written_while_others_stat_the_file(c):
    each_read_is_right(c, "statted", append, [stat_open, stat_by_name])


@test(shared=True)
def appends_of_another_host_are_read_as_written_by_several_at_once(c):
    each_read_is_right(c, "together", append, [follow, follow])


@test(shared=True)
def appends_of_another_host_are_read_as_written_while_others_list_the_directory(c):
    each_read_is_right(c, "listed", append, [list_beside, list_beside])


@test(shared=True)
def appends_of_the_own_host_are_read_as_written(c):
    each_read_is_right(c, "own", append, [follow, stat_open], writer=1, count=4000)


@test(shared=True)
def an_overwrite_is_read_while_others_stat_the_file_though_the_mtime_comes_back(c):
    each_read_is_right(c, "dated", overwrite_and_put_the_mtime_back, [stat_open, follow])


@test(shared=True)
def a_followed_file_has_each_new_size_and_each_new_mode(c):
    """The kernel ignores the answer for which a file is renewed: it must miss nothing by that."""
    writer = os.open(c.mnt(2, "steady"), os.O_CREAT | os.O_WRONLY, 0o755)
    held = os.open(c.mnt(1, "steady"), os.O_RDONLY)
    data = b""

    def write(offset, more):
        nonlocal data
        os.pwrite(writer, more, offset)
        data = data[:offset].ljust(offset, b"\0") + more + data[offset + len(more):]

    def is_read():
        check(os.pread(held, 1 << 20, 0) == data, "other bytes are read, at a size of %d" % len(data))

    def becomes_steady():
        for _ in range(4):
            write(len(data), b"line\n")
            is_read()
            time.sleep(0.02)

    becomes_steady()
    for size in 4095, 4096, 4097, 4098, 8193, 300000: # the kernel makes a page of its first byte
        write(size - 1, b"x")
        is_read()
        write(size - 1, b"y")
        is_read()
    for size in 4097, 100, 0:
        os.ftruncate(writer, size)
        data = data[:size]
        check(os.lseek(held, 0, os.SEEK_END) == size, "the end is not at %d" % size)
        is_read()
        becomes_steady()
    for mode in 0o644, 0o755:
        os.fchmod(writer, mode)
        write(len(data), b"line\n")
        may_run = os.access("/proc/self/fd/%d" % held, os.X_OK)
        check(may_run == (mode == 0o755), "it is judged by the mode before %o" % mode)
        becomes_steady()
    os.close(writer)
    os.close(held)
