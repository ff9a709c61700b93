"""One process reads a file through an open descriptor while the file is written and other processes access
it."""
import mmap, os, signal, threading, time

from harness import check, check_in_time, note, now, skip, test, wait_until
from kernels import kernel, require_cache_none
from page_cache import read_through_cache

RECORD = 10 # bytes; does not divide the page size


def record(number):
    return b"%09d\n" % number


def append(fd, number):
    os.pwrite(fd, record(number), number * RECORD)


def overwrite_and_restore_mtime(fd, number):
    os.pwrite(fd, record(number), 0)
    os.utime(fd, (5, 5))


def follow(path, fd, number):
    return os.pread(fd, RECORD, number * RECORD) == record(number)


def follow_in_place(path, fd, number):
    return os.pread(fd, RECORD, 0) == record(number)


def follow_beyond(path, fd, number):
    """Also reads the records that are still being written."""
    found = os.pread(fd, 4 * RECORD, number * RECORD)
    return found.startswith(record(number)) and b"\0" not in found


def stat_open(path, fd, number):
    return os.fstat(fd).st_size > 0


def stat_by_name(path, fd, number):
    return os.stat(path).st_size > 0


def list_beside(path, fd, number):
    return os.listdir(os.path.dirname(path)) == ["file"]


class Observers:
    """Processes on n1 that each observe the file with one function, after each write or continuously."""

    def __init__(self, path, functions, count, is_continuous):
        self.written = memoryview(mmap.mmap(-1, 8)).cast("q") # -1: stop
        self.seen = memoryview(mmap.mmap(-1, 8 * len(functions))).cast("q")
        self.wrong = mmap.mmap(-1, count) # 1 for each write that was followed by a wrong observation
        self.is_continuous = is_continuous
        self.pids = [self.start(path, index, observe) for index, observe in enumerate(functions)]

    def start(self, path, index, observe):
        pid = os.fork()
        if pid:
            return pid
        status = 1
        try:
            fd = os.open(path, os.O_RDONLY)
            while (number := self.written[0]) >= 0:
                if number == self.seen[index] and not self.is_continuous:
                    os.sched_yield()
                    continue
                if not observe(path, fd, number):
                    self.wrong[number] = 1
                self.seen[index] = number
            status = 0
        finally:
            os._exit(status)

    def await_observers(self):
        end = now() + 30
        while min(self.seen) < self.written[0]:
            check_in_time(now() < end, "an observer has stopped")
            time.sleep(0.0001)

    def stop(self):
        self.written[0] = -1
        return not any([os.waitpid(pid, 0)[1] for pid in self.pids])


def wrong_observations(c, name, write, functions, writer=2, count=1500):
    """The number of writes that were followed by a wrong observation. A remote writer waits for all observers
    after each write."""
    if writer != 1:
        read_through_cache(c, 1)
    os.mkdir(c.mnt(writer, name))
    fd = os.open(c.mnt(writer, name, "file"), os.O_CREAT | os.O_WRONLY)
    write(fd, 0)
    observers = Observers(c.mnt(1, name, "file"), functions, count, is_continuous=writer == 1)
    try:
        for number in range(1, count):
            write(fd, number)
            observers.written[0] = number
            if writer != 1:
                observers.await_observers()
    finally:
        has_succeeded = observers.stop()
        os.close(fd)
    check(has_succeeded, "a call failed")
    wrong = sum(observers.wrong[:])
    note("%d of %d wrong" % (wrong, count))
    return wrong


@test(shared=True)
def appends_of_another_host_are_read_as_written_while_others_stat_the_file(c):
    check(wrong_observations(c, "statted", append, [follow, stat_open, stat_by_name]) == 0, "a read was wrong")


@test(shared=True)
def appends_of_another_host_are_read_as_written_by_concurrent_readers(c):
    check(wrong_observations(c, "together", append, [follow] * 3) == 0, "a read was wrong")


@test(shared=True)
def appends_of_another_host_are_read_as_written_while_others_list_the_directory(c):
    check(wrong_observations(c, "listed", append, [follow, list_beside, list_beside]) == 0, "a read was wrong")


@test(shared=True)
def an_overwrite_is_visible_despite_concurrent_stats_and_a_restored_mtime(c):
    functions = [follow_in_place, stat_open, follow_in_place]
    check(wrong_observations(c, "dated", overwrite_and_restore_mtime, functions) == 0, "a read was wrong")


@test()
def with_cache_none_appends_of_the_reading_host_are_read_as_written_while_they_are_made(c):
    require_cache_none()
    c.mount_with(1, "cache=none")
    wrong = wrong_observations(c, "own", append, [follow_beyond, follow_beyond, stat_open], writer=1, count=8000)
    check(wrong == 0, "%d reads were wrong" % wrong)


