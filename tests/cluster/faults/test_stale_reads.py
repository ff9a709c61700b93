"""Reading without a quorum: the directory .paxfs/stale and the mount option fallback=."""
import errno, fcntl, glob, mmap, os, signal, struct, subprocess, sys, time
from pathlib import Path

import harness
from harness import MOUNT, PAXFS, check, run, skip, test, wait_end, wait_until
from kernels import kernel
from ring import Ring
from unconfirmed import Call, check_waiting, cut_off_during, fsync, read, write

MAPPER = """
import mmap, os, sys
pages = mmap.mmap(os.open(sys.argv[1], os.O_RDWR), 3)
print(flush=True)
sys.stdin.read()
pages[:] = b"map"
pages.flush()
"""


def stale(c, k, *path):
    return c.mnt(k, ".paxfs", "stale", *path)


def fails(code, function, *arguments):
    Call("%s%r" % (function.__name__, arguments), lambda: function(*arguments)).check_fails(code)


def has(path, data):
    found = Call("reading " + path, lambda: read(path)).result()
    check(found == data, "%s has %r instead of %r" % (path, found[:40], data[:40]))


def codes(c, k):
    return [reason["code"] for reason in (c.status(k) or {}).get("reasons", ())]


def await_fallback(c, k, wanted=True):
    wait_until(lambda: ((c.status(k) or {}).get("mount") or {}).get("fallback") is wanted, 10,
               "mount.fallback of n%d is %s" % (k, wanted))


def await_copy(c, k):
    """Waits until the store of node @k has all completed changes of that node."""
    os.getxattr(c.mnt(k), "paxfs.slot")
    c.check_equal()


def check_permissions(directory):
    for uid, name, code in (1234, "f", 0), (1234, "secret", 0), (1235, "secret", 1), (1234, "private/f", 1):
        result = run("setpriv", "--reuid", uid, "--regid", uid, "--clear-groups", "cat", name, cwd=directory,
                     expect=code)
        check(code == 0 or "Permission denied" in result.output, str(result))


def create_files(c, k):
    os.mkdir(c.mnt(k, "private"), 0o700)
    for name in "f", "secret", "private/f":
        write(c.mnt(k, name), b"old")
    os.symlink("f", c.mnt(k, "link"))
    acl = (1, 6, -1), (2, 4, 1234), (4, 0, -1), (16, 4, -1), (32, 0, -1) # only the owner and user 1234
    os.setxattr(c.mnt(k, "secret"), "system.posix_acl_access",
                struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in acl))


@test()
def the_stale_view_follows_the_store_and_needs_no_quorum_even_after_a_boot(c):
    run(PAXFS, "config", "set", "stale-access", "all", "--state", c.state(3))
    create_files(c, 3)
    write(c.mnt(3, "changing"), b"one")
    await_copy(c, 3)
    check("stale" not in os.listdir(c.mnt(3, ".paxfs")), "the view is listed")
    fd = os.open(stale(c, 3, "changing"), os.O_RDONLY)
    check(os.pread(fd, 9, 0) == b"one", "wrong data")
    write(c.mnt(1, "changing"), b"two")
    wait_until(lambda: os.pread(fd, 9, 0) == b"two", 5, "an open file shows the change")
    fails(errno.ENOLCK, fcntl.flock, fd, fcntl.LOCK_SH)
    os.unlink(c.mnt(1, "changing"))
    wait_until(lambda: not os.path.exists(stale(c, 3, "changing")), 5, "the name is gone")
    fails(errno.ESTALE, os.pread, fd, 9, 0)
    os.close(fd)
    run("cp", stale(c, 3, "f"), c.mnt(3, "copy"))
    has(c.mnt(1, "copy"), b"old")
    fails(errno.EROFS, write, stale(c, 3, "f"), b"new")
    fails(errno.EROFS, os.unlink, stale(c, 3, "f"))
    fails(errno.EROFS, os.chmod, stale(c, 3, "f"), 0)
    fails(errno.EXDEV, os.link, stale(c, 3, "f"), c.mnt(3, "g"))

    bound = os.path.join(c.node(3), "bound")
    os.mkdir(bound)
    run("mount", "--bind", stale(c, 3), bound)
    c.kill(1)
    c.kill(2)
    wait_until(lambda: "no_leader" in codes(c, 3), 10, "n3 has no leader")
    has(os.path.realpath(bound + "/link"), b"old")
    run("umount", bound)
    c.kill(3)
    run(MOUNT, c.state(3), c.mnt(3))
    ordinary = Call("an ordinary read", lambda: read(c.mnt(3, "f")))
    has(stale(c, 3, "link"), b"old")
    check_permissions(stale(c, 3))
    check("link -> f" in run("ls", "-la", stale(c, 3)).output, "the listing lacks the link")
    check("private/f" in run("find", stale(c, 3)).output, "find misses a file")
    check(run("bash", "-c", 'cd -P "$0" && cat f', stale(c, 3)).output == "old", "cd -P does not work")
    check_waiting({"read": ordinary})
    c.start(1)
    check(ordinary.result() == b"old", "wrong data")


