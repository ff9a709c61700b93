"""With the mount option `parallel`, O_DIRECT writes to one file run in parallel. Other writes keep the order and the
results that they have alone."""
import concurrent.futures, errno, fcntl, functools, os, subprocess, sys

import outages, ring
from files import fresh, read, write
from harness import MOUNT, PAXFS, check, run, skip, test, wait_end, wait_until
from io_ways import Buffer, Interfaces, call, libc, open_as
from kernels import kernel
from unconfirmed import Call, cut_off_during, start

MIB, BLOCK, WRITERS = 1 << 20, 4096, 16
BLOCKS = [bytes([1 + i]) * BLOCK for i in range(WRITERS)]
OLD = b"o" * BLOCK * WRITERS
CLONE_FILES = 0x400

# The kernel needs the lock of the address space for each piece of the write, because the buffer has no pages yet.
MAP_BESIDE_WRITE = """
import mmap, os, sys, threading
here, there, flags = sys.argv[1:]
fd, buffer = os.open(here, int(flags)), mmap.mmap(-1, 16 << 20, mmap.MAP_PRIVATE)
writer = threading.Thread(target=os.pwrite, args=(fd, buffer, 0))
writer.start()
with open(there, "rb", 0) as file:
    while os.pread(file.fileno(), 1, 0) != b"\\0":
        pass
mmap.mmap(fd, 4096)
writer.join()
"""


def up(c):
    c.with_options("parallel").up()
    return c


def need_parallel_writes():
    if kernel() < (6, 9):
        skip("writes run in parallel from Linux 6.9 on")


class File:
    """A descriptor that the test's subprocesses do not inherit. On Linux 6.12, closing it would wait for its writes."""

    def __init__(self, path, flags=os.O_RDWR):
        self.thread = concurrent.futures.ThreadPoolExecutor(1)
        self.thread.submit(call, libc.unshare, CLONE_FILES).result()
        self.fd = self.thread.submit(os.open, path, flags | os.O_CREAT | os.O_DIRECT).result()

    def run(self, function, *arguments):
        """Calls function(fd, ...) in a new thread that has the descriptor."""
        running = self.thread.submit(Call, "a call", lambda: function(self.fd, *arguments)).result()
        running.thread.join()
        if running.error:
            raise running.error
        return running.value

    def writers(self):
        return {"write %d" % i: functools.partial(self.run, os.pwrite, Buffer(block).bytes, i * BLOCK)
                for i, block in enumerate(BLOCKS)}


def await_waiting(c, k):
    wait_until(lambda: ((c.status(k) or {}).get("mount") or {}).get("waiting") == WRITERS, 20,
               "%d writes to one file are in progress" % WRITERS)


def check_written(c, calls, *path):
    check([writing.result() for writing in calls.values()] == [BLOCK] * WRITERS, "a write is short")
    for n in c.running():
        check(read(c.mnt(n, *path)) == b"".join(BLOCKS), "n%d reads wrong data" % n)


@test(up=False)
def buffered_direct_writes_run_in_parallel_and_survive_a_takeover(c):
    need_parallel_writes()
    up(c)
    k = c.follower()

    def prepare(directory):
        write(c.mnt(k, directory, "f"), OLD)
        return File(c.mnt(k, directory, "f")).writers()
    directory, calls = cut_off_during(c, k, "d", prepare)
    outages.crash_daemon(c, k)
    await_waiting(c, k)
    c.heal()
    check_written(c, calls, directory, "f")


def start_synchronous_writes(c, k, file):
    """The first writes to a file in the top directory are synchronous. Node @k stays cut off."""
    file.run(os.fstat)
    c.isolate(k)
    calls = start(file.writers())
    await_waiting(c, k)
    return calls


@test(up=False)
def synchronous_direct_writes_run_in_parallel_and_survive_a_takeover(c):
    need_parallel_writes()
    up(c)
    k = c.follower()
    file = File(c.mnt(k, "f")) # the reply to CREATE has the flag too
    file.run(os.write, OLD)
    calls = start_synchronous_writes(c, k, file)
    outages.crash_daemon(c, k)
    await_waiting(c, k)
    c.heal()
    check_written(c, calls, "f")


@test(up=False)
def all_parallel_writes_fail_if_their_lock_is_broken_meanwhile(c):
    need_parallel_writes()
    up(c)
    k, other = c.follower(), c.leader()
    write(c.mnt(k, "f"), OLD)
    file = File(c.mnt(k, "f"))
    file.run(fcntl.flock, fcntl.LOCK_EX)
    calls = start_synchronous_writes(c, k, file)
    run(PAXFS, "locks", "--break", c.mnt(other, "f"))
    c.heal()
    for writing in calls.values():
        writing.check_fails(errno.EIO)
    check(read(c.mnt(other, "f")) == OLD, "a write was applied without its lock")