@test(shared=True)
def a_tailed_file_shows_each_new_size_and_mode(c):
    """The kernel discards a reply that follows a drop of the pages. It must miss nothing as a result."""
    read_through_cache(c, 1)
    writer = os.open(c.mnt(2, "steady"), os.O_CREAT | os.O_WRONLY, 0o755)
    data = b"first\n"
    os.write(writer, data)
    held = os.open(c.mnt(1, "steady"), os.O_RDONLY)

    def write(offset, more):
        nonlocal data
        os.pwrite(writer, more, offset)
        data = data[:offset].ljust(offset, b"\0") + more + data[offset + len(more):]

    def is_read():
        check(os.pread(held, 1 << 20, 0) == data, "wrong contents at a size of %d" % len(data))

    def append_lines():
        for _ in range(4):
            write(len(data), b"line\n")
            is_read()

    append_lines()
    for size in 4095, 4096, 4097, 4098, 8193, 300000: # sizes around a page boundary
        write(size - 1, b"x")
        is_read()
        write(size - 1, b"y")
        is_read()
    for size in 4097, 100, 0:
        os.ftruncate(writer, size)
        data = data[:size]
        check(os.lseek(held, 0, os.SEEK_END) == size, "the end is not at %d" % size)
        is_read()
        append_lines()
    sink = os.memfd_create("sink")
    write(len(data), b"line\n")
    open(c.mnt(1, "beside"), "w").close() # invalidates the cached listing
    check("steady" in os.listdir(c.mnt(1)), "the file is not listed")
    is_read()
    os.posix_fadvise(held, 0, 0, os.POSIX_FADV_DONTNEED)
    os.ftruncate(writer, 0)
    check(os.sendfile(sink, held, 0, 100) == 0, "the file is not empty") # requests pages, but not the size
    write(0, data.upper())
    is_read()
    append_lines()
    for mode in 0o644, 0o755:
        os.fchmod(writer, mode)
        write(len(data), b"line\n")
        may_run = os.access("/proc/self/fd/%d" % held, os.X_OK)
        check(may_run == (mode == 0o755), "access() uses the old mode instead of %o" % mode)
        append_lines()
    for fd in writer, held, sink:
        os.close(fd)


@test(shared=True)
def a_tailed_file_grows_while_a_mapped_page_is_dirty(c):
    """The drop of the pages writes that page back."""
    read_through_cache(c, 1)
    with open(c.mnt(2, "mapped"), "wb", 0) as writer, open(c.mnt(1, "mapped"), "r+b", 0) as mapped:
        writer.write(b"-" * 8192)
        with mmap.mmap(mapped.fileno(), 4096) as pages, open(mapped.name, "rb", 0) as held:
            for _ in range(5):
                writer.write(b"line\n")
                check(os.pread(held.fileno(), 5, writer.tell() - 5) == b"line\n", "a line is missing")
                time.sleep(0.02)
            pages[0:1] = b"x"
            writer.write(b"last\n")
            check(os.pread(held.fileno(), 5, writer.tell() - 5) == b"last\n", "the last line is missing")
            check(os.pread(held.fileno(), 2, 0) == b"x-", "the store through the mapping is lost")


class Log:
    """A thread appends to a file, and a process on the same host tails it."""

    def __init__(self, path):
        self.fd = os.open(path, os.O_CREAT | os.O_WRONLY | os.O_APPEND)
        os.write(self.fd, record(0))
        self.observers = Observers(path, [follow], 1 << 24, is_continuous=True)
        self.count, self.is_over = 1, False
        self.writer = threading.Thread(target=self.write_repeatedly, daemon=True)

    def write_repeatedly(self):
        while not self.is_over:
            os.write(self.fd, record(self.count))
            self.observers.written[0] = self.count
            self.count += 1

    def await_more(self):
        enough = self.count + 100
        wait_until(lambda: self.count > enough, 30, "more appends")

    def stop(self):
        self.is_over = True
        self.writer.join(60)
        os.close(self.fd)
        return self.observers.stop()


@test()
def appends_to_a_tailed_file_are_applied_once_when_the_daemon_is_killed(c):
    """Their replies wait for a drop of the pages, after the node has forgotten their outcomes."""
    if kernel() < (6, 9):
        skip("needs FUSE_NOTIFY_RESEND (Linux 6.9)")
    k = c.follower()
    read_through_cache(c, k)
    os.mkdir(c.mnt(k, "logs"))
    logs = [Log(c.mnt(k, "logs", str(i))) for i in range(4)]
    for log in logs:
        log.writer.start()
    try:
        for _ in range(3): # the holder gives up after more crashes in quick succession
            logs[0].await_more()
            os.kill(c.pid(k), signal.SIGKILL)
        logs[0].await_more()
    finally:
        successes = [log.stop() for log in logs]
    check(all(successes), "a read failed")
    for i, log in enumerate(logs):
        with open(c.mnt(c.leader(), "logs", str(i)), "rb") as f:
            check(f.read() == b"".join(map(record, range(log.count))), "the file differs from the appended records")