@test()
def a_mount_falls_back_without_a_quorum_and_is_current_again_with_it(c):
    run(PAXFS, "config", "set", "lock-timeout", 600, "--state", c.state(1)) # a lost lock would fence this test
    c.mount_with(3, "fallback=2,cache=pages")
    check("fallback=" in run(MOUNT, c.state(3), c.mnt(3), "-o", "remount,fallback=5", expect=32).output,
          "a remount does not name the option")
    create_files(c, 3)
    run(PAXFS, "volume", "create", "v1", "--state", c.state(3))
    for name in "locked", "mapped":
        write(c.mnt(3, name), b"old")
    reader, strict = os.open(c.mnt(3, "f"), os.O_RDONLY), os.open(c.mnt(3, "f"), os.O_RSYNC)
    writer, locked = (os.open(c.mnt(3, name), os.O_RDWR) for name in ("f", "locked"))
    mapper = subprocess.Popen([sys.executable, "-c", MAPPER, c.mnt(3, "mapped")], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE)
    mapper.stdout.readline()
    fcntl.flock(locked, fcntl.LOCK_EX)
    await_copy(c, 3)

    c.isolate(3)
    before = os.stat(c.mnt(1, "f"))
    write(c.mnt(1, "f"), b"new")
    os.utime(c.mnt(1, "f"), ns=(before.st_atime_ns, before.st_mtime_ns))
    os.rename(c.mnt(1, "link"), c.mnt(1, "moved"))
    has(c.mnt(3, "link"), b"old")
    check("mount_fallback" in codes(c, 3) and "event=fallback_began" in c.log(3), "the fallback is not reported")
    check(b"\npaxfs_mount_fallback 1" in read(c.mnt(3, ".paxfs", "metrics")), "the metric is not 1")
    check(os.pread(reader, 9, 0) == os.pread(writer, 9, 0) == b"old", "an open file has wrong data")
    check("link" in os.listdir(c.mnt(3)) and not os.path.lexists(c.mnt(3, "moved")), "wrong names")
    check_permissions(c.mnt(3))
    fails(errno.EROFS, os.write, writer, b"bad")
    fails(errno.EROFS, os.open, c.mnt(3, "f"), os.O_WRONLY)
    fails(errno.EROFS, os.mkdir, c.mnt(3, "refused"))
    fails(errno.EROFS, fcntl.flock, reader, fcntl.LOCK_SH)
    fails(errno.EIO, os.lockf, writer, os.F_TEST, 0)
    fails(errno.EIO, os.getxattr, locked, "paxfs.lock_slot")
    fails(errno.EIO, os.pread, locked, 9, 0)
    fails(errno.EIO, os.pread, strict, 9, 0)
    Call("an unlock", lambda: fcntl.flock(locked, fcntl.LOCK_UN)).result()
    result = run(PAXFS, "volume", "list", "--state", c.state(3), expect=1)
    check("Input/output error" in result.output, str(result))

    mapper.stdin.close()
    wait_until(lambda: c.status(3)["mount"]["oldest_wait_ms"] > 500, 5, "the writeback waits")

    c.heal()
    await_fallback(c, 3, False)
    check(os.pread(reader, 9, 0) == b"new", "the page cache is stale")
    names = os.listdir(c.mnt(3))
    check("moved" in names and "link" not in names and "refused" not in names, "wrong names: %s" % names)
    has(c.mnt(3, "moved"), b"new")
    os.write(writer, b"end")
    has(c.mnt(1, "f"), b"end")
    check(wait_end(mapper, 10) == 0, "msync failed")
    has(c.mnt(1, "mapped"), b"map")
    check("event=fallback_ended" in c.log(3), "the end is not logged")


