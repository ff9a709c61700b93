"""Programs that keep using a mount while its daemon is replaced."""
import fcntl, os, threading, time

from harness import Failed, check, check_in_time, now

APPENDERS = 8 # enough that a crash hits one between its change and the reply


class Programs:
    """Workloads on the mount of node @k, one per thread. Node @other checks the same files."""

    def __init__(self, c, k, other):
        self.here, self.there = (lambda name: c.mnt(k, name)), (lambda name: c.mnt(other, name))
        self.stops, self.found, self.longest, self.threads = False, [], 0.0, []
        self.counted = {} # increments, by the descriptor of each counting thread
        self.unlinked_reads = 0    # reads of an unlinked file, one every 20 ms
        bodies = [self.names, self.unlinked, self.lock, self.count, self.count,
                  self.beside_another_host, self.listing] + APPENDERS * [self.append]
        for body in bodies:
            self.threads.append(threading.Thread(target=self.guard, args=(body,), daemon=True))
        with open(self.here("count"), "w") as f:
            f.write("0")
        for thread in self.threads:
            thread.start()

    def guard(self, body):
        try:
            body()
        except Exception as e: # pylint: disable=broad-except
            self.found.append("%s: %r" % (body.__name__, e))

    def call(self, function, *arguments):
        began = now()
        result = function(*arguments)
        self.longest = max(self.longest, now() - began)
        return result

    def append(self):
        name, n = "log%d" % threading.get_native_id(), 0
        fd = os.open(self.here(name), os.O_CREAT | os.O_WRONLY | os.O_APPEND)
        while not self.stops:
            self.call(os.write, fd, b"%08d\n" % n)
            n += 1
        os.close(fd)
        with open(self.there(name), "rb") as f:
            check(f.read() == b"".join(b"%08d\n" % i for i in range(n)), "a write is lost or duplicated")

    def names(self):
        while not self.stops:
            self.call(os.mkdir, self.here("a"))
            self.call(os.rename, self.here("a"), self.here("b"))
            self.call(os.rmdir, self.here("b"))

    def unlinked(self):
        fd = os.open(self.here("unnamed"), os.O_CREAT | os.O_RDWR)
        os.write(fd, b"kept")
        os.unlink(self.here("unnamed"))
        while not self.stops:
            check(os.pread(fd, 9, 0) == b"kept", "an open unlinked file has lost its data")
            self.unlinked_reads += 1
            time.sleep(0.02)
        os.close(fd)

    def lock(self):
        with open(self.here("lock"), "w") as holder, open(self.there("lock"), "w") as other:
            fcntl.flock(holder, fcntl.LOCK_EX)
            while not self.stops:
                try:
                    fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    raise Failed("another host got the lock")
                except BlockingIOError:
                    time.sleep(0.02)
            fcntl.flock(holder, fcntl.LOCK_UN)
            fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB)

    def count(self):
        """A caller that is waiting for the lock when the daemon exits still acquires it, exactly once."""
        fd = os.open(self.here("count"), os.O_RDWR)
        while not self.stops:
            fcntl.flock(fd, fcntl.LOCK_EX)
            os.pwrite(fd, b"%d" % (int(os.pread(fd, 20, 0)) + 1), 0)
            fcntl.flock(fd, fcntl.LOCK_UN)
            self.counted[fd] = self.counted.get(fd, 0) + 1
        os.close(fd)

    def beside_another_host(self):
        """Invalidating a name that the other host removed must wait for the calls in that directory."""
        os.mkdir(self.here("both"))
        def there():
            while not self.stops:
                os.close(os.open(self.there("both/there"), os.O_CREAT | os.O_EXCL))
                os.stat(self.here("both/there"))
                os.unlink(self.there("both/there"))
        thread = threading.Thread(target=self.guard, args=(there,), daemon=True)
        thread.start()
        while not self.stops:
            os.close(os.open(self.here("both/here"), os.O_CREAT | os.O_EXCL))
            os.unlink(self.here("both/here"))
        thread.join()

    def listing(self):
        expected = ["%03d%s" % (i, "x" * 200) for i in range(100)] # needs several FUSE_READDIR replies
        os.mkdir(self.there("many"))
        for name in expected:
            os.mkdir(os.path.join(self.there("many"), name))
        fd = os.open(self.here("many"), os.O_DIRECTORY)
        while not self.stops:
            names = []
            with os.scandir(fd) as entries:
                for entry in entries:
                    names.append(entry.name)
                    time.sleep(0.002)
            check(sorted(names) == expected, "%d names of %d" % (len(names), len(expected)))
        os.close(fd)

    def end(self):
        self.stops = True
        for thread in self.threads:
            thread.join(60)
            check_in_time(not thread.is_alive(), "a program hangs")
        check(not self.found, "; ".join(self.found))
        with open(self.there("count")) as f:
            check(int(f.read()) == sum(self.counted.values()), "the lock had two holders, or a write is lost")
