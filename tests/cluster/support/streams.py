"""Files that are filled with small writes, for the tests of the mount option `buffered`."""
import concurrent.futures, contextlib, ctypes, itertools, os, random, time

from harness import PATIENCE, Failed, check, check_in_time, wait_until
from reports import metric
from trees import read

KIB, MIB = 1 << 10, 1 << 20
CLONE_FILES = 0x400
PERIOD = 262147 # of a stream's contents; a prime, so that misplaced data differs
ATTEMPTS = 20
numbers = itertools.count()


def up(c):
    """Needs @test(up=False). A shared cluster may be running already."""
    c.with_options("buffered")
    if not c.running():
        c.up()
    return c


def buffered_writes(c, k):
    return metric(c, k, "buffered_writes_total")


def buffered_bytes(c, k):
    return metric(c, k, "buffered_bytes")


def new_directory(c, k, parent=""):
    """Returns the name, relative to the mount, of a new directory that node @k has claimed."""
    name = os.path.join(parent, "d%d-%d" % (os.getpid(), next(numbers)))
    c.claim(k, name)
    return name


def result(future):
    check_in_time(concurrent.futures.wait([future], 30 * PATIENCE).done, "a call of a stream does not return")
    return future.result()


class Stream:
    """A new file on node @k. `returned` counts the bytes whose writes have returned.

    Its calls run in a thread with a private descriptor table. Otherwise every command that the test starts would
    inherit the descriptor and close it, which waits for the buffered writes."""

    def __init__(self, c, k, name, flags=os.O_WRONLY, sizes=(4 * KIB,)):
        self.c, self.k, self.name, self.path = c, k, name, c.mnt(k, name)
        self.sizes, self.pattern = itertools.cycle(sizes), random.Random(name).randbytes(PERIOD) * 4
        self.returned, self.is_running, self.background = 0, False, None
        self.thread = concurrent.futures.ThreadPoolExecutor(1)
        check(self.call(ctypes.CDLL(None).unshare, CLONE_FILES) == 0, "cannot unshare the descriptor table")
        self.fd = self.call(os.open, self.path, flags | os.O_CREAT, 0o644)

    def call(self, function, *arguments):
        return result(self.thread.submit(function, *arguments))

    def _write_once(self):
        start = self.returned % PERIOD
        size = os.write(self.fd, self.pattern[start:start + next(self.sizes)])
        self.returned += size
        return size

    def write(self, size=1):
        """Writes at least @size bytes."""
        def loop(end):
            while self.returned < end:
                self._write_once()
        self.call(loop, self.returned + size)

    def is_buffered(self):
        """Whether any of the next writes returns early. No other stream of the host may be running."""
        before = buffered_writes(self.c, self.k)
        self.write(320 * KIB)
        return buffered_writes(self.c, self.k) > before

    def start(self, size=6 * MIB, rate=6 * MIB):
        """Writes @size bytes in the background, or until stop(), with at most @rate bytes per second."""
        def loop(end):
            while self.is_running and self.returned < end:
                time.sleep(self._write_once() / rate)
        self.is_running = True
        self.background = self.thread.submit(loop, self.returned + size)

    def await_progress(self, size=128 * KIB):
        goal = self.returned + size
        wait_until(lambda: self.returned >= goal or self.background.done(), 30, "%s grows" % self.name)

    def stop(self):
        """Raises the error of a background write."""
        self.is_running, background, self.background = False, self.background, None
        if background:
            result(background)

    def close(self):
        fd, self.fd = self.fd, None
        if fd is not None:
            try:
                self.call(os.close, fd)
            finally:
                self.thread.shutdown(wait=False)

    def abandon(self):
        for step in self.stop, self.close:
            with contextlib.suppress(OSError):
                step()

    def prefix(self, top):
        """Checks that the copy below @top is a prefix of the stream, and returns its length."""
        data = read(os.path.join(top, self.name))
        for start in range(0, len(data), PERIOD):
            check(self.pattern.startswith(data[start:start + PERIOD]),
                  "%s/%s has a hole or wrong data after byte %d of %d" % (top, self.name, start, len(data)))
        return len(data)

    def check_complete(self):
        for k in self.c.data_hosts():
            size = self.prefix(self.c.mnt(k))
            check(size == self.returned, "%s has %d bytes on n%d, but %d have returned" % (
                self.name, size, k, self.returned))


def buffered_stream(c, k, parent="", **options):
    """A stream in a new directory, whose latest writes were buffered."""
    def attempt():
        stream = Stream(c, k, new_directory(c, k, parent) + "/file", **options)
        return stream if stream.is_buffered() else stream.close()
    return wait_until(attempt, 20, "n%d buffers a stream" % k)


@contextlib.contextmanager
def stranded(c, k, other, parent=""):
    """Yields a running stream while node @k is cut off. Node @other has ended the claim, and has only the first
    `visible` of the returned bytes."""
    for _ in range(ATTEMPTS):
        stream = buffered_stream(c, k, parent)
        stream.start(16 * MIB, 2 * MIB) # it must outlast a slow isolate()
        stream.await_progress()
        c.isolate(k)
        try:
            stream.visible = stream.prefix(c.mnt(other))
            if stream.visible < stream.returned:
                yield stream
                return
        finally:
            c.heal()
        stream.stop()
        stream.close()
    raise Failed("in %d attempts, n%d had no buffered data when it was cut off" % (ATTEMPTS, k))
