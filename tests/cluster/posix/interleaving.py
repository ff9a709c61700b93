"""Processes on one host that own interleaved bytes of the same pages, and change them with every kind of call.

The file is divided into cells. Only the owner of a cell reads or changes it, so every read has one right result. The
owners and the expected contents are in anonymous shared memory."""
import collections, contextlib, errno, json, mmap, os, random, signal, time, traceback

from files import PAGE
from harness import PATIENCE, check, now, wait_until
from io_ways import Buffer, Interfaces, call, libc
from kernels import kernel

PROCESSES, SHARED_PAGES, WHOLE_PAGES = 4, 3, 2
SIZE = (SHARED_PAGES + WHOLE_PAGES) * PAGE
PUNCH, ZERO = 0x03, 0x11 # FALLOC_FL_PUNCH_HOLE and FALLOC_FL_ZERO_RANGE, with FALLOC_FL_KEEP_SIZE
CHANGES = "pwrite", "write-only", "O_DIRECT", "AIO", "io_uring", "splice", "copy_file_range", "punch", "zero"
# The next owner takes a cell as soon as it sees the bytes of one of these, while the call may still be in progress.
WATCHED = "pwrite", "write-only", "AIO", "io_uring", "splice"
READS = "mapping", "pread", "read-only", "O_DIRECT", "AIO", "io_uring", "splice"
REFUSED = 3 # the exit code of a process that has received an error


def make_cells():
    """Cells of mixed sizes, some of which cross the end of a page, and then the cells that are whole pages."""
    cells, offset = [], 0
    while offset < SHARED_PAGES * PAGE:
        size = min(random.choice((8, 40, 300, 900)), SHARED_PAGES * PAGE - offset)
        cells.append(slice(offset, offset + size))
        offset += size
    return cells + [slice(start, start + PAGE) for start in range(offset, SIZE, PAGE)]


