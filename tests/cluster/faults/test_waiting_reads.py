"""Reads of open files that wait for a takeover, a paused daemon or a state transfer return the current data."""
import contextlib, os, signal, subprocess, sys, time

from harness import check, holder_of, skip, test
from kernels import kernel
from outages import signal_and_await
from services import Services
from transfers import HOT_MIB, await_patch, outrun_logs, prepare, write

OLD = b"o" * 6000
LONG = b"o" * 10000  # "halved" then ends in the second of its three pages
NEW = {"overwritten": b"n" * 6000, "grown": OLD + b"n" * 6000, "shrunk": OLD[:100], "halved": LONG[:5000]}
NAMES = ["%s.%d" % (kind, i) for i in range(20) for kind in NEW]
# A separate process has the files open, or each child of this one would wait for the stopped node.
READER = """import os, sys
from concurrent.futures import ThreadPoolExecutor
fds = [os.open(name, os.O_RDONLY) for name in sys.argv[1:]]
for fd in fds * 3:
    os.pread(fd, 20000, 0)
print(flush=True)
sys.stdin.readline()
results = ThreadPoolExecutor(len(fds)).map(lambda fd: os.pread(fd, 20000, 0), fds)
print(flush=True)
sys.stdout.buffer.write(b",".join(results))"""

SEEKER = """import os, sys, threading
fd = os.open(sys.argv[1], os.O_RDONLY)
for _ in range(3):
    os.pread(fd, 100, 0)
print(flush=True)
sys.stdin.readline()
reader = threading.Thread(target=os.pread, args=(fd, 100, 0))
reader.start()
print(flush=True)
reader.join()
print(flush=True)
sys.stdin.readline()
print(os.lseek(fd, 0, os.SEEK_END))"""


def change_files(c, other):
    for name in NAMES:
        new = NEW[name.split(".")[0]]
        with open(c.mnt(other, name), "r+b", buffering=0) as f:
            if len(new) < len(OLD):
                f.truncate(len(new))
            else:
                f.write(new)


@contextlib.contextmanager
def reads_wait(c, k, other, pid):
    """Caches files on @k and stops the process @pid. After the block, changes the files, begins to read them on @k,
    and continues @pid."""
    c.mount_with(k, "cache=pages")
    for name in NAMES:
        with open(c.mnt(other, name), "wb") as f:
            f.write(LONG if name.startswith("halved") else OLD)
    with subprocess.Popen([sys.executable, "-c", READER, *(c.mnt(k, name) for name in NAMES)],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as reader:
        reader.stdout.readline()
        os.kill(pid, signal.SIGSTOP)
        try:
            yield
            change_files(c, other)
            reader.stdin.write(b"\n")
            reader.stdout.readline()
        finally:
            os.kill(pid, signal.SIGCONT)
        results = reader.stdout.read().split(b",")
    check(len(results) == len(NAMES), "the reader has failed")
    wrong = [name for name, data in zip(NAMES, results) if data != NEW[name.split(".")[0]]]
    check(not wrong, "wrong data in %s" % " ".join(wrong))


@test()
def reads_that_wait_for_a_restart_are_current(c):
    k = c.follower()
    with reads_wait(c, k, c.leader(), holder_of(c.pid(k))):
        signal_and_await(c, k, signal.SIGUSR2, "ends_for_the_next")


@test()
def reads_that_wait_for_the_successor_of_a_crashed_daemon_are_current(c):
    if kernel() < (6, 9):
        skip("needs FUSE_NOTIFY_RESEND (Linux 6.9)")
    k = c.follower()
    with reads_wait(c, k, c.leader(), holder_of(c.pid(k))):
        os.kill(c.pid(k), signal.SIGKILL)


@test()
def reads_that_wait_for_a_paused_daemon_are_current(c):
    k = c.follower()
    with reads_wait(c, k, c.leader(), c.pid(k)):
        pass


@test()
def reads_that_wait_for_a_paused_leader_are_current(c):
    k = c.leader()
    with reads_wait(c, k, c.follower(), c.pid(k)):
        pass


@test()
def a_read_that_waited_leaves_the_truncation_for_a_later_seek(c):
    k, path = c.follower(), c.mnt(c.leader(), "file")
    c.mount_with(k, "cache=pages")
    with open(path, "wb") as f:
        f.write(b"o" * 1000000)
    with subprocess.Popen([sys.executable, "-c", SEEKER, c.mnt(k, "file")],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as seeker:
        seeker.stdout.readline()
        os.kill(c.pid(k), signal.SIGSTOP)
        try:
            os.truncate(path, 500000)  # beyond the read-ahead, so that no READ is short
            seeker.stdin.write(b"\n")
            seeker.stdout.readline()
            time.sleep(0.2)  # the thread sends its request
        finally:
            os.kill(c.pid(k), signal.SIGCONT)
        seeker.stdout.readline()
        time.sleep(1)  # SEEK_END is not exact for 0.5 s after the pause
        with open(path, "r+b", buffering=0) as f:
            os.pwrite(f.fileno(), b"n", 500000)
        size = int(seeker.communicate(b"\n")[0])
    check(size == 500001, "SEEK_END returned %d" % size)


@test(up=False)
def reads_that_wait_for_a_state_transfer_are_current(c):
    k, other = prepare(c)
    before = len(c.log(k))
    with reads_wait(c, k, other, c.pid(k)):
        for _ in range(7):  # more than can be on its way to the stopped node
            write(c.mnt(other, "hot"), HOT_MIB)
        outrun_logs(c, k, other)
    await_patch(c, k, before)


@test()
def a_seek_that_waits_for_a_paused_daemon_sees_a_truncation_from_before_the_pause(c):
    k, path = c.follower(), c.mnt(c.leader(), "file")
    c.mount_with(k, "cache=pages")
    write(path, 1)
    with Services() as services:
        seeker = services.new().process()
        fd = seeker.call(os.open, c.mnt(k, "file"), os.O_RDONLY)
        for _ in range(3):
            seeker.call(os.pread, fd, 100, 0)
        os.truncate(path, 500000)
        for _ in range(20):  # grants for the daemon to invalidate; meanwhile the truncation ceases to be recent
            os.stat(c.mnt(k, "."))
            time.sleep(0.05)
        os.kill(c.pid(k), signal.SIGSTOP)
        try:
            seeker.begin(os.lseek, fd, 0, os.SEEK_END)
            time.sleep(1)  # longer than the lease
        finally:
            os.kill(c.pid(k), signal.SIGCONT)
        size = seeker.result()
    check(size == 500000, "SEEK_END returned %d" % size)
