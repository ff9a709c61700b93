"""MNT/.paxfs/snapshots: what programs can do there, and what they cannot."""
import ctypes
import errno
import fcntl
import glob
import mmap
import os
import shutil
import signal
import sqlite3

from harness import PAXFS, Failed, check, run, test, wait_until
from snapshots import snapshot
from trees import GROUP, MIB, as_user, build_tree, describe, differences, read, write


def inside(c, k, *path):
    return c.mnt(k, ".paxfs", "snapshots", *path)


def error_of(call, *arguments):
    try:
        call(*arguments)
    except OSError as error:
        return error.errno
    return 0


def check_error(expected, call, *arguments):
    found = error_of(call, *arguments)
    check(found == expected, "%s%s: %s instead of %s" % (call.__name__, arguments, os.strerror(found),
                                                         os.strerror(expected)))


def check_same(expected, top):
    different = differences(expected, describe(top))
    check(not different, "%s differs: %s" % (top, different[:3]))


@test(shared=True)
def ordinary_tools_read_a_deleted_tree_in_a_snapshot(c):
    build_tree(c.mnt(1, "tools"))
    expected = describe(c.mnt(1, "tools"))
    born = run("stat", "-c", "%w", c.mnt(1, "tools/large")).output
    live = os.stat(c.mnt(1, "tools/large")).st_ino
    snapshot(c, 1, "create", "tools")
    snapshot(c, 1, "create", "tools2")
    write(c.mnt(3, "tools/large"), b"overwritten")
    shutil.rmtree(c.mnt(3, "tools"))
    top = inside(c, 2, "tools", "tools")
    check_same(expected, top)
    check(len({live, os.stat(top + "/large").st_ino, os.stat(inside(c, 2, "tools2/tools/large")).st_ino}) == 3,
          "inode numbers are shared")
    check(all(e.inode() == os.lstat(e.path).st_ino for d in (top, inside(c, 2)) for e in os.scandir(d)), "d_ino")
    check(run("stat", "-c", "%w", top + "/large").output == born, "the time of birth")
    for command in "ls -lR .", "find . -ls", "du -s .", "df .", "getfacl -R .", "getfattr -hRd .", "./program":
        run(*command.split(), cwd=top)
    check(run("sh", "-c", "cd -P sub/../../..; pwd -P", cwd=top).output.strip() == inside(c, 2), "cd ..")
    with open(top + "/sparse", "rb") as f, mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ) as mapped:
        check(mapped[4 * MIB - 1:4 * MIB + 1] == b"\0x", "mmap")
        check((os.lseek(f.fileno(), 0, os.SEEK_DATA), os.lseek(f.fileno(), 4 * MIB, os.SEEK_HOLE)) ==
              (4 * MIB, 4 * MIB + 65536), "holes")
    run("rsync", "-aHAXS", top + "/", c.mnt(2, "tools-rsync"))
    check_same(expected, c.mnt(2, "tools-rsync"))
    run("diff", "-r", top + "/sub", c.mnt(2, "tools-rsync/sub"))
    run("tar", "cSf", c.node(2) + "/tools.tar", ".", cwd=top)
    run("tar", "df", c.node(2) + "/tools.tar", cwd=top)


@test(shared=True)
def a_file_handle_names_the_file_in_its_snapshot(c):
    libc, handle = ctypes.CDLL(None, use_errno=True), ctypes.create_string_buffer(136)
    ctypes.c_uint.from_buffer(handle).value = 128
    write(c.mnt(1, "handle"), b"old")
    snapshot(c, 1, "create", "handle")
    write(c.mnt(1, "handle"), b"new")
    path = inside(c, 1, "handle/handle").encode()
    check(libc.name_to_handle_at(-1, path, handle, ctypes.byref(ctypes.c_int()), 0) == 0, "no handle")

    def read_by_handle(k, flags=os.O_RDONLY):
        mount = os.open(c.mnt(k), os.O_RDONLY)
        fd = libc.open_by_handle_at(mount, handle, flags)
        os.close(mount)
        if fd < 0:
            raise OSError(ctypes.get_errno(), "open_by_handle_at")
        return read(fd)

    check(read_by_handle(1) == read_by_handle(2) == b"old", "the handle names another file")
    check_error(errno.EROFS, read_by_handle, 2, os.O_RDWR)
    snapshot(c, 1, "delete", "handle")
    snapshot(c, 1, "create", "handle")
    for k in 1, 3:
        check_error(errno.ESTALE, read_by_handle, k)


