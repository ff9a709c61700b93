"""A failed write changes nothing, although the kernel then truncates the file to its cached size."""
import errno, fcntl, functools, glob, os, resource, signal, subprocess

import ring
from files import errno_of, fresh, read, write
from harness import PAXFS, check, run, skip, test, wait_until
from io_ways import DESCRIPTORS, INVALID_ADDRESS, Buffer, Interfaces, call, libc, open_as
from kernels import kernel
from unconfirmed import Call, cut_off_during
from user_namespaces import contained

OLD, APPENDED = b"o" * 4096, b"a" * 8192
SIZE = 1 << 17


class Case:
    """A file that is open on one host, and that another host has extended since."""

    def __init__(self, here, there, kind, interface, perform):
        self.name = "%s-%s" % (kind, interface)
        self.path, self.perform = there + "/" + self.name, perform
        write(self.path, OLD)
        self.fd = open_as(kind, here + "/" + self.name)

    def extend(self):
        write(self.path, APPENDED, os.O_APPEND | os.O_SYNC)
        self.before = os.stat(self.path)

    def fail(self, address, expected):
        error = errno_of(self.perform, self.fd, address, SIZE, len(OLD + APPENDED))
        check(error == expected, "%s: the write returns errno %d instead of %d" % (self.name, error, expected))

    def check_unchanged(self):
        after = os.stat(self.path)
        check(read(self.path) == OLD + APPENDED, "%s: the file has %d bytes" % (self.name, after.st_size))
        check((after.st_mtime_ns, after.st_ctime_ns) == (self.before.st_mtime_ns, self.before.st_ctime_ns),
              "%s: the times have changed" % self.name)

    def check_truncates(self, truncate=os.ftruncate):
        """To the kernel's cached size, so that the request equals that of a rollback."""
        truncate(self.fd, len(OLD))
        check(read(self.path) == OLD, "%s: the truncation has no effect" % self.name)


def all_cases(here, there, interfaces):
    cases = [Case(here, there, kind, *way) for kind in DESCRIPTORS for way in interfaces.writes.items()]
    for case in cases:
        case.extend()
    return cases


def truncations(interfaces):
    """Without Python's retry after EINTR."""
    return [lambda fd, size: call(libc.ftruncate, fd, size)] + [interfaces.ring.truncate] * (kernel() >= (6, 9))


def check_failures(cases, interfaces, address, expected):
    for i, case in enumerate(cases):
        case.fail(address, expected)
        case.check_unchanged()
        ways = truncations(interfaces)
        case.check_truncates(ways[i % len(ways)])


def check_quota_failures(c):
    (here, there), interfaces, data = fresh(c, "quota"), Interfaces(), Buffer(b"x" * SIZE)
    cases = all_cases(here, there, interfaces)
    run(PAXFS, "quota", "set", there, "--bytes", "4K")
    check_failures(cases, interfaces, data.address, errno.EDQUOT)


@test(shared=True)
def a_write_that_exceeds_a_quota_changes_nothing(c):
    check_quota_failures(c)


@test(shared=True)
def a_write_from_an_invalid_address_changes_nothing(c):
    interfaces = Interfaces()
    check_failures(all_cases(*fresh(c, "address"), interfaces), interfaces, INVALID_ADDRESS, errno.EFAULT)


@test(nodes=2, up=False, verify=False)
def a_failed_write_from_outside_the_pid_namespace_changes_nothing(c):
    with contained(c):
        check_quota_failures(c)
        (here, there), interfaces = fresh(c, "address"), Interfaces()
        case = Case(here, there, "write-only", "AIO", interfaces.writes["AIO"])
        case.extend()
        check_failures([case], interfaces, INVALID_ADDRESS, errno.EFAULT)


@test(shared=True)
def a_refused_io_uring_write_changes_nothing(c):
    (here, there), uring = fresh(c, "refused"), ring.Ring()
    case = Case(here, there, "plain", "io_uring", None)
    uring.write(case.fd, OLD)
    case.extend()
    position = os.lseek(case.fd, 0, os.SEEK_CUR)
    if position == len(OLD):
        skip("this kernel advances the position, so paxfs refuses no write")
    check(errno_of(uring.write, case.fd, b"x" * SIZE) == errno.EOPNOTSUPP, "the write was not refused")
    case.check_unchanged()


