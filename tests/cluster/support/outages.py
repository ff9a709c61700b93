"""Outages of one host that outlast its session, and the reports that show their progress."""
import contextlib, json, os, signal, time

import harness
from harness import PAXFS, check_in_time, run, skip, wait_until
from kernels import kernel

MIB = 1 << 20
FENCING_LEVEL = 7
LOCK_TIMEOUT_S = 3
EXPIRY_S = 20 # a limit for wait_until() that also suits the default timeout
# A log retains 1/16 of the disk, so small disks make a state transfer cheap. Write-behind needs the larger size.
SMALL_DISK, WRITE_BEHIND_DISK = 200 * MIB, 2048 * MIB


def paxfs(c, k, *words, **options):
    return run(PAXFS, *words, "--state", c.state(k), **options)


def prepare(c, write_behind=True, transfers=False):
    """Start the cluster if necessary, with a short lock timeout. @transfers needs @test(up=False).
    An earlier version keeps its timeout of 10 s, so that the tests can show how it fails."""
    if transfers:
        c.give_disks(WRITE_BEHIND_DISK if write_behind else SMALL_DISK)
    if not c.running():
        c.up()
    if c.status(c.leader())["membership"]["level"] >= FENCING_LEVEL:
        paxfs(c, 1, "config", "set", "lock-timeout", LOCK_TIMEOUT_S)
    if not write_behind:
        paxfs(c, 1, "ahead", "off")
    for k in c.running() if write_behind else ():
        c.await_ahead(k)


def need_takeover():
    if kernel() < (6, 9):
        skip("needs FUSE_NOTIFY_RESEND (Linux 6.9)")


def locks(c, k):
    return json.loads(paxfs(c, k, "locks", "--json").output)["locks"]


def reasons(c, k):
    """The problems in the status of node @k, as {code: text}."""
    return {reason["code"]: reason["text"] for reason in (c.status(k) or {"reasons": []})["reasons"]}


def is_stopped(pid):
    """A thread that drops a modified page waits in the kernel for its own daemon, and stops only afterwards."""
    def notifies(thread):
        with open("/proc/%d/task/%s/syscall" % (pid, thread)) as f:
            words = f.read().split()
        return len(words) > 3 and os.readlink("/proc/%d/fd/%d" % (pid, int(words[1], 16))) == "/dev/fuse"

    def state(thread):
        with open("/proc/%d/task/%s/stat" % (pid, thread)) as f:
            return f.read().rpartition(")")[2].split()[0]
    with contextlib.suppress(FileNotFoundError, ProcessLookupError): # a thread has exited
        return state(pid) == "T" and all(state(thread) == "T" or (state(thread) == "D" and notifies(thread))
                                         for thread in os.listdir("/proc/%d/task" % pid))


def waits_for_page(pid):
    """Such a process may have no request of its own, if the page is being dropped or read for another one."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError), open("/proc/%d/wchan" % pid) as f:
        return f.read().startswith(("folio_wait", "__folio_lock", "fuse_wait_on"))


def stop_daemon(c, k):
    c.signal(k, signal.SIGSTOP)
    pid = c.pid(k)
    wait_until(lambda: is_stopped(pid), 10, "the daemon of n%d stops" % k)


# Each of these outages lasts for a `with` statement.

@contextlib.contextmanager
def cut(c, k):
    c.isolate(k)
    try:
        yield
    finally:
        c.heal()


@contextlib.contextmanager
def deafness(c, k):
    """Node @k can send, because it still receives TCP acknowledgements, but it receives no complete message."""
    c._drop([(other, k, "tcp flags & psh == psh") for other in c.running() if other != k])
    try:
        yield
    finally:
        c.heal()


@contextlib.contextmanager
def pause(c, k):
    stop_daemon(c, k)
    try:
        yield
    finally:
        c.signal(k, signal.SIGCONT)


def crash_daemon(c, k):
    """paxfs-holder keeps the mount, and starts the next daemon."""
    pid = c.pid(k)
    os.kill(pid, signal.SIGKILL)
    wait_until(lambda: c.pid(k) not in (None, pid) and c.status(k), 20, "a new daemon runs on n%d" % k)


def expiries(c, k):
    """How often the other hosts have expired a session of node @k."""
    others = [n for n in c.running() if n != k]
    node_id = next(m["node_id"] for m in c.status(others[0])["members"] if m["name"] == "n%d" % k)
    return sum(c.log(n).count("event=session_expired node=%s" % node_id) for n in others)


def transfers(c, k):
    return c.log(k).count("event=snapshot_installed")


def write_ballast(path):
    with open(path, "wb", buffering=0) as f:
        f.write(os.urandom(MIB) * 12) # more than the socket buffers of an absent host can hold
        os.fsync(f.fileno())


def outrun_logs(c, k, process):
    """Have @process write until the logs of the other hosts lack slots that the absent node @k needs."""
    others = [n for n in c.running() if n != k]

    def are_collected():
        process.call(write_ballast, c.mnt(others[0], "ballast"))
        return all(c.status(n)["log"]["slot_first"] > missed for n in others)

    def is_disconnected():
        return not any(member["connected"] for n in others for member in c.status(n)["members"]
                       if member["name"] == "n%d" % k)
    # A connection that outlasts the outage would deliver the slots from its queue.
    wait_until(is_disconnected, 30, "the connections to n%d are closed" % k)
    process.call(write_ballast, c.mnt(others[0], "ballast"))
    missed = c.status(others[0])["slot_applied"]
    wait_until(are_collected, 60, "the logs are collected")


def restart(c, k, number=None):
    """Ends the daemon with signal @number, or with `paxfs restart`. Returns a function that reads its successor's log."""
    size = len(c.log(k))
    if number:
        os.kill(c.pid(k), number)
    else:
        run(PAXFS, "restart", "--state", c.state(k))
    wait_until(lambda: "event=swept" in c.log(k)[size:], 30, "the next daemon has taken over")
    return lambda: c.log(k)[size:]


def signal_and_await(c, k, number, event):
    """Polls often, so that the kernel's cache has not expired on return."""
    size, deadline = len(c.log(k)), time.monotonic() + 30
    os.kill(c.pid(k), number)
    while "event=" + event not in c.log(k)[size:]:
        check_in_time(time.monotonic() < deadline, "n%d has not logged %s" % (k, event))
        time.sleep(0.005)


@contextlib.contextmanager
def holder_stopped(c, k):
    """Prevent the start of the next daemon. The mount and the write-behind buffer survive."""
    holder = harness.holder_of(c.pid(k))
    os.kill(holder, signal.SIGSTOP)
    try:
        yield
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.kill(holder, signal.SIGCONT)


@contextlib.contextmanager
def frozen(c, k):
    c.freeze_disk(k)
    try:
        yield
    finally:
        c.thaw_disk(k)