class Process:
    def __init__(self, run, number):
        self.run, self.number, self.counts = run, number, collections.Counter()
        self.both, self.reader, self.writer, self.direct = (
            os.open(run.path, flags) for flags in (os.O_RDWR, os.O_RDONLY, os.O_WRONLY, os.O_RDWR | os.O_DIRECT))
        # io_uring cannot repeat an explicit offset that equals the file position (docs/reference/consistency.md).
        for fd in self.both, self.reader, self.writer, self.direct:
            os.lseek(fd, SIZE, os.SEEK_SET)
        self.source = os.open("%s.source%d" % (run.path, number), os.O_RDONLY)
        self.pages = mmap.mmap(self.both, SIZE)
        if run.is_ext4: # it must not join a page of an O_DIRECT writer with its neighbors in one folio
            self.pages.madvise(mmap.MADV_RANDOM)
            for fd in self.both, self.reader:
                os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_RANDOM)
        self.pipe, self.buffer, self.interfaces = os.pipe(), Buffer(bytes(PAGE)), Interfaces()
        # Before Linux 6.6, O_RDWR writes through the page cache (docs/reference/platforms.md).
        self.target = self.both if run.is_ext4 or kernel() >= (6, 6) else self.writer

    def choose(self, ways, cell):
        may_be_direct = not self.run.is_ext4 or cell.stop - cell.start == PAGE
        return random.choice([way for way in ways if way != "O_DIRECT" or may_be_direct])

    def read(self, cell, way):
        size = cell.stop - cell.start
        if way == "mapping":
            return self.pages[cell]
        if way == "splice":
            count = os.splice(self.both, self.pipe[1], size, offset_src=cell.start)
            return os.read(self.pipe[0], count)
        fd = {"read-only": self.reader, "O_DIRECT": self.direct}.get(way, self.both)
        read = self.interfaces.reads.get(way, self.interfaces.reads["pread"])
        return self.buffer.bytes[:read(fd, self.buffer.address, size, cell.start)]

    def write(self, cell, way, data, source_offset):
        size = len(data)
        if way in ("punch", "zero"):
            call(libc.fallocate, self.both, PUNCH if way == "punch" else ZERO, cell.start, size)
            return size
        if way == "copy_file_range":
            return os.copy_file_range(self.source, self.target, size, source_offset, cell.start)
        if way == "splice":
            os.write(self.pipe[1], data)
            return os.splice(self.pipe[0], self.target, size, offset_dst=cell.start)
        self.buffer.bytes[:size] = data
        fd = {"write-only": self.writer, "O_DIRECT": self.direct}.get(way, self.target)
        return self.interfaces.writes.get(way, self.interfaces.writes["pwrite"])(fd, self.buffer.address, size, cell.start)

    def verify(self, index, way):
        cell = self.run.cells[index]
        found, expected = self.read(cell, way), self.run.expected[cell]
        check(found == expected, "%s finds %s instead of %s at offset %d, after a change with %s"
              % (way, found[:8].hex(), expected[:8].hex(), cell.start, (*CHANGES, "a mapping")[self.run.ways[index]]))
        self.counts["read by " + way] += 1

    def store(self, index):
        cell = self.run.cells[index]
        self.pages[cell] = self.run.expected[cell] = random.randbytes(cell.stop - cell.start)
        self.run.ways[index] = len(CHANGES)
        self.counts["mapping"] += 1

    def change(self, index):
        run, cell = self.run, self.run.cells[index]
        way, size, source_offset = self.choose(CHANGES, cell), cell.stop - cell.start, random.randrange(PAGE)
        data = bytes(size) if way in ("punch", "zero") else run.source[source_offset:source_offset + size]
        before = run.expected[cell]
        # An unchanged byte would not show whether the write has reached it.
        is_watched = way in WATCHED and not run.is_full and data[0] != before[0] and data[-1] != before[-1] and \
            random.random() < 0.3
        run.expected[cell], run.ways[index] = data, CHANGES.index(way)
        if is_watched:
            run.is_watched[index] = True
            run.owners[index] = self.other()
        try:
            check(self.write(cell, way, data, source_offset) == size, "a short write with " + way)
        except OSError as error:
            if error.errno != errno.ENOSPC or not run.is_full:
                raise
            run.expected[cell] = before
            if way == "splice":
                os.read(self.pipe[0], size)
            self.counts["refused"] += 1
        else:
            self.counts[way] += 1

    def take_watched(self, index):
        cell, way = self.run.cells[index], random.choice(("mapping", "pread"))
        deadline = now() + 20 * PATIENCE
        while self.read(cell, way) != self.run.expected[cell]:
            check(now() < deadline, "%s never shows the write at offset %d" % (way, cell.start))
            time.sleep(0.00005)
        self.run.is_watched[index] = False
        self.store(index)
        self.counts["seen by " + way] += 1

    def disturb(self):
        """Makes the kernel write pages back, or drop them."""
        with contextlib.suppress(OSError) if self.run.is_full else contextlib.nullcontext():
            random.choice((self.pages.flush, lambda: os.fstat(self.both), lambda: os.fsync(self.both),
                           lambda: call(libc.sync_file_range, self.both, 0, 0, 2), # SYNC_FILE_RANGE_WRITE
                           lambda: os.posix_fadvise(self.both, 0, 0, os.POSIX_FADV_DONTNEED),
                           lambda: os.close(os.open(self.run.path, os.O_RDONLY))))()

    def other(self):
        return (self.number + random.randrange(1, PROCESSES)) % PROCESSES

    def step(self, is_mapping):
        own = [index for index, owner in enumerate(self.run.owners) if owner == self.number]
        if watched := [index for index in own if self.run.is_watched[index]]:
            return self.take_watched(watched[0])
        if not own:
            return time.sleep(0.001)
        index = random.choice(own)
        self.verify(index, "mapping" if is_mapping else self.choose(READS, self.run.cells[index]))
        if random.random() < 0.1:
            self.run.owners[index] = self.other()
            self.counts["handed over"] += 1
        elif is_mapping:
            self.store(index)
            time.sleep(0.0002)
        elif random.random() < 0.15:
            self.disturb()
        else:
            self.change(index)

    def work(self):
        """A process that waits for a call cannot store, so each one alternates between the two."""
        while not self.run.flags[0]:
            for is_mapping, steps in (True, random.randrange(60)), (False, random.randrange(6)):
                for _ in range(steps):
                    self.step(is_mapping)
            self.run.report(self.number, self.counts)
        self.pages.flush()


