"""A notification that the kernel blocks for one file or directory delays no other one."""
import mmap, os, signal

from cached_files import Stalls, allow_stalls, is_unlinked
from harness import check, test, wait_until
from kernels import kernel
from transfers import HOT_MIB, await_patch, outrun_logs, prepare, write


def put(path, data):
    fd = os.open(path, os.O_WRONLY | os.O_CREAT)
    os.write(fd, data)
    os.fsync(fd)
    os.close(fd)


def open_cached(path):
    put(path, b"old")
    fd = os.open(path, os.O_RDONLY)
    os.pread(fd, 10, 0)
    return fd


@test(up=False)
def the_write_back_of_a_mapping_delays_no_other_file(c):
    allow_stalls(c).with_options("cache=pages").up()
    small = open_cached(c.mnt(1, "small"))
    view = mmap.mmap(small, 0, prot=mmap.PROT_READ)
    large = os.open(c.mnt(1, "large"), os.O_RDWR | os.O_CREAT)
    os.ftruncate(large, 1 << 40) # the holes of a smaller file would be reported as data
    pages = mmap.mmap(large, 0)
    with Stalls(c, [c.mnt(1, "large")]) as stalls:
        pages[0] = 1
        seek = stalls.start(os.lseek, large, 0, os.SEEK_DATA)
        stalls.await_all()
        put(c.mnt(2, "small"), b"newer")
        check(stalls.complete(os.pread, small, 10, 0) == b"newer", "the read returned old data")
        put(c.mnt(2, "small"), b"far")
        wait_until(lambda: view[:] == b"far", 10, "the mapping shows the other host's write")
        stalls.complete(put, c.mnt(1, "small"), b"own")
        check(view[:] == b"own", "the mapping lacks this host's write")
        check(not seek.done(), "lseek did not wait for the write-back")
    check(seek.result() == 0, "SEEK_DATA skips the modified page")


@test(up=False)
def a_hundred_writes_wait_for_their_drops_and_survive_a_crash(c):
    allow_stalls(c).with_options("cache=pages").up()
    paths = [c.mnt(1, str(i)) for i in range(100)]
    small, *readers = map(open_cached, [c.mnt(1, "small"), *paths])
    writers = [os.open(path, os.O_WRONLY | os.O_APPEND | os.O_SYNC) for path in paths]
    with Stalls(c, paths) as stalls:
        writes = [stalls.start(os.write, fd, b"+") for fd in writers]
        stalls.await_all()
        put(c.mnt(2, "small"), b"newer")
        check(stalls.complete(os.pread, small, 10, 0) == b"newer", "the read returned old data")
        check(not any(call.done() for call in writes), "a write returned before its drop")
        if kernel() >= (6, 9):  # FUSE_NOTIFY_RESEND
            os.kill(c.pid(1), signal.SIGKILL)
    check(all(call.result() == 1 for call in writes), "a write was short")
    contents = {os.pread(fd, 10, 0) for fd in readers}
    check(contents == {b"old+"}, "the files contain %r" % contents)


@test(up=False)
def a_locked_directory_delays_no_other_directory(c):
    allow_stalls(c).up()
    for name in "locked", "free":
        os.mkdir(c.mnt(2, name))
        put(c.mnt(2, name, "file"), b"old")
    locked, free = (os.open(c.mnt(1, name, "file"), os.O_PATH) for name in ("locked", "free"))
    with Stalls(c, [c.mnt(1, "locked")]) as stalls:
        os.unlink(c.mnt(2, "locked", "file"))
        stalls.await_all()
        os.unlink(c.mnt(2, "free", "file"))
        wait_until(lambda: is_unlinked(free), 10, "the dentry in the other directory is dropped")
        check(not is_unlinked(locked), "the notification did not wait")
    wait_until(lambda: is_unlinked(locked), 10, "the dentry in the unlocked directory is dropped")


@test(up=False)
def the_sweep_after_a_state_transfer_passes_blocked_files(c):
    k, other = prepare(allow_stalls(c).with_options("cache=pages"))
    paths = [c.mnt(k, str(i)) for i in range(10)]
    for path in paths:
        os.close(open_cached(path))
        os.open(path, os.O_PATH)  # keeps the inode, and needs no FLUSH from the stopped node
    os.listdir(c.mnt(other))  # ends the write-behind of @k
    before = len(c.log(k))
    with Stalls(c, paths) as stalls:
        c.signal(k, signal.SIGSTOP)
        for _ in range(7):  # more than can be on its way to the stopped node
            write(c.mnt(other, "hot"), HOT_MIB)
        outrun_logs(c, k, other)
        c.signal(k, signal.SIGCONT)
        await_patch(c, k, before)
        stalls.await_all()