@test()
def an_undecided_change_is_never_shown_and_never_fails_with_erofs(c):
    c.mount_with(3, "fallback=2")

    def prepare(directory):
        write(c.mnt(3, directory, "f"), b"old")
        fd = os.open(c.mnt(3, directory, "f"), os.O_WRONLY)
        os.getxattr(fd, "paxfs.slot") # waits until the store has the file
        return {"write": lambda: os.write(fd, b"newer"), "mkdir": lambda: os.mkdir(c.mnt(3, directory, "d"))}

    directory, calls = cut_off_during(c, 3, "dir", prepare)
    for root in stale(c, 3, directory), c.mnt(3, directory):
        has(root + "/f", b"old")
        check(os.listdir(root) == ["f"], "%s has an undecided name" % root)
    for call in calls.values():
        call.check_fails(errno.EIO)
    c.heal()
    await_fallback(c, 3, False)
    Call("fsync", lambda: fsync(c.mnt(3))).result()
    has(c.mnt(3, directory, "f"), read(c.mnt(1, directory, "f")))
    check(os.listdir(c.mnt(3, directory)) == os.listdir(c.mnt(1, directory)), "the listings differ")


@test()
def a_write_that_takes_effect_after_it_has_failed_replaces_the_cached_pages(c):
    Ring() # stays open; only a process that has one writes through the page cache
    c.mount_with(3, "fallback=2")

    def prepare(directory):
        write(c.mnt(3, directory, "f"), b"old")
        fd = os.open(c.mnt(3, directory, "f"), os.O_RDWR)
        os.getxattr(fd, "paxfs.slot") # waits until the store has the file
        return {"write": lambda: os.write(fd, b"new")}

    directory, calls = cut_off_during(c, 3, "dir", prepare)
    calls["write"].check_fails(errno.EIO)
    await_fallback(c, 3)
    # A read would request the attributes, and the new mtime would drop the pages.
    pages = mmap.mmap(os.open(c.mnt(3, directory, "f"), os.O_RDONLY), 3, prot=mmap.PROT_READ)
    check(pages[:] == b"old", "an undecided write is shown")
    c.heal()
    await_fallback(c, 3, False)
    Call("fsync", lambda: fsync(c.mnt(3))).result()
    wait_until(lambda: pages[:] == b"new", 2, "the mapping shows the write")
    has(c.mnt(1, directory, "f"), b"new")


@test(up=False)
def a_mount_that_has_fallen_back_does_not_hide_its_own_completed_write(c):
    c.allow_disk_stalls()
    c.up()
    c.mount_with(3, "fallback=2")
    path = c.claim(3, "d")
    for name in "other", "f":
        write(os.path.join(path, name), b"old")
    fd = os.open(path + "/f", os.O_RDWR)
    os.getxattr(fd, "paxfs.slot")
    for k in 1, 2:
        c.stall_disk(k)
    Call("a write-behind write", lambda: os.write(fd, b"new")).result()
    c.isolate(3)
    await_fallback(c, 3)
    fails(errno.EIO, os.pread, fd, 9, 0)
    fails(errno.EIO, read, path + "/f")
    fails(errno.EIO, os.fsync, fd)
    has(path + "/other", b"old")
    has(stale(c, 3, "d", "f"), b"old")
    for k in 1, 2:
        c.release_disk(k)
    c.heal()
    await_fallback(c, 3, False)
    has(path + "/f", b"new")


