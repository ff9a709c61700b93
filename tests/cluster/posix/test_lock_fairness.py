"""Shared lock requests beside a waiting exclusive one."""
import contextlib, fcntl, json, multiprocessing, os, random, struct, time

from harness import PAXFS, check, run, test, wait_until
from outages import crash_daemon


def ofd_lock(fd, kind):
    lock_type = fcntl.F_WRLCK if kind & fcntl.LOCK_EX else fcntl.F_RDLCK
    command = fcntl.F_OFD_SETLK if kind & fcntl.LOCK_NB else fcntl.F_OFD_SETLKW
    fcntl.fcntl(fd, command, struct.pack("hhqqi4x", lock_type, 0, 0, 0, 0))


@contextlib.contextmanager
def process(target, *arguments):
    child = multiprocessing.Process(target=target, args=arguments)
    child.start()
    try:
        yield child
    finally:
        child.kill()
        child.join()


def lock_once(path, lock, kind, hold_s=0):
    with open(path, "r+") as f:
        lock(f.fileno(), kind)
        time.sleep(hold_s)


def read_forever(path, lock, kind, hold_s, count):
    time.sleep(random.uniform(0, hold_s))
    while True:
        with contextlib.suppress(BlockingIOError):
            lock_once(path, lock, kind, hold_s + random.uniform(-0.03, 0.03))
            count.value += 1


def await_success(child, what):
    wait_until(lambda: not child.is_alive(), 30, what)
    check(child.exitcode == 0, "%s: exit code %s" % (what, child.exitcode))


def await_progress(counts):
    before = [count.value for count in counts]
    wait_until(lambda: all(count.value > old for count, old in zip(counts, before)), 30, "a lock for each reader")


@contextlib.contextmanager
def readers(c, name, lock, kind=fcntl.LOCK_SH, hold_s=0.06):
    """The locks of these readers always overlap. Each must still work at the end."""
    open(c.mnt(1, name), "w").close()
    counts = [multiprocessing.RawValue("i") for _ in range(24)]
    with contextlib.ExitStack() as stack:
        for i, count in enumerate(counts):
            stack.enter_context(process(read_forever, c.mnt(1 + i % 3, name), lock, kind, hold_s, count))
        await_progress(counts)
        yield
        await_progress(counts)


def write_once(path, lock):
    with process(lock_once, path, lock, fcntl.LOCK_EX) as writer:
        await_success(writer, "the writer's " + lock.__name__)


@test(shared=True)
def readers_on_all_hosts_do_not_starve_a_writer(c):
    for host, lock in enumerate((fcntl.flock, fcntl.lockf, ofd_lock), 1):
        for kind in fcntl.LOCK_SH, fcntl.LOCK_SH | fcntl.LOCK_NB:
            with readers(c, "stream", lock, kind):
                write_once(c.mnt(host, "stream"), lock)


@test(shared=True)
def readers_with_longer_locks_do_not_starve_a_writer(c):
    with readers(c, "long", fcntl.flock, hold_s=0.4):
        write_once(c.mnt(1, "long"), fcntl.flock)


@test(shared=True)
def readers_that_outlast_the_first_delay_do_not_starve_a_writer(c):
    with readers(c, "longer", fcntl.flock, hold_s=1.2):
        write_once(c.mnt(1, "longer"), fcntl.flock)


def lock_count(c, name):
    listed = json.loads(run(PAXFS, "locks", "--json", "--state", c.state(1)).output)["locks"]
    return sum(entry["inode"] == os.stat(c.mnt(1, name)).st_ino for entry in listed)


@test(shared=True)
def an_owner_can_wait_for_another_reader_while_a_writer_waits(c):
    with open(c.mnt(1, "nested"), "w") as owner:
        fcntl.flock(owner, fcntl.LOCK_SH)
        with process(lock_once, c.mnt(2, "nested"), fcntl.flock, fcntl.LOCK_EX) as writer:
            wait_until(lambda: lock_count(c, "nested") == 2, 30, "the writer's request")
            with process(lock_once, c.mnt(1, "nested"), fcntl.flock, fcntl.LOCK_SH | fcntl.LOCK_NB) as reader:
                await_success(reader, "the second reader's lock")
            fcntl.flock(owner, fcntl.LOCK_UN)
            await_success(writer, "the writer's lock")


@contextlib.contextmanager
def longest_round(c):
    """A writer has waited for so long that a new reader of "file" is delayed for almost 4 s."""
    with open(c.mnt(1, "file"), "w") as first, open(c.mnt(1, "file")) as second:
        fcntl.flock(first, fcntl.LOCK_SH)
        with process(lock_once, c.mnt(2, "file"), fcntl.flock, fcntl.LOCK_EX) as writer:
            wait_until(lambda: lock_count(c, "file") == 2, 30, "the writer's request")
            time.sleep(4)    # until the first of the longest rounds begins
            fcntl.flock(second, fcntl.LOCK_SH)
            fcntl.flock(first, fcntl.LOCK_UN)
            yield
            fcntl.flock(second, fcntl.LOCK_UN)
            await_success(writer, "the writer's lock")


@test(alone=True)
def the_delay_of_a_reader_fails_neither_timeo_nor_its_own_timeout(c):
    c.mount_with(3, "timeo=3")
    with longest_round(c), process(lock_once, c.mnt(3, "file"), fcntl.flock, fcntl.LOCK_SH) as reader:
        run("flock", "--shared", "--timeout", "0.3", c.mnt(2, "file"), "true")
        await_success(reader, "the lock on the mount with timeo")


def write_forever(path, count):
    while True:
        lock_once(path, fcntl.flock, fcntl.LOCK_EX)
        count.value += 1


@test()
def delayed_readers_survive_a_restart_and_leave_no_lock_when_killed(c):
    writes = multiprocessing.RawValue("i")
    open(c.mnt(1, "file"), "w").close()
    with process(write_forever, c.mnt(2, "file"), writes), readers(c, "file", fcntl.flock):
        await_progress([writes])
        run(PAXFS, "restart", "--state", c.state(1))
        await_progress([writes])
        crash_daemon(c, 3)
        await_progress([writes])
    wait_until(lambda: lock_count(c, "file") == 0, 30, "the release of all locks")
