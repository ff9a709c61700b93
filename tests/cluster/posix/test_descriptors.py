"""Descriptors that stay open while other hosts change the file, compared with ext4 (tests/differential)."""
import errno, fcntl, os, random, subprocess

import harness, memory
from files import errno_of, write
from harness import PAXFS, check, note, run, test, wait_until
from ring import Ring

MIB = 1 << 20


def compare(c, local, faults, cause, heal):
    """One sequence with @faults failing writes. cause(k) returns their errno; heal(k) ends the fault."""
    Ring() # skips the test without io_uring
    command = memory.differential(c, local, "--descriptors", "--faults", faults, "--seed", random.getrandbits(63))
    with subprocess.Popen(map(str, command), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as program:
        for line in program.stdout:
            print(line, end="")
            request, _, k = line.partition(" ")
            if request in ("fault", "heal"):
                print((cause if request == "fault" else heal)(int(k)) or 0, file=program.stdin, flush=True)
    check(program.returncode == 0, "the cluster differs from ext4")


def limit(c, k, size):
    run(PAXFS, "quota", "set", c.mnt(k, "w0"), "--bytes", size)


@test(up=False, limit=400)
def direct_io_aio_and_io_uring_do_what_ext4_does(c):
    Ring()
    local, seconds = memory.up(c), 300 if harness.LONG else 5
    result = run(*memory.differential(c, local, "--descriptors", "--seconds", seconds), timeout=seconds + 200)
    note(result.output.splitlines()[-1])


@test(up=False, limit=400)
def writes_that_fail_with_edquot_leave_the_files_equal(c):
    def cause(k):
        limit(c, k, "4K")
        return errno.EDQUOT
    compare(c, memory.up(c), 30, cause, lambda k: limit(c, k, "1G"))


@test(up=False, limit=400)
def writes_that_fail_with_enospc_leave_the_files_equal(c):
    local, filler = memory.up(c, start=False), c.mnt(1, "filler")
    c.give_disks(200 * MIB).up()
    wait_until(lambda: c.status(1)["space"]["capacity"], 20, "a capacity")

    def cause(_):
        for size in MIB, MIB // 8:
            while not (error := errno_of(write, filler, bytes(size), os.O_APPEND)):
                pass
            check(error == errno.ENOSPC, "the filler fails with errno %d" % error)
        return errno.ENOSPC

    def heal(k):
        os.truncate(filler, os.stat(filler).st_size - 4 * MIB)
        wait_until(lambda: os.statvfs(c.mnt(k)).f_bavail * 4096 > 2 * MIB, 20, "the space is free")
    compare(c, local, 9, cause, heal)


@test(up=False, limit=400)
def writes_that_time_out_leave_the_files_equal(c):
    """A write that has timed out may still be applied. A quota refuses it then."""
    local = memory.up(c)
    for k in c.members():
        c.mount_with(k, "timeo=3")

    def cause(k):
        limit(c, k, "4K")
        c.isolate(k)
        return errno.EIO

    def await_abandoned_changes(k):
        with open(c.mnt(k, "lock"), "w") as f:
            fcntl.flock(f, fcntl.LOCK_EX)
            fcntl.flock(f, fcntl.LOCK_UN) # is ordered after them
        with open(c.mnt(k % 3 + 1, "lock")) as f:
            fcntl.flock(f, fcntl.LOCK_EX)

    def heal(k):
        c.heal()
        wait_until(lambda: errno_of(await_abandoned_changes, k) == 0, 30, "n%d has a quorum" % k)
        limit(c, k, "1G")
    compare(c, local, 2, cause, heal)