@test()
def the_fallback_survives_a_crash_of_the_daemon_and_begins_after_a_boot(c):
    if kernel() < (6, 9):
        skip("a takeover after a crash needs Linux 6.9")
    c.mount_with(3, "fallback=2,sync")
    write(c.mnt(3, "f"), b"old")
    fd = os.open(c.mnt(3, "f"), os.O_RDWR)
    c.kill(1)
    c.kill(2)
    slot = int(read(c.mnt(3, ".paxfs", "slot")))
    wait_until(lambda: c.status(3)["slot_checkpointed"] >= slot, 10, "a checkpoint")
    for _ in range(2):
        pid = c.pid(3)
        os.kill(pid, signal.SIGKILL)
        wait_until(lambda: c.pid(3) not in (None, pid), 10, "a new daemon runs")
        check(Call("a read", lambda: os.pread(fd, 9, 0)).result() == b"old", "wrong data")
        fails(errno.EROFS, os.write, fd, b"bad")
    os.close(fd)
    c.kill(3)
    run(MOUNT, c.state(3), c.mnt(3), "-o", "fallback=1")
    has(c.mnt(3, "f"), b"old")
    c.mount_with(3, "fallback=1")
    has(c.mnt(3, "f"), b"old")
    c.stop(3)


@test()
def a_fenced_host_and_a_quarantined_store_serve_no_stale_reads(c):
    write(c.mnt(1, "f"), b"old")
    run(PAXFS, "fence", "n3", "--state", c.state(1))
    wait_until(lambda: "event=host_fenced" in c.log(3), 5, "n3 is fenced")
    c.stop(3)
    c.stop(2)
    c.kill(1)
    for path in glob.glob(c.state(2, "store.*", "data.mdb")):
        Path(path).write_bytes(bytes(65536))
    for k, code in (2, "quarantined"), (3, "host_fenced"):
        run(MOUNT, c.state(k), c.mnt(k), "-o", "fallback=1,timeo=1.5")
        check(code in codes(c, k), "n%d does not report %s" % (k, code))
        fails(errno.EIO, os.listdir, stale(c, k))
        fails(errno.EIO, os.listdir, c.mnt(k))
        check("event=fallback_began" not in c.log(k), "n%d has fallen back" % k)
        c.kill(k)


@test()
def a_read_on_a_quarantined_host_waits_through_a_long_outage(c):
    write(c.mnt(1, "f"), b"old")
    for k in 3, 2, 1:
        c.stop(k)
    for path in glob.glob(c.state(2, "store.*", "data.mdb")):
        Path(path).write_bytes(bytes(65536))
    run(MOUNT, c.state(2), c.mnt(2))
    with subprocess.Popen(["cat", c.mnt(2, "f")], stdout=subprocess.PIPE) as reader:
        try:
            wait_until(lambda: reader.poll() is not None or c.status(2)["mount"]["oldest_wait_ms"] > 4500, 20, "a long wait")
        finally:
            c.start(1)
            c.start(3)
        check(reader.communicate()[0] == b"old", "the read has failed")


@test()
def appends_across_fallbacks_are_kept_if_they_succeed_and_absent_after_erofs(c):
    c.mount_with(3, "fallback=1")
    path, results, stop = c.claim(3, "d") + "/log", [], []
    fd = os.open(path, os.O_CREAT | os.O_WRONLY | os.O_APPEND)

    def append():
        while not stop:
            try:
                os.write(fd, b"%07d\n" % len(results))
                results.append(0)
            except OSError as e:
                results.append(e.errno)
            time.sleep(0.002)

    def follow():
        while not stop:
            written = results.count(0)
            try:
                check(len(read(path)) >= 8 * written, "a read lacks a completed append of its own host")
            except OSError as e:
                check(e.errno == errno.EIO, "a read failed: %s" % e)
            time.sleep(0.002)

    calls = Call("the writer", append), Call("the reader", follow)
    for _ in range(10 if harness.LONG else 2):
        wait_until(lambda: results[-20:] == 20 * [0], 20, "appends succeed")
        c.isolate(3)
        wait_until(lambda: results[-20:] == 20 * [errno.EROFS], 10, "appends are refused")
        c.heal()
    wait_until(lambda: results[-1] == 0, 20, "appends succeed")
    stop.append(True)
    for call in calls:
        call.result()
    found = [n for n in map(int, read(c.mnt(1, "d", "log")).split()) if results[n] != errno.EIO]
    check(found == [n for n, result in enumerate(results) if result == 0], "the file differs from the results")