@test(shared=True)
def a_write_with_a_broken_lock_changes_nothing(c):
    (here, there), interfaces, data = fresh(c, "lock"), Interfaces(), Buffer(b"x" * SIZE)
    case = Case(here, there, "O_DIRECT", "AIO", interfaces.writes["AIO"])
    fcntl.flock(case.fd, fcntl.LOCK_EX)
    run(PAXFS, "locks", "--break", case.path)
    case.extend()
    case.fail(data.address, errno.EIO)
    case.check_unchanged()


@test(shared=True)
def a_program_that_is_killed_in_a_write_dumps_its_core(c):
    with open("/proc/sys/kernel/core_pattern") as f:
        pattern = f.read()
    if not pattern.startswith("core") or resource.getrlimit(resource.RLIMIT_CORE)[1] == 0:
        skip("core files are not written to the working directory")
    here, there = fresh(c, "core")
    with subprocess.Popen(["sh", "-c", "ulimit -c $(ulimit -Hc) && exec env --default-signal yes"], cwd=here,
                          stdout=subprocess.PIPE) as program:
        program.stdout.read(1)
        wait_until(lambda: b") S " in read("/proc/%d/stat" % program.pid), 10, "the pipe is full")
        program.send_signal(signal.SIGQUIT)
        program.wait()
    check([os.stat(path).st_size > 0 for path in glob.glob(there + "/core*")] == [True], "there is no core file")


@test()
def a_write_that_times_out_does_not_truncate(c):
    k = c.follower()
    c.mount_with(k, "timeo=2")
    os.mkdir(c.mnt(k, "d"))
    data, interfaces = Buffer(b"x" * SIZE), Interfaces()
    case = Case(c.mnt(k, "d"), c.mnt(c.leader(), "d"), "O_DIRECT", "AIO", interfaces.writes["AIO"])
    case.extend()
    c.isolate(k)
    writing = Call("the write", lambda: case.fail(data.address, errno.EIO))

    def write_has_timed_out(): # a rollback that is not refused waits in its place
        waits = c.status(k)["mount"]
        oldest.append(waits["oldest_wait_ms"] if waits["waiting"] else 0)
        return writing.has_returned() or oldest[-1] < max(oldest)
    oldest = []
    wait_until(write_has_timed_out, 20, "the write times out")
    c.heal()
    writing.result()
    wait_until(lambda: errno_of(os.fsync, case.fd) == 0, 20, "the host has a quorum")
    check(read(case.path).startswith(OLD + APPENDED), "the appended data is lost")


def check_takeover(c, k, other):
    """The previous daemon has read all requests, so the next one has seen no probe."""
    here, there = c.mnt(k, "quota"), c.mnt(other, "quota")
    os.mkdir(here)
    cases = [Case(here, there, "O_DIRECT", name, Interfaces().writes[name]) for name in ("AIO", "io_uring")]
    for case in cases:
        case.extend()
    run(PAXFS, "quota", "set", there, "--bytes", "4K")
    data, ways = Buffer(b"x" * SIZE), truncations(Interfaces())

    def prepare(directory):
        functions = {}
        for i, truncate in enumerate(ways):
            write(c.mnt(k, directory, str(i)), OLD)
            functions[str(i)] = functools.partial(truncate, os.open(c.mnt(k, directory, str(i)), os.O_WRONLY), 1)
        return functions
    directory, truncating = cut_off_during(c, k, "truncated", prepare)
    calls = [Call(case.name, functools.partial(case.fail, data.address, errno.EDQUOT)) for case in cases]
    calls += truncating.values()
    wait_until(lambda: c.status(k)["mount"]["waiting"] == len(calls), 20, "all calls wait")
    pid = c.pid(k)
    os.kill(pid, signal.SIGKILL)
    wait_until(lambda: c.pid(k) not in (None, pid) and (c.status(k) or {}).get("mount"), 20,
               "the next daemon has taken over the mount")
    c.heal()
    for waiting in calls:
        waiting.result()
    for case in cases:
        case.check_unchanged()
    for name in truncating:
        check(read(c.mnt(other, directory, name)) == OLD[:1], "truncation %s has no effect" % name)


def require_resend():
    if kernel() < (6, 9):
        skip("needs FUSE_NOTIFY_RESEND (Linux 6.9)")


@test()
def writes_fail_and_truncations_work_across_a_takeover(c):
    require_resend()
    check_takeover(c, c.follower(), c.leader())


@test(nodes=2, up=False, verify=False)
def truncations_from_outside_the_pid_namespace_work_across_a_takeover(c):
    require_resend()
    with contained(c):
        check_takeover(c, 2, 1)