@test(shared=True)
def programs_that_take_read_locks_work_in_a_snapshot(c):
    os.mkdir(c.mnt(1, "locks"))
    db = sqlite3.connect(c.mnt(1, "locks/db"))
    db.executescript("create table t(a); insert into t values (7)")
    snapshot(c, 1, "create", "locks")
    db.executescript("begin exclusive; update t set a = 8")
    path = inside(c, 1, "locks/locks/db")
    old = sqlite3.connect("file:%s?mode=ro" % path, uri=True)
    check(old.execute("select a from t").fetchall() == [(7,)], "SQLite read the wrong row")
    old.close()
    db.close()
    with open(path, "rb") as f, open(c.mnt(1, "locks/db"), "r+b") as live:
        fcntl.flock(f, fcntl.LOCK_SH)
        fcntl.lockf(f, fcntl.LOCK_SH)
        fcntl.flock(live, fcntl.LOCK_EX | fcntl.LOCK_NB)
        fcntl.lockf(live, fcntl.LOCK_EX | fcntl.LOCK_NB)
        check_error(errno.EROFS, fcntl.flock, f, fcntl.LOCK_EX)
        os.fsync(f.fileno())


@test(shared=True)
def no_change_to_a_snapshot_reaches_the_live_file(c):
    live, old = c.mnt(1, "guard"), inside(c, 1, "guard/guard")
    os.makedirs(live + "/dir")
    write(live + "/f", b"live")
    os.setxattr(live + "/f", "user.a", b"1")
    write(live + "/control", b"live")
    for name in "/f", "/control":
        os.utime(live + name, ns=(1, 2))
    snapshot(c, 1, "create", "guard")
    expected = describe(old)
    f = old + "/f"
    for call in [(os.open, f, os.O_WRONLY), (os.open, f, os.O_RDWR), (os.open, f, os.O_RDONLY | os.O_TRUNC),
                 (os.open, old + "/new", os.O_CREAT), (os.open, old, os.O_TMPFILE | os.O_RDWR),
                 (os.truncate, f, 0), (os.chmod, f, 0o600), (os.chown, f, 1, 1), (os.utime, f),
                 (os.setxattr, f, "user.a", b"2"), (os.removexattr, f, "user.a"), (os.unlink, f),
                 (os.mkdir, old + "/new"), (os.rmdir, old + "/dir"), (os.mkfifo, old + "/new"),
                 (os.symlink, "f", old + "/new"), (os.link, live + "/f", old + "/new"),
                 (os.rename, f, live + "/new"), (os.rename, live + "/f", old + "/new"),
                 (os.rename, f, old + "/new"), (os.rmdir, inside(c, 1, "guard")),
                 (os.mkdir, inside(c, 1, "new")), (os.chmod, inside(c, 1), 0o777), (os.rmdir, inside(c, 1))]:
        check_error(errno.EROFS, *call)
    check_error(errno.EXDEV, os.link, f, live + "/new")
    run("chattr", "+i", f, expect=1)
    check(read(f) == b"live", "the snapshot has changed")
    read(live + "/control")
    wait_until(lambda: os.stat(live + "/control").st_atime_ns != 1, 20, "atimes are updated")
    check(os.stat(live + "/f").st_atime_ns == 1, "reading the snapshot set the live atime")
    check_same(expected, c.mnt(2, "guard"))