@test()
def the_option_parallel_survives_the_daemon_and_cannot_be_added_by_a_remount(c):
    need_parallel_writes()
    k = c.follower()
    refusal = run(MOUNT, c.state(k), c.mnt(k), "-o", "remount,parallel", expect=32).output
    check("parallel cannot be changed" in refusal and not c.status(k)["mount"]["parallel"], refusal)
    c.mount_with(k, "parallel")
    for options in "remount,noexec", "remount,parallel":
        run(MOUNT, c.state(k), c.mnt(k), "-o", options)
    outages.crash_daemon(c, k)
    write(c.mnt(k, "f"), OLD)
    check(", parallel" in run(PAXFS, "status", c.state(k), expect=None).output, "the status lacks the option")
    calls = start_synchronous_writes(c, k, File(c.mnt(k, "f")))
    c.heal()
    check_written(c, calls, "f")
    c.mount_with(k, "rw")
    outages.crash_daemon(c, k)
    write(c.mnt(k, "g"), OLD)
    check(not c.status(k)["mount"]["parallel"], "a new mount has inherited the option")


def map_beside_write(c, flags):
    """This deadlocks in the kernel if the write runs in parallel."""
    here, there = fresh(c, "mapped")
    write(here + "/f", b"o")
    os.truncate(here + "/f", 16 * MIB)
    program = subprocess.Popen([sys.executable, "-c", MAP_BESIDE_WRITE, here + "/f", there + "/f", str(flags)])
    try:
        check(wait_end(program, 30) == 0, "the program has failed")
    finally:
        program.kill()


@test(up=False)
def a_thread_maps_a_file_while_another_one_writes_it(c):
    map_beside_write(up(c), os.O_RDWR)


@test()
def a_thread_maps_a_file_beside_a_direct_write_with_the_default_options(c):
    map_beside_write(c, os.O_RDWR | os.O_DIRECT)


@test(up=False)
def io_uring_extends_a_file_at_its_position_with_o_direct(c):
    """These writes overwrite each other if the descriptor bypasses the page cache."""
    (here, there), uring = fresh(up(c), "position"), ring.Ring()
    write(here + "/f", b"")
    fd = open_as("cached-O_DIRECT", here + "/f")
    for buffer in map(Buffer, BLOCKS):
        uring.run(ring.WRITE, fd, buffer.address, BLOCK, ring.AT_POSITION)
    check(read(there + "/f") == b"".join(BLOCKS), "the file has %d bytes" % os.stat(there + "/f").st_size)


# ---- appends that the kernel splits into pieces

def open_to_append(path):
    return os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_DIRECT)


def asynchronous_writes():
    writes = Interfaces().writes
    return [(name, writes[name]) for name in ("AIO", "io_uring")]


@test(up=False)
def a_large_asynchronous_append_keeps_its_order(c):
    (here, there), data = fresh(up(c), "order"), Buffer(os.urandom(8 * MIB))
    for name, perform in asynchronous_writes():
        fd = open_to_append(here + "/" + name)
        for _ in range(2):
            check(perform(fd, data.address, 8 * MIB, 0) == 8 * MIB, "%s: the append is short" % name)
        check(read(there + "/" + name) == data.bytes[:] * 2, "%s: the file has wrong data" % name)


@test(up=False)
def a_large_asynchronous_append_that_fails_halfway_returns_its_size(c):
    """After an error, a program would append the same data again."""
    up(c)
    data = Buffer(os.urandom(8 * MIB))
    for name, perform in asynchronous_writes():
        here, there = fresh(c, "halfway-" + name)
        run(PAXFS, "quota", "set", there, "--bytes", "2500K")
        size = perform(open_to_append(here + "/f"), data.address, 8 * MIB, 0)
        check(0 < size < 8 * MIB and read(there + "/f") == data.bytes[:size],
              "%s: the append returns %d, and the file has %d bytes" % (name, size, os.stat(there + "/f").st_size))


@test(up=False)
def a_large_aio_append_keeps_its_order_across_a_takeover(c):
    outages.need_takeover()
    up(c)
    k, data, perform = c.follower(), Buffer(os.urandom(8 * MIB)), Interfaces().writes["AIO"]
    file = File(c.mnt(k, "f"), os.O_WRONLY | os.O_APPEND)
    c.isolate(k)
    append = Call("the append", lambda: file.run(perform, data.address, 8 * MIB, 0))
    wait_until(lambda: c.status(k)["mount"]["waiting"], 20, "the append waits")
    outages.crash_daemon(c, k)
    c.heal()
    check(append.result() == 8 * MIB, "the append is short")
    check(read(c.mnt(c.leader(), "f")) == data.bytes[:], "the file has wrong data")
