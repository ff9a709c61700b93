"""Clusters with the mount option `relaxed`, and programs whose early changes a cut interrupts.

A host replies early only while its read lease lasts, which is less than 0.5 s after a cut. On a busy machine a test can
miss that interval, so it prepares a new directory and tries again.

The files are open in a Process of services.py. Each command that the test starts would inherit and close a descriptor
of the test's own process."""
import contextlib, errno, os, signal

import failovers, outages
from file_changes import read
from files import KIB, MIB
from harness import Failed, check, wait_until
from quota_commands import quota
from unconfirmed import ATTEMPTS, LEASE_S, check_no_loss

OLD = b"0123456789" # the contents of a Job's new files
MODE = 0o644


def up(c, options="relaxed"):
    """Needs @test(up=False)."""
    return c.with_options(options).up()


@contextlib.contextmanager
def scene(c, **options):
    """A Scene of failovers.py, on a cluster that is started unless it is running."""
    with failovers.scene(c if c.running() else up(c), **options) as s:
        yield s
        check_no_loss(c)


def rotate(s):
    """Chooses the next victim. After each outage, a host gets no read lease for a time that doubles."""
    s.victim, s.other, s.third = s.other, s.third, s.victim


def counter(c, k, name):
    """A number in the object `ahead` of the status. The counters begin at zero in each daemon."""
    return wait_until(lambda: c.status(k), 20, "the status of n%d" % k)["ahead"][name]


def early_count(c, k):
    return counter(c, k, "early_changes")


def early_total(c):
    return sum(early_count(c, k) for k in c.running())


def late_count(c, k):
    return counter(c, k, "late_changes")


def await_drained(c, k):
    wait_until(lambda: counter(c, k, "early_unconfirmed") == 0, 30, "n%d has no unconfirmed early change" % k)


def refused_paths(c, k):
    """Relative to the mount."""
    return {entry["path"].lstrip("/") for entry in c.status(k).get("refused", ())}


def perform(calls):
    """Each call is a tuple of a function and its arguments."""
    for function, *arguments in calls:
        function(*arguments)


class Job:
    """A process in a service of its own on the victim of the Scene @s, with a new directory that its host has claimed."""

    def __init__(self, s, parent=""):
        self.s, self.c, self.k, self.fds = s, s.c, s.victim, {}
        self.directory = os.path.join(parent, s.new_name("job"))
        self.service = s.services.new()
        self.process = self.service.process()
        self.process.call(s.c.claim, s.victim, self.directory)
        self.created = set()

    def here(self, name=""):
        return self.s.here(os.path.join(self.directory, name))

    def there(self, name=""):
        return self.s.there(os.path.join(self.directory, name))

    def fd(self, name, flags=os.O_WRONLY):
        """The job's descriptor with these flags, which is opened at the first use."""
        if (name, flags) not in self.fds:
            fd = self.fds[name, flags] = self.process.call(os.open, self.here(name), flags | os.O_CREAT, MODE)
            if name not in self.created:
                self.created.add(name)
                self.process.call(os.write, fd, OLD)
        return self.fds[name, flags]

    def appender(self, name):
        return self.fd(name, os.O_WRONLY | os.O_APPEND)

    # These methods return calls for perform().

    def overwrite(self, name, data, offset=0):
        return os.pwrite, self.fd(name), data, offset

    def append(self, name, data):
        return os.write, self.appender(name), data

    def chmod(self, name, mode):
        return os.fchmod, self.fd(name), mode

    def run(self, *calls):
        self.process.call(perform, calls)

    def sync(self):
        self.process.call(os.fsync, self.fd("probe"))

    def count_early(self, *calls):
        before = early_count(self.c, self.k)
        self.run(*calls)
        return early_count(self.c, self.k) - before

    def is_early(self):
        """Whether the host replies early to a write in the job's directory."""
        return self.count_early(*[self.overwrite("probe", OLD)] * 4) > 0

    def await_early(self):
        wait_until(self.is_early, 20, "n%d replies early" % self.k)
        self.sync()
        return self

    def check_file(self, name, data):
        for k in self.c.data_hosts():
            found = read(self.c.mnt(k, self.directory, name))
            check(found == data, "n%d reads %d bytes from %s instead of %d: %.200r, not %.200r" % (
                k, len(found), name, len(data), found, data))

    def check_refused(self, *names):
        """The status of the victim must report exactly these files of the job."""
        await_drained(self.c, self.k)
        wanted = {os.path.join(self.directory, name) for name in names}
        if names:
            wait_until(lambda: "write_refused" in outages.reasons(self.c, self.k), 20, "the status reports write_refused")
        found = {path for path in refused_paths(self.c, self.k) if path.startswith(self.directory + "/")}
        check(found == wanted, "the status reports refused writes to %s instead of %s" % (sorted(found), sorted(wanted)))

    def check_fails(self, what, call, *codes):
        code = self.process.errno(*call)
        check(code and (not codes or code in codes), "%s ended with %s" % (what, errno.errorcode.get(code, "success")))


@contextlib.contextmanager
def stranded(s, prepare, parent=""):
    """Yields a Job while its host is cut off. The calls of prepare(job) have returned, and no other host has them."""
    for _ in range(ATTEMPTS):
        job = Job(s, parent)
        calls = prepare(job)
        job.await_early()
        with outages.cut(s.c, s.victim):
            job.process.begin(perform, calls)
            if job.process.channel.poll(2 * LEASE_S):
                job.process.result()
                yield job
                return
        job.process.result()
        job.service.end()
    raise Failed("in %d attempts, the calls never returned while n%d was cut off" % (ATTEMPTS, s.victim))


def end_generation(job):
    """Another host reads the directory of a job that is cut off. The job's early changes can then only be late."""
    os.listdir(job.there())


def shut_down(job):
    """Stops the job's host as a clean reboot does. Its programs cannot exit before the mount has ended."""
    outages.paxfs(job.c, job.k, "stop")
    wait_until(lambda: not job.c.pid(job.k), 20, "the daemon exits")
    job.service.end()


def kill_daemon(c, k):
    """Unlike outages.crash_daemon(), this does not wait until the next daemon has started completely."""
    daemon = c.pid(k)
    os.kill(daemon, signal.SIGKILL)
    wait_until(lambda: c.pid(k) not in (None, daemon), 20, "the next daemon of n%d runs" % k)


def lines(count, size=0):
    return [b"line %d".ljust(size) % number + b"\n" for number in range(count)]


def append_until_error(fd, data):
    """Returns the number of bytes that were written, and the errno."""
    size = 0
    while True:
        try:
            size += os.write(fd, data)
        except OSError as e:
            return size, e.errno


def fill_quota(directory):
    """Lowers the quota of @directory, and uses up the rest."""
    quota("set", directory, "--bytes", MIB)
    with open(directory + "/ballast", "ab", 0) as f:
        for size in 256 * KIB, KIB:
            check(append_until_error(f.fileno(), os.urandom(size))[1] == errno.EDQUOT, "the quota is not full")
