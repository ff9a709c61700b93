"""Records can take more of the disk than their prices, and the capacity follows (fs/store/overhead.h)."""
import ctypes, errno, os, threading

from harness import check, note, test, wait_until

MIB, CHUNK, CHUNKS, PUNCH_HOLE = 1 << 20, 32768, 512, 3
libc = ctypes.CDLL(None, use_errno=True)
libc.fallocate.argtypes = [ctypes.c_int, ctypes.c_int, ctypes.c_long, ctypes.c_long]


def write_thin_file(path):
    """Four chunks of 962 bytes fill a leaf, and one keeps it from being merged."""
    with open(path, "wb", buffering=0) as f:
        for i in range(CHUNKS):
            os.pwrite(f.fileno(), b"x" * 962, i * CHUNK)
        for i in range(0, CHUNKS, 4):
            if libc.fallocate(f.fileno(), PUNCH_HOLE, (i + 1) * CHUNK, 3 * CHUNK):
                raise OSError(ctypes.get_errno(), "fallocate")


@test(nodes=1, up=False, limit=300)
def thin_leaves_end_in_enospc_before_the_disk_is_full(c):
    errors = []

    def fill():
        try:
            for number in range(1000):
                write_thin_file(c.mnt(1, str(number)))
        except OSError as e:
            errors.append(e.errno)

    c.give_disks(128 * MIB).up()
    capacity = wait_until(lambda: c.status(1)["space"]["capacity"], 20, "a capacity")
    threading.Thread(target=fill, daemon=True).start()
    wait_until(lambda: errors or "event=disk_short" in c.log(1), 240, "the filesystem or the disk is full")
    space = c.status(1)["space"]
    note(str(space))
    check(errors == [errno.ENOSPC], "the writer has %s instead of ENOSPC" % errors)
    check(space["capacity"] < capacity * 0.75, "the capacity of %d bytes has hardly fallen" % capacity)
    for name in os.listdir(c.mnt(1)):
        os.unlink(c.mnt(1, name))
    wait_until(lambda: c.status(1)["space"]["capacity"] > capacity * 0.9, 30, "the capacity returns")