class Run:
    """Creates the files. The processes run during a `with` statement.
    @is_full: writes may be refused, and a process may end with an error or SIGBUS instead of reading wrong data."""

    def __init__(self, path, is_ext4=False, is_full=False):
        self.path, self.is_ext4, self.is_full, self.cells = path, is_ext4, is_full, make_cells()
        self.source, self.pids, self.failed = random.randbytes(2 * PAGE), {}, 0
        self.expected, self.flags = mmap.mmap(-1, SIZE), mmap.mmap(-1, 1)
        self.owners, self.ways, self.is_watched = (memoryview(mmap.mmap(-1, len(self.cells))) for _ in range(3))
        self.reports = [mmap.mmap(-1, PAGE) for _ in range(PROCESSES)]
        self.owners[:] = bytes(index % PROCESSES for index in range(len(self.cells)))
        self.expected[:] = random.randbytes(SIZE)
        with open(path, "wb", 0) as f:
            for offset in range(0, SIZE, PAGE):
                f.write(self.expected[offset:offset + PAGE])
        for number in range(PROCESSES):
            with open("%s.source%d" % (path, number), "wb") as f:
                f.write(self.source)

    def report(self, number, value):
        self.reports[number][:] = json.dumps(value).encode()[:PAGE].ljust(PAGE)

    def _report_of(self, number):
        with contextlib.suppress(ValueError): # it is being written
            return json.loads(self.reports[number][:])

    def _work(self, number):
        code = 1
        try:
            Process(self, number).work()
            code = 0
        except OSError as error:
            self.report(number, traceback.format_exc()[-2000:])
            code = REFUSED if error.errno in (errno.EIO, errno.ENOSPC) else 1
        except BaseException as error:
            self.report(number, "%s: %s" % (type(error).__name__, error))
        finally:
            os._exit(code)

    def __enter__(self):
        for number in range(PROCESSES):
            pid = os.fork()
            if pid == 0:
                self._work(number)
            self.pids[pid] = number
        return self

    def have_ended(self):
        for pid in list(self.pids):
            ended, status = os.waitpid(pid, os.WNOHANG)
            if ended:
                number, code = self.pids.pop(pid), os.waitstatus_to_exitcode(status)
                check(code == 0 or (self.is_full and code in (REFUSED, -signal.SIGBUS)),
                      "process %d has ended with %d: %s" % (number, code, self._report_of(number)))
                self.failed += code != 0
        return not self.pids

    def counts(self):
        reports = (self._report_of(number) for number in range(PROCESSES))
        return sum((collections.Counter(r) for r in reports if isinstance(r, dict)), collections.Counter())

    def await_count(self, names, more):
        """Waits until each kind of step in @names has been made @more further times, or all processes have failed."""
        before = self.counts()
        wait_until(lambda: self.have_ended() or all(self.counts()[name] >= before[name] + more for name in names), 60,
                   "%d further steps of each kind" % more)

    def await_every_step(self, more):
        self.await_count((*CHANGES, *("read by " + way for way in READS), "mapping", "handed over", "seen by mapping",
                          "seen by pread"), more)

    def __exit__(self, error, *_):
        self.flags[0] = 1
        try:
            if not error:
                wait_until(self.have_ended, 30, "the processes end")
        finally:
            for pid in self.pids:
                os.kill(pid, signal.SIGKILL)

    def check_file(self, path):
        with open(path, "rb") as f:
            found = f.read()
        wrong = [cell.start for cell in self.cells if found[cell] != self.expected[cell]]
        check(len(found) == SIZE and not wrong, "%s has wrong bytes in the cells at %s" % (path, wrong))