@test()
def forgetting_the_nodes_of_a_snapshot_keeps_open_live_files(c):
    os.mkdir(c.mnt(2, "held"))
    names = ["held/%d" % i for i in range(10)]
    for name in names:
        write(c.mnt(2, name), name.encode())
    snapshot(c, 2, "create", "held")
    held = [os.open(c.mnt(1, name), os.O_RDONLY) for name in names]
    for name in names * 10:  # more lookups than the live files have had
        check_error(errno.EEXIST, os.mkdir, inside(c, 1, "held", name))
    snapshot(c, 2, "delete", "held")
    check_error(errno.ENOENT, os.stat, inside(c, 1, "held"))  # the kernel now forgets its inodes
    shutil.rmtree(c.mnt(2, "held"))
    check(not os.path.exists(c.mnt(1, "held")), "n1 has not applied the removal")
    os.close(held.pop())
    wait_until(lambda: c.status(1)["space"]["orphans"] <= len(held) + 1, 10,  # and their directory
               "the closed file is freed")
    for name, fd in zip(names, held):
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
        check(os.pread(fd, 100, 0) == name.encode(), "%s is lost" % name)
        os.close(fd)


@test(shared=True)
def every_host_sees_a_snapshot_appear_and_disappear_at_once(c):
    for i in range(9):
        here, there = i % 3 + 1, (i + 1 + i // 3 % 2) % 3 + 1
        write(c.mnt(here, "again"), b"%d" % i)
        check_error(errno.ENOENT, os.stat, inside(c, there, "again"))
        snapshot(c, here, "create", "again")
        check(read(inside(c, there, "again/again")) == b"%d" % i, "the contents of another snapshot")
        check("again" in os.listdir(inside(c, there)), "not listed")
        directory = os.open(inside(c, there, "again"), os.O_RDONLY)
        snapshot(c, here, "delete", "again")
        check("again" not in os.listdir(inside(c, there)), "still listed")
        check_error(errno.ESTALE, os.listdir, directory)
        os.close(directory)
    snapshot(c, 1, "create", "again")
    with open(inside(c, 2, "again/again"), "rb") as f:
        snapshot(c, 1, "delete", "again")
        snapshot(c, 1, "create", "again")
        wait_until(lambda: error_of(os.pread, f.fileno(), 1, 0) == errno.ESTALE, 10, "ESTALE")


@test(shared=True)
def the_access_setting_also_binds_a_process_inside_a_snapshot(c):
    os.mkdir(c.mnt(1, "access"))
    write(c.mnt(1, "access/public"), b"public")
    write(c.mnt(1, "access/private"), b"private", 0o600)
    snapshot(c, 1, "create", "access")
    top = inside(c, 2, "access/access")

    def may_read(*prefix, name="public", groups=None):
        read(top + "/" + name)  # it is cached
        results = {as_user(*prefix, "cat", path, cwd=cwd, groups=groups, expect=None).code == 0
                   for cwd, path in ((top, name), (c.mnt(2), ".paxfs/snapshots/access/access/" + name))}
        check(len(results) == 1, "the result depends on the working directory")
        return results.pop()

    check(not may_read(), "the default admits a user")
    check(not may_read("unshare", "-r"), "root of a user namespace is admitted")
    check(as_user("ls", cwd=top, expect=None).code != 0, "a user can list a directory")
    check(may_read("--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search"), "a backup program")
    snapshot(c, 1, "access", "group", GROUP)
    check(may_read(groups=GROUP) and not may_read(), "access group")
    snapshot(c, 3, "access", "all")
    check(may_read() and not may_read(name="private"), "access all")
    snapshot(c, 1, "access", "root")
    check(not may_read(groups=GROUP), "access was not revoked")


@test(shared=True)
def files_in_a_snapshot_give_no_privileges(c):
    build_tree(c.mnt(1, "privileges"))
    snapshot(c, 1, "create", "privileges")
    snapshot(c, 1, "access", "all")
    try:
        for top, is_live in (c.mnt(1, "privileges"), True), (inside(c, 1, "privileges/privileges"), False):
            run("ls", "-l", top)
            as_user("./program", cwd=top)
            for command in "./setuid", "./setgid", "./capable", "head -c1 zero":
                result = as_user("sh", "-c", command, cwd=top, expect=None)
                check(result.code == 0 if is_live else "Permission denied" in result.output, str(result))
            as_user("cmp", "setgid", "program", cwd=top)
    finally:
        snapshot(c, 1, "access", "root")


@test(shared=True)
def copy_file_range_copies_from_a_snapshot_within_the_cluster(c):
    data = os.urandom(3 * MIB)
    write(c.mnt(3, "copied"), data)  # not on n1, whose metrics would count a write only after its reply
    snapshot(c, 1, "create", "copied")
    write(c.mnt(3, "copied"), b"-" * 10, 0o4777)

    def bytes_written():
        with open(c.mnt(1, ".paxfs/metrics")) as f:
            return [line for line in f if line.startswith("paxfs_written_bytes_total")]

    before = bytes_written()
    with open(inside(c, 1, "copied/copied"), "rb") as old, open(c.mnt(1, "copied"), "r+b") as live:
        check(os.copy_file_range(old.fileno(), live.fileno(), 5, 100, 2) == 5, "a short copy")
        check(read(c.mnt(2, "copied")) == b"--" + data[100:105] + b"---", "a range was copied wrongly")
        run("cp", old.name, live.name)
        check(read(c.mnt(2, "copied")) == data, "cp onto the live file")
        check(before and bytes_written() == before, "the data went through the kernel")
        snapshot(c, 2, "delete", "copied")
        check_error(errno.ESTALE, os.copy_file_range, old.fileno(), live.fileno(), 5, 0, 0)


@test(shared=True)
def tools_that_walk_the_mount_do_not_enter_snapshots(c):
    snapshot(c, 1, "create", "hidden")
    check("snapshots" not in os.listdir(c.mnt(1, ".paxfs")), "the directory is listed")
    run("sh", "-c", "cat .paxfs/* && cp -r .paxfs status-copy", cwd=c.mnt(1))
    check(not run("find", c.mnt(1), "-name", "hidden").output, "find entered the snapshots")


@test()
def open_files_of_a_snapshot_survive_takeovers_and_a_lost_quorum(c):
    data = os.urandom(4 * MIB)
    os.mkdir(c.mnt(1, "d"))
    write(c.mnt(1, "d/f"), data)
    snapshot(c, 1, "create", "s")
    write(c.mnt(1, "d/f"), b"live")
    directory = os.open(inside(c, 1, "s/d"), os.O_RDONLY)
    fd = os.open("f", os.O_RDONLY, dir_fd=directory)

    def check_read(what):
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
        check(os.pread(fd, len(data), 0) == data and os.listdir(directory) == ["f"], what)

    run(PAXFS, "restart", "--state", c.state(1))
    check_read("after a restart")
    if tuple(map(int, os.uname().release.split(".")[:2])) >= (6, 9):
        os.kill(c.pid(1), signal.SIGKILL)
        check_read("after a crash")
    c.kill(2)
    c.kill(3)
    wait_until(lambda: any(r["code"] == "no_leader" for r in c.status(1)["reasons"]), 20, "the quorum is lost")
    os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
    check(os.pread(fd, len(data), 0) == data, "without a quorum")
    os.close(fd)
    os.close(directory)
    c.start(2)
    c.start(3)


@test()
def corrupt_data_of_a_snapshot_is_repaired_before_it_is_read(c):
    mark = os.urandom(64)
    data = os.urandom(40000) + mark + os.urandom(40000)
    write(c.mnt(1, "f"), data)
    snapshot(c, 1, "create", "s")
    write(c.mnt(1, "f"), b"live")
    c.check_equal()
    c.stop(2)
    c.start(2)  # the log will not be replayed over the corruption
    with open(glob.glob(c.state(2, "store.*", "data.mdb"))[0], "r+b") as f:
        stored = f.read()
        piece = next((p for p in (mark[:32], mark[32:]) if p in stored), None)
        if not piece:
            raise Failed("the data is not in the store")
        at = stored.find(piece)
        while at >= 0:
            os.pwrite(f.fileno(), bytes(32), at)
            at = stored.find(piece, at + 1)
    check(read(inside(c, 2, "s/f")) == data, "corrupt data was returned")
